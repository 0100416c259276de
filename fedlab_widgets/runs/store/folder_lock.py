"""Exclusive access to run folders: creating a whole one that nobody else gets, and locking one while it is written."""

from __future__ import annotations

import errno
import itertools
import os
import platform
import secrets
import shutil
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from filelock import FileLock, Timeout

from ...core.errors import BadInput, DiskProblem
from ...core.files import put_in_place, write_whole
from .private_folder import OWNER_ONLY, ignore_in_git, make_folder

WRITER, ABOUT_WRITER = ".writer.lock", ".about.lock"
WAIT = 2.0   # seconds; `has_writer` in another process holds the lock for a moment
STALE_PAUSES = (0.0, 0.1, 0.5, 2.0)   # seconds before each further attempt


def new_folder(path: Path, numbered: bool = False, fill: Callable[[Path], object] | None = None,
               private: bool = False) -> Path:
    """`whole_folder` for a run or sweep. Raises BadInput if the name is taken, and DiskProblem."""
    try:
        return whole_folder(path, numbered, fill, private)
    except OSError as error:
        if not numbered and os.path.lexists(path):
            raise BadInput(f"out = {str(path)!r} already exists, and runs are never overwritten; choose another "
                           "folder") from None
        cause = error.__context__ if isinstance(error, DiskProblem) else None   # its own message names the draft
        raise DiskProblem.of(cause if isinstance(cause, OSError) else error, path,
                             "free up space or choose another folder with out=") from None


def whole_folder(path: Path, numbered: bool = False, fill: Callable[[Path], object] | None = None,
                 private: bool = False) -> Path:
    """Create a folder that appears complete or not at all. Of simultaneous callers, exactly one gets each name.

    Args:
        path: The folder to create.
        numbered: If the name is taken, append -2, -3, ... instead of raising OSError.
        fill: Writes the content into the hidden folder that it is given, and leaves no file open.
        private: As in `make_folder`.

    Returns:
        The folder that was created. Example: `whole_folder(Path("model"), fill=lambda draft: (draft / "a").touch())`.
    """
    if not numbered and os.path.lexists(path):
        raise FileExistsError(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    prefix = f".draft-{platform.node()[:16]}-"   # a network drive may not show the locks of other machines
    for lock in path.parent.glob(f"{prefix}*.lock"):   # remove what killed processes have left
        with suppress(BadInput, OSError), locked(lock, wait=0):
            shutil.rmtree(lock.with_suffix(".part"))
    draft = path.parent / f"{prefix}{secrets.token_hex(6)}.part"
    # The lock is outside the draft, because Windows renames no folder that holds an open file.
    with locked(draft.with_suffix(".lock"), wait=60), ExitStack() as undo:
        undo.callback(shutil.rmtree, draft, ignore_errors=True)
        make_folder(draft, private)
        if fill:
            fill(draft)
        for number in itertools.count(1):
            folder = path if number == 1 else path.with_name(f"{path.name}-{number}")
            try:
                if (fill or private) and not os.path.lexists(folder):   # a rename may replace an empty folder
                    put_in_place(draft, folder)
                else:
                    folder.mkdir()
                break
            except OSError:
                if not (numbered and os.path.lexists(folder)):
                    raise
    return folder


def despite_stale_handles[Result](action: Callable[[], Result]) -> Result:
    """Repeat an action while NFS reports that another machine has replaced its file. Opening it again finds the new."""
    for pause in STALE_PAUSES:
        try:
            return action()
        except OSError as error:
            if error.errno != errno.ESTALE:
                raise
        time.sleep(pause)
    return action()


@contextmanager
def locked(file: Path, wait: float | None = None, keep: bool = False) -> Iterator[None]:
    """Hold a lock that the operating system releases if this process is killed. Raises BadInput and OSError.

    With `keep`, the file stays: on NFS, unlinking a lock that other machines wait for can give it two holders.
    """
    if despite_stale_handles(lambda: _is_no_lock(file)):
        file.unlink()
    # Not local to the thread, because another one may close a generator.
    lock = FileLock(file, WAIT if wait is None else wait, thread_local=False, preserve_lock_file=keep)
    try:
        despite_stale_handles(lock.acquire)
    except Timeout:
        raise BadInput(f"{file.parent} is being written by another process or cell, and a run has only one writer; "
                       "stop it there or wait until it ends") from None
    try:
        yield
    finally:
        # Before the release: filelock discards a lock that it gets on an unlinked file, and tries again.
        if not keep:
            with suppress(OSError):
                file.unlink()
        try:
            lock.release()
        except OSError as error:
            if error.errno != errno.ESTALE:   # the lock has gone with its file
                raise


def taking_turns(path: Path, wait: bool = True) -> ExitStack:
    """Lock a path among a sweep's processes until the result is closed. Raises BadInput if busy, and DiskProblem."""
    with ExitStack() as stack, writing_to(path.parent):
        path.parent.mkdir(parents=True, exist_ok=True)
        stack.enter_context(locked(path.with_name(f".{path.name}.lock"), -1 if wait else 0, keep=True))
        return stack.pop_all()


def write_shared(file: Path, content: bytes, private: bool = False) -> None:
    """Replace a file that several processes write, unless it has this content. Raises DiskProblem."""
    with suppress(OSError):
        if file.read_bytes() == content:
            return
    with taking_turns(file), writing_to(file):
        if private:
            ignore_in_git(file)
        write_whole(file, [content], OWNER_ONLY if private else 0o666)


@contextmanager
def writing_to(place: Path) -> Iterator[None]:
    """Turn an OSError into a DiskProblem about this file or folder."""
    try:
        yield
    except OSError as error:
        denied = isinstance(error, PermissionError)
        fix = "check its permissions, close programs that have its files open," if denied else "free up space"
        raise DiskProblem.of(error, place, f"{fix} or choose another folder with out=") from None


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
