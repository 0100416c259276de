"""What changed between two runs, which run is the reference, who gained, and whether the difference holds."""

import asyncio
import json
import re

import numpy as np
import pytest
from scipy import stats

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, Started
from fedlab_widgets.drawing.chart import COLOURS
from fedlab_widgets.runs.report.client_results import MOST, ClientResults
from fedlab_widgets.runs.store.run_list import find
from fedlab_widgets.widgets.runs.comparison import Ticked
from fedlab_widgets.widgets.state.baselines import baseline_of
from fedlab_widgets.widgets.state.curves.actions import REPEATS
from fedlab_widgets.widgets.state.run_changes import Relation, nearest, relation
from fedlab_widgets.widgets.state.settings.choice_words import worded_choices

from .test_what_the_screen_shows import ask, chips, page_of

pytestmark = pytest.mark.slow

DIGITS = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=6), rounds=3)
USUAL = fl.Experiment()
CENTRAL = {"privatise": fl.CentralDP(epsilon=3.0), "aggregate": fl.Mean(weights="uniform", denominator="expected")}


@pytest.mark.parametrize(("before", "after", "names"), [
    ({}, CENTRAL, ["Central DP"]), (CENTRAL, {}, ["No privacy"]), ({"local": fl.PrivateSGD()}, {}, ["No privacy"]),
    ({"local": fl.PrivateSGD()}, CENTRAL, ["Central DP"]),
    ({}, {"local": fl.PrivateSGD(lr=0.5)}, ["DP-SGD", "Learning rate 0.5"]),
    (CENTRAL, CENTRAL | {"privatise.epsilon": 8}, ["ε 8"]),
    ({}, CENTRAL | {"partition.clients": 20, "rounds": 5}, ["20 clients", "Central DP", "5 rounds"]),
    ({}, {"partition": fl.Dirichlet(clients=20)}, ["Dirichlet", "20 clients"]),
    ({}, {"schedule.sampler": fl.UniformSampler(m=5)}, ["Participation 50%"]),
    ({}, {"aggregate.weights": "uniform"}, ["Weights: uniform"]), ({}, {"name": "another"}, []),
    ({"fairness": fl.ParityPenalty()}, {"fairness": fl.ParityPenalty(weight=3)}, ["Penalty weight 3"]),
    ({"aggregate": "median"}, {"method": fl.FedProx(), "aggregate": "mean"}, ["FedProx", "Mean"]),
    ({}, {"server": fl.Adaptive()}, ["FedAdam"]),
    ({}, {"local": fl.SGD().private(shared_by=10), "encode": fl.SecureAggregation()}, ["Distributed DP-SGD"]),
    ({"name": "mine"}, {"name": "mine", "local.correct": fl.Proximal(), "aggregate": "median"}, ["FedProx", "Median"]),
    ({"method": fl.FedProx()}, {"method": fl.FedProx(), "personalise": fl.FineTune()}, ["Local fine-tuning"]),
    ({"method": fl.FedLC()}, {"method": fl.FedLC(), "local.lr": 0.5}, ["Learning rate 0.5"])])
def test_only_the_users_choices_count(before, after, names):
    found = worded_choices(USUAL.changed(**before), USUAL.changed(**after))
    assert sorted(choice.name for choice in found) == sorted(names)


@pytest.mark.parametrize("name", ["fedavg", "mine"])
@pytest.mark.parametrize(("before", "after", "numbers"), [
    (fl.FedAdam(lr=0.7), fl.FedYogi(lr=0.004), ["0.004"]), (fl.FedAvg(), fl.FedProx(mu=2.5), ["2.5"]),
    (fl.FedLC(tau=3), fl.FedProx(), []), (fl.FedAdagrad(), fl.FedBuff(), []), (fl.FedRep(), fl.HeteroFL(), [])])
def test_a_change_of_method_states_the_values_that_the_user_gave(name, before, after, numbers):
    found = relation(*(USUAL.changed(name=name).changed(method=method) for method in (before, after)))
    assert found.keys == ("method",) and re.findall(r"\d[\d.]*", found.text) == numbers


@pytest.mark.parametrize("key", ["method"])
def test_a_featured_choice_is_one_change_in_its_menus_words(screen, key):
    s = screen()
    labels = {value: label for value, label, _ in s.lab.setup.menus[key]}
    for value in s.lab.setup.featured[key]:
        s.lab.form.settings.load(USUAL)
        e = s.set(**{key: value})
        if dict(e) != dict(USUAL) and s.notice["kind"] != "conflict":
            first, *more = worded_choices(USUAL, e)
            assert (first.key, first.name) == (key, labels[value])
            assert [change.key for change in more] == ["local.batch"] * e.partition.splits_columns, value
            assert relation(e, USUAL).distance == 1 + len(more)


