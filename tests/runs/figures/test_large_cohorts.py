"""The round picture of a large cohort is computed in float32, and must show what float64 shows."""

import numpy as np
import pytest

import fedlab_widgets as fl
from fedlab_widgets.core.events import RoundEnded
from fedlab_widgets.engine.recording import update_recorder

PRIVATE = {"privatise": fl.CentralDP(noise_multiplier=1.0),
           "aggregate": fl.Mean(weights="uniform", denominator="expected"),
           "schedule": fl.Synchronous(sampler=fl.PoissonSampler(q=1))}


@pytest.mark.slow
@pytest.mark.parametrize("changes", [{}, {"net": fl.MLP(hidden=(200,))}, {"aggregate": fl.Median()}, PRIVATE,
                                     {"partition": fl.Reuse(clients=70, of=fl.IID(clients=1)), "local.batch": None}],
                         ids=["mean", "sketched", "median", "private", "equal updates"])
def test_float32_shows_the_same(monkeypatch, changes):
    e = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=70), rounds=1).changed(**changes)

    def vectors():
        geometry = next(event.geometry for event in fl.stream(e) if isinstance(event, RoundEnded))
        assert geometry["participants"] == 70
        return np.abs([*geometry["updates"], geometry["aggregate"], geometry["noise"] or geometry["mean"]])

    found = vectors()
    monkeypatch.setattr(update_recorder, "MODERATE", 1)
    assert found == pytest.approx(vectors(), rel=2e-3, abs=1e-5)
