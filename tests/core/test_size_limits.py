"""A spec or sweep past a limit of depth or size is refused at once, and one at the limit works."""

import itertools
import json

import pytest

import fedlab_widgets as fl
from fedlab_widgets import cli
from fedlab_widgets.core.spec.size_limits import MOST_LEVELS, MOST_PARTS

QUICK = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), net=fl.Logistic(), rounds=1)


def nested(depth, wrap=lambda then: {"part": "bucketing", "then": then}):
    value = {"part": "median"}
    for _ in range(depth):
        value = wrap(then=value)
    return value


@pytest.mark.parametrize(
    "call",
    [
        lambda: nested(400, fl.Bucketing),
        lambda: fl.Experiment(aggregate=nested(5000)),
        lambda: QUICK.changed(aggregate=nested(5000)),
        lambda: QUICK.changed(aggregate=nested(MOST_LEVELS)),
        lambda: QUICK.changed(net=[fl.Logistic()] * (MOST_PARTS + 1)),
        lambda: fl.Experiment.from_json(json.dumps({"aggregate": nested(400)})),
        lambda: fl.sweep(QUICK, {"aggregate": [nested(5000)]}),
        lambda: cli.read("fedavg", [f"aggregate={json.dumps(nested(400))}"], None),
        lambda: cli.read("fedavg", ["aggregate=" + "[" * 100_000], None),
    ],
)
def test_a_spec_past_a_limit_is_refused(call):
    with pytest.raises(fl.BadInput):
        call()


def test_the_deepest_spec_is_saved_and_exported():
    deepest = QUICK.changed(aggregate=nested(MOST_LEVELS - 1))
    assert fl.Experiment.from_json(deepest.to_json()) == deepest
    scope = {}
    exec(deepest.to_python(), scope)
    assert scope["experiment"] == deepest


@pytest.mark.parametrize("values", [range(1, 10**9), itertools.count(1)])
@pytest.mark.parametrize(
    "call",
    [
        lambda values: fl.sweep(QUICK, {"rounds": values}),
        lambda values: fl.sweep(QUICK, {"clients_per_round": values}),
        lambda values: fl.sweep(QUICK, tune={"lr": values}),
        lambda values: fl.SweepPanel(QUICK, {"rounds": values}),
        lambda values: fl.tune(QUICK, proposer="random", space={"lr": values}),
    ],
)
def test_endless_values_are_refused(call, values):
    with pytest.raises(fl.BadInput):
        call(values)
