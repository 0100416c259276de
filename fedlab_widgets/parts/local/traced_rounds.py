"""Which local training can stack the clients of a model that is otherwise on the plain path."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from torch import Tensor

from ...core.types import Cohort, PartState, Stop, Tamper, TrainResult
from ...core.user_code.user_objects import runs_user_code
from ...core.world import World
from ..correct.base import is_affine
from .base import Local
from .flat_loop import FlatRound

TRAINING = {"train", "chunk_trainer", "_train_flat", "_train_plain"}


class Stackable(Protocol):
    """Local training that can run the modules of several clients at once."""

    def train_stacked(
        self,
        world: World,
        start: Tensor,
        cohort: Cohort,
        state: PartState,
        keys: Tensor,
        tamper: Tamper | None,
        stop: Stop,
        /,
    ) -> TrainResult:
        """Like `Local.train`, where `world.lanes` is set or, under DP-SGD, `world.stacking`."""


def is_stackable(local: Local) -> bool:
    """Whether `train_stacked` equals `local.train`, which it does not if a subclass has redefined only the latter."""
    return "train_stacked" in vars(_training_class(local)) and not runs_user_code(local)


def _training_class(local: Local) -> Any:
    return next(base for base in type(local).__mro__ if vars(base).keys() & TRAINING)


def traced_round(local: Local, world: World) -> Callable[..., FlatRound] | None:
    """The round that equals `local.train`, if the class that defines its training names one in `_flat_round`."""
    owner = _training_class(local)
    if "_flat_round" not in vars(owner) or runs_user_code(local) or not all(map(is_affine, local.corrections)):
        return None
    training = owner._flat_round(local)
    return training if world.traced or training.applies_class_weights(world) else None
