"""Local training of C clients at once, as flat weights [C, P]."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.data.device_copies import upload
from ...core.types import Cohort, Interrupted, PartState, Stop, Tamper, TrainResult
from ...core.world import World
from .base import POLL
from .batches import Steps, batches
from .step_loop import Batch, Training, descend

if TYPE_CHECKING:
    from .optimiser import Optimiser


class FlatRound(Training):
    """The clients are sorted by their steps, `total` [C], so that those still at work are a prefix.

    `who` [C] holds their original positions. The weights `w` [C, P], the optimiser's `state` and the summed losses
    `loss` [C] change in place.
    """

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

    def train(self) -> TrainResult:
        """Take all steps of the round."""
        descend(self.batches(), self.gradient, self.correct, self.update)
        return self.finish()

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
        for steps in self.pieces():
            yield from self.batches_in(steps)

    def pieces(self, most: int = POLL) -> Iterator[Steps]:
        """The shuffled sample indices, `most` steps at a time. Raises Interrupted if the run is stopped."""
        shards = self.world.shards
        # A full batch is as wide as the largest client of all, so that shapes, and bits, do not depend on the chunk.
        batch = min(self.optimiser.batch or shards.largest, max(shards.largest, 1))
        for steps in batches(shards, self.cohort.ids, self.keys.cpu(), batch, self.total, self.world.dtype, most):
            if self.stop():
                raise Interrupted
            yield steps

    def batches_in(self, steps: Steps) -> Iterator[Batch]:
        for rows, share, alive, a in zip(steps.rows, self.shares(steps), steps.alive, steps.at_work, strict=True):
            yield Batch(*self.load(rows[:a], slice(a)), share[:a], self.beside(rows[:a]), slice(a), alive[:a])

    def shares(self, steps: Steps) -> Tensor:
        return self.world.sample_weights(steps.share, steps.rows, self.told) if self.weighted else steps.share

    def gradient(self, batch: Batch) -> tuple[Any, Any]:
        w = self.w[batch.clients]
        g, losses = self.world.gradient(w, batch.x, batch.y, batch.share, batch.beside)
        self.loss[batch.clients].add_(losses * batch.alive)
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
