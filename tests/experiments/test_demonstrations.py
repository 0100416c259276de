"""Every paper leads to a demonstration or a notebook, and a tuned demonstration is tuned on both sides."""

from contextlib import suppress
from pathlib import Path

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated
from fedlab_widgets.core.spec.bibliography import works
from fedlab_widgets.experiments.demonstrations.book import demonstration_of
from fedlab_widgets.experiments.demonstrations.of_papers import OF_PAPERS
from fedlab_widgets.experiments.demonstrations.papers import papers
from fedlab_widgets.experiments.demonstrations.record import fingerprint
from fedlab_widgets.experiments.demonstrations.results import result_of
from fedlab_widgets.experiments.demonstrations.rivals import UNTUNED
from fedlab_widgets.experiments.no_effect import ineffective
from fedlab_widgets.experiments.paths import value_at
from fedlab_widgets.experiments.recipes import BOOK, book
from fedlab_widgets.experiments.scenarios import experiments_of
from fedlab_widgets.experiments.wishes.search import search
from fedlab_widgets.runs.report.headline_metric import headline_of
from fedlab_widgets.runs.report.run_metrics import DISPARITIES, claimed_headline, column_of
from fedlab_widgets.widgets.state.demonstrating import _leading_metric
from tests.entries import demonstrations, featured

from ..api.measurements import load, measure

GALLERY = Path(__file__).parents[2] / "notebooks" / "gallery"
TUNED = [each for each in OF_PAPERS if each.grids]
ATTACKED = [each for each in demonstrations() if each.experiment.attack]
ADDED = ("upload", "download", "majority", "client_majority", "test_samples", "cpu_seconds")  # by `measure` alone
NOISE = 0.005  # by which another processor may change a validation accuracy


def tuned_runs(demonstration):
    """Each run with the tuned path, its value, and the grid's values on either side."""
    runs = [demonstration.experiment, *(e for label, e in demonstration.baselines.items() if label != UNTUNED)]
    for e in runs:
        for path, grid in demonstration.grids.items():
            at = grid.index(value_at(e, path))
            yield e, path, [grid[i] for i in (at - 1, at + 1) if 0 <= i < len(grid)]


def test_all_68_papers_have_a_recipe_or_a_notebook():
    assert len({paper.source or paper.name for paper in papers().values()}) == 68
    for paper in papers().values():
        assert paper.source in ("", *works()) and paper.recipe in ("", *BOOK), paper.name
        assert (GALLERY / paper.notebook).is_file() if paper.notebook else paper.recipe, paper.name
        assert bool(paper.claim) == bool(paper.notebook) == bool(paper.result), paper.name


@pytest.mark.slow
def test_a_papers_name_is_found_first_and_its_title_finds_it():
    for paper in papers().values():
        key = f"method/{paper.recipe}" if paper.recipe else f"paper/{paper.name}"
        assert search(paper.name)[0].key == key
        if paper.source:
            assert key in [hit.key for hit in search(works()[paper.source].title)], paper.name
            assert key in [hit.key for hit in search(paper.source, 2)], paper.name
    assert search("Hamman and Dutta")[0].key == "method/pid-masked"


@pytest.mark.slow
def test_every_recipe_has_a_stored_result_and_other_settings_have_none(monkeypatch):
    assert all(result_of(demonstration_of(recipe)) for recipe in BOOK.values())
    monkeypatch.setattr(book, "BOOK", {})
    assert demonstration_of(book.enter("fedfix", "Mine.", "")) is None
    own = book.enter("scaffold", "Mine.", "", scenario=fl.Scenario("Look.", "FedAvg"), method=fl.FedProx())
    assert demonstration_of(own).claim == "Look." and result_of(demonstration_of(own)) is None


@pytest.mark.slow
def test_no_rival_keeps_a_setting_that_a_run_would_refuse_as_unused():
    assert not [problem for each in demonstrations() for run in each.runs for problem in ineffective(run, None)]


@pytest.mark.slow
def test_a_scenario_is_a_demonstration_of_its_two_runs():
    for entry in featured():
        assert [*map(dict, demonstration_of(entry).runs)] == [*map(dict, experiments_of(entry))], entry.name


@pytest.mark.slow
def test_the_lab_leads_with_the_metric_of_each_claim():
    """Stored measurements hold what the runs recorded, and their costs."""
    store = load()
    for each in demonstrations():
        claim, recorded = _leading_metric(each), store[fingerprint(each.experiment)]["1"]
        usual = headline_of(each.experiment)
        lead = claimed_headline(claim, usual, [Evaluated(1, {"accuracy": 0.5} | recorded)])
        assert claim in (*recorded, column_of(usual)) and claim not in ADDED, each.name
        assert claim in (column_of(lead), *DISPARITIES) or (claim, each.axis) == ("simulated", "seconds"), each.name


def test_a_part_without_a_scenario_borrows_a_demonstration_in_which_it_differs():
    found = demonstration_of(fl.FoolsGold)
    assert (found.experiment.aggregate, found.strongest[1].aggregate) == (fl.FoolsGold(), fl.Mean())


@pytest.mark.slow
def test_rivals_share_the_data_and_no_tuned_value_is_at_the_edge_of_its_grid():
    assert all(len({run.task for run in each.runs}) == 1 for each in demonstrations() if each.grids)
    assert all(len(neighbours) == 2 for each in TUNED for *_, neighbours in tuned_runs(each))


def victims(demonstration):
    """The runs that the attack is meant to harm: an attack's own, or a defence's rivals without their defence."""
    if BOOK[demonstration.name].tag == BOOK["alie"].tag:
        return [demonstration.experiment]
    rivals = [e for e in demonstration.baselines.values() if e.attack]
    undefended = [e for e in rivals if type(e.aggregate) in (fl.Mean, fl.Gossip)]
    return undefended or [*dict.fromkeys(e.changed(aggregate=fl.Mean()) for e in rivals)]


@pytest.mark.release
@pytest.mark.parametrize("demonstration", ATTACKED, ids=lambda each: each.name)
def test_the_attack_does_harm(demonstration):
    metric = demonstration.metric_names[0]
    for e in victims(demonstration):
        attacked = measure(e, 11)[metric]
        if metric == "accuracy":
            assert attacked <= measure(e.changed(attack=None), 11)[metric] - 0.05
        else:  # the attackers' own goal
            assert attacked >= 0.5


@pytest.mark.release
@pytest.mark.parametrize("demonstration", TUNED, ids=lambda each: each.name)
def test_no_neighbour_in_the_grid_is_better_on_the_validation_samples_of_seed_0(demonstration):
    task = demonstration.experiment.task
    if task == fl.FashionMNIST() and not task.available:
        pytest.skip("Fashion-MNIST has not been downloaded")
    for e, path, neighbours in tuned_runs(demonstration):
        best = measure(e, 0)["mean_client"]
        for value in neighbours:
            with suppress(FloatingPointError, RuntimeError):  # it diverged
                assert measure(e.changed(**{path: value}), 0)["mean_client"] <= best + NOISE
