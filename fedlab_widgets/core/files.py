"""Files that are replaced whole: whatever happens, there is the old one or the new one."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import BinaryIO

PATIENCE = 3.0   # seconds to wait for another program to let go of a file


def patiently[T](action: Callable[[], T], seconds: float | None = None) -> T:
    """Do something with a file, and on Windows try again while a virus scanner, a backup or a reader holds it open."""
    until = time.monotonic() + (PATIENCE if seconds is None else seconds)
    while True:
        try:
            return action()
        except PermissionError:
            if os.name != "nt" or time.monotonic() > until:
                raise
            time.sleep(0.05)


def write_whole(path: Path, content: Iterable[bytes | memoryview], mode: int = 0o666) -> None:
    """Create or replace a file atomically. A link is replaced, never written through. Raises OSError."""
    draft = path.with_name(f"{path.name}.part")
    try:
        write_new(draft, content, mode)
        put_in_place(draft, path)
    except BaseException:
        with suppress(OSError):
            draft.unlink()   # on a full disk, half a checkpoint takes the space that events need
        raise


def write_new(path: Path, content: Iterable[bytes | memoryview], mode: int = 0o666) -> None:
    """Write a new file in place of any file or link of that name, and flush it to disk. Raises OSError."""
    path.unlink(missing_ok=True)
    with open(path, "xb", opener=lambda name, flags: os.open(name, flags, mode)) as file:
        file.writelines(content)
        settle(file)


def settle(file: BinaryIO) -> None:
    """Return once what was written is on the disk itself."""
    file.flush()
    if sys.platform == "darwin":   # os.fsync leaves it in the drive's own memory there
        import fcntl

        try:
            fcntl.fcntl(file.fileno(), fcntl.F_FULLFSYNC)
            return
        except OSError:   # a disk that does not know it, as one on a network
            pass
    os.fsync(file.fileno())


def put_in_place(draft: Path, path: Path) -> None:
    """Let the draft take the place of a file, in one step, and for good. Raises OSError."""
    patiently(lambda: os.replace(draft, path))
    if os.name == "posix":   # the folder's own entry
        with suppress(OSError):   # some file systems know no such thing, and a drop box may not be read
            folder = os.open(path.parent, os.O_RDONLY)
            try:
                os.fsync(folder)
            finally:
                os.close(folder)
