"""The columns that name each row's target, client, group, time or ID, in a table of features or beside images."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import Crossed
from ...core.text import listed
from ..samples.target_kind import CLASSES_IF_ONE, target_kind
from ..unlabelled import is_unlabelled
from .table import Table

if TYPE_CHECKING:
    import pandas as pd  # slow to import

SOME = 12  # names of columns or clients in a sentence
SEVERAL_TARGETS = ("multilabel", "regression", "other")  # the kinds of task that they can have


class UsedRows:
    """The `mask` of a table's rows that become samples, and the number of rows that were `dropped` for each reason."""

    def __init__(self, rows: int) -> None:
        self.mask = np.ones(rows, dtype=bool)
        self.dropped: dict[str, int] = {}

    def drop(self, rows: np.ndarray, reason: str) -> None:
        """Leave out the rows of a mask. Those that were left out before are not counted again."""
        if count := int((self.mask & rows).sum()):
            self.dropped[reason] = count
        self.mask = self.mask & ~rows


def left_out_sentences(dropped: Mapping[str, int]) -> list[str]:
    return [f"{count:,} {'row is' if count == 1 else 'rows are'} left out: {why}." for why, count in dropped.items()]


def column_named(table: Table, argument: str, name: Any) -> Any:
    """The column that an argument names. Raises BadInput if there is none."""
    if (found := table.column(name)) is not None:
        return found
    columns = table.frame.columns
    there = ", ".join(map(repr, columns[:SOME])) + (", …" if len(columns) > SOME else "")
    sheets = f"; to read another sheet, set sheet= to one of {list(table.other_sheets)}" if table.other_sheets else ""
    raise BadInput(f"{argument} = {name!r} is not a column of the table; its columns are {there}{sheets}")


def target_columns(table: Table, argument: str, given: Any) -> list[Any]:
    """The one or several columns that hold the targets; none for None."""
    if given is None:
        return []
    is_list = np.ndim(given) == 1 and tuple(given) not in [*table.frame.columns]
    return [*dict.fromkeys(column_named(table, argument, name) for name in (given if is_list else [given]))]


def group_column(table: Table, argument: str, given: Any) -> Any:
    """The column of the groups, `Crossed` for several, or None."""
    names = target_columns(table, argument, given)
    return Crossed(names) if len(names) > 1 else next(iter(names), None)


def kind_of_targets(targets: pd.DataFrame, argument: str, kind: str | None, unlabelled: Any = None) -> str:
    """The kind of task for one or several columns, unless `kind` states it. Raises BadInput for a misfit."""
    needs_classes, kind = (True, None) if kind == CLASSES_IF_ONE else (False, kind)
    if targets.shape[1] == 1:
        column = targets.iloc[:, 0]
        labelled = column[~is_unlabelled(column, unlabelled)]
        return kind or target_kind(labelled, f"{argument} = {column.name!r}", needs_classes)
    for name, column in targets.items():
        if column.dtype.kind not in "biuf" and not {*column.dropna()} <= {0, 1}:
            raise BadInput(
                f"{argument} names several columns, but {name!r} does not hold numbers; write 1 where a label applies "
                "and 0 where it does not"
            )
    if kind not in (None, *SEVERAL_TARGETS):
        raise BadInput(f"kind = {kind!r} takes one column, but {argument} names several; use {listed(SEVERAL_TARGETS)}")
    return kind or ("multilabel" if targets.dropna().isin([0, 1]).all(axis=None) else "regression")


def as_numbers(targets: pd.DataFrame) -> np.ndarray:
    """Several targets [rows, columns], with NaN for a missing value."""
    return targets.to_numpy(dtype=np.float64, na_value=np.nan)


def split_values(table: Table, argument: str, given: Any) -> Any:
    """The times or IDs that an argument names or holds, as a frame. None, True and False stay as they are."""
    import pandas as pd

    if given is None or isinstance(given, bool):
        return given
    if np.shape(given)[:1] == (len(table.frame),):
        return pd.DataFrame(given).add_prefix(f"{argument} ")  # these are not the table's columns
    names = given if isinstance(given, (list, tuple)) else [given]
    return key_columns(table, argument, [column_named(table, argument, name) for name in names])


def key_columns(table: Table, argument: str, names: Sequence[Any]) -> pd.DataFrame:
    """Columns as the times of "split_by_time", or as the IDs of "split_by_id", which keep their spelling."""
    import pandas as pd

    if argument == "split_by_time":
        return table.frame[[*dict.fromkeys(names)]]
    return pd.DataFrame({name: table.identifiers(name, merge=False).array for name in names})
