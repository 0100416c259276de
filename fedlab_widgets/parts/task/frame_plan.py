"""All that `from_frame` decides before it makes features, step by step. It is quick, so that a form can follow it."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import match
from ...readers.samples.target_kind import TargetReport
from ...readers.tables import party_tables
from ...readers.tables.frame_columns import Kind, Values, learnt_of
from ...readers.tables.frame_report import FrameReport
from ...readers.tables.table import Table
from .frame_features import column_kinds, feature_kinds, fitted_kinds, reading_schema
from .frame_notes import frame_notes, split_warnings
from .frame_roles import Request, Roles, roles_of
from .frame_rows import FEWEST_ROWS, FrameRows, usable_rows
from .frame_split import FrameSplit, split_of, training_rows

if TYPE_CHECKING:
    import pandas as pd  # slow to import

MOST_GROUPS = 1000


class Layout(NamedTuple):
    """What becomes of the rows and columns of a table, whatever their statistics. `reading` is a `reading_schema`."""

    request: Request
    roles: Roles
    rows: FrameRows
    split: FrameSplit
    reading: dict[str, Any]
    join: party_tables.Join | None

    def schema(self, columns: list[Any]) -> dict[str, Any]:
        """All that is needed to make the same features of other rows; see `table_schema`."""
        schema = {"columns": columns, **self.reading}
        return self.join.added_to(schema) if self.join else schema


class Plan(NamedTuple):
    """A layout, the kinds of the columns that make features, the mask of the used rows that train, and the report."""

    layout: Layout
    kinds: dict[Any, Kind]
    trained: np.ndarray
    report: FrameReport

    def fitted_schema(self) -> dict[str, Any]:
        """The schema with the statistics of the training rows."""
        frame = self.layout.rows.frame
        return self.layout.schema([learnt_of(frame[name][self.trained], kind) for name, kind in self.kinds.items()])


def plan(frame: pd.DataFrame | Table, outcome: Any, **choices: Any) -> Plan:
    """The plan for a table and the fields of a `Request`. Raises BadInput."""
    table, request = frame if isinstance(frame, Table) else Table.of(frame), Request(outcome, **choices)
    roles = roles_of(table, request)
    rows = usable_rows(table, roles, request)
    if len(roles.outcomes) == 1:
        _check_labels(roles.outcomes[0], rows.y, request.favourable, rows.kind)
    if rows.group is not None:
        _check_groups(roles.sensitive, rows.group)

    found = column_kinds(table, roles, rows)
    possible = feature_kinds(found, roles, rows)
    split = split_of(roles, rows, [*possible])
    trained = training_rows(rows, split)
    fitted = fitted_kinds(found, rows, trained)
    kinds = feature_kinds(fitted, roles, rows)

    warnings = split_warnings(table, request, roles, rows, possible)
    answered: dict[str, Any] = {key.removeprefix("split_"): False for key in warnings}  # so that they come only once
    split = split._replace(splitting=replace(split.splitting, **answered))
    layout = Layout(request, roles, rows, split, reading_schema(table, roles, rows, [*kinds]), table.join)
    notes = (*frame_notes(table, request, roles, rows, possible), *warnings.values())
    return Plan(layout, kinds, trained, _report(layout, found, fitted, notes))


def _report(layout: Layout, found: dict[Any, Kind], kinds: dict[Any, Kind], notes: tuple[str, ...]) -> FrameReport:
    rows = layout.rows
    return FrameReport(
        rows_read=len(rows.used.mask),
        rows_used=len(rows.frame),
        dropped=rows.used.dropped,
        features=tuple(feature for kind in kinds.values() for feature in kind.features),
        missing={str(name): int(gaps.sum()) for name, gaps in rows.gaps.items() if gaps.any()},
        unused={str(name): kind.useless for name, kind in kinds.items() if kind.useless},
        clients=layout.split.clients,
        notes=notes,
        matches=layout.join.matches if layout.join else None,
        validation_rows=0 if rows.validation_rows is None else len(rows.validation_rows),
        unseen=tuple(str(name) for name, kind in kinds.items() if kind.values and kind.values != found[name].values),
        how_read=str(TargetReport(rows.kind, rows.y.different.tolist())),
        suspected=tuple(str(name) for name, kind in kinds.items() if kind.is_suspected),
    )


def _check_labels(outcome: Any, y: Values, favourable: Any, kind: str) -> None:
    labels = y.different
    some = ", ".join(str(v) for v in labels[:5]) + (", …" if len(labels) > 5 else "")
    if len(labels) == 1:
        raise BadInput(
            f"outcome = {outcome!r} has only one value, {some}, so there is nothing to predict; choose another column"
        )
    if kind not in ("classification", "regression"):
        raise BadInput(f'kind = {kind!r} must be "classification" or "regression" for one outcome column')
    if kind == "regression":
        if labels.dtype.kind not in "bif":
            text = next((v for v in map(str, labels) if not v.lstrip("-").replace(".", "", 1).isdigit()), some)
            raise BadInput(
                f"outcome = {outcome!r} contains {text!r:.40}, but regression needs numbers. Correct or "
                "clear such cells, or choose another column."
            )
        return
    if favourable is not None and match(favourable, map(str, labels)) is None:
        raise BadInput(f"favourable = {favourable!r} is not a value of {outcome!r}; its values are {some}")


def _check_groups(sensitive: Any, group: Values) -> None:
    groups = group.different
    if len(groups) < 2:
        values = f"only one value, {groups[0]}" if len(groups) else "no value"
        raise BadInput(
            f"sensitive = {sensitive!r} has {values}, so there are no groups to compare; choose another column, or none"
        )
    most = min(MOST_GROUPS, max(len(group.places) // 2, FEWEST_ROWS))  # more are IDs or measurements
    if len(groups) > most:
        raise BadInput(
            f"sensitive = {sensitive!r} has {len(groups):,} distinct values, but only 2 to {most:,} "
            "groups can be compared; merge some (for numbers, use pandas.cut), or choose another column"
        )
