"""The stored baselines are current, rows are ranked as the seeds allow, and a user's method is treated like them."""

import math
import warnings
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.drawing.chart import Points
from fedlab_widgets.experiments.standard_settings import SETTINGS
from fedlab_widgets.studies import sweep_grid
from fedlab_widgets.studies.leaderboards.baselines import baselines, stored_results
from fedlab_widgets.studies.leaderboards.charts import frontier_chart
from fedlab_widgets.studies.leaderboards.departures import planned_departures
from fedlab_widgets.studies.leaderboards.entries import Row
from fedlab_widgets.studies.leaderboards.problems import CHALLENGES
from fedlab_widgets.studies.leaderboards.ranking import standings
from fedlab_widgets.studies.leaderboards.results import Leaderboard
from fedlab_widgets.studies.run_scores import run_scores, scored
from fedlab_widgets.studies.tune import SEED_OFFSET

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
    for name in ("skew", "attacks", "bytes", "privacy", "personalisation"):
        monkeypatch.setitem(SETTINGS, name, SETTINGS[name].changed(task=fl.Digits(), partition=fl.IID(), rounds=2))
        monkeypatch.setitem(CHALLENGES, name, replace(CHALLENGES[name], tune={"local.lr": (1e-3, 0.3)}))
    monkeypatch.setitem(SETTINGS, "concept-shift", SETTINGS["concept-shift"].changed(rounds=2))


@pytest.mark.slow
@pytest.mark.parametrize("problem", CHALLENGES)
def test_the_stored_rows_have_the_current_settings(problem):
    results = stored_results()
    assert not stale(problem, results) and [*results[problem]] == [*baselines(problem)], FIX
    assert sum(map(len, results.values())) >= 40
    for name, row in results[problem].items():
        assert row.seeds == 10 and bool(row.marks) == name.startswith("Pooled data")


def assert_measured_again(problem, name):
    def score(e):
        return run_scores(fl.run(e), [challenge.metric.name])[scored(challenge.metric.name)]

    challenge, row = CHALLENGES[problem], stored_results()[problem][name]
    setting, tuned = next(iter(row.tuned.items()))
    stored = row.values[setting or next(iter(challenge.attacks), challenge.metric.name)][0]
    if stored is None:
        pytest.skip("this run diverged")
    e = baselines(problem)[name].experiment(challenge).changed(**tuned)
    found = [score(e)]
    if found[0] != pytest.approx(stored, abs=0.015):   # an unstable run ends elsewhere on another processor
        roundings = [{"precision": "float64"}, *({"local.lr": e.local.lr * (1 + i * 1e-6)} for i in (-2, -1, 1, 2))]
        found += [score(e.changed(**each)) for each in roundings]
    assert min(found) - 0.015 <= stored <= max(found) + 0.015, f"{FIX} --only {problem} --again"


