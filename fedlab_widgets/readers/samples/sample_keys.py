"""The times and IDs by which dependent samples are split: the arguments `split_by_time` and `split_by_id`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import alike, clean, spell
from ..splits import hashes
from .own_hashes import id_hashes
from .sample_table import SampleTable

if TYPE_CHECKING:
    import pandas as pd  # slow to import

SORTABLE_TIME = re.compile(r"\d{4}(Q\d|[-/]?[WM]?\d\d)([-/]\d\d|\d\d|$)")


def is_given(argument: Any) -> bool:
    """Whether `split_by_time` or `split_by_id` asks for such a split."""
    return argument is not None and argument is not False


def with_keys(table: SampleTable, by_time: Any, by_id: Any, as_earlier: bool = False) -> SampleTable:
    """The table with its column of times or IDs. Raises BadInput for both, and for missing values.

    Args:
        table: The samples.
        by_time: A value for each sample, several as a frame, True for the samples' order, or None or False.
        by_id: Likewise, where True gives equal inputs one ID. A table that has no inputs yet marks them by its `id`.
        as_earlier: Whether IDs that look identical stay apart, and those of equal inputs follow their hashes.
    """
    if is_given(by_time) and is_given(by_id):
        raise BadInput("split_by_time and split_by_id are both given; choose one")
    if is_given(by_time):
        times = _checked("split_by_time", np.arange(len(table)) if by_time is True else by_time, len(table))
        texts = times.select_dtypes(["object", "string"])
        for text in (value for _, column in texts.items() for value in column.unique()):
            if isinstance(text, str) and not SORTABLE_TIME.match(text):
                raise BadInput(
                    f"split_by_time contains the text {text!r:.40}; choose a column of dates or numbers, or convert "
                    "it with pandas.to_datetime"
                )
        return replace(table, time=_ranks(times))
    if not is_given(by_id):
        return table
    given = by_id if by_id is not True else hashes(table.input, 0) if table.id is None else table.id
    ids = _checked("split_by_id", given, len(table))
    for name, column in {} if as_earlier else _text_columns(ids).items():
        spellings = {value: clean(value) if isinstance(value, str) else value for value in column.unique()}
        if any(value != spelling for value, spelling in spellings.items()):
            ids[name] = column.map(spellings).astype(object)
    table = table.noting(*spelling_notes(ids))
    ranks = _ranks(ids)
    first = np.unique(ranks, return_index=True)[1]
    names = id_names(ids.iloc[first])
    table = replace(table, hash=id_hashes([*names])[ranks], id_name=None if by_id is True else names[ranks])
    return replace(table, id=_numbered_by_position(ranks) if by_id is True and not as_earlier else ranks)


def id_names(ids: pd.DataFrame) -> np.ndarray:
    """Each row's ID as one text, or None if a part of it is missing."""
    names = np.array([" ".join(map(spell, parts)) for parts in ids.itertuples(index=False)], dtype=object)
    return np.where(ids.isna().any(axis=1), np.array(None), names)


def spelling_notes(ids: pd.DataFrame) -> Iterator[str]:
    """Warnings about IDs that may be one person's, such as "P7" and "p7"."""
    for name, column in _text_columns(ids).items():
        for note in alike(name if isinstance(name, str) else "split_by_id", column.dropna().unique()):
            yield f"{note}, or that person counts as two and is less protected by DP"


def _numbered_by_position(ids: np.ndarray) -> np.ndarray:
    """IDs in the order of their first samples. The order of hashes would change with any feature.

    >>> _numbered_by_position(np.array([2, 0, 2, 1])).tolist()
    [0, 1, 0, 2]
    """
    first = np.unique(ids, return_index=True)[1]
    return first.argsort().argsort()[ids]


def _checked(argument: str, values: Any, samples: int) -> pd.DataFrame:
    import pandas as pd

    if np.shape(values)[:1] != (samples,) or np.ndim(values) > 2 or pd.DataFrame(values).isna().any(axis=None):
        raise BadInput(f"{argument} = {values!r:.40} must be True, or a value for each of the {samples:,} samples")
    return pd.DataFrame(values).copy(deep=False)


def _text_columns(frame: pd.DataFrame) -> dict[Any, pd.Series]:
    import pandas as pd

    def holds_text(column: pd.Series) -> bool:
        is_categorical = isinstance(column.dtype, pd.CategoricalDtype)
        return pd.api.types.is_string_dtype(column.cat.categories.dtype if is_categorical else column.dtype)

    return {name: column for name, column in frame.items() if holds_text(column)}


def _ranks(frame: pd.DataFrame) -> np.ndarray:
    return frame.groupby(list(frame), observed=True).ngroup().to_numpy(np.int64, copy=True)
