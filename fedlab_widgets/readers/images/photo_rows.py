"""Where images come with a table, its rows are the samples: they give the labels, groups, clients, times and IDs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from ...core.errors import BadInput
from .. import splits
from ..samples.leaks import column_signs
from ..samples.sample_keys import spelling_notes
from ..samples.sample_table import SampleTable, declared_order
from ..tables import role_columns
from ..tables.frame_columns import gaps_of, values_of
from ..tables.split_column import split_column, validation_column
from .photo_table import PhotoTable
from .pictures import in_folder_order

SPLIT_BY = ("split_by_time", "split_by_id")


class PhotoRows:
    """The rows of a table that have an image and a value in each used column but the group's. Raises BadInput.

    Args:
        listing: The table.
        files: The images that it may name.
        arguments: `label`, `group`, `client`, `split_by_time`, `split_by_id`, `test` and `validation`, as far as
            `from_folder` was given them. With `needs_group`, rows without a group are left out, as in 0.9.
        kind: The kind of task, if the user has stated it.

    Attributes:
        rows: The row of each image that is used.
        labels: The columns with the targets; none if the folders are the classes.
        kind: The kind of task, unless the values of one label column are still to decide it.
        notes: What the user must be told.
        file_name: That of the table, unless it is a frame.
        names_clients: Whether a column gives the clients.
    """

    def __init__(
        self, listing: PhotoTable, files: Sequence[Path], arguments: Mapping[str, Any], kind: str | None
    ) -> None:
        arguments = defaultdict(lambda: None, arguments)
        table, label = listing.table, arguments["label"]
        self._table, self._arguments = table, arguments
        self.file_name = listing.path.name if listing.path else ""
        self.names_clients = arguments["client"] is not None
        self.labels = role_columns.target_columns(table, "label", None if label is False else label)
        self.kind = role_columns.kind_of_targets(table.frame[self.labels], "label", kind) if self.labels else kind
        self._named = {
            role: find(table, role, arguments[role])
            for role, find in (("group", role_columns.group_column), ("client", role_columns.column_named))
            if arguments[role] is not None
        }
        self._cells = {role: np.array(listing.cells(name), dtype=object) for role, name in self._named.items()}
        self._keys = {
            argument: role_columns.split_values(table, argument, arguments[argument]) for argument in SPLIT_BY
        }
        self._marked, split_notes = self._marked_sets()

        named_files = listing.files_of_rows(files)
        used = role_columns.UsedRows(len(named_files))
        used.drop(np.array([file is None for file in named_files]), "no image has its name, or several have")
        for reason, gaps in self._gaps().items():
            used.drop(gaps, reason)
        used.drop(self._repetitions(named_files, used.mask), "it repeats an earlier row")
        self.rows = {file: row for row, file in enumerate(named_files) if file and used.mask[row]}
        self.notes = [*role_columns.left_out_sentences(used.dropped), *table.notes, *split_notes]
        if isinstance(ids := self._keys["split_by_id"], pd.DataFrame):
            self.notes += spelling_notes(ids[used.mask])
        if not self.rows:
            raise BadInput(f"no row of the table can be used. {' '.join(self.notes)} Fill these cells")

    def filled(self, samples: SampleTable, files: Sequence[Path]) -> SampleTable:
        """The samples of these files with their rows' values."""
        rows = self._rows_of(files)
        columns: dict[str, Any] = {role: cells[rows] for role, cells in self._cells.items()}
        order: dict[str, Any] = {role: in_folder_order(filter(None, values)) for role, values in columns.items()}
        columns = {role: np.where(values == "", np.array(None), values) for role, values in columns.items()}
        if len(self.labels) > 1:
            columns["target"] = role_columns.as_numbers(self._targets().iloc[rows])
        elif self.labels:
            values = values_of(self._targets().iloc[rows, 0])
            target = values.each if self.kind == "regression" else values.ordered
            columns["target"] = np.asarray(target)
            order |= declared_order(target=target)
        known = {role: names for role, names in samples.order.items() if role not in columns}
        return replace(samples, **columns, order=known | order)

    def split_arguments(self, files: Sequence[Path]) -> dict[str, Any]:
        """Those of the four that hold a value for each row, with the values of these files."""
        rows, found = self._rows_of(files), dict[str, Any]()
        for argument, values in self._keys.items():
            if isinstance(values, pd.DataFrame):
                found[argument] = values.iloc[rows]
        for argument in ("test", "validation"):
            if splits.is_mask(given := self._arguments[argument]):
                found[argument] = splits.mask_of(given, len(self._table.frame), "a folder, ", argument)[rows]
        return found | {argument: mask[rows] for argument, mask in self._marked.items() if mask is not None}

    def leak_signs(self) -> dict[str, str]:
        """A warning for each of the two arguments that the other columns seem to need."""
        others = [name for name in self._table.frame if name not in (*self.labels, self._named.get("client"))]
        return column_signs(self._table.frame[others].iloc[[*self.rows.values()]])

    def _rows_of(self, files: Sequence[Path]) -> np.ndarray:
        return np.array([self.rows[file] for file in files], dtype=np.int64)

    def _targets(self) -> pd.DataFrame:
        if len(self.labels) == 1 and self.kind != "regression":
            return self._table.identifiers(self.labels[0]).to_frame()
        return self._table.frame[self.labels]

    def _marked_sets(self) -> tuple[dict[str, np.ndarray | None], list[str]]:
        """Only a table that gives the labels defines the sets, because stored runs have the folders' split."""
        if not self.labels:
            return {}, []
        taken, test = (*self.labels, *self._named.values()), self._arguments["test"]
        _, validated, notes = validation_column(self._table, taken, test, self._arguments["validation"])
        _, tested, test_notes = split_column(self._table, taken, test, validated=validated)
        return {"test": tested, "validation": validated}, [*notes, *test_notes]

    def _gaps(self) -> dict[str, np.ndarray]:
        """The rows that lack a value, by the reason for the report."""
        gaps = {f"no value in {name} (the label column)": gaps_of(column) for name, column in self._targets().items()}
        for role, cells in self._cells.items():
            if role != "group" or self._arguments["needs_group"] or not any(cells):
                gaps[f"no value in {self._named[role]} (the {role} column)"] = cells == ""
        for argument, values in self._keys.items():
            if isinstance(values, pd.DataFrame):
                gaps[f"no value for {argument}"] = values.isna().any(axis=1).to_numpy()
        return gaps

    def _repetitions(self, files: Sequence[Path | None], used: np.ndarray) -> np.ndarray:
        """The mask of the rows whose image an earlier row has. Raises BadInput if their values differ."""
        keys = [values for values in self._keys.values() if isinstance(values, pd.DataFrame)]
        frames = [pd.DataFrame({"file": files, **self._cells}), self._targets(), *keys]
        values = pd.concat([frame.reset_index(drop=True) for frame in frames], axis=1, ignore_index=True)[used]
        is_repeated = values.duplicated(0)
        if len(conflicts := values[0][is_repeated & ~values.duplicated()].unique()):
            raise BadInput(
                f"the table has several rows with different values for {len(conflicts):,} images "
                f"({splits.some(file.name for file in conflicts)}); give each image one row, and for several labels "
                "one column of 0 and 1 each"
            )
        return is_repeated.reindex(range(len(files)), fill_value=False).to_numpy()
