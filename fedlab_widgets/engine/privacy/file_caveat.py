"""Whether the epsilon of a simulation with secret noise holds for the user's file, and not only for its samples."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.spec.guarantee import PERSON_AT_CLIENT, SEVERAL_CLIENTS, UNPROTECTED_FILE, Caveat, Guarantee
from ...core.spec.part import built_in_name
from ...core.spec.problem import Problem
from ...core.text import listed
from ...parts.partition.base import nested, unpooled
from ...parts.task.preprocessing import data_dependent_steps, statistics_fix
from ..build_world import split_task, trains_privately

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


def as_published(guarantee: Guarantee, e: Experiment) -> Guarantee:
    """The guarantee in an export. If it holds for the file, it must not tell whether anyone is at several clients."""
    is_protected = (
        e.local.draws_secret_noise and e.task._holds_user_data and UNPROTECTED_FILE not in guarantee.caveat_kinds
    )
    keeps_persons_whole = dict(e.task).get("whole_persons") and nested(e.partition)[0]._assigns_persons
    if not (is_protected and e.local.protects_persons) or keeps_persons_whole or e.partition.pools:
        return guarantee
    caveats = tuple(caveat for caveat in guarantee.caveats if caveat.kind != SEVERAL_CLIENTS)
    return replace(guarantee, unit=PERSON_AT_CLIENT, caveats=caveats)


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
    if not (built_in_name(partition) and partition._assigns_alone(task, e.local.protects_persons)):
        fix = "use partition=fl.IID()" if task._has_own_hashes else "use the clients that your data define"
        yield Problem(f"with partition = {partition.name}, one row can move others to another client", fix)
    if e.net.public_rows or e.local.common_rows:
        yield Problem("some rows are set aside and used without noise", "choose a model and a method that need none")
    if e.evaluate.monitored:
        yield Problem("exact metrics choose the model's round", "turn off keep_best, patience and target")
