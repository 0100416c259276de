"""A completed round with its tensors, for callbacks and for keeping the best model. It is never recorded."""

from __future__ import annotations

from dataclasses import dataclass

from torch import Tensor

from ..core.events import Event, RoundEnded
from ..core.types import Cohort, RunState


@dataclass(frozen=True)
class Uploads:
    """The clients of a round and their decoded updates [C, D], or None if the server has no individual updates."""

    cohort: Cohort
    updates: Tensor | None


@dataclass(frozen=True)
class Completed(Event):
    """Follows a round and its evaluation."""

    state: RunState
    ended: RoundEnded
    metrics: dict[str, float | None]
    is_best: bool
    uploads: Uploads | None
