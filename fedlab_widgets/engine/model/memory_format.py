"""Whether a model on the plain path may keep its convolutions' weights channels-last, which is faster on a CPU."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from ...core import plain_path
from ...core.data.model_io import call, map_tensors
from ...core.fast.conv_net import needs_channels_first
from ...core.random.rng import seeded
from ...core.world import World

# Calls that hand a tensor's values or strides to Python, so that another batch might run other code.
REVEALING = frozenset(("__array__", "__bool__", "__contains__", "__float__", "__index__", "__int__", "allclose",
                       "as_strided", "data_ptr", "equal", "is_contiguous", "is_nonzero", "item", "numpy", "stride",
                       "tolist"))
OUTPUT_TOLERANCE = 1e-4
GRADIENT_TOLERANCE = 1e-2   # in a deep model rounding flips a few ReLUs; a wrong format changes everything


class _NoBranches(TorchFunctionMode):
    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        if getattr(func, "__name__", "") in REVEALING:
            raise NotImplementedError
        return func(*args, **kwargs or {})


def allows_channels_last(world: World, x: Any, y: Tensor) -> bool:
    """Whether the model has convolutions, does not branch on values, and gives the same results in both formats.

    It does not if it calls `view` on a feature map, or if dropout would pick other elements of one.

    Args:
        world: A world on the plain path.
        x: The inputs of a trial batch.
        y: Its targets.
    """
    if not any(isinstance(layer, nn.Conv2d) and layer.weight.requires_grad for layer in world.net.modules()) or any(
            isinstance(layer, torch.jit.ScriptModule) for layer in world.net.modules()):   # its branches are hidden
        return False
    if any(needs_channels_first(weight, layer.stride if isinstance(layer, nn.Conv2d) else None)
           for layer in world.net.modules() for weight in layer.parameters(recurse=False)):
        return False
    with suppress(Exception):
        found, expected = _results(replace(world, channels_last=world.net), x, y), _results(world, x, y)
        return all(bool((a - b).norm() <= tolerance * b.norm()) for a, b, tolerance in zip(
            found, expected, (OUTPUT_TOLERANCE, OUTPUT_TOLERANCE, GRADIENT_TOLERANCE), strict=True))
    return False


def _results(world: World, x: Any, y: Tensor) -> list[Tensor]:
    """The predictions in eval and in train mode, and the gradient."""
    w, results = world.layout.flatten(world.net, world.dtype, world.device), []
    with seeded(0, shared=False):
        # Layers that are initialised to zero would hide what precedes them.
        w += world.layout.real.put(0.01 * torch.randn(world.layout.real.width, dtype=w.dtype))
        for train in (False, True):
            model, inputs = world.tuned(world.module(w, train)), map_tensors(torch.clone, x)
            with torch.set_grad_enabled(train), _NoBranches():
                outputs = call(model, inputs)
            results.append(world.task.prediction(outputs, world.data).detach())
        world.task.batch_loss(outputs, y, world.data).backward()
    return [*results, plain_path.flat_gradient(world, model)]