@pytest.mark.release
@pytest.mark.parametrize("key", ["partition", "aggregate", "fairness", "privatise", "attack", "encode"])
def test_a_featured_choice_of_the_other_menus_is_one_change(screen, key):
    test_a_featured_choice_is_one_change_in_its_menus_words(screen, key)


def test_a_method_with_its_own_optimiser_is_not_given_the_default_rate():
    ranks = fl.recipe("frl").changed(**{"local.lr": 0.7})
    weights = ranks.changed(method=fl.FedAvg()).changed(**{"local.lr": 0.3})
    text = "; ".join(choice.text for choice in worded_choices(weights, ranks))
    assert "0.7" in text and "0.1" not in text


def test_the_centralised_baseline_is_one_change_and_its_decay_is_mentioned():
    found = relation(baseline_of(USUAL, "centralised"), USUAL)
    assert found.keys == ("method",) and found.cause


def test_the_reference_is_the_earlier_run_that_differs_least():
    distances = {1: 1, 2: 1, 3: 2, 5: 0}
    others = {place: Relation(distance=distance) for place, distance in distances.items()}
    assert [nearest(others, own) for own in (0, 4, 6)] == [5, 2, 5] and nearest({}, 1) is None


def test_a_long_list_of_changes_is_counted_in_full():
    found = relation(USUAL, USUAL.changed(aggregate="median", rounds=5, seed=1, **{"local.lr": 0.3, "local.batch": 8}))
    assert found.distance == 5 and found.text.count("+") == 2 and "3" in found.text.rpartition("+")[2]


def test_a_run_keeps_its_name_and_colour_everywhere(screen, tmp_path):
    s, seen, styles = screen(DIGITS), {}, {}
    for choices in ({}, {"partition": "dirichlet"}, {"aggregate": "median"}, {"partition": "iid"}, {}):
        s.set(**choices), s.start()
        for run in s.lab.board.runs():
            seen[run.path] = run.name, run.style
            assert styles.setdefault(run.path, run.style) == run.style
    assert chips(s.lab) == ["Mean, IID", "Dirichlet", "Median, Dirichlet", "Median", "Median (2)"]
    ask(s.lab, "remove", "Mean, IID"), ask(s.lab, "select", "Median, Dirichlet")
    page = page_of(s.lab)
    assert [*zip(page["names"], page["styles"], strict=True)] == [*seen.values()][1:]
    listed = [run for run in find(tmp_path) if seen[run.path.resolve()][0] in ("Dirichlet", "Median")]
    lines = {mark.name: mark.colour for mark in Ticked(listed).results.overlay("accuracy")[0].marks}
    assert lines == {"Dirichlet": COLOURS[1], "Median": COLOURS[3]}
    assert sorted(row["name"] for row in s.lab.recorded.table["rows"]) == sorted(name for name, _ in seen.values())
    other = screen(DIGITS).lab
    other.open_run(fl.open_run(listed[0].path))
    asyncio.run(other.wait(60))
    assert (other.board.runs()[0].name, other.board.runs()[0].style) == seen[listed[0].path.resolve()]


def test_a_name_begins_with_the_latest_change_even_within_an_entry(screen):
    s = screen(DIGITS.changed(rounds=1))
    for choices in ({}, {"privatise": "private_sgd"}, {"epsilon": 1}, {"epsilon": 8}):
        s.set(**choices), s.start()
    assert chips(s.lab) == ["No privacy", "DP-SGD", "ε 1, DP-SGD", "ε 8, DP-SGD"]


def test_a_name_has_the_method_with_its_numbers(screen):
    s = screen(DIGITS.changed(rounds=1))
    for method in (fl.FedAdam(), fl.FedYogi(lr=0.1), fl.FedYogi(lr=0.02), fl.FedProx(mu=0.5)):
        s.lab.experiment = s.lab.experiment.changed(method=method)
        s.start()
    assert chips(s.lab) == ["FedAdam", "FedYogi, lr 0.1", "FedYogi, lr 0.02", "FedProx, mu 0.5"]


