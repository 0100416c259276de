"""A recipe is trained once, for two short rounds, and all checks read that run or compare with it.

CI trains representative recipes, and gives the costly checks a few of them. The release gives all checks all recipes.
"""

import math
import re
from functools import cache
from types import SimpleNamespace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts import toy
from fedlab_widgets.core.events import Warned
from fedlab_widgets.core.spec.part import Part
from fedlab_widgets.drawing.svg import svg
from fedlab_widgets.engine.forecast import expected_bytes
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.experiments.recipes import BOOK
from fedlab_widgets.runs.branching import NOT_REPEATED
from fedlab_widgets.runs.figures.model_path import ModelPath
from fedlab_widgets.runs.figures.round_picture import RoundPictures
from fedlab_widgets.runs.preparation import ready
from fedlab_widgets.runs.report.headline_metric import headline_of
from fedlab_widgets.runs.report.summaries import convergence_summary, disparity_summary

from ...gpu.test_agreement import DISCONTINUOUS, TRANSFORMERS, repeat_on_gpu, waits_in
from ...runs.test_branch import same_state
from ...runs.test_exported_model import check_accuracy
from ...runs.test_save_page import content, full

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

# The headline of each recipe that test accuracy would misrepresent: (label, column of the history).
HEADLINES = {name: headline for headline, names in {
    ("Personalised accuracy", "mean_client"): "local-only fedper fedrep fedbn ditto apfl fine-tuning ifca fed-pub rffl "
                                              "functional-similarity learned-links fedcac fedcac-top-k fedmd fedd2s "
                                              "feddf-architectures "
                                              "per-fedavg pfedme fedbabu fedrod fedala lg-fedavg "
                                              "mhr scalearn fedproto fed-pub-gcn",
    ("Perplexity", "loss"): "austen fedkseed-austen data-parallel diloco streaming-diloco lora adapters prompt-tuning "
                            "mos ffa-lora fedex-lora",
    ("Plugged-in loss", "plugged_in_loss"): "offsite crash",
    ("F1", "f1"): "heavy-hitters heavy-hitters-dropped fedpem taps",
    ("Server utility", "server_utility"): "hiring-agents",
    ("Inertia per sample", "inertia"): "k-means",
    ("Regret", "regret"): "private-bandits",
    ("On-device accuracy", "on_device_accuracy"): "heterofl fjord mixture-of-supernets",
    ("Full-model accuracy", "accuracy_width_1"): "fedrolex",
    ("Recall@10", "recall"): "federated-mf graphhash",
    ("NDCG", "ndcg"): "g-rank",
    ("Attack success rate", "attack_success"): "backdoor",
    ("Attack success rate", "attack_score"): "sybilwall foolsgold",
    ("Sample precision", "sample_precision"): "diffusion-experts",
    ("Marginal error", "count_error"): "private-gsd private-gsd-adaptive",
}.items() for name in names.split()}

RANKING = {name for name, recipe in BOOK.items() if recipe.experiment.task.name == "web_visits"}
# Ranking and k-means have no accuracy. DP-OPT needs more rounds to write a prompt: see test_exported_model.py.
NOT_EXPORTED = RANKING | {"k-means", "dp-opt"}
NEVER_WAITING = ("fedavg", "fedrep", "backdoor", "dp-ftrl", "ifca")
REPRESENTATIVES = [
    # Every slot, and the schedules.
    "fedavg", "scaffold", "fedadam", "ditto", "fedbn", "powersgd", "flag", "fair-thresholds", "hierarchical", "fedbuff",
    "gossip-common-start", "equitable-sampling", "lora",
    # Every privacy mechanism.
    "dp-fedavg", "dp-fedavg-adaptive", "dp-ftrl", "dp-sgd-local", "local-dp", "distributed-dp", "bag-labels", "dp-opt",
    "private-bandits", "private-gsd-adaptive", "taps",
    # Parts that have their own code for the forecast, the headline or the methods text.
    "adapters", "aranyani", "boosted-trees", "feddf-architectures", "fedkseed-pro", "fedmd", "fedrolex", "g-rank",
    "hiring-agents", "learned-links", "offsite", "splitfed", "streaming-diloco-private", "vertical"]


