from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import PartState
from ...core.world import World
from .base import Correct

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class L1Penalty(Correct):
    """Add an L1 penalty, which drives unneeded weights to zero.

    Adds `strength * sign(w)` [C, P] to the gradient of the tensors that match `layers`. A weight near zero oscillates
    by `lr * strength`.

    Raises BadInput if a pattern matches no layer.

    Source: the lasso, Tibshirani (1996).
    """

    tag = "nothing remembered"
    supports_dp_sgd = True

    strength: float = Field(0.001, ge=0, le=100, description="strength of the L1 penalty")
    layers: tuple[str, ...] = Field(("*",), min_length=1,
                                    description="names of the tensors to penalise, with * as a wildcard: \"mask.*\"")

    def batch(self, world: World, w: Tensor, x: Tensor, y: Tensor, share: Tensor, start: Tensor,
              mine: PartState) -> Tensor:
        pulled = world.layout.columns(self.layers)
        return pulled.put(self.strength * pulled.take(w).sign())

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        names = plan.world.layout
        for pattern in self.layers:
            if not names.columns((pattern,)).width:
                yield Problem(f"local.correct.layers = {pattern!r} matches no layer",
                              f"the model has {', '.join(names.names)}")

    def phrase(self) -> str:
        where = "" if self.layers == ("*",) else f" on {listed(self.layers)}"
        return f"an L1 penalty of {self.strength:g}{where}"
