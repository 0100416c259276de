"""What the readers of pictures share: what they found, and whether it fits."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np

from ..report import Report
from ..splits import held_out
from ..tables.table_limits import require_memory
from .photos import Photo

File = tuple[str, ...]   # the path of a file below the folder that is read
SOME = 3          # names of files in a sentence
SOME_CLASSES = 12
EACH_VALUE = 9    # bytes that a run takes for one: a byte, a float32 in the task, and one more where rows are dealt out


@dataclass(frozen=True)
class ReadOptions:
    """The arguments of `from_folder` that readers use. size is (height, width)."""

    size: tuple[int, int] | None = None
    colour: bool | None = None
    bits: int | None = None
    label: Any = None   # a column, or False for unlabelled images
    client: str | None = None
    rows: Mapping[Path, int] | None = None   # if a table lists the images: the row of each one that is used


@dataclass(frozen=True)
class FolderReport(Report):
    """What became of a folder. left_out: files that are not used, each with the reason."""

    said: str
    left_out: dict[str, str]
    notes: tuple[str, ...] = ()

    def text(self) -> str:
        return self.said


@dataclass(frozen=True, eq=False)
class Pictures:
    """x uint8 [rows, channels, height, width]. label and client: names, one a row; client None where nobody is named.
    test bool [rows]: the official test rows, None where there are none. facts: how the files were read, in sentences;
    notes: what was open, and should not pass in silence; left_out: files that are not used, each with the reason.
    classes: all class names in the dataset's own order, if it has one. bits: the depth in use in 16-bit images.
    LEAF's other datasets have x float32 [rows, features]."""

    x: np.ndarray
    label: Sequence[str]
    client: Sequence[str] | None = None
    test: np.ndarray | None = None
    facts: Sequence[str] = ()
    notes: Sequence[str] = ()
    left_out: dict[str, str] = field(default_factory=dict)
    classes: tuple[str, ...] = ()
    bits: int | None = None
    test_client: np.ndarray | None = None   # the names [rows] that a separate test folder gives, else None
    photos: Sequence[Photo] = ()            # the originals, if x was decoded from image files
    validation: np.ndarray | None = None    # the mask of the validation set that the files define beside a test set

    def in_splits(self, splits: Sequence[str]) -> Pictures:
        """The samples with the sets that each one's split defines: "train", "validation" or "test"."""
        names = np.array(splits, dtype=str)
        test = names == held_out(splits)
        validation = (names == "validation") & ~test
        return replace(self, test=test if test.any() else None, validation=validation if validation.any() else None)

    def report(self, classes: Sequence[str] = ()) -> FolderReport:
        """What became of the files, given the classes that were found."""
        rows, *shape = self.x.shape
        said = [f"{rows:,} samples of {shape[0]:,} values are used." if len(shape) == 1 else
                f"{rows:,} images are used, {shape[1]} × {shape[2]} pixels, "
                f"{'greyscale' if shape[0] == 1 else 'in colour'}.", *self.facts]
        if self.test is not None:
            said.append(f"{self.test.sum():,} of them are the predefined test set.")
        if self.client is not None and (clients := len(set(self.client) - {""})) > 1:
            said.append(f"They belong to {clients:,} clients.")
        if classes:
            shown = [*map(repr, classes[:SOME_CLASSES]), *["…"] * (len(classes) > SOME_CLASSES)]
            said.append(f"The {len(classes):,} classes are {', '.join(shown)}.")
        by_reason: dict[str, list[str]] = {}
        for name, reason in self.left_out.items():
            by_reason.setdefault(reason, []).append(name)
        for reason, names in by_reason.items():
            files = f"{len(names):,} {'file is' if len(names) == 1 else 'files are'} left out"
            said.append(f"{files}: {reason} ({', '.join(names[:SOME])}{', …' if len(names) > SOME else ''}).")
        return FolderReport(" ".join([*said, *self.notes]), self.left_out, tuple(self.notes))


def check_room(folder: Path, rows: int, shape: Sequence[int], way_out: str) -> None:
    """Raises BadInput where a run on so many pictures [channels, height, width] cannot fit into the free memory."""
    what = f"images of {shape[1]} × {shape[2]} pixels" if len(shape) == 3 else "samples"
    need = EACH_VALUE * rows * math.prod(shape)
    require_memory(need, f"path = {folder.name!r}: a run on its {rows:,} {what}", way_out)


def in_folder_order(values: Iterable[str]) -> list[str]:
    """The distinct names, sorted as text, or by size if all are whole numbers. Stored runs depend on it.

    >>> in_folder_order(["10", "9", "10"])
    ['9', '10']
    """
    names = set(values)
    if all(name.isascii() and name.isdigit() for name in names):
        return sorted(names, key=lambda name: (len(name.lstrip("0")), name.lstrip("0"), name))
    return sorted(names)


def name_of(file: File) -> str:
    return printable("/".join(file))


def printable(name: str) -> str:
    """A name whose bytes are no text, as text: it goes into specs.

    >>> printable("caf\\udce9")
    'caf\\\\udce9'
    """
    return name.encode("utf-8", "backslashreplace").decode()
