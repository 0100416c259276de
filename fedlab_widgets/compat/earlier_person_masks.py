"""Person-level DP-SGD before `Change.SAMPLE_GRADIENTS`, which drew its dropout masks in another order."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

import torch
from torch import Tensor
from torch.nn.functional import dropout

from ..core.fast.batched_mlp import Stack, add, add_penalty, forward, slope, top, weights
from ..core.types import Beside
from ..core.world import World
from ..parts.local.class_weights import KeepClassWeights
from ..parts.local.poisson_batches import loads_alone
from ..parts.local.private_weights import labels_of
from ..parts.local.step_loop import clipped
from .revisions import Change

if TYPE_CHECKING:
    from ..parts.local.person_loop import PersonRound

GRADIENT_VALUES = 2**20
SAMPLES = 256


def has_earlier_masks(world: World) -> bool:
    """Whether a run may draw such masks, and could repeat them."""
    repeats = world.device.type == "cpu" and not world.has_secret_noise
    return world.plain and repeats and not world.has(Change.SAMPLE_GRADIENTS)


def earlier_sum(run: PersonRound, client: int, rows: Tensor) -> tuple[Tensor, Tensor]:
    """The summed clipped gradients [P] and the summed loss of a client's persons with the samples `rows`."""
    world, w = run.world, run.w[client]
    stack = world.traced and world.traced.stack
    if stack and not stack.blocks:
        world = replace(world, stack=_DropoutStack(**vars(stack)))
    sizes = world.shards.persons.sizes[rows]
    most = 1 if loads_alone(world) else GRADIENT_VALUES // len(w)
    total, loss = torch.zeros_like(w), w.new_zeros(())
    for size in sizes.unique().tolist():
        for persons in rows[sizes == size].view(-1, size).split(max(1, min(most, SAMPLES // size))):
            g, losses, weight = _sums(run, world, client, persons)
            divisor = weight.clamp(min=torch.finfo(w.dtype).tiny)
            total += (weight / size) @ clipped(g / divisor[:, None], run.clip)
            loss += (losses / divisor).sum()
    return total, loss


def _sums(run: PersonRound, world: World, client: int, persons: Tensor) -> list[Tensor]:
    """The summed gradients [n, P], losses [n] and weights [n] of the persons with the samples [n, k]."""
    w = run.w[client].expand(len(persons), -1)
    clients = persons.new_full((len(persons),), client)
    sums = [w.new_zeros(w.shape), w.new_zeros(len(w)), w.new_zeros(len(w))]
    has_weighted_prices = run.penalised and run.classes is not None
    for some in persons.split(SAMPLES if world.traced and not has_weighted_prices else 1, 1):
        x, y = run.load(some, clients)
        factors = run._weights(clients, some, y)
        share = factors = w.new_ones(some.shape) if factors is None else factors
        told = run.told[client].expand(*some.shape, -1)
        if world.traced:
            told = run._unweighted(told, some)
        elif run.classes is not None:
            share = factors / run.classes.per_sample[labels_of(run, some, y)]
        beside = Beside(world.shards.group[some], told[:, 0]) if run.penalised else None
        with nullcontext() if world.traced else KeepClassWeights(run.classes):
            g, losses = world.gradient(w, x, y, run._shares(share, some, told[:, 0]), beside)
        for total, term in zip(sums, (g, losses, factors.sum(1)), strict=True):
            total += term
    return sums


class _DropoutStack(Stack):
    """Every sample gets masks of its own. They are not the ones that the module would draw from the same seed."""

    def gradient(
        self, w: Tensor, x: Tensor, y: Tensor, share: Tensor, penalty: Callable[[Tensor], Tensor] | None = None
    ) -> tuple[Tensor, Tensor]:
        layers, rates = list(self.layers), iter(self.dropout)
        activations, masks, inputs = [x.flatten(2)], [], []
        for layer in layers:
            masks.append(dropout(torch.ones_like(activations[-1]), next(rates) if layer.mask >= 0 else 0.0))
            inputs.append(activations[-1] * masks[-1])
            activations.append(forward([layer], w, inputs[-1])[-1])
        error, losses = top(activations[-1], y, share)
        add_penalty(error, activations[-1], None if penalty is None else lambda logits: penalty(self._final(logits)))
        errors = [error]
        for i in range(len(layers) - 1, 0, -1):
            error = torch.bmm(errors[0], weights(layers[i], w)) * masks[i]
            errors.insert(0, slope(layers[i - 1].after, activations[i], error))
        g = w.new_zeros(w.shape)
        add(layers, g, inputs, errors, 1.0)
        return g, losses
