"""Refuses the export of a private run if it would hold a category or statistic that was read from the user's data."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ...core.errors import BadInput
from ...core.spec.part import parts_in
from ...engine.build_world import trains_privately
from ...experiments.experiment import Experiment
from ...parts.net.base import Net
from ...parts.task.arrays import Arrays
from ...parts.task.declaring import given_schema, reader_call
from ...parts.task.schema_proposal import Proposal, numbers_code, propose, rounded, scale_of, schema_code
from ...readers.tables.declared_schema import Schema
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
    if model.schema and (task._has_schema or task.at_sites):
        _refuse_pooled_scales(task, model.schema)
    elif model.schema:
        raise _table_refusal(cast(Arrays, model.task), model.schema, protects_clients=e.privatise is not None)
    elif dict(model.task).get("target_std"):
        raise _target_refusal(model.task)


def _table_refusal(task: Arrays, stored: Mapping[str, Any], protects_clients: bool) -> BadInput:
    refused = REFUSED.format("the exact scales and categories of your table")
    try:
        proposal = propose(task, stored, protects_clients)
    except BadInput as error:
        return BadInput(f"{refused} {error}")
    code = f"schema = {schema_code(proposal.schema)}\ntask = {reader_call(task, 'schema')}"
    advice = " ".join([CHECK, *proposal.notes])
    return Undeclared(f"{refused} Declare public ones in a schema, and train again:\n\n{code}\n\n{advice}", proposal)


def _refuse_pooled_scales(task: Any, stored: Mapping[str, Any]) -> None:
    if not (unscaled := {*(task.table.unscaled if task.at_sites else task.undeclared_scales)}):
        return
    schema = task.table if task.at_sites else given_schema(task)
    columns = [c for c in stored["columns"] if c["sort"] != "text"]
    numbers = {c["name"]: scale_of(c, is_rounded=c["name"] in unscaled) for c in columns}
    refused = REFUSED.format("the exact mean and standard deviation of each column without a declared scale")
    place = "the schema of a new study" if task.at_sites else "the schema"
    text = f"{refused} Declare all scales in {place}, and train again:\n\n{numbers_code(numbers)}\n\n{CHECK}"
    fields: dict[str, Any] = {**dict(schema or {}), "numbers": numbers}
    raise Undeclared(text, Proposal(Schema(**fields), []) if schema else None)


def _target_refusal(task: Any) -> BadInput:
    means, deviations = zip(*map(rounded, task.target_mean, task.target_std), strict=True)
    mean, deviation = (each[0] if len(each) == 1 else [*each] for each in (means, deviations))
    return BadInput(
        f"{REFUSED.format('the exact mean and standard deviation of the targets')} Scale them yourself with public "
        f"values, as in (y - {mean}) / {deviation}, pass scale_targets=False to the reader, and train again. {CHECK}"
    )
