"""All that `from_frame` decides before it makes features, step by step. It is quick, so that a form can follow it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import Crossed, match, spell
from ...core.text import listed
from ..samples.target_kind import TargetReport
from ..tables import party_tables
from ..tables.columns import Column, NumberColumn, TextColumn, categories_of
from ..tables.file_forms import forms_of
from ..tables.frame_columns import Sort, Values, counts_rows, sort_of
from ..tables.preparation import Preparation
from ..tables.table import Table
from ..tables.table_limits import require_memory
from ..tables.units import require_no_units
from .report import FrameReport, frame_notes, split_warnings
from .roles import Request, Roles, roles_of
from .rows import FEWEST_ROWS, FrameRows, FrameSplit, split_of, training_rows, usable_rows

if TYPE_CHECKING:
    import pandas as pd  # slow to import

MOST_GROUPS = 1000
FEATURE_BYTES = 8  # a float32 in the task, and another once it is split for a run


class Plan(NamedTuple):
    """What becomes of the rows and columns of a table. A stored run's samples are made again without a `report`."""

    request: Request
    roles: Roles
    rows: FrameRows
    split: FrameSplit
    preparation: Preparation
    join: party_tables.Join | None
    report: Any = None


def plan(frame: pd.DataFrame | Table, outcome: Any, **choices: Any) -> Plan:
    """The plan for a table and the fields of a `Request`. Raises BadInput."""
    table, request = frame if isinstance(frame, Table) else Table.of(frame), Request(outcome, **choices)
    roles = roles_of(table, request)
    rows = usable_rows(table, roles, request)
    if len(roles.outcomes) == 1:
        _check_labels(roles.outcomes[0], rows.y, request.favourable, rows.kind)
    if rows.group is not None:
        _check_groups(roles.sensitive, rows.group)

    sorts = sorts_of(table, roles, rows) if request.earlier is None else _earlier_sorts(roles, request.earlier.columns)
    if not sorts:
        raise _no_features(roles)
    split = split_of(roles, rows, [*sorts])
    if request.earlier is None:
        columns = fitted(rows.frame, sorts, training_rows(rows, split))
    else:
        columns = dict(zip(sorts, request.earlier.columns, strict=True))
    _check_width([*columns.values()], roles, len(rows.frame))

    warnings = split_warnings(table, request, roles, rows, sorts)
    answered: dict[str, Any] = {key.removeprefix("split_"): False for key in warnings}  # so that they come only once
    split = split._replace(splitting=replace(split.splitting, **answered))
    found = Plan(request, roles, rows, split, preparation_of(table, roles, rows, columns), table.join)
    notes = (*frame_notes(table, request, roles, rows, sorts), *warnings.values())
    return found._replace(report=_report(found, sorts, columns, notes))


def sorts_of(table: Table, roles: Roles, rows: FrameRows) -> dict[Any, Sort]:
    """What each column that may become features holds in all used rows. Raises BadInput for those that cannot."""
    sorts, refused = {}, {}
    for name in roles.others:
        column = rows.frame[name]
        require_no_units(f"column {name!r}", column, "exclude it")
        is_numbering = name in table.row_numbers or column.dtype.kind in table.ID_KINDS and counts_rows(column)
        try:
            if name in roles.included or not is_numbering:
                sorts[name] = sort_of(column)
        except BadInput as error:
            refused[name] = error
    if len(refused) == 1:
        raise next(iter(refused.values()))
    if refused:
        fix = advice("exclude", f"leave them out with exclude={[*refused]}", columns=listed(map(repr, refused)))
        raise BadInput(
            f"{len(refused)} columns cannot become features, because they contain IDs, names or free text: {fix}"
        )
    return sorts


def fitted(frame: pd.DataFrame, sorts: Mapping[Any, Sort], trained: np.ndarray | slice) -> dict[Any, Column]:
    """The columns that differ among the rows `trained`, fitted to those."""
    found = {
        name: TextColumn.fit(frame[name][trained]) if sort == "text" else NumberColumn.fit(frame[name][trained], sort)
        for name, sort in sorts.items()
    }
    return {name: column for name, column in found.items() if column}


