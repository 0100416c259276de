"""The steps of `plain_loop` for several clients at once, on a CUDA GPU. See `core.fast.lanes`."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ...core.activity import track
from ...core.fast.lanes import Lanes, lanes_for
from ...core.types import Cohort, TrainResult
from ...core.world import World, seed_of
from .batches import Steps
from .client_batches import ClientBatches
from .flat_loop import FlatRound
from .step_loop import Batch, descend

if TYPE_CHECKING:
    from .optimiser import Optimiser


class LaneRound(FlatRound):
    """Each client's module sees its unpadded batches, with the plain path's seed. Corrections must be affine."""

    lanes: Lanes

    def epoch_sizes(self, optimiser: Optimiser, world: World, cohort: Cohort) -> Tensor:
        counts = [ClientBatches.count_of(world, size, optimiser.batch) for size in cohort.sizes.tolist()]
        return cohort.sizes.minimum(torch.tensor(counts) * (optimiser.batch or cohort.sizes))

    @cached_property
    def samples_per_epoch(self) -> Tensor:
        return self.epoch_sizes(self.optimiser, self.world, self.cohort)

    def train(self) -> TrainResult:
        end = self.w
        with lanes_for(self.world, len(end), self.batch_size) as self.lanes:
            self.w = self.lanes.begin(end, [*map(seed_of, self.keys.cpu())])
            batches = track(self.batches(), "training", int(self.total.max()))
            descend(batches, self.gradient, self.correct, self.update)
            self.w = end.copy_(self.w)
        return self.finish()

    def pieces(self, most: int = 1) -> Iterator[Steps]:
        return super().pieces(most)  # a step of a large model is long

    def _batches(self, first: int, rows: Tensor, shares: Tensor, alive: Tensor) -> Iterator[Batch]:
        for indices, sizes in zip(rows, self._sizes(first, rows.shape), strict=True):
            working = [size for size in sizes if size]
            clients = slice(len(working))
            yield Batch(*self.load(indices[clients], clients), clients=clients, source=working)

    def gradient(self, batch: Batch) -> tuple[Any, Any]:
        g, losses = self.lanes.gradient(batch.x, batch.y, batch.source)
        self.loss[batch.clients].add_(losses)
        return self.w[batch.clients], g

    def update(self, w: Tensor, g: Tensor, batch: Batch) -> None:
        layout = self.world.layout
        trained = batch.clients, slice(layout.buffers[0].offset if layout.buffers else None)  # without the buffers
        state = {name: rows[trained] for name, rows in self.state.items()}
        self.optimiser._update(w[trained], g[trained], None, self.lr, state)
