"""Training with 16-bit matrix products: autocast, and loss scaling for float16."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import torch
from torch import Tensor

if TYPE_CHECKING:
    from .world import World

HALF = {"bf16-mixed": torch.bfloat16, "fp16-mixed": torch.float16}   # by `Experiment.precision`
SCALES = (2.0**12, 2.0**6, 1.0, 2.0**-6)


def autocast(world: World) -> torch.autocast:
    """The context of a forward pass in training."""
    return torch.autocast(world.device.type, world.half, world.mixed, cache_enabled=False)


def gradients(world: World, loss: Tensor, tensors: Sequence[Tensor]) -> Sequence[Tensor]:
    """The gradients of a scalar loss, with zeros for unused tensors."""
    if not _scales(world):
        return torch.autograd.grad(loss, tensors, materialize_grads=True)
    return [torch.zeros_like(t) if g is None else g for t, g in zip(tensors, _scaled(loss, tensors), strict=True)]


def backward(world: World, loss: Tensor, parameters: Iterable[Tensor]) -> None:
    """Add the gradients of a scalar loss to those of the parameters, as `loss.backward()` does."""
    if not _scales(world):
        loss.backward()
        return
    weights = [weight for weight in parameters if weight.requires_grad]
    for weight, found in zip(weights, _scaled(loss, weights), strict=True):
        if found is not None:
            weight.grad = found if weight.grad is None else weight.grad + found


def _scales(world: World) -> bool:
    return world.mixed and world.half == torch.float16


def _scaled(loss: Tensor, tensors: Sequence[Tensor]) -> list[Tensor | None]:
    """Gradients from the largest scale of the loss at which none overflows; small ones would underflow without it.

    `torch.amp.GradScaler` skips a step that overflows and remembers the smaller scale. A client takes only a few steps
    and keeps no state between rounds, so here the backward pass is repeated instead.
    """
    for scale in SCALES:
        found = torch.autograd.grad(loss * scale, tensors, retain_graph=True, allow_unused=True)
        used = [g.to_dense() for g in found if g is not None]
        if torch.stack(torch._foreach_norm(used)).isfinite().all():
            break
    unscaled = iter(torch._foreach_div(used, scale))
    return [None if g is None else next(unscaled) for g in found]
