"""Every view of a run uses the task's primary metric and its direction."""

import asyncio
import io
import re
from base64 import b64decode

import numpy as np
import pandas as pd
import pytest
import torch
from rich.console import Console
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.cli import read, tables
from fedlab_widgets.core.user_code import user_objects
from fedlab_widgets.runs.report.summaries import convergence_summary, disparity_summary
from fedlab_widgets.runs.store.run_list import find
from fedlab_widgets.widgets.data.own_data import YourFile
from fedlab_widgets.widgets.lab.board import COLUMNS
from fedlab_widgets.widgets.lab.saved_picture import still
from fedlab_widgets.widgets.runs.comparison import Ticked
from fedlab_widgets.widgets.runs.take_home import figures_of
from tests.small_recipes import light_recipe

X = torch.randn(240, 4, generator=torch.Generator().manual_seed(0))
GROUP, CLASS, NUMBER = np.array(["a", "<b>"] * 120), (X[:, 0] > 0).long(), X[:, 0] / 2
IMAGES = X.view(-1, 1, 2, 2)


class Lazy(torch.utils.data.Dataset):
    def __len__(self):
        return len(X)

    def __getitem__(self, i):
        return X[i], CLASS[i]


CASES = {
    "regression": ("RMSE", lambda: {"task": fl.from_arrays(X, NUMBER, GROUP)}),
    "multilabel": ("F1 micro", lambda: {"task": fl.from_arrays(X, (X > 0).float())}),
    "segmentation": ("Dice", lambda: {"task": fl.from_arrays(IMAGES, (IMAGES[:, 0] > 0).long()),
                                      "net": lambda: nn.Conv2d(1, 2, 1)}),
    "lazy": ("AUC", lambda: {"task": fl.from_datasets(Lazy(), group=GROUP, metrics=["auc"]),
                             "net": lambda: nn.Sequential(nn.BatchNorm1d(4), nn.Linear(4, 1))}),
    "no validation": ("right", lambda: {"task": fl.from_arrays(X, CLASS, GROUP, validation=0)})}


def experiment(case, **changes):
    return fl.Experiment(partition=fl.IID(clients=3), rounds=2, **CASES[case][1]()).changed(**changes)


@pytest.fixture
def lab(tmp_path):
    made = fl.Lab(out=tmp_path, name=str(tmp_path))
    made.bar.speed.value = 0.0
    yield made
    made.retire()


def run_in(lab, e):
    lab.form.settings.load(e)
    lab.start()
    return asyncio.run(lab.wait(120))


@pytest.mark.slow
@pytest.mark.parametrize("case", ["regression", "no validation"])
def test_every_view_shows_the_primary_metric(lab, tmp_path, case):
    run = run_in(lab, experiment(case))
    for title in lab.pages.makers:
        lab.pages.chosen = title
    console = Console(file=io.StringIO(), markup=False)
    tables.table(run, console)
    tables.run_list(find(tmp_path), tmp_path, console)
    saved = re.sub('base64,([^"]+)', lambda image: b64decode(image[1]).decode(), still([("run", run)])["text/html"])
    pages = [run._repr_html_(), saved, Ticked(find(tmp_path) * 2).html()]
    texts = [*pages, run.methods_text(), console.file.getvalue(), str(lab.recorded.table),
             str([summary(run.experiment, run.events) for summary in (convergence_summary, disparity_summary)])]
    for text in texts:
        assert not re.search(r"\b(nan|None)\b", text), text
        assert case == "no validation" or CASES[case][0] in text
        assert case in ("no validation", "lazy") or not re.search(r"\d %", text), text
    assert not lab._problem.value and not any("“<b>" in page for page in pages)
    assert lab.board.table()[-1]["accuracy"] == run.rows[-1][run.metric] == fl.list_runs(tmp_path)[run.metric][0]
    assert lab.table.table["read"] == (case != "no validation")
    assert {"convergence", "accuracy_per_mb", "partition"} <= {figure.name for figure in figures_of(run)}
    assert fl.accuracy_per_megabyte([run]).data[run.metric].iloc[-1] == run.rows[-1][run.metric]


@pytest.mark.release
@pytest.mark.parametrize("case", ["multilabel", "segmentation", "lazy"])
def test_every_view_shows_the_metric_of_other_kinds_of_task(lab, tmp_path, case):
    test_every_view_shows_the_primary_metric(lab, tmp_path, case)


