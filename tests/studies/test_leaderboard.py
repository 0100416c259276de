"""The stored baselines are current, rows are ranked as the seeds allow, and a user's method is treated like them."""

import math
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.experiments.standard_settings import SETTINGS
from fedlab_widgets.studies import sweep_grid
from fedlab_widgets.studies.leaderboards.baselines import baselines, stored_results
from fedlab_widgets.studies.leaderboards.entries import Row
from fedlab_widgets.studies.leaderboards.problems import CHALLENGES
from fedlab_widgets.studies.leaderboards.ranking import direction
from fedlab_widgets.studies.leaderboards.results import Leaderboard

from ..api.measurements import measure
from ..grids import slow_except
from ..regenerate.leaderboards import stale

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")
FIX = "run python -m tests.regenerate leaderboards"


def board_of(problem, **rows):
    """Rows from their accuracies by seed, each followed by its costs in a trade-off."""
    names = [metric.name for metric in CHALLENGES[problem].metrics]
    return Leaderboard(CHALLENGES[problem], {
        name: Row(values=dict(zip(names, values, strict=True)), tuned={"": {"local.lr": 0.1}}, at_edge=False, trials=3)
        for name, values in rows.items()})


@pytest.fixture
def small(monkeypatch, tmp_path):
    """The problems on Digits, with two rounds and two learning rates."""
    monkeypatch.chdir(tmp_path)
    for name in ("skew", "attacks", "bytes", "privacy"):
        monkeypatch.setitem(SETTINGS, name, SETTINGS[name].changed(task=fl.Digits(), partition=fl.IID(), rounds=2))
        monkeypatch.setitem(CHALLENGES, name, replace(CHALLENGES[name], tune={"local.lr": (1e-3, 0.3)}, tune_seeds=1))


@pytest.mark.cases("all")
@pytest.mark.parametrize("problem", CHALLENGES)
def test_the_stored_rows_have_the_current_settings(problem):
    results = stored_results()
    assert not stale(problem, results) and [*results[problem]] == [*baselines(problem)], FIX
    assert sum(map(len, results.values())) >= 40


@pytest.mark.long
@pytest.mark.parametrize("case", slow_except([(problem, name) for problem in CHALLENGES for name in baselines(problem)],
                                             [("attacks", "Multi-Krum"), ("bytes", "Top 1%"), ("skew", "FedDyn"),
                                              ("fairness", "Reweighing")]), ids=" ".join)
def test_a_stored_result_can_be_measured_again(case):
    problem, name = case
    challenge, row = CHALLENGES[problem], stored_results()[problem][name]
    attack, tuned = next(iter(row.tuned.items()))
    stored = row.values[attack or challenge.metric.name][0]
    if stored is None:
        pytest.skip("this run diverged")
    e = baselines(problem)[name].experiment(challenge).changed(**tuned)
    found = [measure(e, seed=1)[challenge.metric.name]]
    if found[0] != pytest.approx(stored, abs=0.015):   # an unstable run ends elsewhere on another processor
        roundings = [{"precision": "float64"}, *({"local.lr": e.local.lr * (1 + i * 1e-6)} for i in (-2, -1, 1, 2))]
        found += [measure(e.changed(**each), seed=1)[challenge.metric.name] for each in roundings]
    assert min(found) - 0.015 <= stored <= max(found) + 0.015, f"{FIX} --only {problem} --again"


def test_equal_methods_are_told_apart_about_as_often_as_the_manual_says():
    pairs = np.random.default_rng(0).normal(size=(4000, 2, 3))
    assert np.mean([direction(*pair) != 0 for pair in pairs]) == pytest.approx(1 / 6, abs=0.025)


def test_a_ranking_says_which_rows_are_tied_and_puts_failures_last():
    board = board_of("skew", failed=[[0.99, None, 0.99]], low=[[0.5, 0.51, 0.52]], high=[[0.9, 0.8, 0.85]],
                     close=[[0.8, 0.9, 0.82]])
    table = board.table()
    assert table.method.tolist() == ["high", "close", "low", "failed"] and table["rank"].tolist() == [1, 2, 3, 4]
    assert table.tied_with.tolist() == [("close",), ("high",), (), ()] and math.isnan(table.accuracy[3])
    assert (table.accuracy[0], table.accuracy_std[0]) == pytest.approx((0.85, 0.05))
    assert board.table(formatted=True)["Tied with"].tolist() == ["2", "1", "", ""]


def test_a_trade_off_has_a_frontier_and_ties_need_both_metrics():
    board = board_of("privacy", plain=[[0.9] * 3, [None] * 3], good=[[0.8] * 3, [2.0] * 3],
                     same=[[0.8] * 3, [1.9995] * 3], worse=[[0.7] * 3, [4.0] * 3], strict=[[0.7] * 3, [1.0] * 3])
    table = board.table().set_index("method")
    assert table["rank"].to_dict() == {"plain": 1, "worse": 2, "good": 1, "same": 1, "strict": 1}
    assert table.tied_with.to_dict() == {"plain": (), "worse": (), "good": ("same",), "same": ("good",), "strict": ()}
    assert table.epsilon.plain == math.inf and len(board.figure().data) == 5


