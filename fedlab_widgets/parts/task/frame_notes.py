"""What the user is told about a frame."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.advice import advice
from ...core.data.favourable import NO, YES
from ...core.identifiers import NUMBER, alike
from ...core.text import listed
from ...readers import splits
from ...readers.samples.leaks import column_signs, has_windows, leak_note
from ...readers.samples.sample_keys import is_given, spelling_notes
from ...readers.tables.frame_columns import Kind, Values
from ...readers.tables.scale_check import mismatches_by_source
from ...readers.tables.table import Table
from ...readers.unlabelled import marker_notes
from .frame_roles import SPLIT_BY, Request, Roles
from .frame_rows import FrameRows, named_values
from .table_encoding import ungrouped_note

if TYPE_CHECKING:
    import pandas as pd  # slow to import


def frame_notes(
    table: Table, request: Request, roles: Roles, rows: FrameRows, kinds: Mapping[Any, Kind]
) -> Iterator[str]:
    """The notes of the report. `kinds` are those of the columns that can make features, in all used rows."""
    numeric_outcomes = [] if rows.kind == "classification" else roles.outcomes
    yield from (*table.notes, *roles.held_out.notes)
    yield from (note for name, note in table.column_notes.items() if name in (*roles.others, *numeric_outcomes))
    yield from _role_notes(table, request, roles, rows)
    for name, kind in kinds.items():
        if kind.values:
            yield from alike(name, [*kind.values, *rows.unlabelled_rows[name].dropna().astype(str).unique()], most=1)
    if table.client is not None:
        yield from mismatches_by_source(rows.frame, table.client, [*kinds, *numeric_outcomes])
    if spare := rows.spare([*kinds], request.missing).sum():
        yield f"semi-supervised methods can use {spare:,} of the rows without an outcome"
    if not isinstance(ids := roles.split_by["split_by_id"], bool | None):
        yield from spelling_notes(ids[rows.used.mask])


def split_warnings(
    table: Table, request: Request, roles: Roles, rows: FrameRows, features: Collection[Any]
) -> dict[str, str]:
    """If samples are held out at random, the `leak_signs` that the user has not answered."""
    validation = request.validation if roles.held_out.validated is None else 0
    draws_test_set = splits.is_share(roles.held_out.test) and splits.share_of(roles.held_out.test)
    draws_validation_set = splits.is_share(validation) and validation
    if not (draws_test_set or draws_validation_set) or any(map(is_given, roles.split_by.values())):
        return {}
    signs = leak_signs(rows.frame, (*roles.outcomes, roles.client, table.client), (*features, *roles.outcomes))
    return {key: signs[key] for key in SPLIT_BY if roles.split_by[key] is None and key in signs}


def leak_signs(rows: pd.DataFrame, ignored: Collection[Any], modelled: Collection[Any]) -> dict[str, str]:
    """The warning for each argument that the rows seem to need."""
    signs = column_signs(rows[[name for name in rows.columns if name not in ignored]])
    numeric = [column for name, column in rows.head(100).items() if name in modelled and column.dtype.kind in "iuf"]
    if numeric and has_windows([column.to_numpy(float, na_value=np.nan) for column in numeric]):
        signs.setdefault("split_by_time", leak_note("some columns are lags of others", "split_by_time"))
    return signs


def total_row(outcome: Any, y: Values) -> Iterator[str]:
    """A spreadsheet's total would dominate a regression."""
    if y.different.dtype.kind in "if" and len(y.different) > 3 and np.isclose(2 * y.each[-1], y.each.sum(), rtol=1e-4):
        yield f"the last value of {outcome!r} is the sum of all others: if that row is a total, delete it"


def _role_notes(table: Table, request: Request, roles: Roles, rows: FrameRows) -> Iterator[str]:
    if len(roles.outcomes) == 1:
        yield from total_row(roles.outcomes[0], rows.y)
    if table.client is not None:
        left = rows.frame[table.client].value_counts()
        yield from (f"no row of {client} can be used, so it is not a client" for client in left.index[left == 0])
    if rows.kind == "classification":
        yield from marker_notes([*map(str, rows.y.different)], request.unlabelled)
    values: dict[str, Any] = {"outcome": rows.y, "sensitive": rows.group, "client": rows.client}
    for role, name in named_values(roles, rows.kind).items():
        yield from _doubts(role, name, values[role], rows.columns[role])
    if rows.group is not None and (count := int((rows.group.places < 0).sum())):
        yield ungrouped_note(count)


def _doubts(role: str, name: Any, values: Values, column: pd.Series) -> Iterator[str]:
    """Warnings about clients, groups or classes that may not be what the user means."""
    if column.dtype.kind == "f" and column.abs().max() >= 2.0 ** (24 if column.dtype.itemsize == 4 else 53):
        how = advice("no control", f", for example with dtype={{{name!r}: str}}")
        yield f"column {name!r} contains long IDs as floats, which may have merged some; read it as text{how}"
    if values.different.dtype.kind != "U":
        return
    names = values.different.tolist()
    yield from alike(name, names)
    if role == "client":
        return
    words = [text for text in names if not NUMBER.fullmatch(text)]
    if 0 < len(words) <= len(names) / 3:
        yield (
            f"column {name!r} is numeric but contains {listed(map(repr, words))}, which is kept as a separate "
            "value; clear those cells if they are missing values"
        )
    for side in (YES, NO) if {text.lower() for text in names} <= YES | NO else ():
        if len(same := {text.lower(): text for text in names if text.lower() in side}) > 1:
            yield f"column {name!r} contains {listed(map(repr, same.values()))}, which count as different values"