@pytest.fixture(scope="module")
def train(shortened, tmp_path_factory):
    """train(name) -> the folder of a recipe's run, which no test may change, and the weights after its first round."""

    @cache
    def train(name):
        weights = []
        run = fl.run(shortened(name), tmp_path_factory.mktemp("recipe") / "run", device="cpu", progress=False,
                     on_round=lambda result: weights.append(result._model.clone()))
        return run.path, weights[0]

    return train


@pytest.fixture
def trained(name, train):
    folder, first_weights = train(name)
    return SimpleNamespace(run=fl.open_run(folder), first_weights=first_weights)


# --- checks of the run itself -----------------------------------------------------------------------------------------


def check_training_and_forecast(run):
    assert run.status == "finished" and len(run.history) == 2
    assert all(0 < a <= 1 for a in run.history.accuracy.dropna()) and all(map(math.isfinite, run.history.train_loss))
    plan = ready(run.experiment, None, "cpu")[0]
    sizes, exact = expected_bytes(plan, begin(plan))
    assert not exact or sum(sizes.values()) == pytest.approx((run.history.bytes_up + run.history.bytes_down).sum())


def check_methods_text(run):
    text = run.methods_text()
    for part in _unusual(run.experiment.as_it_works()):
        said = part.phrase()
        assert said in text or said.capitalize()[:20] in text or said[1:] in text, (part, said)


def _unusual(e):
    """The parts that the default experiment has not."""
    usual = fl.Experiment()
    for slot in ("net", "fairness", "local", "encode", "attack", "privatise", "aggregate"):
        mine = getattr(e, slot)
        if mine != getattr(usual, slot):
            yield from (p for p in (mine if isinstance(mine, tuple) else (mine,)) if isinstance(p, Part))


def check_headline(name, run):
    label, column = HEADLINES.get(name, ("Accuracy", "accuracy"))
    e, value = run.experiment, run.history[column].iloc[-1]
    first, middle = convergence_summary(e, run.events), disparity_summary(e, run.events)
    value = math.exp(value) if label == "Perplexity" else 100 * value if first.value.endswith("%") else value
    assert first.label == label == headline_of(e, run.events[:1]).label
    assert float(first.value.rstrip("%").replace(",", "")) == pytest.approx(value, rel=1e-3, abs=0.051)
    headline = headline_of(e, run.events)
    assert middle.value.strip("–") if headline.predicts else headline.view in run.views, "the middle plot is empty"
    assert not re.search(r"\bnan\b", " ".join(first + middle), re.I)


def check_round_pictures(run):
    pictures = RoundPictures(run.events)
    charts = [*map(pictures.chart, pictures.rounds), *([ModelPath(pictures.rounds).chart()] if pictures.rounds else [])]
    assert not any(re.search(r"[ ML]-?(nan|inf)\b", svg(chart, "")) for chart in charts)


def check_run(name, run):
    check_training_and_forecast(run)
    check_methods_text(run)
    check_headline(name, run)
    check_round_pictures(run)


def check_page(run, tmp_path):
    assert full(content(run.save_page(tmp_path / "run.html")))[0]["n"] == len(run.rows)


# --- a second training, with the shared run as its reference ----------------------------------------------------------


def check_branch(run, tmp_path, facts):
    branch = run.branch(round=1, out=tmp_path / "branch", progress=False)
    assert facts(branch.path) == facts(run.path) and same_state(branch, run)
    assert NOT_REPEATED not in [event.text for event in branch.events if isinstance(event, Warned)]


def _first_round(e, network):
    """The weights after one round on this network, and its simulated seconds."""
    plan, executor = ready(e.changed(network=network), None, "cpu")
    state, events = toy.run(plan, 1, executor=executor)
    return state.model, next(event.get("simulated") for event in events if event["event"] == "RoundEnded")