def test_a_pin_outlasts_runs_and_opening_a_run_writes_nothing(screen, tmp_path):
    s = screen(DIGITS)
    s.start(), s.set(aggregate="median"), s.start(), s.set(partition="dirichlet"), s.start()
    board = s.lab.board
    assert board.reference().name == "Median"
    ask(s.lab, "pin", "IID, Mean", True)
    s.set(rounds=2), s.start()
    assert board.reference().place == 1 and board.reference().relation.distance == 3
    ask(s.lab, "pin", board.reference().name, False)
    assert board.reference().name == "Dirichlet, Median"
    stored = fl.run(DIGITS.changed(seed=4), tmp_path / "stored", progress=False)
    before = {path: path.read_bytes() for path in stored.path.iterdir()}
    s.lab.open_run(stored)
    asyncio.run(s.lab.wait(60))
    assert board.runs()[0].name == s.lab.recorded.table["rows"][0]["name"] == "Random seed 4"
    assert "“Random seed 4”" in s.lab.groups._heading.value
    assert {path: path.read_bytes() for path in stored.path.iterdir()} == before


def test_a_clients_result_and_its_margin():
    counts = np.zeros((3, 2, 2, 2), int)   # [client, group, label, prediction]
    counts[0] = [[[700, 50], [50, 200]], [[400, 100], [100, 400]]]
    counts[1, 0] = [[7, 1], [0, 0]]
    start = Started(0, 1, 0.5, 1, 1, ["no", "yes"], ["a", "b"], [{"client": i} for i in (4, 7, 9)])
    results = ClientResults(USUAL, start)
    results.hear(Evaluated(1, {}, None, counts.ravel().tolist(), [*counts.shape]))
    (_, (large, small)), = results.of_rounds()
    assert (large.client, large.samples, large.value, large.gap, large.few) == (4, 2000, 0.85, 0.25, False)
    assert (small.client, small.value, small.gap, small.few) == (7, 0.875, None, True)
    for result in (large, small):
        low, _ = stats.binomtest(round(result.value * result.samples), result.samples).proportion_ci(method="wilson")
        assert result.margin == pytest.approx(result.value - low, abs=1e-3)


def test_a_metric_without_a_margin_is_marked_below_400_samples():
    clients = [{"client": i, "held_out": count} for i, count in enumerate((399, 400))]
    results = ClientResults(USUAL, Started(0, 1, 0.5, 1, 1, [], ["all"], clients, kind="regression", metric="rmse"))
    results.hear(Evaluated(1, {}, by_client=[0.5, 0.5]))
    assert [result.few for result in results.of_rounds()[0][1]] == [True, False]


def test_a_long_run_keeps_few_results_and_always_the_latest():
    start = Started(0, 1001, 0.5, 1, 1, [], ["all"], [{"client": i, "held_out": 60} for i in range(100)],
                    kind="regression", metric="rmse")
    results = ClientResults(USUAL, start)
    for round in range(1, 1002):
        results.hear(Evaluated(round, {}, by_client=[0.5] * 100))
    kept = results.of_rounds()
    assert len(kept) * 100 <= MOST and kept[-1][0] == 1001 and kept[0][1][0].margin is None
    json.dumps(kept, allow_nan=False)


def repeated(lab):
    ask(lab, "repeat")
    asyncio.run(lab.wait(300))
    return " ".join(clause.text for clause in lab.board.curves["sentence"]["clauses"])


def test_both_runs_are_repeated_with_further_seeds(screen, tmp_path):
    s = screen(DIGITS.changed(seed=5))
    s.start()
    attack = s.set(attack="sign_flip").attack
    s.start()
    said, gains = repeated(s.lab), []
    for seed in range(5, 5 + REPEATS):
        plain = fl.run(DIGITS.changed(seed=seed), tmp_path / f"a{seed}", progress=False)
        attacked = fl.run(plain.experiment.changed(attack=attack), tmp_path / f"b{seed}", progress=False)
        gains.append(100 * (attacked.history.accuracy.iloc[-1] - plain.history.accuracy.iloc[-1]))
    half = stats.t.ppf(0.975, REPEATS - 1) * stats.sem(gains)
    assert f"[{np.mean(gains) - half:+.1f} to {np.mean(gains) + half:+.1f}]".replace("-", "−") in said


def test_a_defence_without_an_attacker_leads_to_its_standard_setting(screen):
    s = screen(DIGITS)
    s.start(), s.set(aggregate="median")
    about = s.lab.setup.state["about"]
    s.start()
    assert s.lab.board.controls["idle"] == about != "" == s.lab.setup.state["about"]
    launched = []
    s.lab._state.trainer.start = lambda e, *_, **__: launched.append(e)
    ask(s.lab, "offer")
    assert launched[0].aggregate == fl.Median() and launched[0].attack is not None
