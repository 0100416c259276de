"""What a saved page holds and leaves out. tests/browser/test_saved_page.py opens such pages."""

import gzip
import json
import re
import zipfile
from base64 import b64decode
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from torch.nn.functional import cross_entropy

import fedlab_widgets as fl
from fedlab_widgets.core.errors import BadInput
from fedlab_widgets.core.text import without_folders
from fedlab_widgets.widgets.share import page

pytestmark = pytest.mark.slow

QUICK = fl.Experiment(task=fl.TwoGaussians(), net=fl.Logistic(), partition=fl.IID(clients=4), rounds=2)


def content(path):
    data = re.search(r'id="data">([^<]*)<', path.read_text(encoding="utf-8"))[1]
    return json.loads(gzip.decompress(b64decode(data)))


def everything(path):
    return path.read_text(encoding="utf-8") + json.dumps(content(path))


def full(found, run=0, criterion="parity"):
    """A run's first message, and its rows by column."""
    message, buffers = json.loads(found["messages"][found["runs"][run]["criteria"][criterion][0]])
    rows = np.frombuffer(b64decode(buffers[0]), np.float32).reshape(message["n"], -1) if message["n"] else []
    return message, dict(zip(message["columns"], np.transpose(rows), strict=False))


def menus(path):
    return {menu["key"]: [menu["options"][i] for i in menu["chosen"]] for menu in content(path)["menus"]}


@pytest.fixture
def many(monkeypatch):
    """Makes two runs too many for chips."""
    monkeypatch.setattr("fedlab_widgets.widgets.share.page.MAX_RUNS", 1)


@pytest.fixture
def train(tmp_path):
    return lambda e=QUICK, **how: fl.run(e, tmp_path / f"run-{len([*tmp_path.iterdir()])}", progress=False, **how)


def test_a_run_has_its_history_under_every_criterion(train, tmp_path):
    run = train()
    found = content(run.save_page(str(tmp_path / "run.html")))
    assert found["menus"] == [] and len(found["runs"][0]["criteria"]) == 3
    gaps = []
    for criterion in found["runs"][0]["criteria"]:
        message, columns = full(found, 0, criterion)
        assert message["run"]["criterion"] == criterion
        assert columns["accuracy"] == pytest.approx(run.history.accuracy)
        gaps.append(abs(columns["apart"][-1]))
    last = run.history.iloc[-1]
    assert gaps == pytest.approx([last.parity_gap, last.opportunity_gap, last.odds_gap], abs=1e-6)


def test_a_resumed_run_has_all_its_rounds(train, tmp_path):
    run = train().resume(rounds=4, progress=False)
    assert [*full(content(run.save_page(tmp_path / "run.html")))[1]["round"]] == [1, 2, 3, 4]


def test_a_few_runs_are_chips_with_distinct_names(train, tmp_path):
    seeds, parent = train(seeds=2), train()
    runs = [seeds, parent, parent.branch(round=1, aggregate="median", progress=False)]
    found = content(fl.compare(runs).save_page(tmp_path / "a.html"))
    assert (found["menus"], len({*found["names"]}), found["selected"]) == ([], 4, 2)


def test_each_setting_that_varies_has_one_menu(train, tmp_path, many):
    changes = [{}, {"aggregate": fl.Krum(f=0)}, {"attack": fl.SignFlip(malicious=(0,)), "local.lr": 0.5}]
    runs = [train(QUICK.changed(**each)) for each in changes]
    found = menus(fl.compare(runs).save_page(tmp_path / "a.html"))
    assert found.keys() == {"aggregate", "attack", "local.lr"}
    assert found["aggregate"] == ["Mean", "Krum", "Mean"] and found["local.lr"][2] == "0.5"


