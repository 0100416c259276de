"""Fills the table of samples from a frame whose scales and categories a schema declares."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import alike, spell
from ...readers import splits
from ...readers.held_out_clients import named_sets
from ...readers.report import REPORTS, warn_user
from ...readers.samples.own_hashes import plain_id, row_hashes
from ...readers.samples.sample_keys import is_given
from ...readers.samples.sample_table import SampleTable, declared_order
from ...readers.samples.splitting import Splitting, training_mask
from ...readers.tables import role_columns, table_schema
from ...readers.tables.declared_columns import DeclaredColumns, moments_of
from ...readers.tables.declared_schema import Scale, Schema
from ...readers.tables.frame_columns import gaps_of, values_of
from ...readers.tables.frame_report import FrameReport
from ...readers.tables.read_table import load_table
from ...readers.tables.role_columns import UsedRows
from ...readers.tables.table import Table
from .arrays import Arrays, earlier_read_as, put_schema
from .frame_features import file_forms
from .frame_held_out import ids_in
from .frame_notes import leak_signs
from .frame_roles import SPLIT_BY, Request, tables_in
from .frame_rows import check_count
from .objective import Options
from .table_task import Arguments, table_task

STATED = ("outcome", "sensitive", "favourable", "kind")  # by the schema
UNDECLARED = ("exclude", "include", "missing", "withhold", "unlabelled", "scale_targets")
READ = ("schema", "client", "test", "validation", *SPLIT_BY)


class _Rows(NamedTuple):
    """A table that fits the schema, and which of its rows have all that a sample needs."""

    table: Table
    columns: DeclaredColumns
    client: Any  # the name of that column, or None
    used: UsedRows


def declared_task(
    load: Callable[[], Table], choices: Mapping[str, Any], name: str, keep_rows: bool, as_in_0_9: bool = False
) -> Arrays:
    """The task of a table and a schema. `choices` are the arguments of `from_frame`. Raises BadInput.

    `as_in_0_9` drops the rows without a group, and takes undeclared scales from the test rows too.
    """
    schema = _checked_schema(choices)
    options = _options(schema, choices)
    table = load()
    rows = _rows(table, schema, choices.get("client") or table.client, needs_group=as_in_0_9)
    keys = _keys(rows, schema, choices)
    check_count(rows.used, table)
    used = rows.used.mask
    scales = _scales(rows, schema, used.nonzero()[0])
    samples = _samples(rows, schema, scales)

    def held_out(argument: str, default: Any) -> Any:
        given = default if choices.get(argument) is None else choices[argument]
        if splits.is_share(given):
            return given
        if not (tables := tables_in(given)):
            return splits.mask_of(given, len(used), "a frame, ", argument)[used]
        clients = [*dict.fromkeys(map(str, samples.columns.get("client", ())))]
        named = named_sets(given if isinstance(given, Mapping) else tables, clients)
        return SampleTable.joined([_separate_set(argument, *each, rows, schema, scales, by_id) for each in named])

    def current_splitting() -> Splitting:
        test, validation = held_out("test", table.tests or schema.test), held_out("validation", schema.validation)
        return Splitting(test, validation, by_time, by_id, unlabelled=False, by_own_hash=True)

    by_time, by_id = keys.values()
    splitting = current_splitting()
    if schema.unscaled and not as_in_0_9:  # the split does not depend on the scales
        scales = _scales(rows, schema, used.nonzero()[0][training_mask(samples, splitting)])
        samples, splitting = _samples(rows, schema, scales), current_splitting()
    task, _, _, notes = table_task(samples, Arguments(name, keep_rows, splitting, options, schema.favourable, False))

    fields = schema.scale_fields() | {"undeclared_scales": tuple(schema.unscaled)}
    if not schema.labels:
        fields["labels"] = (schema.outcome,)
    task = task.model_copy(update=fields)
    stored = schema.stored(scales)
    stored["roles"]["client"] = rows.client and str(rows.client)
    put_schema(task, stored | {"files": _file_forms(rows)})
    if not as_in_0_9 and (schema.unscaled or np.isnan(rows.columns.group[used]).any()):
        earlier_read_as(task, lambda: declared_task(load, choices, name, keep_rows, as_in_0_9=True).sha256)
    REPORTS[task.sha256] = report = _report(rows, schema, task, keys, notes)
    warn_user(name, filter(None, [report.aloud()]))
    return task


def _checked_schema(choices: Mapping[str, Any]) -> Schema:
    schema = choices["schema"]
    if not isinstance(schema, Schema):
        raise BadInput(f"schema = {schema!r:.60} must be an fl.Schema")
    for argument in STATED:
        given, stated = choices.get(argument), getattr(schema, argument)
        if given is not None and (tuple(given) if isinstance(given, list | tuple) else spell(given)) != stated:
            raise BadInput(f"{argument} = {given!r}, but the schema has {stated!r}; state it only in the schema")
    for argument in UNDECLARED:
        default = Request._field_defaults[argument]
        if (given := choices.get(argument, default)) is not default and given != default:
            raise BadInput(
                f"{argument} = {given!r:.60} cannot be used with a schema, which declares the features, labels and "
                "scales; leave it out"
            )
    return schema


def _options(schema: Schema, choices: Mapping[str, Any]) -> Options:
    """An argument of the reader replaces the schema's field of the same name."""
    own = {key: value for key, value in choices.items() if key not in (*READ, *STATED, *UNDECLARED)}
    declared: dict[str, Any] = {"metrics": schema.metrics or None, "positive": schema.positive}
    return Options(schema.kind, **declared | {key: value for key, value in own.items() if value is not None})


