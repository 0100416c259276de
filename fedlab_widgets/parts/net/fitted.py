"""The base of models that one method fits from summed statistics, without gradient descent."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, ClassVar

import torch
from torch import Tensor

from ...core.data.client_data import Data, load_batch
from ...core.spec.problem import Problem
from ..distribute.broadcast import Broadcast
from ..server.apply import ServerSGD
from .base import Net

CHECKED = 2000   # samples behind a warning about the data


class FittedNet(Net):
    """A model that only the server changes. A method declares that it fits one by the attribute `fits`."""

    from_setting = ()

    fitted_by: ClassVar[str]   # the name of the built-in method

    def misfits(self, e: Any) -> Iterator[str]:
        why = f"net = {self._title} is computed on the server from each round's sums, so it cannot use"
        if not isinstance(self, getattr(e.local, "fits", ())):
            yield Problem(f"{why} local = {e.local._title}", f"set local to {self.fitted_by!r}, or net to 'mlp'",
                          "local net")
        for slot, neutral in (("server", ServerSGD()), ("distribute", Broadcast())):
            if (part := getattr(e, slot)) != neutral:
                yield Problem(f"{why} {slot} = {part._title} with these settings",
                              f"set {slot} to {neutral.name!r} with its defaults", slot, [{slot: neutral}])
        if not e.schedule.in_step:
            yield Problem(f"{why} schedule = {e.schedule._title}", "set schedule to 'Synchronous'", "schedule")
        for part in filter(None, (e.personalise, *e.probe, *(f for f in e.fairness if not f.post_processes))):
            yield Problem(f"{why} {part.slot} = {part._title}", "remove it", part.slot)

    def example(self) -> dict[str, Any]:
        return {"local": self.fitted_by}


def is_cpu_inference(x: Tensor) -> bool:
    """Whether a forward pass may branch on the values of x: it is not differentiated, traced or vectorised."""
    return x.is_cpu and not (torch.is_grad_enabled() or torch.compiler.is_compiling() or torch.jit.is_tracing()
                             or torch._C._are_functorch_transforms_active())


def some_samples(data: Data) -> tuple[Tensor, Tensor]:
    """Features [B, features] and targets from all over the training data."""
    x, y = load_batch(data.x, data.y, torch.arange(0, len(data.y), -(-len(data.y) // CHECKED)))
    return x.flatten(1), y


def features_where(data: Data, test: Callable[[int, Tensor], bool]) -> str:
    """Name the features for which `test(position, values)` holds on some samples; "" if there are none."""
    names = [name for column in data.columns for name in column["features"]] or data.features
    found = [repr(names[i]) if i < len(names) else f"feature {i}"
             for i, values in enumerate(some_samples(data)[0].cpu().T.contiguous()) if test(i, values)]
    return ", ".join(found) if len(found) <= 5 else f"{', '.join(found[:5])} and {len(found) - 5} more"
