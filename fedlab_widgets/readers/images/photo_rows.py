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
from ...core.identifiers import clean
from .. import splits
from ..samples.leaks import column_signs
from ..samples.sample_keys import id_names, spelling_notes
from ..samples.sample_table import SampleTable, declared_order
from ..tables import role_columns
from ..tables.frame_columns import gaps_of, values_of
from ..tables.split_column import split_column, validation_column
from .file_column import file_column
from .image_sources import names_tables
from .photo_table import PhotoTable
from .pictures import in_folder_order

SPLIT_BY = ("split_by_time", "split_by_id")


class PhotoRows:
    """The rows of a table that have an image and a value in each used column but the group's. Raises BadInput.

    Args:
        listing: The tables.
        files: The images that they may name.
        arguments: Those of `from_folder`, as far as it was given them.
        as_in_0_9: Whether to choose the rows of that version's runs, which all had a group.

    Attributes:
        rows: The row of each image that is used.
        column: The name of the column that names the images.
        labels: The columns with the targets; none if the folders are the classes.
        kind: The kind of task, if there are such columns.
        notes: What the user must be told.
        names_clients: Whether a column or several tables give the clients.
    """

    def __init__(
        self, listing: PhotoTable, files: Sequence[Path], arguments: Mapping[str, Any], as_in_0_9: bool = False
    ) -> None:
        self.listing, self._table = listing, (table := listing.table)
        self._arguments = arguments = defaultdict(lambda: None, arguments)
        label = None if arguments["label"] is False else arguments["label"]
        self.labels = role_columns.target_columns(table, "label", label)
        targets, kind, unlabelled = table.frame[self.labels], arguments["kind"], arguments["unlabelled"]
        self.kind = role_columns.kind_of_targets(targets, "label", kind, unlabelled) if self.labels else None
        self._named = self._roles()
        self.names_clients = "client" in self._named
        self._cells = {role: self._names_in(role) for role in self._named}
        self._keys = {key: role_columns.split_values(table, key, arguments[key]) for key in SPLIT_BY}
        self._keys = {key: values for key, values in self._keys.items() if isinstance(values, pd.DataFrame)}
        self._sets, split_notes = self._held_out_rows()

        named = file_column(listing, files, arguments["column"], (*self.labels, *self._named.values()), as_in_0_9)
        used = self._used_rows(named.files, needs_group=as_in_0_9)
        self.column = named.name
        self.rows = {file: row for row, file in enumerate(named.files) if file and used.mask[row]}
        self.notes = [*role_columns.left_out_sentences(used.dropped), *table.notes, *split_notes]
        if "split_by_id" in self._keys:
            self.notes += spelling_notes(self._keys["split_by_id"][used.mask])
        self._check_sets(used.mask)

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
        if "split_by_id" in self._keys:
            columns["id_name"] = id_names(self._keys["split_by_id"].iloc[rows])
        if self.listing.rows_of("test")[rows].any():
            columns["has_separate_test_set"] = True
        known = {role: names for role, names in samples.order.items() if role not in columns}
        return replace(samples, **columns, order=known | order)

    def split_arguments(self, files: Sequence[Path]) -> dict[str, Any]:
        """The fields of `Splitting` that hold a value for each row, with the values of these files."""
        rows = self._rows_of(files)
        keys = {key.removeprefix("split_"): values.iloc[rows] for key, values in self._keys.items()}
        return keys | {split: mask[rows] for split, mask in self._sets.items()}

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

    def _roles(self) -> dict[str, Any]:
        """The columns of the groups and the clients, if there are any."""
        group, client = self._arguments["group"], self._arguments["client"]
        named = {"group": role_columns.group_column(self._table, "group", group), "client": self._table.client}
        if client is not None:
            named["client"] = role_columns.column_named(self._table, "client", client)
        return {role: name for role, name in named.items() if name is not None}

    def _names_in(self, role: str) -> np.ndarray:
        """Each row's group or client, or "". A held-out table's own name gives the client of rows that have none."""
        column = self._table.identifiers(self._named[role])
        names = np.array(["" if pd.isna(cell) is True else clean(str(cell)) for cell in column], dtype=object)
        for source in self.listing.sources:
            if role == "client" and source.split and source.client is not None:
                names[source.rows[names[source.rows] == ""]] = str(source.client)
        return names

    def _held_out_rows(self) -> tuple[dict[str, np.ndarray], list[str]]:
        """The masks of the test and validation rows, unless they are drawn or given by folders, and notes."""
        sets, training_rows = {}, int(self.listing.rows_of("").sum())
        for split in ("test", "validation"):
            if splits.is_mask(given := self._arguments[split]):
                mask = splits.mask_of(given, training_rows, "a folder, a table, ", split)
                sets[split] = np.pad(mask, (0, len(self._table.frame) - training_rows))
            elif (mask := self.listing.rows_of(split)).any() and (splits.is_share(given) or names_tables(given)):
                sets[split] = mask
        if not self.labels:  # stored runs then have the folders' split
            return sets, []
        taken = (*self.labels, *self._named.values())
        test, validation = (sets.get(split, self._arguments[split]) for split in ("test", "validation"))
        _, validated, notes = validation_column(self._table, taken, test, validation)
        _, tested, test_notes = split_column(self._table, taken, test, validated=validated)
        marked = {"test": tested, "validation": validated}
        return sets | {split: mask for split, mask in marked.items() if mask is not None}, [*notes, *test_notes]

    def _used_rows(self, files: Sequence[Path | None], needs_group: bool) -> role_columns.UsedRows:
        used = role_columns.UsedRows(len(files))
        used.drop(np.array([file is None for file in files]), "no image has its name, or several have")
        for name, column in self._targets().items():
            used.drop(gaps_of(column), f"no value in {name} (the label column)")
        for role, names in self._cells.items():
            is_needed = self.listing.rows_of("") if role == "client" else needs_group or not any(names)
            used.drop((names == "") & is_needed, f"no value in {self._named[role]} (the {role} column)")
        for key, values in self._keys.items():
            used.drop(values.isna().any(axis=1).to_numpy(), f"no value for {key}")
        used.drop(self._repetitions(files, used.mask), "it repeats an earlier row")
        return used

    def _repetitions(self, files: Sequence[Path | None], used: np.ndarray) -> np.ndarray:
        """The mask of the rows whose image an earlier row has. Raises BadInput if their values or sets differ."""
        sets = {split: self.listing.rows_of(split) & mask for split, mask in self._sets.items()}
        frames = [pd.DataFrame({"file": files, **self._cells, **sets}), self._targets(), *self._keys.values()]
        values = pd.concat([frame.reset_index(drop=True) for frame in frames], axis=1, ignore_index=True)[used]
        is_repeated = values.duplicated(0)
        if len(conflicts := values[0][is_repeated & ~values.duplicated()].unique()):
            raise BadInput(
                f"{len(conflicts):,} images have several rows with different values, or in different tables "
                f"({splits.some(file.name for file in conflicts)}); give each image one row, and for several labels "
                "one column of 0 and 1 each"
            )
        return is_repeated.reindex(range(len(files)), fill_value=False).to_numpy()

    def _check_sets(self, used: np.ndarray) -> None:
        """A test table that was only found, such as a competition's without labels, is done without."""
        if not (used & self.listing.rows_of("")).any():
            raise BadInput(f"no row of the table can be used. {' '.join(self.notes)} Fill these cells")
        for split in [split for split, mask in self._sets.items() if not (mask & used).any()]:
            if names_tables(self._arguments[split]):
                raise BadInput(
                    f"{split} has no usable row. {' '.join(self.notes)} Give a table like the training table, "
                    f"whose images are in path, or leave {split} out"
                )
            if self.listing.rows_of(split).any():
                del self._sets[split]
                self.notes.append(f"That {split} table has no usable row, however, so it is ignored.")