def preparation_of(table: Table, roles: Roles, rows: FrameRows, columns: Mapping[Any, Column]) -> Preparation:
    """These columns, by their names in the table, with all that is needed to read other rows."""
    names = {name: column.name for name, column in columns.items()} | {name: str(name) for name in roles.outcomes}
    named: Any = {role: _as_stored(roles.named.get(role)) for role in ("outcome", "sensitive", "client")}
    if roles.person is not None:
        named["person"] = str(roles.person)
    groups = {}
    if isinstance(roles.sensitive, Crossed):
        crossed = rows.columns["sensitive"]
        first = (crossed.notna() & ~crossed.duplicated()).to_numpy()
        values = zip(*(map(spell, table.identifiers(name)[first]) for name in roles.sensitive), strict=True)
        groups = dict(sorted(zip(crossed[first], map(list, values), strict=True)))
    preparation = Preparation(tuple(columns.values()), named, forms_of(table.files, names), groups, lenient=True)
    return table.join.added_to(preparation) if table.join else preparation


def _earlier_sorts(roles: Roles, columns: Sequence[Column]) -> dict[Any, Sort]:
    return {name: column.sort for name, column in zip(roles.others, columns, strict=True)}


def _as_stored(name: Any) -> str | list[str] | None:
    if isinstance(name, Crossed):
        return [*map(str, name)]
    return None if name is None else str(name)


def _no_features(roles: Roles) -> BadInput:
    fix = f"keep one that seems to identify persons with include={roles.personal}"
    fix = advice("include", fix, columns=", ".join(map(repr, roles.personal)))
    return BadInput("no feature columns are left; exclude fewer columns" + (f", or {fix}" if roles.personal else ""))


def _check_width(columns: list[Column], roles: Roles, count: int) -> None:
    """Raise BadInput if there are no features, or too many for the memory."""
    if not (features := sum(len(column.features) for column in columns)):
        raise _no_features(roles)
    widest = sorted(columns, key=lambda column: -len(column.features))[:3]
    fix = f"use fewer rows, or exclude columns: {listed(f'{c.name!r} makes {len(c.features)}' for c in widest)}"
    require_memory(FEATURE_BYTES * count * features, f"training on {count:,} rows of {features:,} features", fix)


def _report(
    found: Plan, sorts: Mapping[Any, Sort], columns: Mapping[Any, Column], notes: tuple[str, ...]
) -> FrameReport:
    rows, roles = found.rows, found.roles
    suspected = {name: _why_personal(name) for name in roles.personal}
    suspected |= {name: "it numbers the rows" for name in roles.others if name not in sorts}
    constant = {name: _why_constant(rows.frame[name]) for name in sorts if name not in columns}
    texts = {name: column for name, column in columns.items() if isinstance(column, TextColumn)}
    return FrameReport(
        rows_read=len(rows.used.mask),
        rows_used=len(rows.frame),
        dropped=rows.used.dropped,
        features=found.preparation.features,
        missing={str(name): int(gaps.sum()) for name, gaps in rows.gaps.items() if gaps.any()},
        unused={str(name): why for name, why in (suspected | constant).items()},
        clients=found.split.clients,
        notes=notes,
        matches=found.join.matches if found.join else None,
        validation_rows=0 if rows.validation_rows is None else len(rows.validation_rows),
        unseen=tuple(str(name) for name, text in texts.items() if {*categories_of(rows.frame[name])} - {*text.values}),
        how_read=str(TargetReport(rows.kind, rows.y.different.tolist())),
        suspected=tuple(map(str, suspected)),
    )


def _why_personal(name: Any) -> str:
    fix = advice("include", f"pass include=[{name!r}]", columns=repr(name))
    return f"it seems to identify persons (to keep it, {fix})"


def _why_constant(column: pd.Series) -> str:
    return "the same value in every training row" if column.notna().any() else "no values in the training rows"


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
