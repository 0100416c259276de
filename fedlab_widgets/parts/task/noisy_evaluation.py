"""When sites evaluate with noisy counts, and what these need. Real and simulated sites share these rules."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ...core.notes import Note
from ...core.spec.problem import Problem
from ..fairness.releases import accounts_for_statistics

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


def evaluates_once(e: Experiment) -> bool:
    """Whether only the last round is evaluated. Counts of every round would each get too much noise to be read."""
    asks_for_curve = e.evaluate.every > 1 or e.evaluate.start > 1 or e.evaluate.monitored
    return e.task.has_noisy_counts and not asks_for_curve


def noise_problems(e: Experiment, has_classes: bool, has_ids: bool) -> Iterator[Problem]:
    """Why the counts cannot be noised. These are no `misfits`, so that an experiment can be built in steps."""
    if not e.task.has_noisy_counts:
        return
    if not accounts_for_statistics(e.local) or dict(e.local)["noise_multiplier"] == 0:
        yield Problem(
            f"task.noisy_counts takes its epsilon from DP-SGD, and local = {e.local._title} adds no noise",
            "set local to 'private_sgd'",
            "local task.noisy_counts",
            [] if dict(e.task).get("noisy_sites") else [{"task.noisy_counts": False}],
        )
    elif has_ids and not e.local.protects_persons:
        yield Problem(
            "task.noisy_counts hides persons, since the schema has an ID, but local.unit = 'sample'",
            'use private(unit="person")',
            "local.unit task.noisy_counts",
            [{"local.unit": "person"}],
        )
    if not has_classes:
        yield Problem("task.noisy_counts does not cover the summed errors of a regression", "set it to False", "task")


def noise_notes(plan: Any) -> Iterator[str]:
    """How to read the metrics of a run with noisy counts."""
    e = plan.experiment
    yield Note("the metrics come from counts with noise, which inflates the disparity decomposition")
    if e.evaluate.monitored:
        yield Problem(
            "with task.noisy_counts, noise may decide which round seems best", "train a fixed number of rounds instead"
        )
    if evaluates_once(e):
        yield Note("only the last round is evaluated; set evaluate.every to spend half of that budget on a curve")
    if e.local.protects_persons:
        yield Note("in the metrics, a validation or test sample stands for one person, whose rows share that weight")
