"""Pages and exports name no person, and under secret noise a page has no counts of training samples."""

import json
import re

import numpy as np
import pandas as pd
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Warned
from fedlab_widgets.widgets.share.disclosure import _without_counts

from .test_save_page import content, everything, full

pytestmark = [pytest.mark.slow, pytest.mark.filterwarnings("ignore")]

NAMES = ["Quorra", "Zebedy", "Wystan", "Xanthe"]


def table(header="patient", names=NAMES):
    rng, holder = np.random.default_rng(0), np.repeat(np.arange(4), [137, 211, 173, 251])
    columns = {header: np.array(names)[holder], "age": rng.normal(size=len(holder)), "ill": rng.integers(2, size=772)}
    return pd.DataFrame(columns | {"sex": np.array(["f", "m"])[holder % 2], "ward": rng.choice(["a", "b"], 772)})


def train(task, **settings):
    return fl.run(fl.Experiment(task=task, net=fl.Logistic(), rounds=2, **settings), progress=False)


def named(path, names=NAMES):
    return [name for name in names if name in everything(path)]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("header", "sensitive", "shown"),
    [("patient", "ward", []), ("who", "sex", []), ("who", None, []), ("hospital", None, NAMES), ("who", "ward", NAMES)],
)
def test_clients_are_named_only_if_they_are_not_persons(header, sensitive, shown):
    run = train(fl.from_frame(table(header), "ill", client=header, sensitive=sensitive))
    assert named(fl.Run(run.path).save_page("run.html")) == shown
    assert run.clients.name.tolist() == sorted(NAMES)


def test_comparisons_sweeps_and_exports_name_no_person():
    task = fl.from_frame(table(), "ill", client="patient", sensitive="sex")
    runs = [train(task), train(task, aggregate="median"), train(task, partition=fl.IID(clients=2))]
    assert named(fl.compare(runs).save_page("chips.html")) == []
    assert named(fl.sweep(runs[0].experiment, {"aggregate": ["mean", "median"]}, seeds=1).save_page("sweep.html")) == []
    saved = b"".join(file.read_bytes() for file in runs[0].save_model("model").rglob("*") if file.is_file())
    assert not any(name.encode() in saved for name in NAMES)


@pytest.mark.parametrize("most_chips", [1, 8])
def test_files_and_index_lists_name_no_person(tmp_path, monkeypatch, most_chips):
    monkeypatch.setattr("fedlab_widgets.widgets.share.page.MAX_RUNS", most_chips)
    for name, rows in table().groupby("patient"):
        rows[["age", "ill"]].to_csv(f"{name}.csv", index=False)
    pooled = fl.from_frame(table()[["age", "ill"]], "ill")
    lists = {name: range(i, 772, 4) for i, name in enumerate(NAMES)}
    runs = [train(fl.from_file([f"{name}.csv" for name in NAMES], "ill")), train(pooled)]
    runs += [train(pooled, partition=fl.Indices(indices=some)) for some in (lists, dict([*lists.items()][:2]))]
    assert named(fl.compare(runs).save_page("runs.html")) == []
    sweep = fl.sweep(runs[1].experiment, {"task": [run.experiment.task for run in runs[:2]]}, seeds=1)
    assert named(sweep.save_page("sweep.html")) == []


def test_a_folder_of_hospitals_keeps_their_names(tmp_path):
    (tmp_path / "hospitals").mkdir()
    for name, rows in table().groupby("patient"):
        rows[["age", "ill"]].to_csv(f"hospitals/{name}.csv", index=False)
    assert named(train(fl.from_file("hospitals", "ill")).save_page("run.html")) == NAMES


def test_secret_noise_hides_the_counts_of_a_run_and_of_its_plain_twin():
    task = fl.from_frame(table("site"), "ill", client="site", sensitive="ward")
    plain, private = train(task), train(task, local=fl.SGD().private(epsilon=1, secret_noise=True))

    def counts(found, run):
        message, _ = full(found, run)
        stage = re.findall(r">([^<]+)<", "".join(message["scene"][4:]))
        sizes = plain.clients.train + plain.clients.held_out
        shown = [str(size) in stage or f"{size} samples" in message["scene"][2] for size in sizes]
        return [*shown, "%" in message["scene"][2], *(bool(groups) for *_, groups in message["run"]["clients"])]

    assert all(counts(content(plain.save_page("plain.html")), 0))
    found = content(fl.compare([plain, private]).save_page("both.html"))
    assert found["hidesCounts"] and not any(counts(found, 0) + counts(found, 1))
    assert {len(weight) for weight in re.findall(r"weight 0\.0*(\d+)", json.dumps(found))} == {1}
    epsilons = full(found, 1)[1]["epsilon"]
    assert epsilons == pytest.approx([float(f"{each:.2g}") for each in epsilons])
    assert (epsilons >= private.history.epsilon - 1e-6).all()


def test_a_warning_loses_its_counts():
    warned = Warned(0, "a client has 1,204 samples, and 12. Its delta is 1e-05 and its rate 0.25, or 25%")
    assert _without_counts(warned).text == "a client has … samples, and …. Its delta is 1e-05 and its rate 0.25, or 25%"
