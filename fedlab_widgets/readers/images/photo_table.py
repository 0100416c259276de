"""Finds the tables that list a folder's images, and stacks them. They are read as `from_file` reads them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.advice import advice, advising
from ...core.errors import BadInput
from .. import splits
from ..held_out_clients import named_sets
from ..tables import client_tables
from ..tables.read_table import load_table
from ..tables.table import Table
from .image_sources import folders_in, names_tables, tables_in

READING = ("names", "encoding", "sheet")
FIXES = {"join": "Merge them, or choose one with table=", "columns": "choose the right ones with table= and test="}


class Source(NamedTuple):
    """One of the stacked tables: its rows, its file or frame, its client, and "test" or "validation" if held out."""

    rows: np.ndarray
    given: Any
    client: Any = None
    split: str = ""


class PhotoTable(NamedTuple):
    """The rows of the training tables, followed by those of any test and validation tables."""

    table: Table
    sources: Sequence[Source]

    def rows_of(self, split: str) -> np.ndarray:
        """The mask of the rows of the "test" or "validation" tables, or with "" of the training tables."""
        mask = np.zeros(len(self.table.frame), dtype=bool)
        for source in self.sources:
            mask[source.rows] = source.split == split
        return mask


def photo_table(folder: Path, arguments: Mapping[str, Any], as_in_0_9: bool = False) -> PhotoTable:
    """Read the tables for the arguments of `from_folder`. Version 0.9 ignored those in held-out folders."""
    with advising({subject: advice(subject, fix) for subject, fix in FIXES.items()}):  # it has no join=
        return _stacked(folder, arguments, as_in_0_9)


def _stacked(folder: Path, arguments: Mapping[str, Any], as_in_0_9: bool) -> PhotoTable:
    reading = {key: arguments[key] for key in READING if arguments.get(key) is not None}
    table, sources = _training(folder, arguments, reading)
    clients = [source.client for source in sources if source.client]
    tables, notes = {"training": table}, [*table.notes]
    for split, client, given in _held_out(table, arguments, clients, as_in_0_9):
        more = load_table(given, **reading) if isinstance(given, (str, Path)) else Table.of(given)
        start = sum(len(each.rows) for each in sources)
        sources.append(Source(start + np.arange(len(more.frame)), given, client, split))
        tables[f"{split} table {len(tables)}"] = more
        notes += (f"{split}: {note}" for note in more.notes)
    if len(tables) > 1:
        whole = client_tables.joined(tables)
        table = replace(whole, frame=whole.frame.drop(columns=whole.client), client=table.client, notes=tuple(notes))
    return PhotoTable(table, sources)


def _training(folder: Path, arguments: Mapping[str, Any], reading: Mapping[str, Any]) -> tuple[Table, list[Source]]:
    given, test, validation = map(arguments.get, ("table", "test", "validation"))
    if given is None or isinstance(given, (str, Path)) and client_tables.is_several(given):
        given = _found_in(Path(given or folder).expanduser(), test, validation)
    if isinstance(given, (str, Path)):
        table, named = load_table(given, **reading), {"": given}
    elif {isinstance(each, (str, Path)) for each in splits.entries(given)} == {True}:
        files = client_tables.sources_of(given, test, validation=validation)
        table = client_tables.load_tables(files, {"outcome": arguments.get("label")}, **reading)
        named = {client: path for client, (path, _) in files.train.items()}
    elif names_tables(given):
        table, named = client_tables.table_of_frames(given, test, validation=validation), {}
    else:
        raise BadInput(f"table = {given!r:.60} must be a file or data frame, or one for each client")
    if table.client is None:
        return table, [Source(np.arange(len(table.frame)), [*named.values()][0] if len(named) == 1 else None)]
    rows = table.frame.groupby(table.client, observed=True).indices
    return table, [Source(rows[client], named.get(client), client) for client in rows]


def _found_in(place: Path, test: Any, validation: Any) -> Path | list[Path]:
    """The one or several tables in a folder that the other arguments do not name."""
    if not (found := splits.without_test(splits.without_test(tables_in(place), test), validation)):
        raise BadInput(f"{place.name!r} contains no training table; give the one with the file names as table=")
    split = {path: splits.split_in(path.relative_to(place).with_suffix("").as_posix())[0] for path in found}
    if "train" in split.values():  # beside it, a table such as sample_submission.csv is no client
        found = [path for path in found if split[path]]
    return found[0] if len(found) == 1 else found


def _held_out(
    table: Table, arguments: Mapping[str, Any], clients: Sequence[str], as_in_0_9: bool
) -> Iterator[tuple[str, Any, Any]]:
    """Each held-out table after its split and its client."""
    for split, default in (("test", table.tests or None), ("validation", None)):
        given = default if splits.is_share(arguments.get(split)) else arguments[split]
        if splits.is_share(given) or splits.is_mask(given):
            continue
        if not names_tables(given):
            given = [] if as_in_0_9 else [path for folder in folders_in(split, given) for path in tables_in(folder)]
        for client, each in named_sets(given if isinstance(given, Mapping) else splits.entries(given), clients):
            yield split, client, each
