"""Checks for lesson 14, personalised federated learning."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pandas as pd
import torch
from torch import Tensor

from ...core.threads import one_thread
from ...core.types import never
from ...engine.completed import Completed
from ...engine.loop import rounds as engine_rounds
from ...engine.plan import begin
from ...experiments.experiment import Experiment
from ...parts.local.sgd import SGD
from ...parts.personalise.own_model import OwnModel
from ...parts.task.array_reader import from_arrays
from ...runs.preparation import ready
from ...runs.run_settings import settings
from ..built_in import built_in, compare, hospitals
from ..expect import as_array, close, expect, in_short


def pulled(answer: Callable[[float, float, float, float], Any]) -> str | None:
    """`pulled(samples, own, common, strength)`, a weighted mean."""
    for given, right in (((2, 60, 30, 4), 40), ((10, 50, 30, 10), 40), ((3, 20, 40, 1), 25), ((5, 12, 30, 0), 12)):
        if wrong := expect(answer, given, right):
            return wrong
    return None


def share_that_gains(answer: Callable[[pd.Series, pd.Series], Any]) -> str | None:
    """`share_that_gains(own, common)`: equal is no gain."""
    for own, common, right in (([0.9, 0.5, 0.7, 0.8], [0.8, 0.6, 0.7, 0.9], 0.25), ([0.9, 0.8], [0.5, 0.7], 1)):
        found = answer(pd.Series(own), pd.Series(common))
        if not close(found, right):
            return (f"with own = {in_short(own)} and common = {in_short(common)} it gives {in_short(found)}, and "
                    f"{round(right * len(own))} of {len(own)} clients gain: {right:g}")
    return None


def my_ditto(answer: Callable) -> str | None:
    """`MyDitto` against the built-in method: the global model, and the test loss of the personal ones."""
    clients, _ = hospitals()
    setting = {"rounds": 3, "local": SGD(lr=0.3, epochs=2, batch=None)}
    found = built_in(clients, method=answer(mu=0.8), **setting)[-1]
    expected = built_in(clients, personalise=OwnModel(mu=0.8), **setting)
    if wrong := compare(lambda _: found.model, lambda: expected, "in the global model", "Train `model` as in FedAvg"):
        return wrong
    loss, right = found.metrics["loss"], expected[-1].metrics["loss"]
    if not close(loss, right):
        return (f"after 3 rounds the personal models have the test loss {loss:.4f}, and fl.Ditto's {right:.4f}; check "
                "the proximal term and its anchor, and continue each personal model from the previous round")
    return None


def _built_in_ditto(start: Tensor, clients: list[tuple[Tensor, Tensor]]) -> Tensor:
    """The personal models after three rounds. Unlike `fl.run`, this writes no folder and ignores FEDLAB_ROUNDS."""
    net = torch.nn.Linear(3, 2, bias=False, device="meta")
    net.weight = torch.nn.Parameter(start.clone())
    x, y = (torch.cat(parts) for parts in zip(*clients, strict=True))
    owner = [k for k, (_, labels) in enumerate(clients) for _ in labels]
    experiment = Experiment(task=from_arrays(x, y, client=owner, test=(-x, y), validation=0), net=net, rounds=3,
                            local=SGD(lr=0.5, epochs=2, batch=len(y)), personalise=OwnModel(mu=0.8))
    plan, executor = ready(experiment, None, "cpu")
    with one_thread():
        events = engine_rounds(plan, begin(plan), executor, never, settings(plan, executor), [], True)
        *_, last = (event for event, _ in events if isinstance(event, Completed))
    personal = last.state.memory["personalise"].own["model"].gather(torch.arange(len(clients)))
    return plan.world.layout.views(personal)["weight"]


def ditto(answer: Callable) -> str | None:
    """Compare `ditto(start, clients, rounds, steps, lr, mu)` with a run of the built-in method."""
    random = torch.Generator().manual_seed(0)
    start = torch.randn(2, 3, generator=random)
    clients = [(torch.randn(n, 3, generator=random), torch.arange(n) % 2) for n in (4, 6, 14)]
    found = as_array(answer(start.clone(), [(x.clone(), y.clone()) for x, y in clients], 3, 2, 0.5, 0.8))
    expected = as_array(_built_in_ditto(start, clients))
    if found.shape != expected.shape:
        return f"it returns shape {list(found.shape)}; return one model per client, shape {list(expected.shape)}"
    if not close(found, expected, atol=1e-4):
        return (f"after 3 rounds its personal models differ from fl.Ditto's by {abs(found - expected).max():.3g};"
                " check the proximal term, its anchor and the aggregation weights")
    return None
