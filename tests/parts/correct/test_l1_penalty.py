"""The lasso's pull, by hand on one weight."""

import pytest
import torch

import fedlab_widgets as fl
from fedlab_widgets.core.types import never
from fedlab_widgets.engine.plan import begin
from fedlab_widgets.engine.round import run_round


def test_two_steps_by_hand(line):
    """From 0, where nothing pulls, to 0.05 and 0.2. Then by 0.1 (1 - 0.25) / 2 = 0.0375 and 0.1 x 1.8 = 0.18, less the
    pull 0.1 x 0.2: 0.0675 and 0.36."""
    plan = line(local=fl.SGD(lr=0.1, epochs=2, batch=None, correct=(fl.L1Penalty(strength=0.2),)),
                distribute=fl.LocalLayers(layers=("*",)))
    state, _ = run_round(plan, begin(plan), fl.Stacked(2), never)
    assert state.own.gather(torch.tensor([0, 1]))[:, 0].tolist() == pytest.approx([0.0675, 0.36], abs=1e-15)


def test_what_does_not_fit(line, refused):
    refused(lambda: fl.L1Penalty(strength=-1), "strength", "-1")
    refused(lambda: line(local=fl.SGD(correct=(fl.L1Penalty(layers=("mask.*",)),))), "'mask.*' matches no layer", "has")
