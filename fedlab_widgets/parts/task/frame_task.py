"""Makes the task of a frame, from its plan or under a schema."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np

from ...readers import splits
from ...readers.frames.declared import READ, STATED, UNDECLARED, DeclaredFrame, checked_schema
from ...readers.frames.held_out import HeldOutReader
from ...readers.frames.plan import FEATURE_BYTES, Plan
from ...readers.frames.rows import keys_of
from ...readers.report import REPORTS, warn_user
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable, declared_order
from ...readers.tables.client_tables import with_labelled_tests
from ...readers.tables.declared_schema import Schema
from ...readers.tables.preparation import find_columns
from ...readers.tables.table import Table
from ...readers.tables.table_limits import require_memory
from ...readers.unlabelled import links
from .array_fields import features
from .arrays import Arrays, earlier_read_as, put_preparation, rows_of
from .objective import Options
from .table_task import Arguments, table_task, with_unlabelled


def frame_task(plan: Plan, name: str, keep_rows: bool, options: Options) -> tuple[Arrays, list[str]]:
    """The task, with its preparation attached, and what the user must be told. Raises BadInput."""
    request, rows, splitting, reader = plan.request, plan.rows, plan.split.splitting, _held_out_reader(plan)
    if test_tables := reader.tables(splitting.test):
        splitting = replace(splitting, test=reader.samples("test", test_tables).among("test", request.classes))
    splitting = replace(splitting, validation=_validation_set(plan, reader))
    scales_targets = request.scale_targets is not False  # unlike arrays, also with a loss of the user's
    arguments = Arguments(name, keep_rows, splitting, options.with_kind(rows.kind), request.favourable, scales_targets)
    # A rare category may be drawn into the test set, which deserves no warning.
    x = plan.preparation.transform(rows.frame, rare=0.0 if request.earlier else 1.0)
    task, _, _, notes = table_task(_table(plan, x).among("the table", request.classes), arguments)
    asks_for_known_ids = request.split_by_id is False or plan.roles.split_by["split_by_time"] is not None
    if plan.join and splitting.checks_ids and not asks_for_known_ids:
        is_test = task._test_mask().numpy()[: len(rows.frame)]
        plan.join.check_split(rows.frame, is_test, [table for _, table in test_tables])
    task = _with_unlabelled(task, plan).model_copy(update=_fields(task, plan))
    put_preparation(task, plan.preparation)
    if (owners := plan.roles.owners) is not None:
        rows_of(task).persons = np.unique(owners[rows.used.mask], return_inverse=True)[1]
    return task, notes


def declared_task(
    load: Callable[..., Table], choices: Mapping[str, Any], name: str, keep_rows: bool, version: str = ""
) -> Arrays:
    """The task of a table and a schema. Raises BadInput.

    Args:
        load: Reads the table.
        choices: The arguments of `from_frame`, apart from `name` and `keep_rows`.
        version: "0.9" or "0.10" reads it as that version did, for its stored runs.
    """
    schema = checked_schema(choices)
    options = _declared_options(schema, choices)
    table = with_labelled_tests(load(), schema.outcome)
    frame = DeclaredFrame(table, schema, choices, as_in_0_9=version == "0.9")
    arguments = Arguments(name, keep_rows, frame.splitting, options, schema.favourable, scale_targets=False)
    task, _, _, notes = table_task(frame.samples, arguments)
    fields = schema.scale_fields() | {"undeclared_scales": tuple(schema.unscaled)}
    task = task.model_copy(update=fields if schema.labels else fields | {"labels": (schema.outcome,)})
    put_preparation(task, frame.preparation)
    if version:
        return task

    if any("delimiter" in file for file in table.files):
        load = partial(load, as_in_0_10=True)
    if schema.id is None and choices.get("split_by_id") is None:
        choices = {**choices, "split_by_id": False}
    for earlier in ("0.10", "0.9"):
        earlier_read_as(task, lambda its=earlier: declared_task(load, choices, name, keep_rows, its).sha256)
    REPORTS[task.sha256] = report = frame.report(task.clients, bool(task.validation or not task.own_test_set), notes)
    warn_user(name, filter(None, [report.aloud()]))
    return task


def _declared_options(schema: Schema, choices: Mapping[str, Any]) -> Options:
    """An argument of the reader replaces the schema's field of the same name."""
    own = {key: value for key, value in choices.items() if key not in (*READ, *STATED, *UNDECLARED)}
    declared: dict[str, Any] = {"metrics": schema.metrics or None, "positive": schema.positive}
    return Options(schema.kind, **declared | {key: value for key, value in own.items() if value is not None})