@pytest.mark.slow
def test_the_worst_client_and_group_have_the_highest_error(lab):
    run = run_in(lab, experiment("regression"))
    worst = run.clients.rmse.idxmax()
    assert lab.board._run.pack([2], 0)[0, COLUMNS.index("worst_at")] == worst
    assert f"last: client {worst}" in run._repr_html_()
    assert any(f"last: client {worst}" in trace.name for trace in run.figure("convergence").figure.data)
    assert f"“{run.groups.rmse.idxmax()}”" in disparity_summary(run.experiment, run.events).note
    assert abs(lab.board.table()[-1]["apart"]) == pytest.approx(run.rows[-1]["group_gap"])


@pytest.mark.slow
def test_early_stopped_and_extended_runs(lab):
    early = run_in(lab, experiment("regression", **{"rounds": 9, "evaluate.target": 100.0}))
    assert "finished early" in early._repr_html_() and "1 round of at most 9" in early.methods_text()
    longer = run_in(lab, experiment("regression")).resume(rounds=4, progress=False)
    assert "4 of 4 rounds" in longer._repr_html_() and "We trained for 4 rounds" in longer.methods_text()


@pytest.mark.slow
def test_a_private_run_is_described_without_the_users_objects(tmp_path, monkeypatch):
    e = light_recipe("dp-fedavg").changed(task=fl.from_datasets(Lazy()), net=lambda: nn.Linear(4, 2), rounds=1,
                                         partition=fl.IID(clients=3), schedule=fl.Synchronous())
    run = fl.run(e, tmp_path / "run", progress=False)
    monkeypatch.setattr(user_objects, "_STORED", {})
    reopened = fl.open_run(run.path)
    assert not reopened.experiment.net.available and "epsilon is" in reopened.methods_text()


@pytest.mark.slow
def test_sweeps_and_tuning_minimise_an_error(tmp_path):
    e = experiment("regression", rounds=1)
    panel = fl.SweepPanel(e, {"local": [fl.SGD(lr=1e-4), fl.SGD(lr=0.1)], "aggregate": ["mean"]}, seeds=1, out=tmp_path)
    panel.start()
    found = panel.wait(120)
    assert found.table()["mean"].tolist() == found.data.rmse.tolist() and found.data.rmse.max() < 1
    caption = found.figure().caption
    assert "colour is high" in caption and "%" not in caption + panel.table.html
    assert f'class="best" data-at="{found.data.rmse.argmin()},0"' in panel.table.html
    tuned = fl.tune(e, seconds=3600, fixed=("net", "local.epochs"))
    assert tuned.best.held_out == min(trial.held_out for trial in tuned.trials) and "%" not in repr(tuned)


@pytest.mark.slow
@pytest.mark.parametrize("analysis, case, message", [
    (fl.tune, "no validation", "validation = 0"), (fl.membership, "no validation", "validation = 0"),
    (fl.membership, "regression", "classification task"), (fl.membership, "lazy", "in memory"),
    (fl.ClientExplorer, "regression", "compare by features"), (fl.ClientExplorer, "lazy", "compare by labels")])
def test_analyses_refuse_unsuitable_data(analysis, case, message):
    with pytest.raises(fl.BadInput, match=message):
        analysis(experiment(case))


def test_regression_from_a_table(tmp_path):
    frame = pd.DataFrame({"sex": GROUP, "stars": np.arange(240) % 5, "x": X[:, 1], "price": NUMBER})
    tasks = []
    panel = YourFile(lambda task, partition: tasks.append(task))
    panel.chooser.show(frame, "prices.csv")
    panel.outcome.value = "price"
    assert (panel.outcome.value, panel.kind.value, panel.favourable.disabled) == ("price", "regression", True)
    assert "price by sex" in panel.counts.value and "<b>" not in panel.counts.value
    panel.use()
    panel.outcome.value = "stars"
    panel.favourable.value = 4
    panel.use()
    panel.kind.value = "regression"
    panel.use()
    assert [task.kind for task in tasks] == ["regression", "classification", "regression"]
    panel.outcome.value, panel.sensitive.index, panel.kind.value = "sex", 0, "regression"
    assert panel.button.disabled and "regression needs numbers" in panel.status.value
    frame.to_csv(path := tmp_path / "prices.csv", index=False)
    assert read(str(path), [], None, {"outcome": "stars", "kind": "regression"}).task.kind == "regression"
