"""Fills the table of samples from the layout of a frame and a schema."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

from ...readers import splits
from ...readers.report import warn_user
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable, declared_order
from ...readers.tables import table_schema
from ...readers.tables.table_limits import require_memory
from ...readers.unlabelled import links
from .array_fields import features
from .arrays import Arrays, put_schema, rows_of
from .frame_features import FEATURE_BYTES
from .frame_held_out import held_out_samples, named_tables, validation_set
from .frame_plan import Layout
from .frame_split import keys_of
from .objective import Options
from .table_task import Arguments, table_task, with_unlabelled

if TYPE_CHECKING:
    import pandas as pd  # slow to import


def frame_task(layout: Layout, schema: dict, name: str, keep_rows: bool, options: Options) -> tuple[Arrays, list[str]]:
    """The task, with its schema attached, and what the user must be told. Raises BadInput."""
    request, rows, splitting = layout.request, layout.rows, layout.split.splitting
    if test_tables := named_tables(splitting.test, layout, schema):
        splitting = replace(splitting, test=held_out_samples("test", test_tables, layout, schema))
    splitting = replace(splitting, validation=validation_set(layout, schema))
    options = options.with_kind(rows.kind)
    scales_targets = request.scale_targets is not False  # unlike arrays, also with a loss of the user's
    arguments = Arguments(name, keep_rows, splitting, options, request.favourable, scales_targets)
    task, _, _, notes = table_task(_table(layout, _features(rows.frame, schema)), arguments)
    asks_for_known_ids = request.split_by_id is False or layout.roles.split_by["split_by_time"] is not None
    if layout.join and splitting.checks_ids and not asks_for_known_ids:
        is_test = task._test_mask().numpy()[: len(rows.frame)]
        layout.join.check_split(rows.frame, is_test, [table for _, table in test_tables])
    task = _with_unlabelled(task, layout, schema).model_copy(update=_fields(task, layout))
    put_schema(task, schema)
    return task, notes


def _features(frame: pd.DataFrame, schema: dict) -> np.ndarray:
    """Those of the table's own rows. A rare category may be drawn into the test set, which deserves no warning."""
    unscaled = schema | {"columns": [column | {"scale": 1} for column in schema["columns"]]}
    x = table_schema.features(frame, unscaled, rare=1.0)
    x *= schema["columns"][0].get("scale", 1)  # in single precision, as the fingerprints of stored runs have it
    return x


def _table(layout: Layout, x: np.ndarray) -> SampleTable:
    rows = layout.rows
    columns = {name: values.ordered for name, values in {"group": rows.group, "client": rows.client}.items() if values}
    if layout.roles.outcomes:
        columns["target"] = rows.y.ordered if rows.kind == "classification" else rows.y.each
    arrays: dict[str, Any] = {name: np.asarray(values) for name, values in columns.items()}
    if rows.group is not None and (rows.group.places < 0).any():
        arrays["group"] = rows.group.each
    return SampleTable(features("X", x)[0], **arrays, id=layout.split.copies, order=declared_order(**columns))


def _fields(task: Arrays, layout: Layout) -> dict[str, Any]:
    """Those that the table of samples cannot know."""
    used, test = layout.rows.used.mask, layout.roles.held_out.test
    fields: dict[str, Any] = {"used": "" if used.all() else splits.packed(used)}
    fields["own_hashes"] = "never"  # the features depend on all training rows, and so would their hashes
    fields["scaling_follows_model"] = layout.request.scale_targets is None and task.kind == "regression"
    if splits.is_share(test):
        fields |= {"test_share": splits.share_of(test), "own_test_set": False}
    if not task.labels and layout.roles.outcomes:
        fields["labels"] = tuple(map(str, layout.roles.outcomes))
    return fields


def _with_unlabelled(task: Arrays, layout: Layout, schema: dict) -> Arrays:
    """Add the rows without an outcome that are outside the test set."""
    rows, test, names = layout.rows, layout.roles.held_out.test, {column["name"] for column in schema["columns"]}
    spare = rows.spare([name for name in rows.frame if str(name) in names], layout.request.missing)
    if not (spare := spare & ~test if isinstance(test, np.ndarray) else spare).any():
        return task
    both, arrays = rows.used.mask | spare, rows_of(task)
    used = rows.used.mask[both]
    try:
        require_memory(FEATURE_BYTES * len(used) * task.shape[1], "keeping them", "use fewer rows")
        x = np.empty((len(used), task.shape[1]), dtype=np.float32)
        x[~used] = _features(rows.unlabelled_rows[spare[rows.unlabelled]], schema)
        x[used] = arrays["x"][: used.sum()]
        values: dict[str, Any] = with_keys(SampleTable(x), *keys_of(layout.roles, both)).keys
    except (TypeError, ValueError, OverflowError) as error:  # no supervised run needs these rows
        warn_user(task.title, [f"no method can use the unlabelled rows: {error}"])
        return task
    for name, role in (("group", "sensitive"), ("client", "client")):
        values[name] = rows.columns[role][both] if role in rows.columns else None
    return with_unlabelled(task, x[~used], links(used, ~used, values, arrays) | {"index": spare.nonzero()[0]})
