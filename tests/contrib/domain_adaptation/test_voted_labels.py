"""Voted labels: a poll and a step on paper, what is refused, and whether the vote helps where nobody knows a label."""

import math
from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contrib.domain_adaptation.voted_labels import poll
from fedlab_widgets.core.events import Evaluated, Shown
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round
from tests.small_recipes import small_recipe

pytestmark = pytest.mark.slow


def test_the_commonest_label_wins_and_the_likelier_of_two():
    surely, hardly = [0.0, 9.0, 0.0], [0.1, 0.0, 0.0]
    votes = poll(torch.tensor([[surely, hardly], [hardly, hardly], [hardly, surely], [surely, hardly]]))
    assert votes.floor().tolist() == [[2, 2, 0], [3, 1, 0]]
    assert votes.argmax(1).tolist() == [1, 0]   # a tie goes to the surer ones; a majority wins however sure others are


def voting(some, **fields):
    others = fl.Synchronous(clients=tuple(range(1, 5)))
    return some(**{"partition": fl.IID(clients=5), "schedule": others, "aggregate": fl.VotedLabels()} | fields)


def test_the_model_is_the_mean_after_a_step_on_the_voted_labels(some, played):
    """One batch of all rows: the step from FedAvg's model is that of the gradient, with the trust of the last round."""
    rule = fl.VotedLabels(lr=0.2, batch=1000)
    plan, events = played(voting(some, aggregate=rule, rounds=1), fl.Stacked())
    _, plain = played(voting(some, aggregate=fl.Mean(weights="uniform"), rounds=1), fl.Stacked())
    taught, mean = (run[-1][1] for run in (events, plain))
    world, first, count = plan.world, int(plan.world.shards.offsets[0]), int(plan.world.shards.train[0])
    y = taught.memory["aggregate"].shared["votes"].argmax(1)
    share = torch.full((1, count), 1 / count)
    g = world.gradient(mean.model[None], world.shards.x[first:first + count][None], y[None], share)[0][0]
    trust = (1 - math.exp(-5)) / (1 + math.exp(-5))
    assert taught.model == pytest.approx(mean.model - 0.2 * trust * g, abs=1e-5)
    said = next(e.metrics for e, _ in events if isinstance(e, Evaluated) and e.round == 1)
    assert said["vote_accuracy"] == pytest.approx(float((y == world.shards.y[first:first + count]).double().mean()))
    assert any(isinstance(e, Shown) and "vote" in e.views for e, _ in events)


def test_labels_of_the_servers_rows_change_nothing(some, played):
    """The server never reads them: with other labels there, the model is the same bit for bit."""
    plan, _ = played(voting(some, rounds=1), fl.Stacked())
    first, count = int(plan.world.shards.offsets[0]), int(plan.world.shards.train[0])
    y = plan.world.shards.y.clone()
    y[first:first + count] = 0
    other = replace(plan, world=replace(plan.world, shards=replace(plan.world.shards, y=y)))
    models = [run_round(p, begin(p), fl.Stacked().settled(p.world), lambda: False)[0].model for p in (plan, other)]
    assert torch.equal(*models)


def test_what_it_cannot_work_with(some, played, refused):
    def run(**fields):
        return lambda: played(voting(some, **fields), fl.Stacked())

    refused(run(schedule=fl.Synchronous()), "target = 0", "schedule.clients")
    refused(run(schedule=fl.Synchronous(clients=(1,))), "two voters", "schedule.clients")
    refused(run(aggregate=fl.VotedLabels(target=7)), "target = 7", "0 to 4")
    refused(run(distribute=fl.LocalLayers(layers=("3.*",))), "LocalLayers", "broadcast")
    refused(run(server=fl.ServerMomentum()), "ServerMomentum", "ServerSGD")
    plan, _ = played(voting(some, rounds=1), fl.Stacked())
    for rows, words in (([0, 9, 9, 9, 9], "has no samples"), ([9, 0, 0, 0, 0], "holds all the samples")):
        shards = replace(plan.world.shards, train=torch.tensor(rows))
        said = [*fl.VotedLabels().problems_with_data(replace(plan, world=replace(plan.world, shards=shards)))]
        assert len(said) == 1 and words in said[0]


def last(played, **changes):
    """The last figures of the recipe, of three seeds by which none of its settings was chosen."""
    return [[e.metrics for e, _ in played(small_recipe("fedka").changed(seed=seed, **changes), fl.Stacked())[1]
             if isinstance(e, Evaluated) and "accuracy" in e.metrics][-1] for seed in (3, 4, 5)]


PLAIN, MEAN = {"local.correct": ()}, {"aggregate": fl.Mean(weights="uniform")}


@pytest.mark.release
def test_better_than_fedavg_on_a_look_that_nobody_labelled(played):
    """Accuracy on turned digits, which no client has, with both halves of FedKA, each alone, and neither; the figures
    are on the page of the recipes."""
    found = {"FedAvg": last(played, **PLAIN, **MEAN), "vote": last(played, **PLAIN), "match": last(played, **MEAN),
             "both": last(played)}
    for name, runs in found.items():
        print(f"{name}:", "; ".join(f"{figure} {', '.join(f'{run[figure]:.1%}' for run in runs)}"
                                    for figure in ("accuracy", "vote_accuracy", "voter_accuracy") if figure in runs[0]))
    assert all(a["accuracy"] > b["accuracy"] + 0.03 for a, b in zip(found["both"], found["FedAvg"], strict=True))
    assert all(run["vote_accuracy"] > run["voter_accuracy"] for run in found["both"])


@pytest.mark.release
def test_each_other_look_as_the_one_that_nobody_labelled(played):
    """It gains less than with turned digits, and with inverted ones nothing: all models are wrong, and so is a vote."""
    for look in ("plain", "blurred", "noisy", "inverted"):
        looks = {"partition.target": look}
        ours, mean = last(played, **looks), last(played, **looks, **PLAIN, **MEAN)
        print(f"{look}:", *(name + " " + ", ".join(f"{run['accuracy']:.1%}" for run in runs)
                            for name, runs in (("fedka", ours), ("FedAvg", mean))))
        gain = sum(a["accuracy"] - b["accuracy"] for a, b in zip(ours, mean, strict=True)) / 3
        assert gain > -0.05, look
