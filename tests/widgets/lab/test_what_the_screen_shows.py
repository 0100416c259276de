"""The stage, the chips, the code and the shared page all describe the runs on the screen."""

import asyncio
import base64
import gzip
import html
import json
import re
import shutil

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.widgets.lab.board import SNAPSHOT
from fedlab_widgets.widgets.state.history import MAX_RUNS

pytestmark = pytest.mark.slow
DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=6), rounds=4)
ATTACKED = DIGITS.changed(attack=fl.SignFlip(malicious=(2,), scale=10))


def ask(lab, op, name=None, value=None):
    """Use a control of the board, on the chip of that name, and wait for the result."""
    place = name and next(run.place for run in lab._state.history.runs if run.name == name)
    lab.board._handle_custom_msg({"op": op, "run": place, "value": value}, [])
    return asyncio.run(lab.wait(300))


def chips(lab):
    return [run.name for run in lab._state.history.runs]


def rewind(lab, round):
    lab.board.round = round


def branch(s, round, **choices):
    rewind(s.lab, round)
    s.set(**choices)
    return ask(s.lab, "press", value="branch")


def code_of(lab):
    if not lab.code.shown:
        lab.code.button.click()
    return html.unescape(re.search(r"<pre[^>]*>(.*?)</pre>", lab.code.text.value, re.S)[1])


def losses_of(code):
    exec(code, names := {})
    return names["run"].history.loss.tolist()


def page_of(lab):
    page = lab.keep.save_page().read_text(encoding="utf-8")
    return json.loads(gzip.decompress(base64.b64decode(re.search(r'id="data">([^<]+)', page)[1])))


def scenes_of(lab):
    found = []
    for scene in next(message["scenes"] for message, _ in lab.board.recording() if message["op"] == "scenes"):
        found.append([found[-1][i] if part is None else part for i, part in enumerate(scene)])
    return found


@pytest.fixture
def three(screen):
    s = screen(ATTACKED)
    for aggregator in ("mean", "median", "krum"):
        s.set(aggregate=aggregator)
        s.start()
    return s.lab


def test_a_chip_shows_its_run_with_its_settings_and_keeps_its_place(three):
    assert chips(three) == ["Mean", "Median", "Krum"]
    run = ask(three, "select", "Mean")
    assert three.experiment == run.experiment == ATTACKED and chips(three) == ["Mean", "Median", "Krum"]
    assert [row["loss"] for row in three.board.table()] == run.history.loss.tolist()
    assert len({each.style for each in three.board.runs()}) == 3


def test_the_page_holds_the_runs_with_their_names_and_reference(three):
    ask(three, "pin", "Mean", True)
    ask(three, "rename", "Mean", "<b>mine</b>")
    page = page_of(three)
    assert (page["names"], page["selected"], page["runs"][2]["against"]) == (["<b>mine</b>", "Median", "Krum"], 2, 0)
    assert fl.open_run(three.board.reference().path).about.title == "<b>mine</b>"


def test_what_a_name_leaves_out_is_stated_for_every_other_run(screen):
    s = screen(DIGITS)
    s.start()
    for changes in ({"aggregate": "median", "local.lr": 0.37}, {"aggregate": fl.Krum(f=1)}):
        s.lab.form.settings.submit(changes)
        s.start()
    others = s.lab.board.recording()[0][0]["others"]
    assert {run["place"]: "0.37" in run["relation"]["text"] for run in others} == {2: False, 1: True}
    assert ["0.37" in each["text"] for each in page_of(s.lab)["runs"][2]["relations"].values()] == [True, False]


def test_removed_runs_keep_their_folders(three, tmp_path):
    ask(three, "remove", "Median")
    assert ask(three, "remove", "Krum").experiment == ATTACKED and chips(three) == ["Mean"]
    assert ask(three, "remove", "Mean") is None and chips(three) == []
    assert len(fl.list_runs(tmp_path)) == 3


def test_a_run_whose_folder_is_gone_is_reported_and_left_out_of_the_page(three):
    shutil.rmtree(three.board.runs()[1].path)
    assert ask(three, "select", "Median").experiment.aggregate.name == "krum" and three._problem.value
    assert page_of(three)["names"] == ["Mean", "Krum"]


def test_edits_can_be_restored_after_a_chip_has_replaced_them(screen):
    s = screen(DIGITS)
    s.start(), s.set(aggregate="median"), s.start()
    edited = s.set(clients=9)
    ask(s.lab, "select", "Mean")
    assert s.lab.experiment == DIGITS and s.press("Undo") == edited


