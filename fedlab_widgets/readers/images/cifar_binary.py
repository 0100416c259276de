"""The binary versions of CIFAR-10 and CIFAR-100.

A record is one byte per label (CIFAR-100 has a coarse and a fine one), then 3 x 32 x 32 bytes of red, green and blue.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import numpy as np

from ...core.errors import BadInput
from ...core.watched import watched
from .pictures import File, Pictures, check_room, name_of

SHAPE = (3, 32, 32)


@dataclass(frozen=True)
class Version:
    """batches: its files, the test set last. labels: in the order of a record, each with its file of class names."""

    title: str
    batches: tuple[str, ...]
    labels: dict[str, str]
    pickles: frozenset[str]   # files that identify the Python version

    @property
    def record(self) -> int:
        return len(self.labels) + 3 * 32 * 32

    @property
    def archive(self) -> str:
        return f"{self.title.lower()}-binary.tar.gz"


VERSIONS = (
    Version("CIFAR-10", (*(f"data_batch_{i}.bin" for i in range(1, 6)), "test_batch.bin"),
            {"label": "batches.meta.txt"}, frozenset({"data_batch_1"})),
    Version("CIFAR-100", ("train.bin", "test.bin"),
            {"coarse_label": "coarse_label_names.txt", "fine_label": "fine_label_names.txt"},
            frozenset({"train", "test", "meta"})))


def find_cifar(folder: Path, files: Sequence[File]) -> tuple[Path, Version] | None:
    """The folder with binary CIFAR files, and their version. Raises BadInput for several, or for pickles alone."""
    found = {file[:-1]: version for version in VERSIONS for file in files
             if file[-1] in version.batches and folder.joinpath(*file).is_file()}
    if len(found) > 1:
        raise BadInput(f"path = {folder.name!r} contains several CIFAR datasets "
                       f"({', '.join(name_of(place) or '.' for place in found)}). Give the folder of one.")
    return next(((folder.joinpath(*place), version) for place, version in found.items()), None)


def refuse_pickles(folder: Path, files: Sequence[File]) -> None:
    """Raise BadInput if the files are the Python version of CIFAR."""
    for version in VERSIONS:
        if version.pickles <= {file[-1] for file in files}:
            raise BadInput(f"path = {folder.name!r} contains {version.title} as pickles, which can run code and are "
                           f"never opened; download its binary version instead, {version.archive}, or use "
                           f"fl.CIFAR{version.title[6:]}().download()")


def read_cifar(folder: Path, version: Version, label: str | None) -> Pictures:
    """The images of the batches in a folder. Raises BadInput for damaged files and for an unknown `label`."""
    label = label or [*version.labels][-1]
    if label not in version.labels:
        raise BadInput(f"label = {label!r} must be one of {', '.join(version.labels)} for {version.title}.")
    there = [name for name in version.batches if (folder / name).is_file()]
    counts = [_count(folder / name, version) for name in there]
    check_room(folder, sum(counts), SHAPE, "leave out some of its batches")
    x, y = np.empty((sum(counts), *SHAPE), dtype=np.uint8), np.empty(sum(counts), dtype=np.uint8)
    at = 0
    for name, count in watched(zip(there, counts, strict=True), f"Reading {version.title}", len(there)):
        try:
            batch = np.fromfile(folder / name, dtype=np.uint8, count=count * version.record).reshape(count, -1)
            x[at:at + count] = batch[:, len(version.labels):].reshape(count, *SHAPE)
        except (OSError, ValueError) as error:   # ValueError: it has become shorter
            raise BadInput(f"{name} cannot be read ({error}); unpack {version.archive} again") from None
        y[at:at + count] = batch[:, [*version.labels].index(label)]
        at += count
    names, notes = _names(folder / version.labels[label], int(y.max()), version)
    if lost := [name for name in version.batches if name not in there]:
        notes.append(f"{', '.join(lost)} {'is' if len(lost) == 1 else 'are'} missing.")
    test = np.arange(len(x)) >= len(x) - counts[-1] if there[-1] == version.batches[-1] else None
    return Pictures(x, [names[i] for i in y.tolist()], test=test, notes=notes)


def _count(path: Path, version: Version) -> int:
    """How many images a batch holds."""
    size = path.stat().st_size
    if not size or size % version.record:
        raise BadInput(f"{path.name} has {size:,} bytes, but each image takes {version.record:,}: it is truncated or "
                       f"is not a batch of {version.title}; unpack {version.archive} again")
    return size // version.record


def _names(path: Path, largest: int, version: Version) -> tuple[list[str], list[str]]:
    """The class names by index, and notes."""
    try:
        raw = path.read_bytes()
    except OSError:
        return [str(i) for i in range(largest + 1)], [f"{path.name} is missing, so classes are numbered."]
    names = raw.decode(json.detect_encoding(raw), "replace").split()
    if largest >= len(names) or len(set(names)) < len(names):
        raise BadInput(f"{path.name} names {len(set(names))} classes, but the batches contain class {largest}; unpack "
                       f"{version.archive} again")
    return names, []
