"""What remedies between groups do on Adult, dealt to two clients in the three ways of the PID recipes."""

from dataclasses import replace

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import run
from fedlab_widgets.core.round_state import Round
from fedlab_widgets.core.stages import Point
from fedlab_widgets.engine.build_world import world_of
from fedlab_widgets.engine.metrics.evaluation import measure, readings
from fedlab_widgets.engine.plan import begin, prepare

COMMON = {"local": fl.SGD(lr=0.1, steps=50, batch=128), "rounds": 60}
SPLITS, SEEDS, ROUNDS = ("pid-iid", "pid-sex-skew", "pid-masked"), range(5), COMMON["rounds"]
READ = ("accuracy", "mean_client", "parity_gap", "opportunity_gap", "unique", "redundant", "masked")
TRAINED = {"none": (), "fedfb": (fl.FairBatch(signal="loss"),), "fedminmax": (fl.WorstGroup(),)}
AFTER = {"thresholds, global": fl.FairThresholds(), "thresholds, global, strength 0.5": fl.FairThresholds(strength=0.5),
         "thresholds, global, opportunity": fl.FairThresholds(gap="opportunity"),
         "thresholds, global, epsilon 1": fl.FairThresholds(epsilon=1.0),
         "thresholds, local": fl.FairThresholds(scope="local"), "thresholds, both": fl.FairThresholds(scope="both")}


def plan_of(split, seed, fairness):
    e = fl.Experiment(**COMMON | {"partition": fl.recipe(split).partition, "seed": seed, "fairness": fairness})
    return prepare(e, world_of(e, torch.device("cpu")))


def figures(plan, state):
    """What is read after the last round, and the accuracy among the group that is served worst."""
    tables = measure(plan, state)
    found = readings(plan.experiment, tables, ROUNDS).metrics
    each = tables.counts.sum(0).double()
    worst = (each.diagonal(dim1=1, dim2=2).sum(1) / each.sum((1, 2))).min()
    return torch.tensor([*(found[name] for name in READ), float(worst)], dtype=torch.float64)


def of_seed(split, seed):
    """Figures by remedy; thresholds are chosen for the model that was trained without any."""
    found = {}
    for name, fairness in TRAINED.items():
        plan = plan_of(split, seed, fairness)
        state = run(plan, ROUNDS)[0]
        found[name] = figures(plan, state)
        if name == "none":
            for other, part in AFTER.items():
                after = plan_of(split, seed, (part,))
                blank = replace(state, memory=state.memory | {"fairness": begin(after).memory["fairness"]})
                last = Round(after, blank, after.experiment.schedule.next(after.world, blank)[0], chunk=8)
                last.run(Point.END)
                found[other] = figures(after, last.state)
    return found


@pytest.mark.release
@pytest.mark.parametrize("split", SPLITS)
def test_what_each_remedy_does(split):
    """Means over the seeds; gaps as shares, the parts of the disparity in bits."""
    seeds = [of_seed(split, seed) for seed in SEEDS]
    print(f"\n{split:34}", *(f"{name:>15}" for name in (*READ, "worst group")))
    mean = {}
    for name in seeds[0]:
        each = torch.stack([found[name] for found in seeds])
        mean[name] = dict(zip((*READ, "worst"), each.mean(0).tolist(), strict=True))
        print(f"{name:34}", *(f"{m:8.4f} ±{s:.4f}" for m, s in zip(each.mean(0), each.std(0), strict=True)), flush=True)
    none = mean["none"]
    assert mean["fedfb"]["parity_gap"] < 0.7 * none["parity_gap"]
    assert mean["thresholds, global"]["parity_gap"] < 0.02 and mean["thresholds, both"]["parity_gap"] < 0.02
    assert mean["thresholds, global, opportunity"]["opportunity_gap"] < 0.05
    assert sum(mean["thresholds, both"][part] for part in ("unique", "redundant", "masked")) < 0.005
