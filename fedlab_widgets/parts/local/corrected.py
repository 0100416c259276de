"""How the built-in optimisers apply drift corrections such as FedProx and SCAFFOLD."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from torch import Tensor

from ...core.float64 import double
from ...core.stages import Stage
from ...core.types import PartState, TrainResult, UpdateLayout
from ...core.user_code.user_objects import implements, user_defines
from ...core.world import World
from ..correct.base import Correct, LocalStep, is_affine
from .lr_schedule import Scheduled
from .server_step import server_stage


class Corrections:
    """The corrections of C clients in one round. Their affine terms are summed: g' = g + pull w + push."""

    def __init__(self, parts: Sequence[Correct], world: World, start: Tensor, state: PartState):
        self.world, self.start = world, start
        self.parts = [(correct, state.under(str(i))) for i, correct in enumerate(parts)]
        self.general = [(correct, own) for correct, own in self.parts if not is_affine(correct)]
        self.pull: Any = 0.0
        self.push: Tensor | None = None
        for correct, own in self.parts:
            pull, push = correct.affine(world, start, own)
            self.pull += pull
            if push is not None:
                self.push = push if self.push is None else self.push + push

    @property
    def active(self) -> bool:
        """Whether any gradient is changed."""
        return bool(self.general or self.pull or self.push is not None)

    def apply(self, g: Tensor, w: Tensor, x: Any, y: Tensor, share: Tensor) -> Tensor:
        """The corrected gradients [A, P] of the first A clients, at weights w [A, P] on a batch [A, B, ...]."""
        count = len(g)
        for correct, state in self.general:
            start, state = self.start[:count], replace(state, own={k: v[:count] for k, v in state.own.items()})
            g = correct.step_gradient(g, LocalStep(self.world, w, x, y, share, start, state))
        if self.push is not None:
            g = g + self.push[:count]
        return g + self.pull * w if self.pull else g

    def finish(self, end: Tensor, loss: Tensor, lr: float, steps: Tensor, momentum: float = 0.0) -> TrainResult:
        """The result of training for `steps` [C] steps, with what the corrections send and keep."""
        extras, own = {}, {}
        for i, (correct, state) in enumerate(self.parts):
            counted = effective_steps(steps, momentum) if momentum and correct.divides_by_path else steps
            blocks, kept = correct.finish(self.world, self.start, end, lr * counted[:, None], state)
            extras.update(blocks)
            own.update({f"{i}.{name}": rows for name, rows in kept.items()})
        return TrainResult(end, loss, extras, own)


def effective_steps(steps: Tensor, momentum: float) -> Tensor:
    """The summed coefficients of all gradients after so many momentum steps: the norm |a| of FedNova.

    >>> import torch
    >>> effective_steps(torch.tensor([0.0, 1.0, 2.0]), 0.5).tolist()
    [0.0, 1.0, 2.5]
    """
    n = double(steps)
    return ((n - momentum * (1 - momentum**n) / (1 - momentum)) / (1 - momentum)).to(steps)


class Corrected(Scheduled):
    """Local training that may have a field `correct`: passes the server-side hooks on to each correction."""

    def gives(self, world: World) -> UpdateLayout:
        extra = [block for correct in self.corrections for block in correct.blocks(world)]
        return UpdateLayout((*super().gives(world).blocks, *extra))

    def init(self, world: World) -> PartState:
        memory = PartState()
        for i, correct in enumerate(self.corrections):
            memory |= correct.init(world).prefixed(str(i))
        return memory

    def _hook_stage(self) -> Stage | None:
        is_needed = any(implements(correct, "settle", "fold") for correct in self.corrections)
        return server_stage(self) if is_needed or user_defines(self, "settle", "fold") else None

    def settle(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> dict[str, Tensor]:
        for i, correct in enumerate(self.corrections):
            value = correct.settle(world, value, memory.under(str(i)), share)
        return value

    def fold(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> PartState:
        for i, correct in enumerate(self.corrections):
            memory |= correct.fold(world, value, memory.under(str(i)), share).prefixed(str(i))
        return memory
