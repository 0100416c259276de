"""What the task of `fl.Sites.simulated` needs beyond other arrays, to preview noisy counts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.spec.problem import Problem
from ..partition.natural import Natural
from .noisy_evaluation import noise_problems


def site_sizes(rows: Mapping[str, np.ndarray], in_persons: bool) -> Tensor:
    """As `SiteTables.site_sizes`."""
    units = rows["ids"] if in_persons else np.arange(len(rows["y"]))
    sets = ~rows["held_out"] & ~rows["test"], rows["held_out"], rows["test"]
    sites = [rows["client"] == site for site in range(rows["client"].max() + 1)]
    return torch.tensor([[len(np.unique(units[each & site])) for site in sites] for each in sets])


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
