"""The loop that takes the local steps of every built-in optimiser, and what all its paths share.

A path supplies the batches, the gradient and the update: `plain_loop` for one client's module, `flat_loop` for flat
weights [C, P], `lane_loop` for modules side by side on a GPU, and `private_loop` for DP-SGD. Where a step
of SGD needs no separate gradient, `sgd_loop.SGDRound.train` takes a shortcut instead.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import torch
from torch import Tensor

from ...core.types import Beside, Cohort, PartState, Stop, Tamper, TrainResult
from ...core.user_code.user_objects import implements
from ...core.world import World
from .corrected import Corrections

if TYPE_CHECKING:
    from .optimiser import Optimiser

FROZEN = "frozen weights"   # in shared state: a mask [P] of whole tensors, whose gradient a correction sets to zero


class Batch(NamedTuple):
    """The samples of A clients in one step."""

    x: Any                          # [A, B, ...], or [B, ...] for a module
    y: Any
    share: Any = None               # [A, B]: each sample's weight in its client's loss
    beside: Beside | None = None    # what fairness penalties need
    clients: Any = slice(None)      # their positions among the C clients
    alive: Any = None               # [A]: 0 for a client that has finished but is still computed
    source: Any = None              # whatever else the path's gradient needs


def descend(batches: Iterable[Batch], gradient: Callable[[Batch], tuple[Any, Any]],
            correct: Callable[[Tensor, Tensor, Batch], Tensor], update: Callable[[Any, Any, Batch], None]) -> None:
    """Take a step on each batch.

    Args:
        batches: One for each step.
        gradient: Records the loss, and returns the weights w [A, P] and their gradient g [A, P]. A path that has
            nothing to correct may keep the gradient in another form, and return None for both.
        correct: `correct(g, w, batch)` returns the gradient after the drift corrections.
        update: `update(w, g, batch)` clips the gradient and changes the weights in place.
    """
    for batch in batches:
        w, g = gradient(batch)
        update(w, None if g is None else correct(g, w, batch), batch)


def clipped(g: Tensor, clip: float | None) -> Tensor:
    """The gradients [..., P], each scaled down to a norm of at most `clip`."""
    return g if clip is None else g * (clip / g.norm(dim=-1, keepdim=True).clamp(min=1e-30)).clamp(max=1)


class Training:
    """An optimiser's training of C clients in one round. The other arguments are those of `Local.train`."""

    def __init__(self, optimiser: Optimiser, world: World, start: Tensor, cohort: Cohort, memory: PartState,
                 keys: Tensor, tamper: Tamper | None, stop: Stop):
        self.optimiser, self.world, self.start, self.cohort = optimiser, world, start, cohort
        self.keys, self.tamper, self.stop = keys, tamper, stop
        self.lr = optimiser.rate(cohort.round, world.rounds)
        self.corrections = Corrections(optimiser.corrections, world, start, memory)
        self.state = optimiser._state(start, memory)
        self.kept = [name for name, rows in self.state.items() if rows is memory.own.get(name)]   # between rounds
        masks = world.layout.views(memory.shared[FROZEN]) if FROZEN in memory.shared else {}
        self.frozen = {name for name, mask in masks.items() if mask.any()}   # weight decay must spare them too
        self.told = start.new_zeros(len(start), 0) if cohort.told is None else cohort.told
        self.weighted, self.penalised = (any(implements(f, hook) for f in world.fairness)
                                         for hook in ("rows", "penalty"))

    def load(self, indices: Tensor, clients: Any) -> tuple[Any, Any]:
        """Inputs and targets of the samples [A, B] of the clients at these positions, after any poisoning."""
        x, y = self.world.shards.gather(indices)
        if self.tamper is None:
            return x, y
        return self.tamper(x, y, torch.arange(len(self.start), device=self.world.device)[clients])

    def beside(self, indices: Tensor) -> Beside | None:
        """What fairness penalties need for the samples [A, B] of the first A clients, if there are any penalties."""
        return Beside(self.world.shards.group[indices], self.told[:len(indices)]) if self.penalised else None

    def result(self, end: Tensor, loss: Tensor, taken: Tensor, state: dict[str, Tensor]) -> TrainResult:
        """The result of `taken` [C] steps, with what the corrections send and the state that clients keep."""
        done = self.corrections.finish(end, loss, self.lr, taken, self.optimiser._momentum)
        return replace(done, own=done.own | {name: state[name] for name in self.kept})