def _rows(table: Table, schema: Schema, client: Any, needs_group: bool = True) -> _Rows:
    """Raises BadInput with every way in which the table does not fit the schema."""
    if table.join:
        raise BadInput("join cannot be used with a schema; merge the tables with pandas first")
    names = [schema.outcome] * bool(schema.labels) + [
        *filter(None, [*schema.group_columns, schema.id]),
        *dict(schema.categories),
    ]
    as_text = [table.frame.columns[i] for i in table_schema.find_columns(table.frame.columns, names).values()]
    frame = table.frame.copy(deep=False)
    for name, column in zip(as_text, table.written(as_text), strict=True):
        frame[name] = column.array
    columns = DeclaredColumns(frame, schema, schema.stored())
    if columns.problems and table.client is not None:  # so that the rows are numbered as in their own file
        for source, own in frame.groupby(table.client, observed=True):
            DeclaredColumns(own, schema, schema.stored()).refuse_problems(f"{source}: ")
    columns.refuse_problems()

    used = UsedRows(len(frame))
    for role, (name, values) in zip(("outcome", "sensitive"), columns.roles.items(), strict=False):
        if role == "outcome" or needs_group or np.isnan(values).all():
            used.drop(np.isnan(values), f"no value in {name} (the {role} column)")
    if client is not None:
        client = role_columns.column_named(table, "client", client)
        used.drop(gaps_of(table.identifiers(client, merge=False)), f"no value in {client} (the client column)")
    return _Rows(table, columns, client, used)


def _keys(rows: _Rows, schema: Schema, choices: Mapping[str, Any]) -> dict[str, Any]:
    """`split_by_time` and `split_by_id`, with their values for the rows that are used. Rows without one are dropped."""
    import pandas as pd

    given = {key: choices.get(key) for key in SPLIT_BY}
    if schema.id is not None:
        if not (given["split_by_id"] is None or np.array_equal(given["split_by_id"], schema.id)):
            raise BadInput(f"split_by_id is given, but the schema has id = {schema.id!r}; leave it out")
        given["split_by_id"] = None
    keys = {key: role_columns.split_values(rows.table, key, each) for key, each in given.items()}
    if schema.id is not None:  # as at sites, its spellings are one person
        keys["split_by_id"] = pd.DataFrame(
            {schema.id: [cell and plain_id(cell) for cell in rows.columns.cells(schema.id)]}
        )
    frames = {key: values for key, values in keys.items() if not isinstance(values, bool | None)}
    for key, values in frames.items():
        rows.used.drop(values.isna().any(axis=1).to_numpy(), f"no value for {key}")
    return keys | {key: values[rows.used.mask] for key, values in frames.items()}


