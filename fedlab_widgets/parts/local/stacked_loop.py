"""The steps of `plain_loop` for several clients at once, on a GPU. See `core.fast.stacked_module`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any, Protocol

import torch
from torch import Tensor

from ...core.activity import track
from ...core.data.device_copies import upload
from ...core.fast.stacked_module import StackedModule
from ...core.random import seeds
from ...core.types import Cohort, Interrupted, PartState, Stop, Tamper, TrainResult
from ...core.world import World
from .client_batches import ClientBatches
from .flat_loop import FlatRound, mask_generators
from .optimiser import Optimiser
from .step_loop import Batch


class Stackable(Protocol):
    """Local training that can stack clients whose model is otherwise on the plain path."""

    def train_stacked(self, world: World, start: Tensor, cohort: Cohort, state: PartState, keys: Tensor,
                      tamper: Tamper | None, stop: Stop, /) -> TrainResult:
        """Like `Local.train`, where `world.stacking` is set."""


class StackedRound(FlatRound):
    """Batches are not padded, so a step takes any clients whose batches have one size. Corrections must be affine."""

    def __init__(self, *arguments: Any):
        super().__init__(*arguments)
        layout, self.module = self.world.layout, StackedModule(self.world)
        self.buffers, self.generators = self.module.buffers(self.w), mask_generators(self.keys, self.world.device)
        self.width = layout.buffers[0].offset if layout.buffers else layout.total   # the optimiser must not see buffers

    def epoch_sizes(self, optimiser: Optimiser, world: World, cohort: Cohort) -> Tensor:
        counts = [ClientBatches.count_of(world, size, optimiser.batch) for size in cohort.sizes.tolist()]
        return cohort.sizes.minimum(torch.tensor(counts) * (optimiser.batch or cohort.sizes))

    def batches(self) -> Iterator[Batch]:
        world = self.world
        data = [ClientBatches(world, int(client), key, self.optimiser.batch, None, self.stop)
                for client, key in zip(self.cohort.ids, self.keys, strict=True)]
        for clients, indices in track(_steps(data, self.total.tolist()), "training", int(self.total.max())):
            if self.stop():
                raise Interrupted
            adjacent = clients[-1] - clients[0] < len(clients)   # most steps take a prefix, which needs no copy
            some = slice(clients[0], clients[-1] + 1) if adjacent else upload(torch.tensor(clients), world.device)
            yield Batch(*self.load(upload(indices, world.device), some), clients=some,
                        source=[self.generators[i] for i in clients])

    def gradient(self, batch: Batch) -> tuple[Any, Any]:
        w = self.w[batch.clients]
        with _rows_of(self.buffers, batch.clients) as buffers:
            g, losses = self.module.gradient(w, buffers, batch.x, batch.y, batch.source)
        self.loss[batch.clients] += losses
        return w, g

    def correct(self, g: Tensor, w: Tensor, batch: Batch) -> Tensor:
        """`Corrections.apply` for any of the clients, and in place, which saves kernel launches."""
        if self.corrections.push is not None:
            g += self.corrections.push.expand_as(self.w)[batch.clients]
        return g.add_(w, alpha=self.corrections.pull) if self.corrections.pull else g

    def update(self, w: Tensor, g: Any, batch: Batch) -> None:
        with _rows_of(self.state, batch.clients) as state:
            self.optimiser._update(w[:, :self.width], g[:, :self.width], None, self.lr,
                                   {name: rows[:, :self.width] for name, rows in state.items()})
        if isinstance(batch.clients, Tensor):
            self.w[batch.clients] = w

    def trained(self) -> Tensor:
        if names := self.world.layout.buffer_names:
            self.w[:, self.width:] = torch.cat([self.buffers[n].reshape(len(self.w), -1).to(self.w) for n in names], 1)
        return self.w


@contextmanager
def _rows_of(named: dict[str, Tensor], clients: slice | Tensor) -> Iterator[dict[str, Tensor]]:
    """The entries of some clients in tensors [C, ...], to be changed in place."""
    yield (some := {name: rows[clients] for name, rows in named.items()})
    for name in named if isinstance(clients, Tensor) else ():   # indexing has made copies
        named[name][clients] = some[name]


def _steps(data: list[ClientBatches], left: list[int]) -> Iterator[tuple[list[int], Tensor]]:
    """The clients of each step and their sample indices [A, B], until each client has taken its `left` steps.

    The client with the most steps left sets the batch size. Those whose next batch has another size wait, so that short
    batches of one size meet in one step.
    """
    def batches(client: ClientBatches) -> Iterator[Tensor]:
        for epoch in count():
            order = client.first + seeds.permutations(seeds.fold(client.key, epoch), client.size)
            yield from order.split(client.batch)[:client.count]

    streams = [batches(client) for client in data]
    waiting = {i: next(stream) for i, stream in enumerate(streams) if left[i]}
    while waiting:
        size = len(waiting[max(waiting, key=left.__getitem__)])
        clients = [i for i, indices in waiting.items() if len(indices) == size]
        yield clients, torch.stack([waiting[i] for i in clients])
        for i in clients:
            left[i] -= 1
            if left[i]:
                waiting[i] = next(streams[i])
            else:
                del waiting[i]
