"""Exclusive access to run folders: creating one that nobody else gets, and locking one while it is written."""

from __future__ import annotations

import itertools
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from filelock import FileLock, Timeout

from ...core.errors import BadInput, DiskProblem

WRITER, ABOUT_WRITER = ".writer.lock", ".about.lock"
WAIT = 2.0   # seconds; `has_writer` in another process holds the lock for a moment


def new_folder(path: Path, numbered: bool = False) -> Path:
    """Create an empty folder. Of several simultaneous callers, exactly one gets each name.

    Args:
        path: The folder to create.
        numbered: If the name is taken, append -2, -3, ... instead of raising BadInput.

    Returns:
        The folder that was created. Example: `new_folder(Path("runs/first"), numbered=True)`.
    """
    for number in itertools.count(1):
        folder = path if number == 1 else path.with_name(f"{path.name}-{number}")
        try:
            folder.mkdir(parents=True)
            break
        except OSError as error:
            if not os.path.lexists(folder):
                raise DiskProblem.of(error, folder, "free up space or choose another folder with out=") from None
            if not numbered:
                raise BadInput(f"out = {str(path)!r} already exists, and runs are never overwritten; choose another "
                               "folder, or continue that run with fedlab resume") from None
    return folder


@contextmanager
def locked(file: Path) -> Iterator[None]:
    """Hold a lock that the operating system releases if this process is killed. Raises BadInput and OSError."""
    if _is_no_lock(file):
        file.unlink()
    lock = FileLock(file, timeout=WAIT, thread_local=False)   # a generator may be closed from another thread
    try:
        lock.acquire()
    except Timeout:
        raise BadInput(f"{file.parent} is being written by another process or cell, and a run has only one writer; "
                       "stop it there or wait until it ends") from None
    try:
        yield
    finally:
        # Before the release: filelock discards a lock that it gets on an unlinked file, and tries again.
        with suppress(OSError):
            file.unlink()
        lock.release()


def _is_no_lock(file: Path) -> bool:
    """Whether something else has the lock's name. Older versions of filelock would empty a hard-linked file."""
    try:
        status = file.lstat()
    except FileNotFoundError:
        return False
    return not stat.S_ISREG(status.st_mode) or status.st_nlink > 1 and status.st_size > 0


def has_writer(folder: Path) -> bool | None:
    """True while the run is being written, False if its writer was killed, None if there is no lock to tell by."""
    file = folder / WRITER
    try:
        if _is_no_lock(file) or not file.exists():
            return None
        with FileLock(file, timeout=0, preserve_lock_file=True):   # else Windows deletes the sign of a killed writer
            return False
    except Timeout:
        return True
    except OSError:   # read-only, or another user's
        return None
