"""Which rows of a frame can be used, and their outcomes, groups and clients."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...readers.tables import role_columns
from ...readers.tables.frame_columns import Values, gaps_of, values_of
from ...readers.tables.role_columns import UsedRows
from ...readers.tables.table import Table
from ...readers.unlabelled import is_unlabelled
from .frame_roles import Request, Roles

if TYPE_CHECKING:
    import pandas as pd  # slow to import

FEWEST_ROWS = 10


class FrameRows(NamedTuple):
    """What has become of a table's rows. All masks are of the whole table.

    Attributes:
        kind: That of the task.
        columns: The "outcome", "sensitive" and "client" of every row, as far as there are any.
        gaps: For each column that matters, the mask of its missing values.
        used: The rows that become training or test samples.
        frame: Those rows.
        y: Their outcomes: one value if there is none, and rows of numbers if there are several.
        labelled: The mask of the rows with an outcome, whichever features, group or client they lack.
        unlabelled: The mask of the rows that have a client, time and ID, but no outcome.
        unlabelled_rows: Those rows.
        validation_rows: The rows that are the validation set, indexed by position. They are in none of the masks.
    """

    kind: str
    columns: dict[str, pd.Series]
    gaps: dict[Any, np.ndarray]
    used: UsedRows
    frame: pd.DataFrame
    y: Values
    group: Values | None
    client: Values | None
    labelled: np.ndarray
    unlabelled: np.ndarray
    unlabelled_rows: pd.DataFrame
    validation_rows: pd.DataFrame | None

    def spare(self, features: list[Any], missing: str) -> np.ndarray:
        """The mask of the unlabelled rows that have enough values in these columns for semi-supervised methods."""
        gaps = [gaps_of(self.unlabelled_rows[name]) for name in features]
        spare = self.unlabelled.copy()
        spare[self.unlabelled] = ~(np.any if missing == "drop" else np.all)(gaps, axis=0)
        return spare


def usable_rows(table: Table, roles: Roles, request: Request, among: np.ndarray | None = None) -> FrameRows:
    """Leave out the rows that lack what a sample needs, and any outside the mask `among`. Raises BadInput."""
    frame, kind = table.frame, "other"
    if roles.outcomes:
        kind = role_columns.kind_of_targets(frame[roles.outcomes], "outcome", request.kind, request.unlabelled)
    names = named_values(roles, kind)
    columns = _role_columns(table, roles, names)
    gaps = {name: gaps_of(columns[role]) for role, name in roles.named.items()}
    gaps |= {name: gaps_of(frame[name]) for name in (*roles.outcomes[1:], *roles.others)}

    used, validation_rows = _without_validation_rows(table, roles, names)
    labelled, unlabelled = _drop_incomplete(used, roles, request, columns["outcome"], gaps)
    if among is not None:
        used.mask = used.mask & among
    check_count(used, table)

    rows = frame if used.mask.all() else frame[used.mask]
    values = {role: values_of(column[used.mask]) for role, column in columns.items()}
    y, group, client = values["outcome"], values.get("sensitive"), values.get("client")
    if len(roles.outcomes) > 1:
        y = Values(role_columns.as_numbers(rows[roles.outcomes]), np.arange(len(rows)))
    return FrameRows(
        kind, columns, gaps, used, rows, y, group, client, labelled, unlabelled, frame[unlabelled], validation_rows
    )


def named_values(roles: Roles, kind: str) -> dict[str, Any]:
    """By role, the columns whose values are names, which keep their spelling: classes, groups and clients."""
    has_classes = kind != "regression" and len(roles.outcomes) == 1
    return {role: name for role, name in roles.named.items() if role != "outcome" or has_classes}


def check_count(used: UsedRows, table: Table) -> None:
    if used.mask.sum() < FEWEST_ROWS:
        problem = f"{used.mask.sum()} of {len(used.mask):,} rows can be used, and at least {FEWEST_ROWS} are needed"
        reasons = [f"{count:,} rows: {why}" for why, count in used.dropped.items()]
        raise BadInput("; ".join([problem, *reasons, *table.notes]))


def _role_columns(table: Table, roles: Roles, names: dict[str, Any]) -> dict[str, pd.Series]:
    import pandas as pd

    table.written(names.values())  # in one pass over the file
    outcome = table.frame[roles.outcomes[0]] if roles.outcomes else pd.Series("unlabelled", table.frame.index)
    return {"outcome": outcome} | {role: table.identifiers(name, role != "client") for role, name in names.items()}


def _without_validation_rows(table: Table, roles: Roles, names: dict[str, Any]) -> tuple[UsedRows, pd.DataFrame | None]:
    """The rows that a join has kept and that are not the validation set, and those that are."""
    used = UsedRows(len(table.frame))
    for why, unusable in table.join.left_out.items() if table.join else ():
        used.drop(unusable, why)
    if (validated := roles.held_out.validated) is None:
        return used, None
    classes = [name for role, name in names.items() if role != "client"]
    rows = table.with_identifiers(classes, roles.client).reset_index(drop=True)[used.mask & validated]
    used.mask = used.mask & ~validated
    return used, rows


def _drop_incomplete(
    used: UsedRows, roles: Roles, request: Request, outcome: pd.Series, gaps: dict[Any, np.ndarray]
) -> tuple[np.ndarray, np.ndarray]:
    """Drop rows by reason. Returns the masks `labelled` and `unlabelled` of `FrameRows`."""
    if request.missing not in ("category", "drop"):
        raise BadInput(f'missing = {request.missing!r} must be "category" or "drop"')
    splittable, no_label = used.mask, is_unlabelled(outcome, request.unlabelled)
    for name in roles.outcomes:
        used.drop(gaps[name], f"no value in {name} (the outcome column)")
        no_label = no_label | gaps[name]
    no_client = gaps.get(roles.client, np.zeros_like(no_label))
    used.drop(no_client, f"no value in {roles.client} (the client column)")
    used.drop(no_label, f"unlabelled ({outcome.name} is {request.unlabelled})")
    for key, values in roles.split_by.items():
        if not isinstance(values, bool | None):
            splittable = splittable & values.notna().all(axis=1).to_numpy()
            used.drop(~splittable, f"no value for {key}")
    if request.missing == "drop" and roles.others:
        used.drop(np.any([gaps[name] for name in roles.others], axis=0), "a value is missing in another column")
    return splittable & ~no_label, splittable & no_label & ~no_client
