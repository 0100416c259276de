"""Which columns of a frame make features, and the schema by which they do."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import Crossed, spell
from ...core.text import listed
from ...readers.tables.frame_columns import Kind, counts_rows, fitted_kind, kind_of
from ...readers.tables.table import Table
from ...readers.tables.table_limits import require_memory
from ...readers.tables.units import require_no_units
from .frame_roles import Roles
from .frame_rows import FrameRows

FEATURE_BYTES = 8  # a float32 in the task, and another once it is split for a run
ROW_NUMBERS = Kind("number", useless="it numbers the rows", is_suspected=True)


def column_kinds(table: Table, roles: Roles, rows: FrameRows) -> dict[Any, Kind]:
    """What each column without a role holds in all used rows. Raises BadInput for those that cannot be features."""
    found = {name: Kind("text", useless=_why_personal(name), is_suspected=True) for name in roles.personal}
    refused = {}
    for name in roles.others:
        column = rows.frame[name]
        require_no_units(f"column {name!r}", column, "exclude it")
        try:
            is_numbering = name in table.row_numbers or column.dtype.kind in table.ID_KINDS and counts_rows(column)
            is_numbering = is_numbering and name not in roles.included
            found[name] = ROW_NUMBERS if is_numbering else kind_of(column)
        except BadInput as error:
            refused[name] = error
    if len(refused) == 1:
        raise next(iter(refused.values()))
    if refused:
        fix = advice("exclude", f"leave them out with exclude={[*refused]}", columns=listed(map(repr, refused)))
        raise BadInput(
            f"{len(refused)} columns cannot become features, because they contain IDs, names or free text: {fix}"
        )
    return found


def fitted_kinds(kinds: Mapping[Any, Kind], rows: FrameRows, trained: np.ndarray) -> dict[Any, Kind]:
    """The kinds with only the categories and the missing values that the rows of the mask `trained` have."""
    return {
        name: kind if kind.useless else fitted_kind(rows.frame[name][trained], kind.sort)
        for name, kind in kinds.items()
    }


def feature_kinds(kinds: Mapping[Any, Kind], roles: Roles, rows: FrameRows) -> dict[Any, Kind]:
    """Those that make features. Raises BadInput if there are none, or too many for the memory."""
    widths = {name: len(kind.features) for name, kind in kinds.items() if not kind.useless}
    if not (features := sum(widths.values())):
        fix = f"keep one that seems to identify persons with include={roles.personal}"
        fix = advice("include", fix, columns=", ".join(map(repr, roles.personal)))
        raise BadInput("no feature columns are left; exclude fewer columns" + (f", or {fix}" if roles.personal else ""))
    widest = [f"{name!r} makes {widths[name]}" for name in sorted(widths, key=lambda name: -widths[name])[:3]]
    count = len(rows.frame)
    work = f"training on {count:,} rows of {features:,} features"
    require_memory(FEATURE_BYTES * count * features, work, f"use fewer rows, or exclude columns: {listed(widest)}")
    return {name: kinds[name] for name in widths}


def reading_schema(table: Table, roles: Roles, rows: FrameRows, features: Sequence[Any]) -> dict[str, Any]:
    """A schema without its `columns`: how to find and read the roles and these columns. See `table_schema`."""
    files = file_forms(table, {name: str(name) for name in (*features, *roles.outcomes)})
    names = {role: _as_stored(roles.named.get(role)) for role in ("outcome", "sensitive", "client")}
    schema: dict[str, Any] = {"roles": names, "files": files}
    if isinstance(roles.sensitive, Crossed):
        groups = rows.columns["sensitive"]
        first = (groups.notna() & ~groups.duplicated()).to_numpy()
        values = zip(*(map(spell, table.identifiers(name)[first]) for name in roles.sensitive), strict=True)
        schema["groups"] = dict(sorted(zip(groups[first], map(list, values), strict=True)))
    return schema


def file_forms(table: Table, names: Mapping[Any, str]) -> list[dict[str, Any]]:
    """The distinct forms of a table's files, with the formats of these columns under the names that a schema has."""
    forms = []
    for file in table.files:
        form = file | {"formats": {names[column]: how for column, how in file["formats"].items() if column in names}}
        if form.get("names"):
            form["names"] = list(map(str, form["names"]))
        if form not in forms:
            forms.append(form)
    return forms


def _as_stored(name: Any) -> str | list[str] | None:
    if isinstance(name, Crossed):
        return [*map(str, name)]
    return None if name is None else str(name)


def _why_personal(name: Any) -> str:
    fix = advice("include", f"pass include=[{name!r}]", columns=repr(name))
    return f"it seems to identify persons (to keep it, {fix})"
