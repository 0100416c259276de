"""Whether the epsilon of a simulation holds for the user's file, and not only for the samples that clients train on."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.spec.guarantee import FILE_SIZES, PERSON_AT_CLIENT, SEVERAL_CLIENTS, UNPROTECTED_FILE, Caveat, Guarantee
from ...core.spec.part import built_in_name
from ...core.spec.problem import Problem
from ...core.spec.secrecy import chosen_secrecy
from ...core.text import listed
from ...parts.partition.base import nested, unpooled
from ...parts.task.base import Task
from ...parts.task.preprocessing import data_dependent_steps, statistics_fix
from ..build_world import split_task

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

UNTUNED = "neither the initial weights nor the settings were trained or tuned on this file"
NEEDS_HASHES = Problem(
    "one row can move others into another set or to another client", "pass secret_noise=True to the mechanism"
)


def has_file(e: Experiment) -> bool:
    """Whether the samples are a file of the user's. Built-in datasets are public, and real sites protect their own."""
    return e.task._holds_user_data and not e.task.at_sites


def file_caveat(e: Experiment) -> Caveat | None:
    """Why a run that was asked to protect the file, by a schema or `secret_noise=True`, does not."""
    is_asked = e._has_secret_noise and has_file(e) and (chosen_secrecy(e) or e.task._has_schema)
    if not is_asked or not (problems := file_problems(e)):
        return None
    findings, fixes = joined(problems)
    return Caveat(UNPROTECTED_FILE, Problem(f"ε does not protect your file: {findings}", f"to protect it, {fixes}"))


def joined(problems: Sequence[Problem]) -> tuple[str, str]:
    """All findings, and all fixes."""
    fixes = dict.fromkeys(problem.fix for problem in problems)
    return "; ".join(problem.text for problem in problems), ", and ".join(fixes)


def file_problems(e: Experiment) -> list[Problem]:
    """What one row of the file changes besides its own sample, even under secret noise."""
    problems = [*_problems(e, split_task(e))]
    with_hashes = [*_problems(e, e.task._for_secret_noise())]
    return problems if not problems or problems == with_hashes else [NEEDS_HASHES, *with_hashes]


def for_file(guarantee: Guarantee, e: Experiment) -> Guarantee:
    """A guarantee that holds for the file, as it is published. It must not tell if anyone is at several clients."""
    guarantee = replace(guarantee, assumes=f"{guarantee.assumes}; {UNTUNED}")
    if guarantee.unit == "client":
        return replace(guarantee, assumes=f"{guarantee.assumes}; {FILE_SIZES} are public")
    keeps_persons_whole = dict(e.task).get("whole_persons") and nested(e.partition)[0]._assigns_persons
    if not e.local.protects_persons or keeps_persons_whole or e.partition.pools:
        return guarantee
    caveats = tuple(caveat for caveat in guarantee.caveats if caveat.kind != SEVERAL_CLIENTS)
    return replace(guarantee, unit=PERSON_AT_CLIENT, caveats=caveats)


def _problems(e: Experiment, task: Task) -> Iterator[Problem]:
    steps = dict(data_dependent_steps(task))
    if "feature statistics" in steps:
        yield Problem(f"the export holds {steps['feature statistics']}", statistics_fix(task, "feature statistics"))
        if not task._has_schema:  # which mends all the rest
            return
    if "target statistics" in steps:
        yield Problem(f"the export holds {steps['target statistics']}", statistics_fix(task, "target statistics"))
    yield from _split_problems(e, task)
    if e.net.public_rows or e.local.common_rows:
        yield Problem("some rows are set aside and used without noise", "choose a model and a method that need none")
    if e.evaluate.monitored:
        yield Problem("exact metrics choose the model's round", "turn off keep_best, patience and target")


def _split_problems(e: Experiment, task: Task) -> Iterator[Problem]:
    if drawn := task._jointly_drawn_sets(e.evaluate.validation):
        finding = f"one row can move others into or out of the {listed(drawn)} set"
        yield Problem(finding, f"pass your own data as {listed(f'{name}=' for name in drawn)}")
    partition = unpooled(e.partition)
    protects_whole_persons = e.local.protects_persons or not e.local.protected_unit
    if not (built_in_name(partition) and partition._assigns_alone(task, protects_whole_persons)):
        fix = "set partition to 'iid'" if task._has_own_hashes else "use the clients that your data define"
        yield Problem(f"with partition = {partition._title}, one row can move others to another client", fix)
    if e.local.protected_unit == "label" and task._has_own_hashes:
        yield Problem("a row's label decides its set and its client", "pass your own test=, validation= and client=")
