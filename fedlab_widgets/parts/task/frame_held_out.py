"""The samples of the frames and files in `test=` and `validation=`, prepared with the training rows' schema."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import columns_in
from ...readers.held_out_clients import named_sets
from ...readers.report import warn_user
from ...readers.samples.sample_keys import id_names
from ...readers.samples.sample_table import SampleTable
from ...readers.tables import party_tables, table_schema
from ...readers.tables.frame_columns import Values, gaps_of, values_of
from ...readers.unlabelled import is_unlabelled
from .frame_notes import total_row
from .frame_plan import Layout
from .frame_roles import tables_in

if TYPE_CHECKING:
    import pandas as pd  # slow to import

RARE = 0.02  # a test table may have this share of rows in categories that training did not have


def named_tables(given: Any, layout: Layout, schema: dict) -> list[tuple[Any, Any]]:
    """The tables in `test=` or `validation=`, each after the client that its key, position or path names."""
    if not (tables := tables_in(given)):
        return []
    named = given if isinstance(given, Mapping) else tables
    if layout.join and len(tables) > 1:
        return [(None, party_tables.read(named, schema, keep_all=False))]
    return named_sets(named, layout.split.clients)


def held_out_samples(argument: str, tables: list[tuple[Any, Any]], layout: Layout, schema: dict) -> SampleTable:
    """The samples of `named_tables`. Raises BadInput."""
    return SampleTable.joined(
        [_samples(argument, table_schema.read(table, schema), client, layout, schema) for client, table in tables]
    )


def validation_set(layout: Layout, schema: dict) -> Any:
    """The samples of the validation set that the user has given or marked, or else the fraction."""
    given, rows = layout.request.validation, layout.rows.validation_rows
    tables = named_tables(given, layout, schema) if rows is None else [(None, rows)]
    return held_out_samples("validation", tables, layout, schema) if tables else given


def _samples(argument: str, frame: pd.DataFrame, client: Any, layout: Layout, schema: dict) -> SampleTable:
    """The usable rows of one frame. They belong to `client`, unless it has the client column."""
    import pandas as pd

    is_own, group = frame is layout.rows.validation_rows, layout.rows.group
    _check_columns(argument, frame, layout, schema)
    try:
        x = table_schema.features(frame, schema, rare=1.0 if is_own else RARE)
        targets = _targets(frame, layout, schema)
        groups = [] if group is None else [_test_values(frame, schema, "sensitive", group)]
    except BadInput as error:
        raise BadInput(f"{argument}: {error}") from None
    usable = _usable(argument, frame, [*targets, *groups], layout, schema)
    y, *others = (values_of(pd.Series(column.array[usable])) for column in (*targets, *groups))
    warn_user(argument, [f"{note}." for note in total_row(schema["roles"]["outcome"], y)])
    if column := table_schema.role(frame, schema, "client", layout.split.clients):
        client = np.array(column, dtype=object)[usable]
    return SampleTable(
        x[usable],
        group=others.pop().each if groups else None,
        target=_stacked([y, *others]) if layout.roles.outcomes else None,
        id_name=_ids(frame, layout, is_own)[usable],
        row=None if is_own else usable.nonzero()[0],
        index=np.array(frame.index[usable], np.int64) if is_own else None,
    ).of_client(client)


def _check_columns(argument: str, frame: pd.DataFrame, layout: Layout, schema: dict) -> None:
    needed = [*dict.fromkeys([*_role_names(layout), *(column["name"] for column in schema["columns"])])]
    found = table_schema.find_columns(frame.columns, needed)
    if lost := [name for name in needed if name not in found]:
        raise BadInput(
            f"{argument} lacks the columns {', '.join(map(repr, lost))}; its header has "
            f"{list(frame.columns)!r:.80}. Name the training data's columns in its first row."
        )


def _role_names(layout: Layout) -> list[str]:
    return [str(name) for name in (*layout.roles.outcomes, *columns_in(layout.roles.sensitive)) if name is not None]


def _targets(frame: pd.DataFrame, layout: Layout, schema: dict) -> list[pd.Series]:
    """The column of each outcome, or one of zeros if there is none."""
    import pandas as pd

    if layout.rows.kind == "classification":
        return [_test_values(frame, schema, "outcome", layout.rows.y)]
    names = [*map(str, layout.roles.outcomes)]
    found = table_schema.find_columns(frame.columns, names)
    columns = [table_schema.converted(frame.iloc[:, found[name]], name, "number", schema) for name in names]
    return columns or [pd.Series(np.zeros(len(frame)))]


def _usable(argument: str, frame: pd.DataFrame, columns: list[pd.Series], layout: Layout, schema: dict) -> np.ndarray:
    """The mask of the rows that have a value in these columns, of which the first is the outcome."""
    gaps = np.any([*map(gaps_of, columns), is_unlabelled(columns[0], layout.request.unlabelled)], axis=0)
    if layout.request.missing == "drop":
        gaps |= table_schema.incomplete(frame, schema)
    if gaps.all():
        needed = " and ".join(map(repr, _role_names(layout)))
        raise BadInput(f"{argument} has no usable rows. Each needs a value in {needed}.")
    if gaps.any():
        warn_user(argument, [f"{gaps.sum():,} rows with missing values are left out."])
    return ~gaps


def _stacked(targets: list[Values]) -> np.ndarray:
    return np.column_stack([each.each for each in targets]).astype(float) if targets[1:] else targets[0].each


def _ids(frame: pd.DataFrame, layout: Layout, is_own: bool) -> np.ndarray:
    by_id = layout.roles.split_by["split_by_id"]
    if is_own and not isinstance(by_id, bool | None):
        return id_names(by_id.iloc[frame.index])
    return ids_in(frame, by_id)


def ids_in(frame: pd.DataFrame, by_id: Any) -> np.ndarray:
    """The ID of each row of a separate table, or None for each if it lacks the columns of `by_id`."""
    names = [*map(str, getattr(by_id, "columns", ()))]
    found = table_schema.find_columns(frame.columns, names)
    if not names or len(found) < len(names):
        return np.full(len(frame), None)
    return id_names(frame.iloc[:, [found[name] for name in names]])


def _test_values(frame: pd.DataFrame, schema: dict, role: str, trained: Values) -> pd.Series:
    """The classes or groups of a test frame, as the same objects as in training."""
    import pandas as pd

    known: dict[Any, Any] = dict(zip(map(str, trained.different), trained.different.tolist(), strict=True))
    whole = trained.different.dtype.kind == "i"
    names = table_schema.role(frame, schema, role, known) or []
    known |= {f"{name}.": value for name, value in known.items() if f"{name}." not in known}  # as in adult.test
    known |= {name: int(name) if whole and name.isdecimal() else name for name in names if name and name not in known}
    return pd.Series([known.get(name) for name in names], dtype=object)
