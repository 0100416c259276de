"""A column of a table that says which rows are training, validation and test data."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.advice import advice
from .. import splits
from .cell_formats import is_text
from .table import Table

if TYPE_CHECKING:
    import pandas as pd  # slow to import

FLAGS = {**dict.fromkeys(("1", "1.0", "t", "true", "y", "yes"), True),
         **dict.fromkeys(("0", "0.0", "f", "false", "n", "no"), False)}


def split_column(table: Table, taken: Collection[Any], test: Any,
                 client: Any = None, validated: np.ndarray | None = None) -> tuple[Any, np.ndarray | None, list[str]]:
    """The column that defines the test set, the mask of its rows, and notes. The first two are None without one.

    Args:
        table: The table.
        taken: Columns with another role.
        test: The reader's `test=` argument, which overrides the column.
        client: The client column. Unlike others it may have further values, as in east, west and test.
        validated: The mask of the rows that the user has made the validation set, whatever their mark.
    """
    doubts: list[str] = []
    for name, column in table.frame.items():
        if name in (*taken, table.client) or getattr(test, "ndim", 0) == 1:   # a mask may well follow the column
            continue
        named, sure = (column, True) if name == client and test is None else _split_names(name, column)
        if named is None:
            continue
        if not sure:
            if name != client:
                fix = advice("test", "give test= a mask")
                doubts.append(f"column {name!r} does not define the test set; if it should, {fix}")
            continue
        named = named if validated is None else named.mask(validated)
        marks, notes = splits.marked(named.dropna().unique(), test)
        notes = [f"by column {name!r}, {note}" for note in notes]
        if marks:
            return name, named.isin(marks).to_numpy(), notes
        if name != client:   # `from_arrays` reports on clients
            doubts += notes
    return None, None, doubts


def validation_column(table: Table, taken: Collection[Any], test: Any, validation: Any,
                      client: Any = None) -> tuple[Any, np.ndarray | None, list[str]]:
    """Like `split_column`, for the validation set. Its mask is that function's `validated`.

    If `validation`, the reader's argument, is a mask, that is returned without a column.
    """
    rows = len(table.frame)
    if splits.is_mask(validation):
        return None, splits.mask_of(validation, rows, "a frame, ", "validation"), []
    is_test = splits.mask_of(test, rows, "a frame, ") if splits.is_mask(test) else None
    for name, column in table.frame.items():
        if name in (*taken, table.client) or name != client and not _split_names(name, column)[1]:
            continue
        named = column if is_test is None else column.mask(is_test)
        marks, notes = splits.marked_as_validation(named.dropna().unique(), test, validation)
        if marks:
            return name, named.isin(marks).to_numpy(), [f"by column {name!r}, {note}" for note in notes]
    return None, None, []


def _split_names(name: Any, column: pd.Series) -> tuple[pd.Series | None, bool]:
    """The split of each row, for values such as train and test or a flag such as is_test, and whether that is sure."""
    split, rest = splits.split_of(str(name))
    if split in ("train", "test") and rest.lower() in ("", "is"):
        flags = column.map(lambda value: FLAGS.get(str(value).lower()))
        if set(flags[column.notna().to_numpy()]) == {True, False}:
            # Without "is", it may be a job training or a medical test.
            return flags.map({split == "test": "test", split != "test": "train"}), bool(rest)
    if not (is_text(column) or column.dtype == "category") or len(values := column.dropna().unique()) > splits.FEW:
        return None, False
    found = {splits.split_of(value)[0] if splits.is_split(value) else "" for value in values}
    sure = "train" in found and "" not in found
    return column if sure or "test" in found else None, sure