def _weights_without_a_network(trained):
    e = trained.run.experiment
    return trained.first_weights if e.network == fl.Instant() else _first_round(e, "instant")[0]


def check_network(trained):
    e = trained.run.experiment
    if not e.schedule.heeds_network:
        with pytest.raises(fl.BadInput, match="which the clock of schedule"):
            e.changed(network="access_lines")
        return
    weights, seconds = _first_round(e, "access_lines")
    assert 0 < seconds < 60
    assert not e.schedule.in_step or torch.equal(weights, _weights_without_a_network(trained))


def check_tree_of_aggregators(trained):
    e = trained.run.experiment
    tree = fl.AggregatorTree(nodes=40, capacity=max(12, toy.plan_of(e).world.clients // 40 + 1), fan_in=3)
    if e.aggregate.folds and e.schedule.in_step and not e.per_architecture:
        found, expected = _first_round(e, tree)[0], _weights_without_a_network(trained)
        assert float((found - expected).norm()) <= 1e-6 * float(expected.norm())
    else:
        with pytest.raises(fl.BadInput, match="network = AggregatorTree"):
            e.changed(network=tree)


def check_gpu(name, run, tmp_path):
    if name in DISCONTINUOUS:
        run = fl.run(run.experiment.changed(precision="float64"), tmp_path / "cpu", device="cpu", progress=False)
    card = repeat_on_gpu(run, tmp_path)
    assert not card.unordered
    assert name not in NEVER_WAITING or not waits_in(card, "sgd_loop", "flat_loop", "step_loop")


# --- the tests --------------------------------------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("name", REPRESENTATIVES)
def test_it_trains_sends_the_bytes_of_its_forecast_and_is_reported(name, trained):
    check_run(name, trained.run)


# Different headlines, and the schedules that are drawn differently.
@pytest.mark.slow
@pytest.mark.parametrize("name", [
    "fedavg", "flag", "fedbuff", "gossip-common-start", "ditto", "lora", "offsite", "taps", "hiring-agents",
    "private-bandits", "fedrolex", "g-rank", "private-gsd-adaptive"])
def test_its_page_has_every_round(trained, tmp_path):
    check_page(trained.run, tmp_path)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fair-thresholds", "ditto", "fedmd"])
def test_it_exports_what_it_evaluated(trained, tmp_path):
    check_accuracy(trained.run, tmp_path)


# State on the server and per client, in different slots.
@pytest.mark.slow
@pytest.mark.parametrize("name", [
    "scaffold", "ditto", "fedbuff", "gossip-common-start", "fedadam", "dp-ftrl", "powersgd", "fedmd", "g-rank"])
def test_a_branch_without_changes_is_bit_identical(trained, tmp_path, facts):
    check_branch(trained.run, tmp_path, facts)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["scaffold", "flag", "fedbuff", "gossip-common-start", "distributed-dp",
                                  "hierarchical", "fedmd"])
def test_networks_change_no_synchronous_model_or_are_refused(trained):
    check_network(trained)
    check_tree_of_aggregators(trained)


@pytest.mark.slow
@pytest.mark.parametrize("name", ["fedavg", "dp-ftrl"])
def test_a_gpu_gives_the_same_results(name, trained, tmp_path):
    check_gpu(name, trained.run, tmp_path)


@pytest.mark.release
@pytest.mark.parametrize("name", BOOK)
def test_it_passes_all_checks_on_the_cpu(name, trained, tmp_path, facts):
    check_run(name, trained.run)
    check_page(trained.run, tmp_path)
    if name not in NOT_EXPORTED:
        check_accuracy(trained.run, tmp_path)
    check_branch(trained.run, tmp_path, facts)
    check_network(trained)
    check_tree_of_aggregators(trained)


@pytest.mark.release
@pytest.mark.parametrize("name", [name for name in BOOK if name not in TRANSFORMERS])
def test_any_recipe_gives_the_same_results_on_a_gpu(name, trained, tmp_path):
    check_gpu(name, trained.run, tmp_path)
