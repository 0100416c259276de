"""What the task of `fl.Sites.simulated` needs beyond other arrays, to preview noisy counts."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ...core.spec.problem import Problem
from ..partition.natural import Natural
from .noisy_evaluation import noise_problems


def preview_problems(plan: Any) -> Iterator[Problem]:
    """Why a simulation cannot evaluate as sites with noisy counts do."""
    e, data = plan.experiment, plan.world.data
    if data.held_out is None or e.partition != Natural() or len(plan.panel) < plan.world.clients:
        yield Problem(
            "task.noisy_counts needs all sites of a study, with their own samples and split",
            "use task=fl.Sites.simulated(files, schema), with the default partition, evaluate.validation and "
            "evaluate.clients",
            "task",
        )
    yield from noise_problems(e, data.kind == "classification", data.ids is not None)
