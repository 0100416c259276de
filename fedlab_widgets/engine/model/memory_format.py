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
from ...core.fast.layers import needs_channels_first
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


def in_fastest_format(world: World) -> World:
    """A world on the plain path, with the channels-last format if its model gives the same results in that.

    The model must not branch on values, and its dropout must pick the same elements of a feature map.
    """
    if not _has_suitable_layers(world.net):
        return world
    exact, batch = replace(world, mixed=False), world.trial_batch()   # 16-bit rounding would hide a difference
    for reshapes in (False, True):   # the second costs a little time at every operation
        converted: dict[str, Any] = {"channels_last": world.net, "reshapes_views": reshapes}
        with suppress(Exception):
            agrees = _agree(_results(replace(exact, **converted), *batch), _results(exact, *batch))
            return replace(world, **converted) if agrees else world
    return world


def _has_suitable_layers(net: nn.Module) -> bool:
    if not any(isinstance(layer, nn.Conv2d) and layer.weight.requires_grad for layer in net.modules()):
        return False
    if any(isinstance(layer, torch.jit.ScriptModule) for layer in net.modules()):   # its branches are hidden
        return False
    return not any(needs_channels_first(weight, layer.stride if isinstance(layer, nn.Conv2d) else None)
                   for layer in net.modules() for weight in layer.parameters(recurse=False))


def _agree(found: list[Tensor], expected: list[Tensor]) -> bool:
    tolerances = OUTPUT_TOLERANCE, OUTPUT_TOLERANCE, GRADIENT_TOLERANCE
    return all(bool((a - b).norm() <= tolerance * b.norm())
               for a, b, tolerance in zip(found, expected, tolerances, strict=True))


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
