"""Whether the epsilon of a simulation with secret noise holds for the user's file, and not only for its samples."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.spec.guarantee import UNPROTECTED_FILE, Caveat
from ...core.spec.part import built_in_name
from ...core.spec.problem import Problem
from ...core.text import listed
from ...parts.partition.base import unpooled
from ...parts.task.preprocessing import data_dependent_steps, statistics_fix
from ..build_world import rows_of, split_task, trains_privately

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


def file_caveat(e: Experiment) -> Caveat | None:
    """What one row of the file changes besides its own sample; None if that is nothing, or the noise is not secret."""
    if not (e.local.draws_secret_noise and e.task._holds_user_data and trains_privately(e)):
        return None
    if not (problems := [*_problems(e)]):
        return None
    findings = "; ".join(problem.text for problem in problems)
    fixes = ", and ".join(dict.fromkeys(problem.fix for problem in problems))
    return Caveat(UNPROTECTED_FILE, Problem(f"ε does not protect your file: {findings}", f"to protect it, {fixes}"))


def _problems(e: Experiment) -> Iterator[Problem]:
    task, partition = split_task(e), unpooled(e.partition)
    steps = dict(data_dependent_steps(task))
    if "feature statistics" in steps:
        yield Problem(f"the export holds {steps['feature statistics']}", statistics_fix(task, "feature statistics"))
        if not task._has_schema:  # which mends all the rest
            return
    if "target statistics" in steps:
        yield Problem(f"the export holds {steps['target statistics']}", statistics_fix(task, "target statistics"))
    if drawn := task._jointly_drawn_sets(e.evaluate.validation):
        finding = f"one row can move others into or out of the {listed(drawn)} set"
        yield Problem(finding, f"pass your own data as {listed(f'{name}=' for name in drawn)}")
    with suppress(BadInput):  # the data are missing
        data = rows_of(task)
        if not (built_in_name(partition) and partition._assigns_alone(data, e.local.protects_persons)):
            fix = "name each row's client with client=" if data.hashes is None else "use partition=fl.IID()"
            yield Problem(f"with partition = {partition.name}, one row can move others to another client", fix)
