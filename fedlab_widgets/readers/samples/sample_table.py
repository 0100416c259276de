"""The one table that all readers fill."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import numpy as np

from ...core.identifiers import combinations

SPLIT_COLUMNS = ("id", "id_name", "time", "hash", "is_test", "is_validation")
COLUMNS = ("input", "target", "client", "group", *SPLIT_COLUMNS, "index", "row")


@dataclass(frozen=True, eq=False)
class SampleTable:
    """One row per sample. A column that the data lack is None.

    Attributes:
        input: The features [n, ...]. If the reader keeps the inputs itself, a hash [n, 1] of each.
        target: The user's own values [n, ...], as are those of `client` and `group`.
        client: In a test or validation set, it may be None for some samples.
        group: The sensitive attribute, or None for a sample without one.
        id: The rank of each sample's ID, as `with_keys` gives it.
        id_name: Its ID as text, if the user gave IDs. In a test or validation set, it may be None for some samples.
        time: The rank of each sample's time.
        hash: A number for each sample that depends only on its ID, or else on the sample itself.
        is_test: The test set, if the data define it.
        is_validation: Likewise the validation set.
        has_separate_test_set: Whether the test samples were given apart, so that their clients may be misspelt.
        index: Each sample's position in the user's training data, if it is part of them and not at its own.
        row: In a separate test or validation set, each sample's position before any were left out.
        source_size: The length of those data, if the table has left some out and `index` says which.
        order: For "target", "client" and "group", the order of their names, if the data declare one.
        classes: All classes of a published dataset or a schema. They keep their numbers even if some have no samples.
        groups: Likewise all groups.
        notes: What the user must be told about these samples.
    """

    input: np.ndarray
    target: np.ndarray | None = None
    client: np.ndarray | None = None
    group: np.ndarray | None = None
    id: np.ndarray | None = None
    id_name: np.ndarray | None = None
    time: np.ndarray | None = None
    hash: np.ndarray | None = None
    is_test: np.ndarray | None = None
    is_validation: np.ndarray | None = None
    has_separate_test_set: bool = False
    index: np.ndarray | None = None
    row: np.ndarray | None = None
    source_size: int | None = None
    order: Mapping[str, Sequence[Any]] = field(default_factory=dict)
    classes: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    def __len__(self) -> int:
        return len(self.input)

    @classmethod
    def joined(cls, tables: Sequence[SampleTable]) -> SampleTable:
        """The rows of several tables, in the columns that all of them have."""
        if len(tables) == 1:
            return tables[0]
        shared = [name for name in COLUMNS if all(name in table.columns for table in tables)]
        columns: dict[str, Any] = dict.fromkeys(COLUMNS)
        columns |= {name: np.concatenate([table.columns[name] for table in tables]) for name in shared}
        return replace(tables[0], **columns)

    @property
    def columns(self) -> dict[str, np.ndarray]:
        """Those that it has."""
        return {name: values for name in COLUMNS if (values := getattr(self, name)) is not None}

    @property
    def keys(self) -> dict[str, np.ndarray]:
        """Its times or IDs, under the name of their field in `Data`."""
        return {f"{name}s": values for name, values in self.columns.items() if name in ("time", "id")}

    @property
    def client_names(self) -> np.ndarray:
        """The column of clients, with None for each sample if there is none."""
        return np.full(len(self), None) if self.client is None else self.client

    def only(self, mask: np.ndarray) -> SampleTable:
        """The rows of a mask."""
        if mask.all():
            return self
        columns: dict[str, Any] = {name: values[mask] for name, values in self.columns.items()}
        return replace(self, **columns)

    def numbered(self) -> SampleTable:
        """The samples with their present positions as `row`."""
        return replace(self, row=np.arange(len(self)))

    def of_client(self, names: Any) -> SampleTable:
        """The held-out samples with the name of their client: one for all, one for each, or None."""
        return replace(self, client=np.full(len(self), names, dtype=object))

    def noting(self, *notes: str) -> SampleTable:
        return replace(self, notes=(*self.notes, *notes))


def gaps_in(columns: Iterable[Any], samples: int) -> np.ndarray:
    """The mask of the samples that have None, NaN or an empty string in any of these columns."""
    import pandas as pd

    gaps = np.zeros(samples, dtype=bool)
    for values in columns:
        cells = np.asarray(values, dtype=object if isinstance(values, (list, tuple)) else None).reshape(samples, -1)
        is_empty = pd.isna(cells)
        if cells.dtype.kind in "OU":
            is_empty[~is_empty] = cells[~is_empty] == ""
        gaps |= is_empty.any(axis=1)
    return gaps


def one_group_each(given: Any) -> Any:
    """For a frame or array [n, k] of several sensitive attributes, their combinations [n]; else what is given."""
    if getattr(given, "ndim", 1) != 2:
        return given
    return combinations([column for _, column in given.items()] if hasattr(given, "columns") else given.T.tolist())


def gap_note(count: int) -> str:
    return f"{count:,} {'sample is' if count == 1 else 'samples are'} left out: no target, group, client, time or ID"


def declared_order(**columns: Any) -> dict[str, Sequence[Any]]:
    """The `order` of a table: the categories of those of its columns that are ordered categoricals."""
    dtypes: dict[str, Any] = {name: getattr(values, "dtype", None) for name, values in columns.items()}
    return {name: [*dtype.categories] for name, dtype in dtypes.items() if getattr(dtype, "ordered", False)}
