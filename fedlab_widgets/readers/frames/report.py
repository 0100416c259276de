"""What the user is told about a frame."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.advice import advice
from ...core.data.favourable import NO, YES
from ...core.identifiers import NUMBER, alike
from ...core.text import listed
from .. import splits
from ..report import Report
from ..samples.leaks import column_signs, has_windows, leak_note
from ..samples.sample_keys import is_given, spelling_notes
from ..samples.sample_table import ungrouped_note
from ..tables import party_tables
from ..tables.columns import categories_of
from ..tables.frame_columns import Values
from ..tables.role_columns import SOME, left_out_sentences
from ..tables.scale_check import mismatches_by_source
from ..tables.table import Table
from ..unlabelled import marker_notes
from .roles import SPLIT_BY, Request, Roles
from .rows import FrameRows, named_values

if TYPE_CHECKING:
    import pandas as pd  # slow to import


@dataclass(frozen=True)
class FrameReport(Report):
    """What became of a frame. dropped: rows by reason. features: their names. missing: gaps in all rows read, by column
    (those without are left out). unused: columns that make no feature, each with the reason. clients: their names in
    the order of the numbers that they go by in a run. notes: how open values were read, in sentences. matches: for
    joined tables, each party's counts of IDs."""

    rows_read: int
    rows_used: int
    dropped: dict[str, int]
    features: tuple[str, ...]
    missing: dict[str, int]
    unused: dict[str, str]
    clients: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    matches: dict[str, party_tables.Matches] | None = None
    validation_rows: int = 0  # selected by a mask, and not counted in rows_used
    unseen: tuple[str, ...] = ()  # the columns with categories that only test rows have
    how_read: str = ""  # a sentence on the kind of target
    suspected: tuple[str, ...] = ()  # the unused columns that seem to identify persons or to number the rows

    def text(self) -> str:
        features = f"Features from the other columns: {len(self.features):,}."
        said = [*self._on_rows(), features, *self._on_columns(self.unused), *filter(None, [self.how_read])]
        if self.clients:
            named = ", ".join(
                f"{i} {name!r}" if name[:1].isdigit() else f"{i} {name}" for i, name in enumerate(self.clients[:SOME])
            )
            said += [f"Clients are numbered: {named}{', …' if len(self.clients) > SOME else ''}."]
        return " ".join(said)

    def aloud(self) -> str:
        """What must not happen in silence: rows and columns left out, open values. "" where nothing did."""
        if not (self.notes or self.dropped or self.suspected):
            return ""
        return " ".join([*self._on_rows(), *self._on_columns(self.suspected)])

    def _on_rows(self) -> list[str]:
        said = [f"{self.rows_read:,} rows were read and {self.rows_used:,} are used."]
        said += [f"Another {self.validation_rows:,} are the validation set."] if self.validation_rows else []
        said += left_out_sentences(self.dropped)
        return said + [f"Party {party} has {counts}." for party, counts in (self.matches or {}).items()]

    def _on_columns(self, unused: Iterable[str]) -> list[str]:
        said = [f"Column {name} is not used: {self.unused[name]}." for name in unused]
        said += [f"Column {name} has values in the test set that no training row has." for name in self.unseen]
        return said + [f"{note[:1].upper()}{note[1:]}." for note in self.notes]


def frame_notes(
    table: Table, request: Request, roles: Roles, rows: FrameRows, sorts: Mapping[Any, str]
) -> Iterator[str]:
    """The notes of the report. `sorts` are those of the columns that can make features."""
    numeric_outcomes = [] if rows.kind == "classification" else roles.outcomes
    yield from (*table.notes, *roles.held_out.notes)
    if roles.person is not None:
        yield person_note(roles.person)
    yield from (note for name, note in table.column_notes.items() if name in (*roles.others, *numeric_outcomes))
    yield from _role_notes(table, request, roles, rows)
    for name, sort in sorts.items():
        if sort == "text":
            yield from alike(
                name,
                [*categories_of(rows.frame[name]), *rows.unlabelled_rows[name].dropna().astype(str).unique()],
                most=1,
            )
    if table.client is not None:
        yield from mismatches_by_source(rows.frame, table.client, [*sorts, *numeric_outcomes])
    if spare := rows.spare([*sorts], request.missing).sum():
        yield f"semi-supervised methods can use {spare:,} of the rows without an outcome"
    if not isinstance(ids := roles.split_by["split_by_id"], bool | None):
        yield from spelling_notes(ids[rows.used.mask])


def person_note(name: Any) -> str:
    """That the reader has split by a column of its own accord."""
    fix = advice("random split", "pass split_by_id=False")
    return f"column {name!r} repeats persons' IDs, so each person's rows stay together (to split at random, {fix})"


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
