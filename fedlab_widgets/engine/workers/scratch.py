"""A worker's temporary folder. It holds copies of checkpoints, so it must not outlast a killed job."""

from __future__ import annotations

import shutil
import tempfile
from contextlib import suppress
from pathlib import Path

from filelock import FileLock

PREFIX = "fedlab-worker-"
LOCK = ".lock"
LOCKED = ".locked"  # written once the lock is held, so that a folder is not deleted while it is being created


class Scratch:
    """A new folder, locked for as long as this process lives. Creating one deletes those of dead processes."""

    def __init__(self) -> None:
        _delete_abandoned()
        self._folder = tempfile.TemporaryDirectory(prefix=PREFIX, ignore_cleanup_errors=True)
        self.name = self._folder.name
        self._lock = FileLock(Path(self.name, LOCK), timeout=0, thread_local=False)
        with suppress(OSError):  # without the mark, no other process deletes it
            self._lock.acquire()
            Path(self.name, LOCKED).touch()

    def cleanup(self) -> None:
        """Delete the folder."""
        self._lock.release()
        self._folder.cleanup()


def _delete_abandoned() -> None:
    for mark in Path(tempfile.gettempdir()).glob(f"{PREFIX}*/{LOCKED}"):
        with suppress(OSError):  # such as the timeout, if its process lives
            with FileLock(mark.with_name(LOCK), timeout=0):
                pass
            shutil.rmtree(mark.parent, ignore_errors=True)