def _scales(rows: _Rows, schema: Schema, positions: np.ndarray) -> tuple[Scale, ...]:
    """Those that the schema does not declare, from the rows at these positions."""
    moments = {column: moments_of(rows.columns.features[column][positions]) for column in schema.unscaled}
    return schema.pooled_scales([{column: found for column, found in moments.items() if found}])


def _samples(rows: _Rows, schema: Schema, scales: tuple[Scale, ...]) -> SampleTable:
    columns, used = rows.columns, rows.used.mask
    target, group = columns.y[used], np.nan_to_num(columns.group[used], nan=-1).astype(int)
    samples = SampleTable(
        columns.encoded(schema.stored(scales))[used],
        target=np.array(schema.labels)[target.astype(int)] if schema.labels else target,
        group=np.array([*schema.groups, None])[group] if schema.sensitive else None,
        index=used.nonzero()[0],
        source_size=len(used),
        classes=schema.labels,
        groups=schema.groups if schema.sensitive else (),
    )
    if rows.client is not None:
        client = values_of(rows.table.identifiers(rows.client, merge=False)[used]).ordered
        samples = replace(samples, client=np.asarray(client), order=declared_order(client=client))
    return replace(samples, hash=row_hashes(columns.values[used], owners=samples.client))


def _file_forms(rows: _Rows) -> list[dict[str, Any]]:
    """How the files were written, so that new rows are read alike. A private export holds this, so it has no cells."""
    declared = {rows.table.frame.columns[place]: name for name, place in rows.columns.places.items()}
    forms = file_forms(rows.table, declared)
    for form in forms:
        form["formats"] = {
            name: how | {"missing": []} if "missing" in how else how for name, how in form["formats"].items()
        }
    return forms


def _separate_set(
    argument: str, client: Any, given: Any, trained: _Rows, schema: Schema, scales: tuple[Scale, ...], by_id: Any
) -> SampleTable:
    """The samples of a file or frame in `test=` or `validation=`. They belong to `client`, unless a column says."""
    table = load_table(Path(given)) if isinstance(given, (str, os.PathLike)) else Table.of(given)
    try:
        rows = _rows(table, schema.model_copy(update={"id": None}), table.column(trained.client))
    except BadInput as error:
        raise BadInput(f"{argument}: {error}") from None
    if not rows.used.mask.any():
        raise BadInput(f"{argument} has no usable rows. Each needs a value in {' and '.join(rows.columns.roles)}.")
    warn_user(argument, role_columns.left_out_sentences(rows.used.dropped))
    ids = ids_in(table.frame, by_id)[rows.used.mask]
    samples = replace(
        _samples(rows, schema, scales), index=None, hash=None, id_name=ids, row=rows.used.mask.nonzero()[0]
    )
    return samples if rows.client is not None else samples.of_client(client)


def _report(rows: _Rows, schema: Schema, task: Arrays, keys: Mapping[str, Any], notes: list[str]) -> FrameReport:
    table, columns = rows.table, rows.columns
    numeric = table_schema.find_columns(table.frame.columns, [*columns.numbers]).values()
    notes = [*table.notes, *notes, *columns.far_from_scale().values(), *alike(rows.client, task.clients)]
    notes += filter(None, (table.column_notes.get(table.frame.columns[i]) for i in numeric))
    draws_samples = task.validation or not task.own_test_set
    if draws_samples and not any(map(is_given, keys.values())):
        outcome = table.frame.columns[columns.places[schema.outcome]]
        signs = leak_signs(table.frame, (outcome, rows.client, table.client), columns.numbers)
        notes += [text for key, text in signs.items() if keys[key] is None]
    gaps = {name: int(np.isnan(values).sum()) for name, values in (columns.roles | columns.features).items()}
    return FrameReport(
        rows_read=len(table.frame),
        rows_used=int(rows.used.mask.sum()),
        dropped=rows.used.dropped,
        features=schema.features,
        missing={name: count for name, count in gaps.items() if count},
        unused={},
        clients=task.clients,
        notes=tuple(dict.fromkeys(note.removesuffix(".") for note in notes)),
    )
