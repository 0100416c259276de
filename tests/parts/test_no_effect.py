"""A part that changes nothing says so before the run, and is silent where it has an effect."""

from functools import cache

import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import Evaluated, RoundEnded, Warned
from fedlab_widgets.core.spec.part import paths_in
from fedlab_widgets.engine.plan import examined

pytestmark = pytest.mark.slow
BASE = fl.Experiment(task=fl.TwoGaussians(rows=400, agree=0.7), partition=fl.Quantity(clients=4, min_rows=20),
                     net=fl.MLP(hidden=(8,)), local=fl.SGD(batch=8), aggregate=fl.Mean(weights="uniform"), rounds=3,
                     evaluate=fl.Evaluation(readings="accuracy"), precision="float64")
ONE_CLIENT, ONE_STEP = {"partition": fl.IID(clients=1)}, {"local.steps": 1}
UNMIXED = {"partition": fl.ByGroup(clients=4, skew=1.0)}
# Path, the part, and the settings under which it does nothing. With its defaults on BASE, each has an effect.
INERT = [
    ("local.correct", fl.Proximal(), ONE_STEP),
    ("local.correct", fl.Proximal(), {"local.batch": None}),
    ("local.correct", fl.ControlVariate(), ONE_CLIENT),
    ("local.correct", fl.ControlVariate(), ONE_STEP),
    ("local.correct", fl.NormaliseSteps(), {"local.steps": 3}),
    ("fairness", fl.Reweigh(), {"task": fl.Digits()}),
    ("fairness", fl.Reweigh(scope="local"), UNMIXED),
    ("fairness", fl.ParityPenalty(), UNMIXED),
    ("fairness", fl.FairWeights(), ONE_CLIENT),
    ("fairness", fl.AFL(), ONE_CLIENT),
    ("fairness", fl.TERM(), ONE_CLIENT),
    ("encode", fl.TopK(fraction=1), {}),
    ("encode", fl.RandomMask(fraction=1), {}),
    ("encode", fl.LowRank(rank=64), {}),
    ("schedule", fl.Election(), {"partition": fl.ByGroup(clients=10)}),
]


def remarks(experiment, kind):
    problems, plan = examined(experiment)
    assert problems == []
    return [fl.Problem.of(remark, path) for path, part in paths_in(experiment) if type(part) is kind
            for remark in part.remarks(plan)]


@cache
def events_of(experiment):
    return [*fl.stream(experiment)]


def losses(experiment):
    evaluations = [event.metrics for event in events_of(experiment) if isinstance(event, Evaluated)]
    found = [metrics["loss"] for metrics in evaluations if "loss" in metrics]
    assert len(found) == experiment.rounds
    return found


@pytest.mark.parametrize(("path", "part", "settings"), INERT, ids=[part.name for _, part, _ in INERT])
def test_a_part_without_effect_warns_and_its_fix_helps(path, part, settings):
    plain = BASE.changed(**settings)
    inert = plain.changed(**{path: part})
    assert losses(inert) == pytest.approx(losses(plain), rel=1e-9)
    (remark,) = remarks(inert, type(part))
    assert remark in [event.text for event in events_of(inert) if isinstance(event, Warned)]
    for changes in remark.changes:
        fixed = inert.changed(**changes)
        assert remarks(fixed, type(part)) == []
        assert losses(fixed) != pytest.approx(losses(plain.changed(**{
            at: value for at, value in changes.items() if not at.startswith(path)})), rel=1e-9)


@pytest.mark.parametrize(("path", "part", "settings"), [
    ("local.correct", fl.NormaliseSteps(), {}),
    ("local.correct", fl.NormaliseSteps(), {"local.steps": 3, "local.stragglers": 0.5}),
    ("local.correct", fl.ControlVariate(), ONE_STEP | {"schedule.sampler": fl.UniformSampler(m=2)}),
    ("local.correct", fl.ControlVariate(), ONE_STEP | {"encode": fl.Sign()}),
    ("fairness", fl.Reweigh(), UNMIXED),
    ("fairness", fl.Reweigh(scope="local"), {}),
])
def test_a_part_with_an_effect_does_not_warn(path, part, settings):
    plain = BASE.changed(**settings)
    active = plain.changed(**{path: part})
    assert remarks(active, type(part)) == [] and losses(active) != pytest.approx(losses(plain), rel=1e-9)


@pytest.mark.parametrize("fraction", [0.4, 0.7])
def test_top_k_warns_once_its_indices_cost_more_than_it_saves(fraction):
    sparse = BASE.changed(encode=fl.TopK(fraction=fraction))
    sent, plain = (sum(event.bytes_up for event in events_of(e) if isinstance(event, RoundEnded))
                   for e in (sparse, BASE))
    assert bool(remarks(sparse, fl.TopK)) == (sent >= plain) == (fraction == 0.7)


@pytest.mark.parametrize("mechanism", [fl.LocalDP, fl.CentralDP])
def test_notes_on_large_noise_have_no_exponent(mechanism):
    private = BASE.changed(privatise=mechanism(noise_multiplier=5000), **{"aggregate.denominator": "expected"})
    notes = examined(private)[1].notes
    assert any("clipping norm" in note for note in notes) and not any("e+" in note for note in notes)
