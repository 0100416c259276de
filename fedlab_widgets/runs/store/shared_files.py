"""Large files that runs have in common are hard links to one copy, so each folder is still complete on its own."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from ...core.files import write_new, write_whole

MANIFEST = "sweep.json"  # in the folder of a sweep
BLOCK = 2**20  # bytes that are compared at a time
Content = Callable[[], Iterable[bytes | memoryview]]


def write_once(file: Path, content: Content, near: Path) -> None:
    """Create a file as a link to an equal one under or beside the folder `near`, or else write it. Raises OSError."""
    write_new(file, [])  # to learn the owner and permissions that a copy would get
    ours = file.stat()
    file.unlink()
    for twin in _namesakes(file.name, near):
        with suppress(OSError):  # no links here, too many of them, or a file just deleted
            theirs = twin.lstat()  # not a symbolic link, nor a file with other permissions or another owner
            if (theirs.st_mode, theirs.st_uid) == (ours.st_mode, ours.st_uid) and _holds(twin, content()):
                return os.link(twin, file)
    write_whole(file, content())


def _namesakes(name: str, near: Path) -> Iterator[Path]:
    """The parent may be a whole home folder, so only the runs and sweeps directly in it are searched."""
    yield from _below(near, name)
    with suppress(OSError):  # a folder that cannot be listed, or that another process has just renamed
        yield from near.parent.glob(f"*/{name}")
        yield from near.parent.glob(f"*/seed-*/{name}")
        for manifest in near.parent.glob(f"*/{MANIFEST}"):
            yield from _below(manifest.parent, name)


def _below(root: Path, name: str) -> Iterator[Path]:
    return (Path(folder, name) for folder, _, names in os.walk(root) if name in names)


def _holds(file: Path, content: Iterable[bytes | memoryview]) -> bool:
    """A file of tensors begins with their digest, so another one is told at once. The rest may be damaged."""
    blocks = (piece[at : at + BLOCK] for piece in content for at in range(0, len(piece), BLOCK))
    with file.open("rb") as stream:
        return all(stream.read(len(block)) == bytes(block) for block in blocks) and not stream.read(1)