def test_a_chip_restores_the_users_own_model(screen):
    s = screen(DIGITS.changed(net=torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(64, 10))))
    first = s.start()
    s.set(aggregate="median"), s.start()
    ask(s.lab, "select", "Mean")
    assert s.start().history.loss.tolist() == first.history.loss.tolist()


def test_a_baseline_has_one_chip_and_is_shared(screen):
    s = screen(ATTACKED)
    ask(s.lab, "baseline", value="no attack")
    s.start(), s.set(attack="label_flip"), s.start()
    now, baseline, _ = s.lab.board.runs()
    assert now.against == baseline.place and baseline.made.attack is None and len(page_of(s.lab)["runs"]) == 3
    ask(s.lab, "select", baseline.name)
    assert s.shows("method") == "fedavg" and s.lab.experiment == DIGITS


@pytest.mark.release
def test_the_oldest_run_gives_way_and_other_data_are_not_drawn(screen):
    s = screen(DIGITS.changed(rounds=1))
    for seed in range(MAX_RUNS + 1):
        s.lab.form.settings.submit({"seed": seed})
        s.start()
    assert [run.made.seed for run in s.lab.board.runs()] == [*range(MAX_RUNS, 0, -1)]
    s.set(task="points"), s.start()
    assert len(set(chips(s.lab))) == MAX_RUNS + 2 and len(s.lab.board.runs()) == 1 and len(page_of(s.lab)["runs"]) == 1


def test_the_code_follows_branches(screen, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    s = screen(DIGITS)
    lab, _ = s.lab, s.start()
    branch(s, 2, attack="sign_flip")
    twice = branch(s, 3, aggregate="median")
    assert losses_of(code := code_of(lab)) == twice.history.loss.tolist() and len(page_of(lab)["runs"]) == 3
    rewind(lab, 1)
    assert code_of(lab) == code, "rewinding alone changes no run"
    s.set(epochs=2)
    offered = code_of(lab)
    assert losses_of(offered) == ask(lab, "press", value="branch").history.loss.tolist()
    s.set(clients=5)
    assert losses_of(code_of(lab)) == s.start().history.loss.tolist()


def test_a_removed_parent_stays_removed(screen):
    s = screen(DIGITS)
    s.start()
    child = branch(s, 2, aggregate="median")
    parent, name = chips(s.lab)
    ask(s.lab, "select", parent)
    assert ask(s.lab, "remove", parent).path == child.path and chips(s.lab) == [name]


def test_the_stage_shows_each_rounds_roles_and_then_the_edited_settings(screen):
    s = screen(DIGITS)
    s.start()
    rewind(s.lab, 2)
    s.click(3, "malicious")
    assert s.lab.board.edited
    ask(s.lab, "press", value="branch")
    scenes = scenes_of(s.lab)
    attackers = {int(round): [target[0] for target in json.loads(targets) if target[4] == "malicious"]
                 for round, _, targets, *_ in scenes}
    assert attackers == {1: [], 2: [], 3: [3], 4: [3]} and scenes[-1] == s.lab.board.recording()[0][0]["scene"]
    assert not s.lab.board.edited
    s.set(clients=8)
    assert s.lab.board.edited and len(s.roles) == 8


@pytest.mark.release
def test_a_snapshot_keeps_the_stage_of_a_thousand_clients(screen):
    s = screen(fl.Experiment(partition=fl.IID(clients=1000), schedule=fl.Synchronous(sampler=fl.UniformSampler(m=50)),
                             rounds=2))
    s.start()
    snapshot = s.lab.board.snapshot
    saved = json.loads(snapshot[4:4 + int.from_bytes(snapshot[:4], "little")])
    assert len(snapshot) <= SNAPSHOT and saved["scene"][4:] == scenes_of(s.lab)[-1][4:]


def test_setting_chips_are_removed_and_restored_unless_fixed(screen):
    s = screen(ATTACKED.changed(seed=3), fixed={"rounds": 4})
    before = s.set(device="cpu")
    assert {*s.chips} == {"attack", "seed", "rounds", "device"}
    s.send(op="reset", key="seed")
    assert s.lab.experiment == ATTACKED and s.press("Undo") == before
    for path in s.chips:
        s.send(op="reset", key=path)
    assert s.chips == ["rounds"] and s.start().experiment == DIGITS