@pytest.mark.parametrize("problem", CHALLENGES)
def test_a_leaderboard_trains_nothing_and_has_every_row_in_each_form(problem, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    board, count = fl.leaderboard(problem), len(baselines(problem))
    assert not [*tmp_path.iterdir()] and board.setting == SETTINGS[problem]
    assert len(board.table()) == len(board.figure().data) == count and not board.table().yours.any()
    assert board.to_latex().count("\\\\\n") == board._repr_html_().count("<tr") == count + 1


def test_a_name_stays_text():
    board = board_of("skew", **{"<i>R&D_1": [[0.5, 0.6, 0.7]]})
    assert "<i>" not in board._repr_html_() and r"R\&D\_1" in board.to_latex()


@pytest.mark.long
def test_a_users_method_is_tuned_ranked_and_not_trained_twice(small):
    trained = []

    class Shrunk(fl.Method):
        factor: float = 1.0

        def after(self, server, replies):
            trained.append(None)
            for weight in server.model.parameters():
                weight.detach().mul_(self.factor)

    how = {"tune": {"method.factor": [0.0, 1.0]}, "workers": 1}
    board = fl.leaderboard("skew", Shrunk(), **how)
    row, rounds = board.table().set_index("method").loc["Shrunk"], len(trained)
    assert rounds == 2 * (4 + 3) and row.yours and row.trials == 4
    assert row.tuned == {"local.lr": 0.3, "method.factor": 1.0} and row["rank"] == len(baselines("skew")) + 1
    alone = [measure(board.setting.changed(method=Shrunk(), **{"local.lr": 0.3}), seed)["accuracy"]
             for seed in (1, 2, 3)]
    assert board.rows["Shrunk"].values["accuracy"] == pytest.approx(alone)
    rounds = len(trained)
    assert fl.leaderboard("skew", Shrunk(), **how).rows == board.rows and len(trained) == rounds


@pytest.mark.long
def test_an_interrupted_call_resumes(small, monkeypatch):
    def interrupted(*args, **how):
        if len(begun) == 3:   # both trials and the first seed
            raise KeyboardInterrupt
        begun.append(None)
        return events(*args, **how)

    begun, events = [], sweep_grid.Grid.events
    whole = fl.leaderboard("skew", fl.FedYogi(), out="whole", workers=1)
    with monkeypatch.context() as patch, suppress(KeyboardInterrupt):
        patch.setattr(sweep_grid.Grid, "events", interrupted)
        fl.leaderboard("skew", fl.FedYogi(), workers=1)
    finished = {path: path.stat().st_mtime_ns for path in Path("runs").rglob("events.jsonl")}
    assert len(finished) == 3 and fl.leaderboard("skew", fl.FedYogi(), workers=1).rows == whole.rows
    assert {path: path.stat().st_mtime_ns for path in finished} == finished


@pytest.mark.long
def test_a_function_counts_with_its_worse_attack_and_a_codec_with_its_bytes(small):
    def middle(updates, weights):
        return updates.median(0).values

    values = fl.leaderboard("attacks", middle, workers=1).rows["middle"].values
    assert values["accuracy"] == [*map(min, values["Sign flip"], values["ALIE"])] != [*map(max, *values.values())]
    table = fl.leaderboard("bytes", {"Float16": fl.Float16(), "all": fl.FedAvg()}, workers=1).table()
    megabytes = table[table.yours].set_index("method").upload_mb
    assert megabytes["all"] == pytest.approx(2 * megabytes["Float16 (yours)"], rel=1e-3)


@pytest.mark.long
@pytest.mark.parametrize("problem, method, how", [
    ("drift", None, {}), ("skew", fl.Ditto(), {}), ("skew", fl.Reweigh(), {}), ("skew", fl.Gaussian(), {}),
    ("privacy", fl.Median(), {}), ("attacks", fl.Bulyan(f=4), {}), ("skew", fl.Adam(), {}), ("skew", 3, {}),
    ("bytes", [fl.TopK(), fl.Ditto()], {}), ("bytes", [fl.TopK(), fl.TopK(fraction=0.2)], {}),
    ("skew", fl.FedAvg(), {"tune": {"method.mu": [1, 2]}}), ("skew", fl.FedProx(), {"tune": {"method.mu": [-1]}})])
def test_what_does_not_fit_is_refused_before_training(problem, method, how, small, tmp_path, refused):
    refused(lambda: fl.leaderboard(problem, method, **how))
    assert not [*tmp_path.rglob("events.jsonl")]
