"""Every recipe has a current measurement beside a baseline."""

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated
from fedlab_widgets.experiments.demonstrations import results
from fedlab_widgets.experiments.demonstrations.record import demonstrate, fingerprint
from fedlab_widgets.experiments.recipes import BOOK, GROUPS
from fedlab_widgets.studies.leaderboards.baselines import stored_results
from tests.entries import demonstrations
from tests.small_recipes import small_recipe

from ..regenerate.recipes import missing
from .catalogue import PROBLEMS, ranked, training
from .catalogue_figures import stale_figures
from .measurements import SEEDS, load, measure, save
from .scores import effect, rows
from .verdicts import results_text

FIX = "run python -m tests.regenerate recipes"


@pytest.mark.slow
def test_every_recipe_has_a_different_baseline_on_the_same_task():
    assert {each.name for each in demonstrations()} == set(BOOK), "add it to experiments/demonstrations/of_recipes.py"
    for each in demonstrations():
        assert len({*map(fingerprint, each.runs)}) == len(each.runs) > 1, each.name
        assert len({type(run.task) for run in each.runs}) == 1, each.name


@pytest.mark.slow
def test_the_stored_runs_and_figures_have_the_current_settings():
    store = load()
    assert not [run.name for run, _ in missing(demonstrations(), store, SEEDS[:1])], FIX
    assert set(store) == {fingerprint(run) for each in demonstrations() for run in each.runs}, FIX
    assert not stale_figures(), FIX
    assert results.FILE.read_text(encoding="utf-8") == results_text(), FIX
    for each in demonstrations():   # a missing epsilon would be shown as no privacy
        assert "epsilon" not in each.metric_names or "epsilon" in store[fingerprint(each.experiment)]["1"], each.name


@pytest.mark.slow
def test_a_recipe_that_is_on_a_leaderboard_gives_its_figure():
    store, boards = load(), stored_results()
    shared = [each for each in demonstrations() if training(each.experiment) in ranked()]
    assert len(shared) >= 5
    for each in shared:
        problem, name = ranked()[training(each.experiment)]
        metric, values = each.metric_names[0], boards[problem][name].final
        on_board = values.get("Sign flip") or values.get("Label skew") or values[metric]
        assert store[fingerprint(each.experiment)]["1"][metric] == pytest.approx(on_board[0], abs=0.005), each.name


@pytest.mark.slow
@pytest.mark.parametrize("name", ["ifca", "trimmed-mean"])
def test_a_stored_result_can_be_measured_again(name):
    run = next(each.experiment for each in demonstrations() if each.name == name)
    found, stored = measure(run, 2), load()[fingerprint(run)]["2"]
    for metric in ("accuracy", "mean_client", "loss", "upload", "download"):
        assert found[metric] == pytest.approx(stored[metric], rel=0.015), f"{FIX} --only {name} --again"


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fine-tuning", "fedbuff"])
def test_skipping_earlier_evaluations_changes_no_result(name):
    run = small_recipe(name).changed(rounds=3, seed=1, **{"evaluate.every": 1})
    losses = [event.metrics["loss"] for event in fl.stream(run, device="cpu")
              if isinstance(event, Evaluated) and "loss" in event.metrics]
    assert len(losses) == 3 and measure(run, 1)["loss"] == pytest.approx(losses[-1], rel=1e-4)


def test_only_new_runs_are_due_and_a_shared_baseline_only_once(tmp_path):
    baselines = {"FedAvg": {"method": fl.FedAvg()}}
    both = demonstrate("fedprox scaffold", "A claim.", baselines)
    assert len(missing(both, {}, SEEDS)) == 9
    save({fingerprint(run): {"1": {"accuracy": 0.5}} for run in both[0].runs}, tmp_path / "store.json")
    store = load(tmp_path / "store.json")
    assert missing(both, store, (1,)) == [(fl.recipe("scaffold"), 1)]
    assert len(missing(demonstrate("fedprox", "A claim.", baselines, setting={"local.lr": 0.2}), store, (1,))) == 2


def test_a_verdict_allows_for_the_seeds():
    (demonstration,) = demonstrate("fedprox", "A claim.", {"FedAvg": {"method": fl.FedAvg()}})

    def verdict(*gains):
        store = {fingerprint(run): {} for run in demonstration.runs}
        for seed, gain in enumerate(gains, 1):
            baseline = {"accuracy": 0.5 + seed / 20, "majority": 0.1}
            store[fingerprint(demonstration.baselines["FedAvg"])][str(seed)] = baseline
            own = baseline | {"accuracy": baseline["accuracy"] + gain}
            store[fingerprint(demonstration.experiment)][str(seed)] = own
        return effect(demonstration, *rows(demonstration, store)[:2]).verdict

    assert verdict(0.01, 0.011, 0.012) == verdict(0.02, 0.05, 0.08, 0.04, 0.06) == "better"
    assert verdict(-0.01, -0.011, -0.012) == "worse"
    assert verdict(0.001, 0.0, 0.001) == "equal"
    assert verdict(0.3) == verdict(-0.05, 0.0, 0.05) == "undecided"


def test_every_group_is_listed_under_a_problem():
    assert {BOOK[name].tag for groups, _ in PROBLEMS.values() for name in groups.split()} == set(GROUPS)
    assert {name for _, others in PROBLEMS.values() for name in others.split()} <= set(BOOK)