@pytest.mark.slow
def test_a_stored_result_can_be_measured_again(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert_measured_again("bytes", "Top 1%")


@pytest.mark.release
@pytest.mark.parametrize("problem, name", [(problem, name) for problem in CHALLENGES for name in baselines(problem)])
def test_every_stored_result_can_be_measured_again(problem, name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert_measured_again(problem, name)


@pytest.mark.release
@pytest.mark.parametrize("seeds, false, lead", [(3, 0.12, 0.07), (10, 0.07, 0.02)])   # three have no 95% interval
def test_equal_methods_are_rarely_told_apart_and_a_real_lead_is_found(seeds, false, lead):
    def is_separated(baseline, entry):
        board = board_of("skew", baseline=[baseline], entry=[entry[:seeds]])
        return standings(board.challenge, board.rows)[1].rank == 2

    pairs = np.random.default_rng(0).normal(0.85, 0.01, size=(500, 2, 10))
    assert np.mean([is_separated(*pair) for pair in pairs]) < false
    assert np.mean([is_separated(first, second + lead) for first, second in pairs]) > 0.9


def test_neither_easy_seeds_nor_noise_lift_an_entry_with_few_seeds():
    table = board_of("skew", high=[[0.9] * 3 + [0.7] * 7], low=[[0.8] * 3 + [0.6] * 7], entry=[[0.85] * 3],
                     noisy=[[0.3, 0.6, 0.99]]).table()
    assert table.method.tolist() == ["high", "entry", "low", "noisy"] and table["rank"].tolist() == [1, 2, 3, 3]


def test_a_copy_with_few_seeds_does_not_outrank_its_baseline():
    accuracies, gaps = [0.8, 0.84] * 5, [0.1, 0.2] * 5
    table = board_of("fairness", best=[[0.85] * 10, [0.05] * 10], baseline=[accuracies, gaps],
                     entry=[accuracies[:2], gaps[:2]]).table().set_index("method")
    assert table["rank"].to_dict() == {"best": 1, "baseline": 2, "entry": 2} and not table.frontier.entry


def test_small_losses_do_not_add_up_along_a_frontier():
    rows = {f"step {i}": [[0.85 - 0.003 * i] * 3, [0.1 - 0.02 * i] * 3] for i in range(4)}
    assert board_of("fairness", **rows).table()["rank"].tolist() == [1] * 4


def test_the_frontier_needs_evidence_and_has_no_constant_or_departing_row():
    board = board_of("fairness", plain=[[0.85] * 3, [0.18] * 3], lucky=[[0.8, 0.86, 0.92], [0.1] * 3],
                     constant=[[0.76] * 3, [0.0] * 3], outside=[[0.99] * 3, [0.0] * 3])
    board.rows["constant"].constant, board.rows["outside"].marks = 0.76, "does more work"
    table = board.table()
    assert table.method.tolist() == [*board.rows] and table["rank"].fillna(0).tolist() == [1, 1, 2, 0]
    assert table.constant.tolist() == [False, False, True, False] and board._repr_html_().count("<tr") == 5
    assert board.table(formatted=True).Frontier.tolist() == table.frontier.tolist() == ["undecided", "yes", "", ""]
    chart = frontier_chart(board.challenge, board.rows, standings(board.challenge, board.rows), ())
    assert [mark.hollow for mark in chart.marks if isinstance(mark, Points)] == [True, False, True, True]


def test_failed_rows_neither_tie_nor_unsettle_the_frontier():
    failed = [[0.99, None, 0.99], [0.0, None, 0.0]]
    table = board_of("fairness", first=failed, second=failed, plain=[[0.85] * 3, [0.18] * 3]).table()
    assert table.tied_with.tolist() == [()] * 3 and table.frontier.tolist() == ["yes", "", ""]


@pytest.mark.slow
def test_an_aggregator_that_returns_nan_fails_alone(small):
    def undefined(updates, weights):
        return updates.mean(0) / 0

    board = fl.leaderboard("skew", {"broken": undefined, "sound": fl.FedYogi()}, seeds=2, workers=1)
    assert board.rows["broken"].values == {"accuracy": [None, None]} and "undefined" in board.rows["broken"].failure
    assert None not in board.rows["sound"].values["accuracy"] and board.table().method.iloc[-1] == "broken"


@pytest.mark.slow
@pytest.mark.parametrize("method, tuned, leaves", [
    (fl.FedAvg(), {"local.lr": 0.3, "server.lr": 2}, False), (fl.FedProx(), {"method.mu": 1}, False),
    (fl.FineTune(), {}, False), (fl.FineTune(epochs=5), {}, True), (fl.FedRep(head_epochs=3), {}, True),
    (fl.FedAvg(), {"local.steps": 25}, True), (fl.FedAvg(), {"local.epochs": 2}, True),
    (fl.FedAvg(), {"local.batch": 4}, True), (fl.FedAvg(), {"schedule.sampler.m": 30}, True),
    (fl.FedAvg(), {"net.hidden": (512,)}, True), ("centralised", {}, True),
    (fl.PowerOfChoice(candidates=30, selected=30), {}, False)])   # it can only choose among the sampled clients
def test_more_work_or_more_clients_leave_the_setting(method, tuned, leaves):
    setting = CHALLENGES["personalisation"].experiment
    assert any(planned_departures(setting, method, setting.changed(method=method).changed(**tuned))) == leaves


def one_step(model, loader, client, lr=0.1):
    client.loss(model, *next(iter(loader))).backward()
    torch.optim.SGD(model.parameters(), lr).step()


class Longer(fl.Method):
    def train(self, model, loader, client):
        return self.sgd(model, loader, lambda x, y: client.loss(model, x, y), epochs=3)


@pytest.mark.slow
@pytest.mark.parametrize("problem, method, tune, leaves", [
    ("skew", Longer(), {}, True), ("bytes", fl.TopK(), {"local.steps": [25]}, True),
    pytest.param("skew", fl.Adam(), {}, True, marks=pytest.mark.release),
    pytest.param("bytes", one_step, {}, True, marks=pytest.mark.release),
    ("privacy", fl.CentralDP(epsilon=2, delta=1e-6), {}, False),
    ("privacy", fl.FedAvg(), {"privatise.delta": [5e-4]}, True)])
def test_an_entry_that_leaves_the_setting_has_no_rank(problem, method, tune, leaves, small):
    table = fl.leaderboard(problem, method, tune={"local.lr": [0.1]} | tune, seeds=2, workers=1).table()
    assert table["rank"].isna().tolist() == (table.marks != "").tolist() == (table.yours & leaves).tolist()


@pytest.mark.slow
@pytest.mark.parametrize("rates, at_edge", [([0.1], False), ([0.03, 0.1], True), ({"low": 0.03, "high": 0.1}, True)])
def test_a_row_is_at_the_edge_if_its_sweep_says_so(rates, at_edge, small):
    with warnings.catch_warnings(action="ignore"):
        found = fl.leaderboard("skew", {"Mine": fl.FedAvg()}, tune={"local.lr": rates}, seeds=2, workers=1)
    assert found.rows["Mine"].at_edge == ("†" in found.sweeps["Mine"].summary().caption) == at_edge


@pytest.mark.slow
@pytest.mark.parametrize("base", [fl.Method, fl.FedProx])
def test_only_the_last_rounds_are_scored_or_the_model_after_post_processing(base, tmp_path):
    class Finishing(base):
        post_processes = True

        def after(self, server, replies):
            pass

    e = fl.Experiment(task=fl.Digits(), rounds=4, evaluate=fl.Evaluation(start=3, readings=(fl.Accuracy(),)))
    for name, method, first in ("plain", fl.FedAvg(), 2), ("finishing", Finishing(), 3):
        run = fl.run(e.changed(method=method), tmp_path / name)
        assert run.history.accuracy.notna().tolist() == [False, False, True, True]
        assert run_scores(run, ["accuracy"])["scored_accuracy"] == pytest.approx(run.history.accuracy[first:].mean())
    assert fl.FairThresholds().post_processes and not fl.Reweigh().post_processes


@pytest.mark.slow
def test_personalisation_has_two_settings_and_skips_the_test_set(small):
    board = fl.leaderboard("personalisation", {"mine": fl.FedPer()}, seeds=2, workers=1)
    values = board.rows["mine"].values
    assert values["mean_client"] == pytest.approx(np.add(values["Label skew"], values["Concept shift"]) / 2, abs=1e-4)
    assert [*board.sweeps] == ["mine", "mine: Concept shift"] and board.table().yours.sum() == 1
    for sweep in board.sweeps.values():
        run = fl.open_run(sweep.path / sweep.data.folder[0])
        assert run.experiment.evaluate.test_personalised == "never" and run.history.accuracy.isna().all()
        assert sweep.table().n.tolist() == [2]
    assert fl.leaderboard("personalisation", {"mine": fl.FedPer()}, seeds=2, workers=1).rows == board.rows


@pytest.mark.slow
def test_runs_of_another_edition_of_the_setting_are_left_alone(small, monkeypatch):
    fl.sweep(SETTINGS["skew"].changed(seed=1), {"method": {"mine": fl.FedAvg()}}, 1, "runs/leaderboard/skew/mine",
             tune={"local.lr": [0.3]}, tune_seeds=1)
    before = fl.leaderboard("skew", {"mine": fl.FedAvg()}, seeds=2, workers=1).rows["mine"]
    monkeypatch.setitem(SETTINGS, "skew", SETTINGS["skew"].changed(rounds=1))
    assert fl.leaderboard("skew", {"mine": fl.FedAvg()}, seeds=2, workers=1).rows["mine"].values != before.values


def test_a_ranking_says_which_rows_are_tied_and_puts_failures_last():
    board = board_of("skew", failed=[[0.99, None, 0.99]], low=[[0.5, 0.51, 0.52]], high=[[0.9, 0.8, 0.85]],
                     close=[[0.8, 0.9, 0.82]])
    table = board.table()
    assert table.method.tolist() == ["high", "close", "low", "failed"] and table["rank"].tolist() == [1, 1, 3, 4]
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


@pytest.mark.slow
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


@pytest.mark.slow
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
    alone = [fl.run(board.setting.changed(method=Shrunk(), seed=seed, **{"local.lr": 0.3})).history.accuracy.mean()
             for seed in (1, 2, 3)]
    assert board.rows["Shrunk"].values["accuracy"] == pytest.approx(alone, abs=1e-5)
    rounds = len(trained)
    assert fl.leaderboard("skew", Shrunk(), **how).rows == board.rows and len(trained) == rounds
    more = fl.leaderboard("skew", Shrunk(), seeds=4, **how).rows["Shrunk"].values["accuracy"]
    assert more[:-1] == board.rows["Shrunk"].values["accuracy"] and len(trained) == rounds + 2


@pytest.mark.slow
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


@pytest.mark.slow
def test_a_function_counts_with_its_worst_attack_and_a_codec_with_its_bytes(small):
    def middle(updates, weights):
        return updates.median(0).values

    rates, challenge = [0.001, 0.3, 1.0, 3.0], CHALLENGES["attacks"]
    board = fl.leaderboard("attacks", middle, tune={"local.lr": rates}, seeds=2, workers=1)
    worst, *attacks = board.rows["middle"].values.values()
    assert len(attacks) == 3 and worst == [*map(min, *attacks)] != [*map(max, *attacks)]
    trial = challenge.experiment.changed(method=middle, seed=1 + SEED_OFFSET)
    whole_grid = {rate: min(fl.run(trial.changed(attack=attack, **{"local.lr": rate})).history.mean_client.mean()
                            for attack in challenge.attacks.values()) for rate in rates}
    trials = board.sweeps["middle"].trials
    assert {*board.sweeps["middle"].data["local.lr"]} == {max(rates, key=whole_grid.get)} and len(trials) < 12
    assert trials.validation[trials.chosen].min() == pytest.approx(max(whole_grid.values()))
    table = fl.leaderboard("bytes", {"Float16": fl.Float16(), "all": fl.FedAvg()}, workers=1).table()
    megabytes = table[table.yours].set_index("method").upload_mb
    assert megabytes["all"] == pytest.approx(2 * megabytes["Float16 (yours)"], rel=1e-3)


@pytest.mark.slow
@pytest.mark.parametrize("problem, method, how", [
    ("drift", None, {}), ("skew", fl.Ditto(), {}), ("skew", fl.Reweigh(), {}), ("skew", fl.CentralDP(), {}),
    ("privacy", fl.Median(), {}), ("attacks", fl.Bulyan(f=4), {}), ("skew", 3, {}),
    ("skew", fl.FedAvg(), {"seeds": 1}), ("skew", fl.FedAvg(), {"seeds": 11}),
    ("bytes", [fl.TopK(), fl.Ditto()], {}), ("bytes", [fl.TopK(), fl.TopK(fraction=0.2)], {}),
    ("skew", fl.FedAvg(), {"tune": {"method.mu": [1, 2]}}), ("skew", fl.FedProx(), {"tune": {"method.mu": [-1]}})])
def test_what_does_not_fit_is_refused_before_training(problem, method, how, small, tmp_path, refused):
    refused(lambda: fl.leaderboard(problem, method, **how))
    assert not [*tmp_path.rglob("events.jsonl")]