def _held_out_reader(plan: Plan) -> HeldOutReader:
    rows, roles, request = plan.rows, plan.roles, plan.request
    return HeldOutReader(
        plan.preparation,
        outcomes=[*map(str, roles.outcomes)],
        classes=rows.y.different if rows.kind == "classification" else None,
        groups=None if rows.group is None else rows.group.different,
        clients=plan.split.clients,
        by_id=roles.split_by["split_by_id"],
        unlabelled=request.unlabelled,
        missing=request.missing,
    )


def _validation_set(plan: Plan, reader: HeldOutReader) -> Any:
    """The samples of the validation set that the user has given or marked, or else the fraction."""
    if plan.rows.validation_rows is not None:
        return reader.samples_of("validation", plan.rows.validation_rows, is_own=True)
    tables = reader.tables(plan.request.validation)
    return reader.samples("validation", tables) if tables else plan.request.validation


def _table(plan: Plan, x: np.ndarray) -> SampleTable:
    rows = plan.rows
    columns = {name: values.ordered for name, values in {"group": rows.group, "client": rows.client}.items() if values}
    if plan.roles.outcomes:
        columns["target"] = rows.y.ordered if rows.kind == "classification" else rows.y.each
    arrays: dict[str, Any] = {name: np.asarray(values) for name, values in columns.items()}
    if rows.group is not None and (rows.group.places < 0).any():
        arrays["group"] = rows.group.each
    return SampleTable(features("X", x)[0], **arrays, id=plan.split.copies, order=declared_order(**columns))


def _fields(task: Arrays, plan: Plan) -> dict[str, Any]:
    """Those that the table of samples cannot know."""
    used, test = plan.rows.used.mask, plan.roles.held_out.test
    fields: dict[str, Any] = {"used": "" if used.all() else splits.packed(used)}
    fields["own_hashes"] = "never"  # the features depend on all training rows, and so would their hashes
    fields["scaling_follows_model"] = plan.request.scale_targets is None and task.kind == "regression"
    fields |= plan.request.target_scale or {}
    if splits.is_share(test):
        fields |= {"test_share": splits.share_of(test), "own_test_set": False}
    if not task.labels and plan.roles.outcomes:
        fields["labels"] = tuple(map(str, plan.roles.outcomes))
    return fields


def _with_unlabelled(task: Arrays, plan: Plan) -> Arrays:
    """Add the rows without an outcome that are outside the test set."""
    rows, test, names = plan.rows, plan.roles.held_out.test, plan.preparation.names
    spare = rows.spare([rows.frame.columns[i] for i in find_columns(rows.frame, names).values()], plan.request.missing)
    if not (spare := spare & ~test if isinstance(test, np.ndarray) else spare).any():
        return task
    both, arrays = rows.used.mask | spare, rows_of(task)
    used = rows.used.mask[both]
    try:
        require_memory(FEATURE_BYTES * len(used) * task.shape[1], "keeping them", "use fewer rows")
        x = np.empty((len(used), task.shape[1]), dtype=np.float32)
        x[~used] = plan.preparation.transform(rows.unlabelled_rows[spare[rows.unlabelled]], rare=1.0)
        x[used] = arrays["x"][: used.sum()]
        values: dict[str, Any] = with_keys(SampleTable(x), *keys_of(plan.roles, both)).keys
    except (TypeError, ValueError, OverflowError) as error:  # no supervised run needs these rows
        warn_user(task.title, [f"no method can use the unlabelled rows: {error}"])
        return task
    for name, role in (("group", "sensitive"), ("client", "client")):
        values[name] = rows.columns[role][both] if role in rows.columns else None
    return with_unlabelled(task, x[~used], links(used, ~used, values, arrays) | {"index": spare.nonzero()[0]})
