"""Runs of version 0.9 that relied on its random directions, or on its explicit pass for the transformer."""

from dataclasses import replace

import pytest
import torch
from torch import nn

import fedlab_widgets as fl
from fedlab_widgets.core.events import Started
from fedlab_widgets.runs.preparation import placed
from fedlab_widgets.runs.store.continuation import OLDEST_REVISION, why_outdated

DIGITS = fl.Experiment(task=fl.Digits(), net=fl.Logistic(), partition=fl.IID(clients=2), rounds=1)


def as_of_0_9(e, **settings):
    start = next(event for event in fl.stream(e) if isinstance(event, Started))
    return [replace(start, settings=start.settings | {"revision": OLDEST_REVISION} | settings)]


@pytest.mark.parametrize(
    "local, is_refused", [(fl.SeededSteps(directions=4), True), (fl.ForwardGradients(), False), (fl.SGD(), False)]
)
def test_only_stored_coefficients_of_shared_directions_end_a_run(local, is_refused):
    e = DIGITS.changed(local=local)
    assert bool(why_outdated(e, as_of_0_9(e))) == is_refused
    assert not why_outdated(e, [next(fl.stream(e))])


def test_a_model_that_has_lost_its_explicit_pass_continues_under_vmap():
    torch.manual_seed(0)
    e = DIGITS.changed(net=nn.Sequential(nn.Flatten(), nn.LayerNorm(64), nn.Linear(64, 10)))
    _, executor = placed(e, as_of_0_9(e, path="fused", chunk=3))
    assert (executor.way, executor.chunk) == ("vmap", 3)
