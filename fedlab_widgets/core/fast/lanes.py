"""The backward passes of several clients side by side on a CUDA GPU.

A small client's step is mostly kernel launches. So each client gets a lane: a copy of the module, a stream and a random
generator. A lane runs the plain path's pass on an unpadded batch. The second time that it meets a batch size, it
records that pass as a CUDA graph, and from then on replays it with one launch. A replay and a call run the same kernels
on the same random numbers, so results do not depend on when a graph was recorded, or whether one was.

The optimiser stays outside the graphs: it sees flat weights and gradients [C, P], as on the other fast paths.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, partial
from types import CodeType
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from .. import plain_path
from ..layout import named_tensors
from ..machine import short_of_memory
from ..random import turns
from ..random.rng import seeded
from ..threads import is_deterministic, torch_switches
from ..user_code.module_copy import copy_all
from ..user_code.state_sample import Sampler
from .cuda_graphs import recorded

if TYPE_CHECKING:
    from ..world import World

MOST_STREAMS = 16  # more do not make a GPU busier, and cuBLAS keeps a workspace for each
MOST_GRAPHS = 32  # of a lane, for short batches
TOLERANCE = 1e-4  # between a replay and a call, since some kernels add in a varying order
HALF_TOLERANCE = 1e-2  # the same for gradients in mixed precision
_CURRENT: list[Lanes] = []  # at most one: destroying any graph may free a workspace that those of its stream use
_IN_USE = turns.Lock()  # a lab keeps its lanes while it gives way to a cell


class Lane:
    """One client's module. A step reads the weights w [P] and a batch in x and y, and writes g [P] and the loss."""

    def __init__(self, world: World, w: Tensor, g: Tensor, loss: Tensor, x: Tensor, y: Tensor):
        self.world, self.w, self.g, self.loss, self.x, self.y = world, w, g, loss, x, y
        self.model = world.module(w, train=True)
        self.generator = torch.Generator(world.device)
        self.graphs: dict[int, torch.cuda.CUDAGraph] = {}  # by batch size
        self.sizes: set[int] = set()  # that it has been called with
        self.pool = torch.cuda.graph_pool_handle()

        tensors, columns = named_tensors(self.model), world.layout.state(w)
        constants = {name: buffer for name, buffer in world.net.named_buffers() if name not in columns}
        # A graph needs fixed addresses, even if `forward` assigns a new tensor.
        self._homes = {name: tensors[name].detach() for name in (*columns, *constants)}
        self._places = [
            (holder, name, tensor, self._homes[path])
            for path, holder, name, tensor in _places(self.model)
            if path in self._homes
        ]
        self._flat = [self._homes[name] for name in columns], [*columns.values()]
        self._constants = [self._homes[name] for name in constants], [*constants.values()]
        self._integers = [view for name, view in columns.items() if not tensors[name].is_floating_point()]
        self._gradients = [(tensors[name], view) for name, view in world.layout.views(g).items()]

    def begin(self, seed: int) -> None:
        """Prepare for a new client, whose model is in `w`."""
        self.generator.manual_seed(seed)
        copy_all(*self._constants)
        for view in self._integers:  # the mean of an integer buffer
            view.round_()

    def call(self, size: int) -> None:
        """Take the pass on the first `size` samples without a graph."""
        with self._own_generator():
            self._backward(size)
        self.sizes.add(size)

    def record(self, size: int) -> None:
        """Record the same pass. Nothing is computed."""
        try:
            with self._own_generator():
                self.graphs[size] = recorded(partial(self._backward, size), self.pool, self.world.device)
        except BaseException:  # torch may take the generator for one that is still being recorded
            self.generator = torch.Generator(self.world.device).set_state(self.generator.get_state())
            raise

    def replay_equals_call(self, size: int) -> bool:
        """Take the pass in both ways, and keep the result of the call."""
        state, random_state = [self.w, *self._constants[0]], self.generator.get_state()
        before = [tensor.clone() for tensor in state]
        self.graphs[size].replay()
        replayed = [tensor.clone() for tensor in (self.loss, self.w, self.g)]
        copy_all(state, before)
        self.generator.set_state(random_state)
        self.call(size)
        tolerances = TOLERANCE, TOLERANCE, HALF_TOLERANCE if self.world.mixed else TOLERANCE
        pairs = zip(replayed, (self.loss, self.w, self.g), tolerances, strict=True)
        # A run that diverges must say so, and not blame its graphs.
        return not any((found - called).norm() > limit * called.norm() for found, called, limit in pairs)

    def forget(self) -> None:
        """Drop the graphs. The next ones need calls before them again."""
        self.graphs.clear()
        self.sizes.clear()
        self.pool = torch.cuda.graph_pool_handle()

    @contextmanager
    def _own_generator(self) -> Iterator[None]:
        default = torch.cuda.default_generators[self.world.device.index]
        state = default.graphsafe_get_state()
        default.graphsafe_set_state(self.generator)
        try:
            yield
        finally:
            default.graphsafe_set_state(state)

    @torch.enable_grad()
    def _backward(self, size: int) -> None:
        homes, columns = self._flat
        copy_all(homes, columns)
        try:
            x = self.x[:size].clone()  # a model may change its inputs in place
            self.loss.copy_(plain_path.backward(self.world, self.model, x, self.y[:size], None, None))
            self._collect()
        finally:
            for holder, name, tensor, home in self._places:
                holder[name], tensor.data, tensor.grad = tensor, home, None
        copy_all(columns, homes)

    @torch.no_grad()
    def _collect(self) -> None:
        """Copy the gradients into `g`, and any tensor that `forward` has replaced into its place."""
        found = [(view, weight.grad) for weight, view in self._gradients if weight.grad is not None]
        if len(found) < len(self._gradients):
            self.g.zero_()
        copy_all([view for view, _ in found], [gradient for _, gradient in found])
        for holder, name, _, home in self._places:
            if not holder[name].is_set_to(home):
                home.copy_(holder[name])