def test_names_seeds_and_repetitions_tell_runs_apart(train, tmp_path, many):
    seeds, again = train(seeds=2), train()
    assert menus(seeds.save_page(tmp_path / "a.html")) == {"seed": ["0", "1"]}
    assert menus(fl.compare({"a": seeds, "b": again}).save_page(tmp_path / "a.html")) == {
        "run": ["a", "a", "b"], "seed": ["0", "1", "0"]}
    assert len(set(menus(fl.compare([again, train()]).save_page(tmp_path / "a.html"))["run"])) == 2


def test_branches_differ_by_their_round(train, tmp_path, many):
    parent = train(QUICK.changed(rounds=3))
    runs = [parent, *(parent.branch(round=at, aggregate="median", progress=False) for at in (1, 2))]
    assert menus(fl.compare(runs).save_page(tmp_path / "a.html")) == {
        "aggregate": ["Mean", "Median", "Median"], "branch": ["none", "1", "2"]}
    marks = [full(content(tmp_path / "a.html"), i)[0]["run"]["marks"] for i in range(3)]
    assert [[at for at, _ in each] for each in marks] == [[], [1], [2]]


def test_a_sweep_has_its_axes_and_the_users_methods(tmp_path):
    class Ours(fl.Method):
        def train(self, model, loader, client):
            self.sgd(model, loader, lambda x, y: cross_entropy(model(x), y))

    results = fl.sweep(QUICK, {"method": {"FedAvg": "fedavg", "Ours": Ours()}, "rounds": [1, 2]}, seeds=1,
                       out=tmp_path / "sweep", progress=False)
    path = results.save_page(tmp_path / "sweep.html")
    assert menus(path) == {"method": ["FedAvg", "FedAvg", "Ours", "Ours"], "rounds": ["1", "2", "1", "2"]}
    assert [full(content(path), i)[1]["accuracy"][-1] for i in range(4)] == pytest.approx(results.data.accuracy)


def test_values_of_samples_and_folders_stay_out(train, tmp_path):
    rng, runs = np.random.default_rng(0), []
    for name in ("first", "second"):
        (folder := tmp_path / f"private {name}").mkdir()
        pd.DataFrame({"dose": rng.normal(size=200), "illness": rng.choice(["rare-one", "rare-two"], 200),
                      "y": rng.integers(2, size=200)}).to_csv(folder / "rows.csv", index=False)
        runs.append(train(QUICK.changed(task=fl.from_file(folder / "rows.csv", outcome="y"))))
    path = fl.compare(runs).save_page(tmp_path / "a.html")
    assert not re.search(f"rare-one|private first|{tmp_path.name}", everything(path))
    assert [run["data"] for run in content(path)["runs"]] == [0, 1]


def test_points_views_and_errors_stay_out(tmp_path):
    @fl.part
    class Telling(fl.Mean):
        def views(self, *_):
            return {"seen": fl.View("text", "Seen", "a sample", values=(("x", "secret sample"),))}

    def failing(model, loader, client):
        if client.round > 1:
            raise ValueError("secret error")

    with pytest.raises(Exception, match="secret error"):
        fl.run(QUICK.changed(task=fl.Points(), aggregate=Telling(), local=failing), tmp_path / "run", progress=False)
    record = (tmp_path / "run/events.jsonl").read_text()
    assert all(text in record for text in ("secret sample", "secret error", '"points"', Path(__file__).name))
    path = fl.open_run(tmp_path / "run").save_page(tmp_path / "a.html")
    assert not re.search(f"secret|{Path(__file__).name}", everything(path))
    message, _ = full(content(path))
    assert (message["say"]["state"], message["n"]) == ("failed", 1)
    assert "points" not in json.dumps(message["run"])


@pytest.mark.parametrize(("text", "left"), [
    ("/data/a b/c.csv", "c.csv"), (r"path C:\Users\ada\c.csv, rows 5", "path c.csv, rows 5"), ("x=~/a/b", "x=b"),
    (r"\\server\share\c", "c"), ("../up/c", "c"), ("org/model", "org/model"), ("a / b / c", "a / b / c"),
    ("</b></script>", "</b></script>")])
def test_only_folders_are_removed(text, left):
    assert without_folders(text) == left


