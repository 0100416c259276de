"""Runs overlay on any metric, gaps keep their sign, and methods are compared under equal conditions."""

import math

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.runs.store.run_list import find
from fedlab_widgets.studies.compare import Comparison
from fedlab_widgets.studies.sweep_methods import changed
from fedlab_widgets.widgets.runs.comparison import Ticked
from fedlab_widgets.widgets.runs.runs_table import RunsTable

pytestmark = pytest.mark.slow

GAP = "parity_gap(b - a)"
DP = {"privatise": fl.CentralDP(noise_multiplier=2.0, secret_noise=False),
      "aggregate": fl.Mean(weights="uniform", denominator="expected")}


def experiment(favoured, groups="ab", **changes):
    """The favoured group's only feature is higher, and so is its chance of a positive label."""
    draw = np.random.default_rng(0)
    group = draw.choice(list(groups), 600)
    x = draw.normal(size=(600, 1)) + (group == favoured)[:, None]
    return fl.Experiment(task=fl.from_arrays(x, x[:, 0] > 0.5, group=group), partition=fl.IID(clients=2),
                         net=fl.Logistic(), rounds=3).changed(**changes)


@pytest.fixture(scope="module")
def runs(tmp_path_factory):
    folder = tmp_path_factory.mktemp("compare")
    return {name: fl.run(e, folder / f"2024-01-0{i + 1}T10-00-00-{name}", progress=False) for i, (name, e) in enumerate(
        {"b": experiment("b"), "a": experiment("a"), "private": experiment("b", **DP)}.items())}


def test_a_gap_that_reverses_changes_its_sign(runs):
    first, second = (100 * runs[name].history.parity_gap.iloc[-1] for name in "ba")
    folder = runs["a"].path.parent
    assert f"<td>+{first:.1f}</td><td>−{second:.1f} (−{first + second:.1f})</td>" in Ticked(find(folder)).html()
    assert [row["gap"] for row in RunsTable(folder).table["rows"]][1:] == [f"−{second:.1f}", f"+{first:.1f}"]


def test_epsilon_comes_with_its_delta_and_unit(runs):
    figure, spent = fl.compare(runs, "epsilon"), runs["private"].history.epsilon
    assert figure.data["mean"].tolist() == spent.tolist() and set(figure.data.run) == {"private"}
    assert "per client, δ = 1e-05 (central DP). No finite ε: b; a." in figure.caption
    folder = runs["a"].path.parent
    assert f"<td>no DP</td><td>ε = {spent.iloc[-1]:.3g}, δ = 1e-05 per client" in Ticked(find(folder)).html()
    assert [row["epsilon"] for row in RunsTable(folder).table["rows"]] == [f"{spent.iloc[-1]:.3g}", "–", "–"]


def test_every_metric_can_be_overlaid_on_every_axis(runs):
    found = Comparison(runs)
    for name in found.metrics:
        for x in ("rounds", "MB", "seconds", "time"):
            last = {row["run"]: row["mean"] for row in found.overlay(name, x)[1]}
            assert last == {run: values[name] for run, values in found.finals.items() if name in values}
    assert fl.compare(runs, "loss").data["mean"][:3].tolist() == runs["b"].history.loss.tolist()


def test_seeds_are_a_mean_and_a_band(tmp_path):
    run = fl.run(experiment("a"), tmp_path / "run", seeds=2, progress=False)
    data, spread = fl.compare([run], "loss").data, run.spread().loss
    assert data["mean"].tolist() == pytest.approx(spread["mean"].tolist())
    assert data["std"].tolist() == pytest.approx(spread["std"].tolist())


def test_the_default_is_the_headline_that_all_runs_have(runs, tmp_path):
    own = fl.run(changed(experiment("b"), {"method": "ditto"}), tmp_path / "run", progress=False)
    assert Comparison(runs).default == "accuracy" and Comparison(runs | {"ditto": own}).default == "mean_client"


def test_what_cannot_be_compared_is_refused(runs, refused):
    refused(lambda: fl.compare(runs, "acuracy"), "'acuracy'", "'accuracy'", GAP)
    refused(lambda: fl.compare(runs, x="hours"), "'hours'", "MB")
    for wrong in ([], runs["a"], ["runs/a"], "runs"):
        refused(lambda wrong=wrong: fl.compare(wrong), "list or dictionary of runs")


def test_a_sweep_records_epsilon_communication_and_signed_gaps(runs, tmp_path):
    row = fl.sweep(runs["private"].experiment, {"rounds": [3]}, 1, tmp_path / "sweep").data.iloc[0]
    history = runs["private"].history
    assert row.epsilon == history.epsilon.iloc[-1] and math.isclose(abs(row[GAP]), history.parity_gap.iloc[-1])
    assert row.megabytes == (history.bytes_up + history.bytes_down).sum() / 1e6


# --- methods as an axis ---------------------------------------------------------------------------------------------

def test_a_cell_is_the_run_that_one_would_set_up_by_hand(tmp_path):
    base = experiment("a", partition=fl.Dirichlet(clients=3), **{"local.lr": 0.05})
    found = fl.sweep(base, {"method": ["fedavg", "SCAFFOLD"], "partition.alpha": [0.3]}, 1, tmp_path / "sweep")
    by_hand = fl.Experiment(task=base.task, net=base.net, rounds=3, local=fl.SGD(lr=0.05), method=fl.SCAFFOLD(),
                            partition=fl.Dirichlet(clients=3, alpha=0.3))
    assert found.axes["method"] == ("FedAvg", "SCAFFOLD") and found.default_kind == "lines"
    assert fl.open_run(found.path / found.data.folder[1]).experiment == by_hand
    assert found.data.loss[1] == fl.run(by_hand, tmp_path / "run", progress=False).history.loss.iloc[-1]


def test_the_users_conditions_stay_in_every_cell():
    base = fl.Experiment(attack=fl.SignFlip(), aggregate=fl.Median(), local=fl.SGD(lr=0.3, epochs=2))
    for name in ("fedavg", "scaffold", "ditto", "fedadam"):
        e = changed(base, {"method": name})
        assert (e.task, e.attack, e.aggregate) == (base.task, base.attack, base.aggregate)
        assert (e.local.lr, e.local.epochs) == (0.3, 2)
    tuned = fl.recipe("krum").changed(**{"local.lr": 0.3})
    assert changed(tuned, {"method": "krum"}) == tuned and changed(tuned, {"method": "fedavg"}).aggregate == fl.Mean()
    assert changed(base, {"method": "centralised", "partition.skew": 0.5}).partition.clients == 1