class Lanes:
    """The lanes of C clients, whose batches look like x [C, B, ...] and y [C, B, ...].

    Attributes:
        w: The flat models [C, P], which the optimiser changes in place. A pass updates their buffers.
        failure: Why no graphs are recorded any more, or "".
    """

    def __init__(self, world: World, x: Tensor, y: Tensor):
        self.world, self.x, self.y = world, x, y
        self.w = torch.zeros(len(x), world.layout.total, dtype=world.dtype, device=world.device)
        self.g, self.losses = torch.zeros_like(self.w), self.w.new_zeros(len(x))
        self.lanes = [Lane(world, *own) for own in zip(self.w, self.g, self.losses, x, y, strict=True)]
        self.failure, self._settings = "", _settings()
        self._variables: list[Any] = []

    def suits(self, world: World, clients: int, batch: int) -> bool:
        """Whether the graphs compute what this world's would."""
        is_same = world.net is self.world.net and world.task is self.world.task and world.data is self.world.data
        return is_same and clients <= len(self.x) and batch == self.x.shape[1] and self._settings == _settings()

    def begin(self, w: Tensor, seeds: Sequence[int]) -> Tensor:
        """Give the first lanes new clients with the models w [A, P]. Returns their part of `self.w`."""
        # The model or the loss may read a variable that has changed since the graphs were recorded.
        self._side_by_side([index for index, lane in enumerate(self.lanes) if lane.graphs][:1], self._check)
        self.w[: len(w)] = w
        for lane, seed in zip(self.lanes, seeds, strict=False):
            lane.begin(seed)
        return self.w[: len(w)]

    def gradient(self, x: Tensor, y: Tensor, sizes: Sequence[int]) -> tuple[Tensor, Tensor]:
        """The gradients [A, P] and losses [A] of the first A clients, each on the first `sizes` of its samples."""
        count = len(sizes)
        self.x[:count], self.y[:count] = x, y
        self._side_by_side(range(count), lambda index: self._step(self.lanes[index], sizes[index]))
        return self.g[:count], self.losses[:count]

    def forget(self) -> None:
        """Drop all graphs, once they have ended."""
        for index, lane in enumerate(self.lanes):
            _stream(self.world.device, index % MOST_STREAMS).synchronize()
            lane.forget()
        self._variables.clear()

    def _side_by_side(self, indices: Sequence[int], work: Callable[[int], None]) -> None:
        """Do the work of these lanes on their streams, after that of the current stream, which then waits for it."""
        current = torch.cuda.current_stream(self.world.device)
        ready = current.record_event()
        with torch.cuda.stream(current):  # only to return to it: this context takes longer than a replay
            for index in indices:
                stream = _stream(self.world.device, index % MOST_STREAMS)
                stream.wait_event(ready)
                torch.cuda.set_stream(stream)
                work(index)
                current.wait_stream(stream)

    def _check(self, index: int) -> None:
        lane = self.lanes[index]
        if not lane.replay_equals_call(max(lane.graphs)):
            self.forget()

    def _step(self, lane: Lane, size: int) -> None:
        if size in lane.graphs:
            lane.graphs[size].replay()
            return
        is_first = not any(each.graphs for each in self.lanes)
        if not self._record(lane, size):
            lane.call(size)
        elif not is_first:
            lane.graphs[size].replay()
        elif not lane.replay_equals_call(size):
            self._give_up("a replayed CUDA graph differs from plain PyTorch")

    def _record(self, lane: Lane, size: int) -> bool:
        """Record a graph if that is likely to pay. Returns whether there is one."""
        is_too_many = len(lane.graphs) >= MOST_GRAPHS and size < self.x.shape[1]
        if self.failure or size not in lane.sizes or is_too_many:
            return False
        if not lane.graphs:  # a graph cannot use the memory that the calls have left in the cache
            torch.cuda.empty_cache()
        try:
            lane.record(size)
        except Exception as error:  # a mistake in the model recurs in the call, with its ordinary message
            if short_of_memory(error):
                raise
            self._give_up("the model or the loss cannot be recorded as a CUDA graph")
            return False
        # A graph may read a tensor in a variable, which must not be freed if the user assigns another.
        code = *self.world.task._loss_code, self.world.net
        self._variables = self._variables or Sampler().reachable(code, 5000, (CodeType,))
        return True

    def _give_up(self, reason: str) -> None:
        self.failure = reason
        self.forget()


