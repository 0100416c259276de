"""Local training of C clients at once, as flat weights [C, P]."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from functools import cached_property
from itertools import groupby, repeat
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.data.device_copies import upload
from ...core.fast.chain import Chain
from ...core.fast.client_masks import masks_of_steps
from ...core.fast.weighted import ClassWeights
from ...core.random import noise
from ...core.types import Cohort, Interrupted, PartState, Stop, Tamper, TrainResult
from ...core.user_code.user_objects import implements, runs_user_code
from ...core.world import World, seed_of
from .base import POLL
from .batches import Steps, batches
from .step_loop import Batch, Training, descend

if TYPE_CHECKING:
    from .optimiser import Optimiser


def mask_generators(keys: Tensor, device: torch.device) -> list[torch.Generator]:
    """A generator for each key [C], seeded as the plain path seeds a client."""
    return [noise.generator_for(device).manual_seed(seed_of(key)) for key in keys.cpu()]


class FlatRound(Training):
    """The clients are sorted by their steps, `total` [C], so that those still at work are a prefix.

    `who` [C] holds their original positions. The weights `w` [C, P], the optimiser's `state` and the summed losses
    `loss` [C] change in place.
    """

    class_weights: ClassWeights | None = None   # that the explicit pass does not know of
    generators: Sequence[torch.Generator] = ()  # of each client's dropout masks, in place of the default one

    def __init__(self, optimiser: Optimiser, world: World, start: Tensor, cohort: Cohort, memory: PartState,
                 keys: Tensor, tamper: Tamper | None, stop: Stop):
        total = optimiser._steps_taken(world, cohort, self.epoch_sizes(optimiser, world, cohort))
        self.order = order = total.argsort(descending=True, stable=True)
        self.total, self.who = total[order], upload(order, world.device)
        self.reordered = bool((total.diff() > 0).any())
        if self.reordered:   # otherwise nothing is copied
            who, attack = self.who, tamper
            start, keys = start[who] if start.stride(0) else start, keys.cpu()[order]
            cohort = replace(cohort, ids=cohort.ids[order], sizes=cohort.sizes[order],
                             told=None if cohort.told is None else cohort.told[who])
            memory = replace(memory, own={name: rows[who] for name, rows in memory.own.items()})
            tamper = attack and (lambda x, y, some: attack(x, y, who[some]))
        super().__init__(optimiser, world, start, cohort, memory, keys, tamper, stop)
        self.w, self.loss = start.clone(memory_format=torch.contiguous_format), start.new_zeros(len(start))
        self.state = {name: rows.clone(memory_format=torch.contiguous_format) for name, rows in self.state.items()}
        if optimiser._momentum and not self.kept:
            self.state["momentum"] = torch.zeros_like(self.w)

    def epoch_sizes(self, optimiser: Optimiser, world: World, cohort: Cohort) -> Tensor:
        """The number of samples [C] that each client trains on in an epoch."""
        return cohort.sizes

    @cached_property
    def samples_per_epoch(self) -> Tensor:
        """The samples [C] that the batches of an epoch hold, in the order of this round."""
        return self.world.shards.train[self.cohort.ids]

    @property
    def batch_size(self) -> int:
        """A full batch is as wide as the largest client of all, so that shapes and bits do not depend on the chunk."""
        largest = self.world.shards.largest
        return min(self.optimiser.batch or largest, max(largest, 1))

    def train(self) -> TrainResult:
        """Take all steps of the round."""
        with self.lean_mode():
            descend(self.batches(), self.gradient, self.correct, self.update)
        return self.finish()

    @property
    def chain(self) -> Chain | None:
        """The explicit pass, if it computes the gradients."""
        return self.world.layers

    def lean_mode(self) -> AbstractContextManager[Any]:
        """Inference mode, which saves an eighth of a small step, unless the steps could need autograd."""
        has_hooks = self.tamper or self.weighted or self.penalised or self.corrections.general
        if self.chain is None or self.chain.needs_autograd or has_hooks or runs_user_code(self.optimiser):
            return nullcontext()
        return torch.inference_mode() if self.w.is_cpu else nullcontext()

    @staticmethod
    def applies_class_weights(world: World) -> bool:
        """Whether `train_traced` combines class weights with the run's fairness parts as the plain path does."""
        return not any(implements(part, "rows", "penalty") for part in world.fairness)

    def train_traced(self) -> TrainResult:
        """Like `train`, by the `plain_passes` of a world on the plain path. Each client is seeded as it is there."""
        passes = self.world.weighted_passes
        self.class_weights = passes.weights if passes else None
        self.world = self.world.by_plain_passes()   # the corrections keep the world with the task's own loss
        self.generators = mask_generators(self.keys, self.world.device)
        return self.train()

    def finish(self) -> TrainResult:
        """The result after the last step, with the clients in their original order."""
        taken = upload((self.total * (self.cohort.sizes > 0)).to(self.w.dtype), self.w.device)
        done = self.result(self.trained(), self.loss / taken.clamp(min=1), taken, self.state)
        if not self.reordered:
            return done
        back = upload(self.order.argsort(), self.w.device)
        extras, own = ({name: rows[back] for name, rows in named.items()} for named in (done.extras, done.own))
        return TrainResult(done.end[back], done.loss[back], extras, own)

    def trained(self) -> Tensor:
        """The flat models after the last step."""
        return self.w

    def batches(self) -> Iterator[Batch]:
        taken = 0
        for steps in self.pieces():
            shares, done = self.shares(steps), 0
            for count, alike in groupby(steps.at_work):
                some = slice(done, done := done + len([*alike])), slice(count)
                yield from self._batches(taken, steps.rows[some], shares[some], steps.alive[some])
                taken += some[0].stop - some[0].start

    def pieces(self, most: int = POLL) -> Iterator[Steps]:
        """The shuffled sample indices, `most` steps at a time. Raises Interrupted if the run is stopped."""
        for steps in batches(self.world.shards, self.cohort.ids, self.keys.cpu(), self.batch_size, self.total,
                             self.world.dtype, most, self.samples_per_epoch):
            if self.stop():
                raise Interrupted
            yield steps

    def _batches(self, first: int, rows: Tensor, shares: Tensor, alive: Tensor) -> Iterator[Batch]:
        """The T steps from number `first` on, in which the same A clients are computed: [T, A, B], and alive [T, A]."""
        chain, (steps, count, width) = self.chain, rows.shape
        masks: Iterator[Sequence[Tensor]] = repeat(())
        widths, clients = [width] * steps, slice(count)
        if chain is not None and chain.dropouts:
            masks = masks_of_steps(chain, self._sizes(first, rows.shape), width, self.w, self.generators)
        # Without padding, rounding depends on the chunk. For these it does anyway.
        if chain is not None and self.w.is_cpu and (chain.convolves or len(self.w) == 1):
            widths = [*map(max, self._sizes(first, rows.shape))]
        for indices, share, works, size, drawn in zip(rows, shares, alive, widths, masks, strict=False):
            if size < width:
                indices, share, *drawn = (tensor[:, :size] for tensor in (indices, share, *drawn))
            yield Batch(*self.load(indices, clients), share, self.beside(indices), clients, works, drawn)

    def _sizes(self, first: int, shape: torch.Size) -> list[list[int]]:
        """The number of samples [T, A] in those batches. To count them on a GPU, the host would have to wait."""
        steps, count, width = shape
        samples, totals = self.samples_per_epoch[:count].tolist(), self.total[:count].tolist()
        return [[min(width, n - step % math.ceil(n / width) * width) if step < total else 0
                 for n, total in zip(samples, totals, strict=True)] for step in range(first, first + steps)]

    def shares(self, steps: Steps) -> Tensor:
        if self.class_weights is not None:
            return self.class_weights.shares(steps.share, self.world.shards.y.take(steps.rows))
        return self.world.sample_weights(steps.share, steps.rows, self.told) if self.weighted else steps.share

    def gradient(self, batch: Batch) -> tuple[Any, Any]:
        w = self.w[batch.clients]
        g, losses = self.world.gradient(w, batch.x, batch.y, batch.share, batch.beside, batch.source)
        self.loss[batch.clients].addcmul_(losses, batch.alive)
        return w, g

    def correct(self, g: Tensor, w: Tensor, batch: Batch) -> Tensor:
        return self.corrections.apply(g, w, batch.x, batch.y, batch.share)

    def update(self, w: Tensor, g: Tensor, batch: Batch) -> None:
        state = {name: rows[batch.clients] for name, rows in self.state.items()}
        self.optimiser._update(w, g, batch.alive[:, None], self.lr, state)
        if self.frozen:
            now, before = map(self.world.layout.views, (w, self.start[batch.clients]))
            for name in self.frozen:
                now[name].copy_(before[name])
