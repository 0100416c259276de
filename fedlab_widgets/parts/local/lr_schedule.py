"""Learning-rate schedules over rounds, shared by the built-in optimisers."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import Field

from ...core.spec.problem import Problem
from .base import Local

ScheduleName = Annotated[Literal["constant", "linear", "cosine", "step", "exponential"],
                         Field(description="how the learning rate decays over the rounds")]
FinalFactor = Annotated[float, Field(ge=0, le=1, description="linear, cosine: fraction of lr left in the last round")]
Decay = Annotated[float, Field(gt=0, le=1, description="step, exponential: factor applied to lr at each decay")]
Interval = Annotated[int, Field(ge=1, le=100_000, description="step: rounds between two decays")]


class Scheduled(Local):
    """Local training whose learning rate is a function of the round."""

    only_with = {"lr_end": ("schedule", "linear", "cosine"), "lr_decay": ("schedule", "exponential", "step"),
                 "lr_every": ("schedule", "step")}

    if TYPE_CHECKING:   # each part declares these fields in the order of its form
        lr: float = 0.1
        schedule: ScheduleName = "constant"
        lr_end: float = 0.0
        lr_decay: float = 0.9
        lr_every: int = 10

    @property
    def has_decaying_rate(self) -> bool:
        return self.schedule != "constant"

    def rate(self, round: int, rounds: int) -> float:
        """The learning rate in round 1 .. rounds; "step" is torch's StepLR and "exponential" its ExponentialLR.

        >>> import fedlab_widgets as fl
        >>> fl.SGD(lr=1.0, schedule="linear").rate(2, 3), fl.SGD(lr=1.0, schedule="step", lr_decay=0.1).rate(11, 30)
        (0.5, 0.1)
        """
        if self.schedule in ("step", "exponential"):
            return self.lr * self.lr_decay ** ((round - 1) // (self.lr_every if self.schedule == "step" else 1))
        done = (round - 1) / max(rounds - 1, 1)
        fall = {"constant": 0.0, "linear": done, "cosine": (1 - math.cos(math.pi * done)) / 2}[self.schedule]
        return self.lr * (1 - fall * (1 - self.lr_end))

    def remarks(self, plan: Any) -> Iterator[str]:
        if self.schedule == "step" and self.lr_every >= (rounds := plan.experiment.rounds):
            yield Problem(f"local.lr_decay has no effect: the first decay follows round {self.lr_every}, and the run "
                          f"has {rounds} rounds", "lower local.lr_every")

    def depends_on_rounds(self) -> str:
        if self.schedule in ("linear", "cosine"):
            return f"its {self.schedule} learning-rate schedule ends in the last round (step and exponential do not)"
        return ""

    def _schedule_phrase(self) -> str:
        end = f"to {self.lr_end:g} of it in the last round"
        return {"constant": "", "linear": f", decaying linearly {end}", "cosine": f", with cosine decay {end}",
                "step": f", multiplied by {self.lr_decay:g} every {self.lr_every} rounds",
                "exponential": f", multiplied by {self.lr_decay:g} every round"}[self.schedule]