@contextmanager
def lanes_for(world: World, clients: int, batch: int) -> Iterator[Lanes]:
    """Borrow lanes for so many clients and samples in a batch. They are kept for the next round until `release`."""
    # No cell runs during the turn with the GPU's generator. It might draw from that, or spoil a recording by waiting.
    with seeded(0, world.device, shared=False), _IN_USE:
        try:
            if not (_CURRENT and _CURRENT[0].suits(world, clients, batch)):
                _drop()
                indices = torch.zeros(clients, batch, dtype=torch.int64, device=world.device)
                _CURRENT.append(Lanes(world, *world.shards.gather(indices)))
            yield _CURRENT[0]
        except BaseException:  # a retry may need fewer lanes, or none
            _drop()
            raise


def release(device: torch.device) -> None:
    """Return the lanes' memory, and whatever else torch has cached on CUDA GPUs, to the driver."""
    with seeded(0, device, shared=False), _IN_USE:
        _drop()
        torch.cuda.empty_cache()


def _drop() -> None:
    while _CURRENT:
        _CURRENT.pop().forget()


@cache
def _stream(device: torch.device, index: int) -> torch.cuda.Stream:
    return torch.cuda.Stream(device)


def _settings() -> tuple[Any, ...]:
    """What chooses the kernels that are recorded."""
    return torch_switches(), is_deterministic()


def _places(model: torch.nn.Module) -> Iterator[tuple[str, dict[str, Any], str, Tensor]]:
    """Each parameter and buffer with its full name, and the dict and key under which a layer holds it."""
    paths = {tensor: path for path, tensor in named_tensors(model).items()}
    for layer in model.modules():
        for holder in (layer._parameters, layer._buffers):
            yield from ((paths[tensor], holder, name, tensor) for name, tensor in holder.items() if tensor is not None)
