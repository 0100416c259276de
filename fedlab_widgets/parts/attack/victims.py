"""The models on which the success of a targeted attack is measured."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from torch import Tensor

from ...core.data.headline import Headline
from ...core.types import RunState

BATCH = 256
TEST_ACCURACY = Headline("accuracy", "Test accuracy", scale="percent")


def honest_models(plan: Any, state: RunState) -> Iterator[Tensor]:
    """The global model [1, P] or, where clients keep their own, the honest evaluation clients' in chunks [K, P]."""
    e, honest = plan.experiment, plan.panel[~plan.lying(plan.panel)]
    if not e.own_models:
        return iter([state.model[None]])
    if plan.architectures:
        return (plan.start_models(state, honest[some]) for some in plan.chunks(len(honest)))
    return (e.distribute.start(plan.world, state, honest[some]) for some in plan.chunks(len(honest)))
