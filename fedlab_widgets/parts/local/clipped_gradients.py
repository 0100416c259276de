"""Sums of clipped per-sample gradients, each by the cheapest method that the model allows."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor

from ...compat.revisions import Change
from ...core.data.device_copies import upload
from ...core.data.model_io import map_tensors
from ...core.fast.batched_mlp import Dense, add, add_penalty, back, forward, top
from ...core.fast.per_sample import HELD, clipped_gradient
from ...core.fast.stacked_module import StackedModule
from ...core.world import World
from .private_kernel import PrivateKernel
from .step_loop import clipped

TOGETHER = 8          # samples of a client whose gradients are held at once, for models without explicit passes
MOST = 32             # the same under vmap, where a client trains alone
HELD_ON_GPU = 2**26   # values of one client's per-sample gradients
FEW = 2**22           # up to so many, forming them for all clients at once is cheaper than a pass for each client


def samples_at_once(world: World, width: int) -> int:
    """How many of a client's `width` samples have their gradients formed together."""
    on_gpu = world.has(Change.GPU_SAMPLE_GRADIENTS) and world.device.type != "cpu"
    if on_gpu and (world.stacks or world.vmaps or world.stacking):
        return max(1, min(width, HELD_ON_GPU // world.layout.total))
    if world.vmaps:   # a single client has room for more
        return max(TOGETHER, min(MOST, HELD // world.layout.total))
    return TOGETHER


def clipped_sum(world: World, w: Tensor, x: Any, y: Any, there: Tensor, clip: float,
                weights: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """The summed gradients [C, P] at w [C, P], each clipped to norm `clip`, and the summed losses [C].

    Of the samples x [C, B, ...], y [C, B], only those count for which `there` [C, B], on the CPU, is not 0. Any
    `weights` [C, B] multiply the clipped gradients.
    """
    few = (world.has(Change.GPU_SAMPLE_GRADIENTS) and world.device.type != "cpu" and world.stacks
           and there.shape[1] * world.layout.total <= FEW)
    if world.stack is None and world.layers is not None and not few:
        if weights is not None:
            return _by_weight(world, w, x, y, there, clip, weights)
        places = (upload(row.nonzero()[:, 0], w.device) for row in there)
        sums, losses = zip(*(clipped_gradient(world.layers, world.layout, w[i], x[i].index_select(0, real), y[i, real],
                                              clip, fused=world.has(Change.CONVOLUTION_KERNELS))
                             for i, real in enumerate(places)), strict=True)
        return torch.stack(sums), torch.stack(losses)
    if world.stack is None:
        gradient = (world.vectorised() if world.vmaps else world).gradient
        return sample_by_sample(gradient, samples_at_once(world, there.shape[1]), w, x, y, there, clip, weights)
    return ghost_clipped(world, w, x, y, upload(there, w.device), clip, weights)


def _by_weight(world: World, w: Tensor, x: Any, y: Any, there: Tensor, clip: float,
               weights: Tensor) -> tuple[Tensor, Tensor]:
    """`clipped_sum` for passes that take no weights: one pass for the samples of each weight."""
    total, losses = torch.zeros_like(w), w.new_zeros(len(w))
    for weight in weights.unique():
        summed, its_losses = clipped_sum(world, w, x, y, there * (weights == weight).cpu(), clip)
        total += weight * summed
        losses += its_losses
    return total, losses


def ghost_clipped(world: World, w: Tensor, x: Tensor, y: Tensor, share: Tensor, clip: float,
                  weights: Tensor | None = None,
                  penalty: Callable[[Tensor], Tensor] | None = None) -> tuple[Tensor, Tensor]:
    """`clipped_sum` for linear layers. `share` [C, B] applies before clipping, and `weights` [C, B] after it."""
    assert world.stack is not None
    layers = list(world.stack.layers)
    if w.is_cpu and (compiled := PrivateKernel.of(world, w, x.flatten(0, 1).contiguous(), y.flatten().contiguous(),
                                                  share.shape[1])):
        extra = None if penalty is None else _penalty_errors(penalty, forward(layers, w, x)[-1], share)
        return compiled.clipped_sum(w, share, clip, weights, extra)
    seen = forward(layers, w, x)
    outputs = seen.pop()
    d, losses = top(outputs, y, share)
    if penalty is not None:
        d += _penalty_errors(penalty, outputs, share)
    found = back(layers, w, seen, d)
    factor = (clip / gradient_norms(layers, seen, found).clamp(min=1e-30)).clamp(max=1).unsqueeze(-1)
    if weights is not None:
        factor *= weights[..., None]
    total = torch.zeros_like(w)
    add(layers, total, seen, [d * factor for d in found], 1.0)
    return total, losses


def _penalty_errors(penalty: Callable[[Tensor], Tensor], outputs: Tensor, share: Tensor) -> Tensor:
    """The penalty's gradient with respect to the outputs [C, B, K]."""
    d = torch.zeros_like(outputs)
    add_penalty(d, outputs, penalty)
    return d.masked_fill_(share[..., None] == 0, 0)   # a penalty need not vanish on padding


def clipped_sum_stacked(module: StackedModule, generators: list[torch.Generator], w: Tensor, x: Tensor, y: Tensor,
                        there: Tensor, clip: float, weights: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """Like `clipped_sum`, for a model with dropout. Each sample gets masks of its own from its client's generator."""
    def gradient(each: Tensor, inputs: Tensor, targets: Tensor, real: Tensor) -> tuple[Tensor, Tensor]:
        g, losses = module.gradient(each, module.buffers(each), inputs, targets, generators)
        if weights is not None:   # `there` then holds the weights before clipping
            g, losses = g * real, losses * real[:, 0]
        return g.masked_fill_(empty := real == 0, 0), losses.masked_fill(empty[:, 0], 0)

    return sample_by_sample(gradient, samples_at_once(module.world, there.shape[1]), w, x, y, there, clip, weights)


def gradient_norms(layers: Sequence[Dense], seen: list[Tensor], found: list[Tensor]) -> Tensor:
    """The norm [C, B] of each sample's gradient, from the inputs and the errors of the layers alone.

    A layer's gradient is d a^T, and d for the bias, so its squared norm is |d|^2 (|a|^2 + 1). (Goodfellow, 2015; "ghost
    clipping" in Li et al., 2022c.)
    """
    squares: Any = 0.0
    for layer, a, d in zip(layers, seen, found, strict=True):
        squares = squares + d.square().sum(-1) * (a.square().sum(-1) + (1.0 if layer.bias >= 0 else 0.0))
    return torch.sqrt(squares)


def sample_by_sample(gradient: Callable[..., tuple[Tensor, Tensor]], together: int, w: Tensor, x: Any, y: Any,
                     there: Tensor, clip: float, weights: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """`clipped_sum` for any model: every sample is treated as a client of its own, `together` at a time."""
    total, losses = torch.zeros_like(w), w.new_zeros(len(w))
    used = there.shape[1] if w.is_cpu else int(there.count_nonzero(1).max())   # samples fill from the left
    there = upload(there, w.device)
    for at in range(0, used, together):
        some, labels, real = x[:, at:at + together], y[:, at:at + together], there[:, at:at + together]
        C, b = real.shape
        each = w.unsqueeze(1).expand(C, b, -1).reshape(C * b, -1)
        g, loss = gradient(each, *map_tensors(lambda t: t.flatten(0, 1)[:, None], (some, labels, real)))
        g = clipped(g, clip).view(C, b, -1)
        total += (g if weights is None else g * weights[:, at:at + together, None]).sum(1)
        losses += loss.view(C, b).sum(1)
    return total, losses
