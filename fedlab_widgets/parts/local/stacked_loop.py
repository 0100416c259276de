"""The steps of `plain_loop.optimise` for several clients at once, on a GPU. See `core.fast.stacked_module`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import count
from typing import Protocol, runtime_checkable

import torch
from torch import Tensor

from ...core.activity import track
from ...core.data.device_copies import upload
from ...core.fast.stacked_module import StackedModule
from ...core.random import noise, seeds
from ...core.types import Cohort, Interrupted, Memory, Stop, Tamper, Trained
from ...core.world import World, seed_of
from .client_batches import ClientBatches
from .corrected import Corrections


@runtime_checkable
class Stackable(Protocol):
    """Local training that can stack clients whose model is otherwise on the plain path."""

    def train_stacked(self, world: World, start: Tensor, cohort: Cohort, state: Memory, keys: Tensor,
                      tamper: Tamper | None, stop: Stop, /) -> Trained:
        """Like `Local.train`, where `world.stacking` is set."""


def mask_generators(keys: Tensor, device: torch.device) -> list[torch.Generator]:
    """A generator for each key [C], seeded as the plain path seeds a client."""
    return [noise.generator_for(device).manual_seed(seed_of(key)) for key in keys.cpu()]


def optimise_stacked(corrections: Corrections, cohort: Cohort, keys: Tensor, tamper: Tamper | None, stop: Stop,
                     batch: int | None, steps_of: Callable[[Tensor], Tensor], update: Callable[..., None],
                     state: dict[str, Tensor]) -> tuple[Tensor, Tensor, Tensor, dict[str, Tensor]]:
    """Train C clients from `corrections.start`. `cohort`, `keys`, `tamper` and `stop` are those of `Local.train`.

    Args:
        corrections: Affine changes to each gradient.
        batch: The batch size, or None for all of a client's samples.
        steps_of: The numbers of steps [C] for the numbers of samples in an epoch [C].
        update: `update(w, g, **state)` takes one step in place, for the clients that it is given.
        state: The optimiser's tensors [C, ...]. They are not modified.

    Returns:
        The flat models [C, P], the mean losses [C], the numbers of steps [C] and the optimiser's new state.
    """
    world, start, layout = corrections.world, corrections.start, corrections.world.layout
    data = [ClientBatches(world, int(client), key, batch, None, stop)
            for client, key in zip(cohort.ids, keys, strict=True)]
    total = steps_of(cohort.sizes.minimum(torch.tensor([client.count * client.batch for client in data])))
    order = total.argsort(descending=True, stable=True)   # most steps then involve a prefix, which needs no copy
    positions, module = upload(order, world.device), StackedModule(world)
    w, summed, generators = start[positions], start.new_zeros(len(start)), mask_generators(keys[order], world.device)
    state, buffers = {name: values[positions] for name, values in state.items()}, module.buffers(w)
    push = None if corrections.push is None else corrections.push.expand_as(start)[positions]
    width = layout.buffers[0].offset if layout.buffers else layout.total   # the optimiser must not see the buffers

    steps = _steps([data[i] for i in order], total[order].tolist())
    for clients, indices in track(steps, "training", int(total.max())):
        if stop():
            raise Interrupted
        adjacent = clients[-1] - clients[0] < len(clients)
        some = slice(clients[0], clients[-1] + 1) if adjacent else upload(torch.tensor(clients), world.device)
        x, y = world.shards.gather(upload(indices, world.device))
        if tamper is not None:
            x, y = tamper(x, y, positions[some])
        weights, sums = w[some], summed[some]
        their_buffers, their_state = ({name: t[some] for name, t in named.items()} for named in (buffers, state))
        g, losses = module.gradient(weights, their_buffers, x, y, [generators[i] for i in clients])
        if push is not None:
            g += push[some]
        if corrections.pull:
            g.add_(weights, alpha=corrections.pull)
        update(weights[:, :width], g[:, :width], **{name: values[:, :width] for name, values in their_state.items()})
        sums += losses
        if not adjacent:
            for whole, piece in zip((w, summed, *buffers.values(), *state.values()),
                                    (weights, sums, *their_buffers.values(), *their_state.values()), strict=True):
                whole[some] = piece

    if layout.buffers:
        w[:, width:] = torch.cat([buffers[name].reshape(len(w), -1).to(w.dtype) for name in layout.buffer_names], dim=1)
    back, taken = upload(order.argsort(), world.device), upload(total.to(w.dtype), world.device)
    return w[back], summed[back] / taken.clamp(min=1), taken, {name: values[back] for name, values in state.items()}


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