@pytest.mark.parametrize("path", [None, 3, "", "a.pdf", "missing/a.html", "folder.html", "a\0.html",
                                  "a" * 300 + ".html"], ids=lambda path: repr(path)[:20])
def test_a_bad_path_is_refused_and_leaves_nothing(whole, tmp_path, monkeypatch, path):
    monkeypatch.chdir(tmp_path)
    Path("folder.html").mkdir()
    before = {*tmp_path.iterdir()}
    with pytest.raises(BadInput, match="path = "):
        whole.save_page(path)
    assert {*tmp_path.iterdir()} == before


def test_a_failed_write_keeps_the_old_page(train, tmp_path, monkeypatch):
    def full_disk(_):
        raise OSError(28, "No space left on device")

    run = train()
    old = run.save_page(path := tmp_path / "a.html").read_bytes()
    monkeypatch.setattr("fedlab_widgets.core.files.settle", full_disk)
    with pytest.raises(BadInput, match="No space"):
        run.save_page(path, title="New")
    assert path.read_bytes() == old and not [*tmp_path.glob("*.part")]


def test_too_much_is_refused_before_a_record_is_read(train, tmp_path):
    run = train()
    many = fl.Run(run.path, [fl.Run(run.path) for _ in range(page.MOST_RUNS)])
    with (run.path / "events.jsonl").open("r+b") as log:
        log.write(b"unreadable")
    with pytest.raises(BadInput, match="201 runs"):
        many.save_page(tmp_path / "a.html")
    with (run.path / "events.jsonl").open("r+b") as log:
        log.truncate(51_000_000)
    with pytest.raises(BadInput, match="51 MB"):
        fl.Run(run.path).save_page(tmp_path / "a.html")


@pytest.mark.parametrize("name", ["fedavg", "dp-fedavg", "ditto", "seeds", "gossip", "heavy-hitters", "own_rows"])
def test_runs_of_the_first_release_save(tmp_path, name):
    with zipfile.ZipFile(Path(__file__).parent / f"written_by_0_1/{name}.zip") as file:
        file.extractall(tmp_path)
    for folder in ("finished", "killed"):
        run = fl.open_run(tmp_path / folder)
        found = content(run.save_page(tmp_path / "a.html"))
        assert (full(found)[0]["n"], found["runs"][0]["status"]) == (len(run.rows), run.status)


@pytest.mark.release
def test_a_dozen_default_runs_stay_under_3_mb(train, tmp_path):
    path = train(fl.Experiment(), seeds=12, workers=1).save_page(tmp_path / "a.html")
    assert sum("fl-vector" in message for message in content(path)["messages"]) == 12   # once for all criteria
    assert len(content(path)["runs"]) == 12 and path.stat().st_size < 3_000_000


@pytest.mark.parametrize("rounds, controls", [(2, {"axis": "time"}), (4, {})])
def test_runs_of_equal_simulated_time_are_plotted_over_it(tmp_path, rounds, controls):
    ticks = fl.recipe("fedfix").changed(rounds=4)
    experiments = {"ticks": ticks, "waiting": ticks.changed(method=fl.FedAvg(), rounds=rounds)}
    runs = [fl.run(e, tmp_path / name, progress=False) for name, e in experiments.items()]
    assert content(fl.compare(runs).save_page(tmp_path / "page.html"))["traits"]["controls"] == controls


@pytest.mark.parametrize("rates, is_slider", [([0.01, 0.1, 1], True), ([0.1, 1], False), ([0.1, 0.01, 1], False)])
def test_an_axis_of_ascending_numbers_gets_a_slider(rates, is_slider, tmp_path):
    results = fl.sweep(QUICK, {"lr": rates}, seeds=3, out=tmp_path / "sweep", workers=1, progress=False)
    found = content(results.save_page(tmp_path / "page.html"))["menus"]
    assert {menu["key"]: menu["is_slider"] for menu in found} == {"local.lr": is_slider, "seed": False}
