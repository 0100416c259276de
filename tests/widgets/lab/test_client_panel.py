"""What the kernel says of a client that is opened on the stage."""

import asyncio
import time
from base64 import b64decode
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.parts.task.site_tables import SiteTables
from fedlab_widgets.widgets.lab import client_baselines
from fedlab_widgets.widgets.lab.client_panel import ClientPanel
from fedlab_widgets.widgets.lab.client_scores import _decision
from fedlab_widgets.widgets.lab.common_test_set import scores_on_test_set
from fedlab_widgets.widgets.state.lab_state import LabState
from fedlab_widgets.widgets.state.run_options import RunOptions
from fedlab_widgets.widgets.state.settings.settings import Settings

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.Shards(clients=4), rounds=2)
HEART = fl.Experiment(task=fl.HeartDisease(), partition=fl.Natural(), rounds=2)
MARKUP = "<b>patient</b> & "


def answer(sent, follow=lambda: None):
    """The sections by key, once nothing loads or trains."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        follow()
        answers = [message["sections"] for message in sent if message["op"] == "client"]
        sections = {section["key"]: section for section in answers[-1]} if answers else {}
        if sections and "loading" not in sections and sections.get("join", {}).get("button") != "Cancel":
            assert "problem" not in sections, sections["problem"]
            return sections
        time.sleep(0.01)
    raise TimeoutError


class Page:
    def __init__(self, run=None, settings=None):
        self.sent, self.handlers = [], []
        board = SimpleNamespace(on_msg=self.handlers.append, send=self.sent.append)
        self.state = LabState(Settings(run.experiment if run else settings), RunOptions())
        if run:
            self.state.open_run(run, run.experiment)
        self.panel = ClientPanel(self.state, board)

    def ask(self, client=1, op="client"):
        self.sent.clear()
        if op == "client":
            self.state.open_client(client)
        self.handlers[0](None, {"op": op, "client": client}, [])
        return answer(self.sent, self.panel.follow)


@pytest.fixture
def train(tmp_path):
    return lambda e, name="run", **how: fl.run(e, tmp_path / name, progress=False, **how)


@pytest.fixture
def slow_baselines(monkeypatch):
    monkeypatch.setattr(client_baselines, "UNASKED_SECONDS", -1)


@pytest.mark.slow
@pytest.mark.parametrize("e", [DIGITS, HEART.changed(task=fl.Parkinsons())])
def test_scores_are_those_of_independent_baselines(e, train, tmp_path, monkeypatch):
    run = train(e)
    page = Page(run)
    page.ask()
    assert [path.name for path in tmp_path.iterdir()] == ["run"]
    monkeypatch.setattr(client_baselines, "UNASKED_SECONDS", -1)  # from here on, nothing trains
    results = page.ask(2)["join"]["results"]
    pooled = e.changed(method=fl.Centralised(), **{"local.schedule": "exponential", "local.lr_decay": 0.9})
    runs = train(e.changed(method=fl.LocalOnly()), "alone"), run, train(pooled, "pooled")
    on_own, on_everyones = ([score["value"] for score in result["scores"]] for result in results)
    assert on_own == pytest.approx([own.clients[run.metric][2] for own in runs])
    assert on_everyones[1:] == pytest.approx([own.history[run.metric].iloc[-1] for own in runs[1:]])
    for score in (score for result in results for score in result["scores"]):
        assert score["low"] - 1e-9 <= score["value"] <= score["high"] + 1e-9
    assert Page(run).ask(2)["join"]["results"] == results  # from the stored runs


@pytest.mark.slow
@pytest.mark.parametrize("method", [fl.LocalOnly(), fl.FedPer(), fl.FedAvg()], ids=lambda method: type(method).__name__)
def test_scores_on_everyones_data_are_those_of_plain_pytorch(method, train):
    run = train(DIGITS.changed(method=method))
    data = DIGITS.task.load()
    expected = {}
    for client in range(4):
        predictions = run.model(client=client)(data.test_x).argmax(1)
        expected[client] = (predictions == data.test_y).float().mean().item()
    assert scores_on_test_set(run) == pytest.approx(expected)
    assert scores_on_test_set(run, only=2) == pytest.approx({2: expected[2]})


@pytest.mark.slow
def test_a_client_with_few_classes_gains_on_everyones_data_only(train):
    join = Page(train(DIGITS.changed(rounds=20))).ask()["join"]
    own, everyones = (result["verdict"] for result in join["results"])
    assert (own, everyones, join["verdict"]) == ("undecided", "better", "better")


def test_a_gain_and_a_loss_give_no_verdict():
    gain, loss = (SimpleNamespace(effect=SimpleNamespace(verdict=verdict)) for verdict in ("better", "worse"))
    assert _decision(gain, loss)[0] == _decision(loss, gain)[0] == "undecided"
    assert _decision(loss, None)[0] == _decision(None, loss)[0] == "worse"


@pytest.mark.slow
def test_long_baselines_wait_for_a_click_and_few_samples_decide_nothing(train, slow_baselines):
    page = Page(train(HEART.changed(**{"schedule.clients": (0, 1, 3)})))
    assert page.ask(2)["join"]["button"].startswith("Train the baselines (about ")
    join = page.ask(op="client_baselines")["join"]
    assert join["results"][0]["answer"] == "Too few samples to tell."
    assert "It was excluded" in join["note"]


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"method": fl.FedPer()}, {"fairness": fl.FairThresholds()}])
def test_mistakes_agree_with_the_reported_score(changes, train, slow_baselines):
    run = train(HEART.changed(**changes))
    sections = Page(run).ask()
    count = run.clients.held_out[1]
    wrong = round(count * (1 - run.clients.accuracy[1]))
    assert sections["mistakes"]["title"] == f"Mistakes: {wrong} of {count} validation samples"
    age = sections["samples"]["head"].index("age")
    assert all(25 < int(row[age]) < 80 for row in sections["samples"]["rows"])


@pytest.mark.slow
def test_shown_images_have_the_plain_predictions_of_a_users_model(train):
    x = torch.rand(200, 3, 4, 4, generator=torch.Generator().manual_seed(0)).round()
    task = fl.from_datasets(torch.utils.data.TensorDataset(x, torch.arange(200) % 3))
    net = torch.nn.Sequential(torch.nn.Flatten(), torch.nn.Linear(48, 3))
    attack = fl.Backdoor(malicious=(1,), value=1.0, factor=1.0, share=0.1)
    run = train(fl.Experiment(task=task, net=net, partition=fl.IID(clients=2), attack=attack, rounds=1))
    sections = Page(run).ask()
    for key in ("mistakes", "trigger"):
        images = sections[key]["images"]
        pixels = torch.tensor([list(b64decode(image["pixels"])) for image in images])
        shown = pixels.view(-1, 4, 4, 4).permute(0, 3, 1, 2)[:, :3] / 255
        assert [int(image["caption"][-1]) for image in images] == run.model()(shown).argmax(1).tolist()
    assert shown[..., 2:, 2:].eq(1).all()
    assert sections["trigger"]["box"] == [0.5, 0, 0, 0.5]
    assert "attacker" in sections["samples"]["about"]
    assert [len(result["scores"]) for result in sections["join"]["results"]] == [3, 3]


@pytest.mark.slow
def test_texts_stay_text_and_enter_nothing_that_is_saved(tmp_path, monkeypatch):
    import ipywidgets

    made = []  # other tests leave widgets whose children are closed, and which have no state
    monkeypatch.setattr(ipywidgets.Widget, "_widget_construction_callback", made.append)
    texts = [f"{MARKUP}{i}" for i in range(60)]
    e = fl.Experiment(task=fl.from_texts(texts, ["a", "b"] * 30), partition=fl.IID(clients=2), rounds=1)
    lab = fl.Lab(e, out=tmp_path)
    lab.bar.speed.value = 0.0
    lab.start()
    asyncio.run(lab.wait())
    sent = []
    monkeypatch.setattr(lab.board, "send", lambda message, *_, **__: sent.append(message))
    lab.board._handle_custom_msg({"op": "client", "client": 0}, [])
    assert {row[-1] for row in answer(sent)["samples"]["rows"]} <= set(texts)
    assert lab.board in made
    state = ipywidgets.Widget.get_manager_state(widgets=[widget for widget in made if widget.comm])
    saved = repr((state, lab.board.snapshot, lab.board.recording()))
    assert "patient</b>" not in saved and "patient&lt;" not in saved
    assert len(lab.board.runs()) == 1
    lab.close()


def test_sites_show_no_samples():
    sections = Page(settings=DIGITS.model_copy(update={"task": SiteTables()})).ask()
    assert sections == {"samples": {"key": "samples", "note": "Its samples stay at the site."}}


def test_a_table_has_its_own_columns_and_units():
    frame = pd.DataFrame({"pay": 1000 + 7 * np.arange(60), "town": ["Bern", "Chur", "Thun"] * 20, "y": [0, 1] * 30})
    samples = Page(settings=fl.Experiment(task=fl.from_frame(frame, "y"), partition=fl.IID(clients=2))).ask()["samples"]
    assert samples["head"] == ["label", "pay", "town"]
    assert all(row in frame[["y", "pay", "town"]].astype(str).to_numpy().tolist() for row in samples["rows"])


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:Training diverged")
@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"evaluate.clients": 1}, "Evaluation clients"),
        ({"local.lr": 100, "rounds": 30, "task": fl.Parkinsons(), "partition": fl.IID(clients=2)}, "diverged"),
        ({"method": fl.Centralised()}, "is centralised"),
        ({"method": fl.LocalOnly()}, "no local-only"),
    ],
)
def test_a_sentence_says_why_there_are_no_scores(changes, reason, train, slow_baselines):
    page = Page(train(DIGITS.changed(**changes)))
    assert any(reason in page.ask(client)["join"]["note"] for client in (0, 1))


@pytest.mark.slow
def test_a_client_should_not_join_a_poisoned_federation(train):
    join = Page(train(DIGITS.changed(attack=fl.SignFlip(malicious=(0, 2, 3))))).ask()["join"]
    assert join["verdict"] == "worse"
    assert [result["verdict"] for result in join["results"]] == ["worse", "worse"]
