"""Images and labels in the idx format of MNIST, Fashion-MNIST, KMNIST and EMNIST, plain or gzip-compressed.

A file has two zero bytes, a type, the number of axes, their lengths as big-endian int32, and then the values.
"""

from __future__ import annotations

import gzip
import math
import re
import struct
import zlib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from io import BufferedIOBase
from pathlib import Path

import numpy as np

from ...core.errors import BadInput
from ..splits import split_of
from .pictures import File, Pictures, check_room, name_of

NAME = re.compile(r"(?P<prefix>.*?)[-_.]?(?P<kind>images|labels)[-_.]idx\d[-_.]ubyte( ?\(\d+\))?(\.gz)?", re.I)
UNSIGNED_BYTES = b"\0\0\x08"


def is_idx(name: str) -> bool:
    return bool(NAME.fullmatch(name))


def read_idx(folder: Path, files: Sequence[File]) -> Pictures:
    """Read pairs of image and label files. Raises BadInput for several datasets and for missing or damaged files."""
    pairs, transposed = _pairs(folder, files)
    shapes = [_checked_shape(images, labels) for images, labels in pairs.values()]
    if len({shape[1:] for shape in shapes}) > 1:
        raise BadInput(f"path = {folder.name!r}: the training and test images differ in size. Give the files of one "
                       "dataset.")
    check_room(folder, sum(shape[0] for shape in shapes), (1, *shapes[0][1:]), "use a smaller dataset")
    x, y = (np.concatenate([_values(pair[i]) for pair in pairs.values()]) for i in (0, 1))
    splits = np.repeat([*pairs], [shape[0] for shape in shapes]).tolist()
    return Pictures(np.ascontiguousarray((x.swapaxes(1, 2) if transposed else x)[:, None]), y.astype(str).tolist(),
                    facts=["EMNIST stores its images transposed; they were turned upright."] * transposed
                    ).in_splits(splits)


def _pairs(folder: Path, files: Sequence[File]) -> tuple[dict[str, tuple[Path, Path]], bool]:
    """The image and label file of each split, training first, and whether the dataset is EMNIST."""
    datasets: dict[str, dict[str, dict[str, Path]]] = {}
    for file in files:
        found = NAME.fullmatch(file[-1])
        assert found
        split, rest = split_of(found["prefix"])
        # torchvision keeps each file packed and unpacked, and Kaggle once more in a folder of the file's name.
        folders = [step for step in file[:-1] if not is_idx(step) and not split_of(step)[0]]
        split = split or next((split_of(step)[0] for step in reversed(file[:-1]) if split_of(step)[0]), "train")
        kinds = datasets.setdefault(name_of((*folders, rest)), {}).setdefault(split, {})
        kinds.setdefault(found["kind"].lower(), folder.joinpath(*file))
    if len(datasets) > 1:
        raise BadInput(f"path = {folder.name!r} contains the idx files of several datasets "
                       f"({', '.join(name or '.' for name in datasets)}). Give a folder with those of one.")
    name, splits = datasets.popitem()
    for kinds in splits.values():
        if len(kinds) < 2:
            (kind, path), = kinds.items()
            raise BadInput(f"{path.name} has no matching file of {'labels' if kind == 'images' else 'images'}. Put "
                           "both into the folder.")
    order = sorted(splits, key=("train", "validation", "test").index)
    return ({split: (splits[split]["images"], splits[split]["labels"]) for split in order},
            name.rpartition("/")[2].lower().startswith("emnist"))


@contextmanager
def _opened(path: Path) -> Iterator[tuple[BufferedIOBase, tuple[int, ...]]]:
    """The file, positioned at its values, and their shape."""
    try:
        with path.open("rb") as raw:
            packed = raw.peek(2)[:2] == b"\x1f\x8b"   # browsers sometimes unpack a download and keep its name
            file = gzip.GzipFile(fileobj=raw) if packed else raw
            start = file.read(4)
            if len(start) < 4 or start[:3] != UNSIGNED_BYTES:
                raise ValueError("it does not have the header of an idx file of unsigned bytes")
            yield file, struct.unpack(f">{start[3]}I", file.read(4 * start[3]))
    except (OSError, EOFError, ValueError, struct.error, zlib.error) as error:
        raise BadInput(f"{path.name} cannot be read ({error}). Download it again.") from None


def _checked_shape(images: Path, labels: Path) -> tuple[int, ...]:
    with _opened(images) as (_, shape):
        pass
    with _opened(labels) as (_, count):
        pass
    if len(shape) != 3 or not all(shape) or count != shape[:1]:
        raise BadInput(f"{images.name} has shape {shape} and {labels.name} has shape {count}, but (n, height, width) "
                       "and (n,) are needed. Give the files of one dataset.")
    return shape


def _values(path: Path) -> np.ndarray:
    with _opened(path) as (file, shape):
        values = file.read(math.prod(shape) + 1)   # reading past the end verifies gzip's checksum
        if len(values) != math.prod(shape):
            raise ValueError(f"its length does not match its shape {shape}")
    return np.frombuffer(values, np.uint8).reshape(shape)
