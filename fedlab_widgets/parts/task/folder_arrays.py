"""The form of an image task's arrays. It is part of the fingerprint, by which stored runs find their data."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from ...core.identifiers import clean
from ...readers.held_out_clients import TEST_CLIENT
from . import arrays

if TYPE_CHECKING:
    from .table_encoding import Encoded

Arrays = dict[str, np.ndarray]
Names = dict[str, tuple[str, ...]]


def image_paths(task: object) -> tuple[np.ndarray, np.ndarray] | None:
    """The absolute path of each sample in `x` and in `test_x` of `task.load()`; None unless they are image files.

    Only the process that has read the files knows them. They may name patients, so they must not be stored.
    """
    if not isinstance(task, arrays.Arrays) or not (photos := (rows := arrays.rows_of(task)).photos):
        return None
    if not all(isinstance(photo.source, Path) for photo in photos):
        return None
    paths, is_test = np.array([str(photo.source) for photo in photos], dtype=object), task._test_mask().numpy()
    split, validated = np.split(paths, [len(is_test)])
    return np.concatenate([split[~is_test], validated]), split[is_test & (rows["group"] >= 0)]


def as_stored(encoded: Encoded, has_groups: bool, clients: Sequence[str] | np.ndarray | None) -> Encoded:
    """The samples as `from_folder` has always stored them. `clients` has the name of each sample's own client."""

    def stored(rows: Arrays, names: Names) -> tuple[Arrays, Names]:
        rows, names = dict(rows), dict(names)
        if encoded.fields["kind"] == "other" and rows["y"].ndim == 1:
            rows["y"] = rows["y"].astype(np.int64)
        if not has_groups:
            del names["group"]
        if len(names.get("client", ())) == 1:
            del names["client"], rows["client"]
            rows.pop(TEST_CLIENT, None)
        if "client" in rows and "test" in rows and clients is not None and len(clients) == len(rows["test"]):
            codes = {clean(name): code for code, name in enumerate(names["client"])}
            tested = [codes.get(clean(name or ""), -1) for name in np.asarray(clients)[rows["test"]]]
            rows["client"] = rows["client"].copy()
            rows["client"][rows["test"]] = tested
        return rows, names

    rows, names = stored(encoded.rows, _as_spelled(encoded))
    return encoded._replace(rows=rows, names=names, untidy=encoded.untidy and stored(*encoded.untidy))


def _as_spelled(encoded: Encoded) -> Names:
    """Classes and clients keep their folders' Unicode form and spaces, unless two names were merged."""
    names = dict(encoded.names)
    for column, given in encoded.untidy[1].items() if encoded.untidy else ():
        spellings = {clean(name): name for name in given}
        if len(spellings) == len(given):
            names[column] = tuple(spellings.get(name, name) for name in names[column])
    return names
