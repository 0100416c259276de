"""The noise found in the model is the noise that was drawn for it, whatever trains beside the mechanism."""

import math
import warnings
from functools import lru_cache

import pytest

import fedlab_widgets as fl
from fedlab_widgets.contracts.toy import plan_of, run

ROUNDS, CLIP, CLIENTS = 4, 1e-3, 3
STILL = {"lr": 1e-12, "steps": 1}   # steps of no length: what is in the model is its start and the noise
LOCAL = {"sgd": fl.SGD(**STILL), "adamw": fl.AdamW(**STILL, weight_decay=0),
         "head then body": fl.HeadThenBody(lr=1e-12, batch=None),
         "in turn": fl.Streaming(**STILL, weight_decay=0, fragments=2, overlap=0, mix=0, flush=False),
         "scaffold": fl.SGD(**STILL, correct=fl.ControlVariate()), "proximal": fl.SGD(**STILL, correct=fl.Proximal()),
         "feddyn": fl.SGD(**STILL, correct=fl.DynamicRegulariser())}
NAMES = ["sgd", "in turn", "scaffold", "feddyn",
         *(pytest.param(name, marks=pytest.mark.release) for name in ("adamw", "head then body", "proximal"))]


@lru_cache
def end(local, privatise, noise):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=CLIENTS), net=fl.MLP(hidden=(60, 60)), rounds=ROUNDS,
                      local=local, privatise=privatise(clip=CLIP, noise_multiplier=noise, delta=1e-3),
                      precision="float64", aggregate=fl.Mean(weights="uniform", denominator="expected"))
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        plan = plan_of(e)
        return plan, run(plan, ROUNDS)[0]


def deviation(local, privatise):
    """Of the sum of all rounds in the model, in clips, and what the notes say."""
    (plan, noisy), (_, plain) = end(local, privatise, 1.0), end(local, privatise, 0.0)
    return float(plan.world.sent.take(noisy.model - plain.model).std()) * CLIENTS / CLIP, " ".join(plan.notes)


@pytest.mark.parametrize("name", NAMES)
def test_fresh_noise(name):
    """Four draws of deviation 1 make 2; where halves of the weights take turns, two make 1.41."""
    found, notes = deviation(LOCAL[name], fl.CentralDP)
    due = math.sqrt(ROUNDS / 2 if name == "in turn" else ROUNDS)
    assert found == pytest.approx(due, rel=0.05) or found > due and "noisier" in notes


@pytest.mark.parametrize("name", NAMES)
def test_correlated_noise(name):
    """As much as the picture "noise" shows for the sum of the rounds, or refused."""
    try:
        found, _ = deviation(LOCAL[name], fl.CorrelatedNoise)
    except fl.BadInput as refusal:
        assert name in ("in turn", "feddyn") and "cancels the noise" in str(refusal)
        return
    plan, state = end(LOCAL[name], fl.CorrelatedNoise, 1.0)
    shown = plan.experiment.privatise.views(plan, state, None)["noise"]
    assert found == pytest.approx(shown.values[0], rel=0.05)
