"""Refuses the export of a private run if it would hold a category or statistic that was read from the user's data."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, cast

from ...core.errors import BadInput
from ...core.spec.part import parts_in
from ...core.spec.problem import Problem
from ...engine.build_world import trains_privately
from ...engine.privacy.file_protection import has_file, joined, problems_once_declared
from ...engine.privacy.published import SEEDED
from ...experiments.experiment import Experiment
from ...parts.net.base import Net
from ...parts.task.arrays import Arrays, has_rows, rows_of
from ...parts.task.declaring import given_schema, reader_call
from ...parts.task.schema_proposal import Proposal, coarse_scales, numbers_code, propose, schema_code, target_scales
from ...readers.tables.declared_schema import Schema
from ...readers.tables.preparation import Preparation
from .final_model import FinalModel

REFUSED = "This private model is not exported, because the export would hold {}, which no noise protects."
CHECK = "These values are rounded from your data. Keep only what anyone may know, since ε does not cover them."


class Undeclared(BadInput):
    """The refusal of a table's export, with a schema under which it would succeed."""

    def __init__(self, text: str, proposal: Proposal | None = None) -> None:
        super().__init__(text)
        self.proposal = proposal


def refuse_undeclared(model: FinalModel, e: Experiment) -> None:
    """Raise BadInput, with a way to declare the values public, if a private model's export would reveal any."""
    task = e.task
    if not (trains_privately(e) and (task._holds_user_data or task.at_sites)):
        return
    for net in parts_in(e):
        if isinstance(net, Net) and net._fitted_to_clients:
            fix = "Give the model public samples to start from, or choose another model, and train again."
            raise BadInput(f"{REFUSED.format(net._fitted_to_clients)} {fix}")
    if model.preparation and (task._has_schema or task.at_sites):
        _refuse_pooled_scales(e, model.preparation)
    elif model.preparation:
        raise _table_refusal(cast(Arrays, model.task), model.preparation, e)
    elif dict(model.task).get("target_std"):
        raise BadInput(_target_refusal(model.task) + _further_obstacles(e, is_table=False))


def _further_obstacles(e: Experiment, is_table: bool) -> str:
    """A paragraph on whatever else would keep the next export from stating its epsilon, with the change for all."""
    problems: Sequence[Problem] = problems_once_declared(e, is_table) if has_file(e) else []
    problems = [*problems, *[SEEDED] * (has_file(e) and not e._has_secret_noise)]
    if not problems:
        return "\n\nGive the same task to any run that you compare it with." if has_file(e) else ""
    changes = {name: value for problem in problems for change in problem.changes[:1] for name, value in change.items()}
    code = "".join(f", {name}={'fl.' * (name == 'partition')}{value!r}" for name, value in changes.items())
    others = joined([problem for problem in problems if not problem.changes])[1]
    fix = f"{others}{', and ' * bool(others)}make this change, also in any run that you compare it with"
    return (
        f"\n\nThe export would then still state no ε, because {joined(problems)[0]}. So {fix}:\n\n"
        f"experiment = experiment.changed(task=task{code})"
    )


def _has_rows(task: Any) -> bool:
    """Whether the task's arrays are here, or can be read from its files."""
    with suppress(BadInput):
        if isinstance(task, Arrays):
            rows_of(task)
    return isinstance(task, Arrays) and has_rows(task)


def _table_refusal(task: Arrays, preparation: Preparation, e: Experiment) -> BadInput:
    refused = REFUSED.format("the exact scales and categories of your table")
    _has_rows(task)
    try:
        proposal = propose(task, preparation, protects_clients=e.privatise is not None)
    except BadInput as error:
        return BadInput(f"{refused} {error}")
    code = f"schema = {schema_code(proposal.schema)}\ntask = {reader_call(task, 'schema')}"
    advice = " ".join([CHECK, *proposal.notes])
    text = f"{refused} Declare public ones in a schema, and train again:\n\n{code}\n\n{advice}"
    return Undeclared(text + _further_obstacles(e, is_table=True), proposal)


def _refuse_pooled_scales(e: Experiment, preparation: Preparation) -> None:
    """Real sites tell only means and deviations, which one person can decide. So those scales are left blank."""
    task: Any = e.task
    if not (unscaled := task.table.unscaled if task.at_sites else task.undeclared_scales):
        return
    schema = task.table if task.at_sites else given_schema(task)
    coarse = coarse_scales(task, preparation) if _has_rows(task) else {}
    numbers = dict(schema.numbers if schema else ()) | {name: coarse.get(name) for name in unscaled}
    refused = REFUSED.format("the exact mean and standard deviation of each column without a declared scale")
    place = "the schema of a new study" if task.at_sites else "the schema"
    advice = CHECK if coarse else "Fill in a mean and a standard deviation that anyone may know."
    text = f"{refused} Declare all scales in {place}, and train again:\n\n{numbers_code(numbers)}\n\n{advice}"
    fields: dict[str, Any] = {**dict(schema or {}), "numbers": numbers}
    proposal = Proposal(Schema(**fields), []) if schema and coarse else None
    raise Undeclared(text + _further_obstacles(e, is_table=True), proposal)


def _target_refusal(task: Any) -> str:
    example, advice = "(y - mean) / std", ""
    if _has_rows(task):
        mean, deviation = (each[0] if len(each) == 1 else [*each] for each in zip(*target_scales(task), strict=True))
        example, advice = f"(y - {mean}) / {deviation}", f" {CHECK}"
    return (
        f"{REFUSED.format('the exact mean and standard deviation of the targets')} Scale them yourself with public "
        f"values, as in {example}, pass scale_targets=False to the reader, and train again.{advice}"
    )
