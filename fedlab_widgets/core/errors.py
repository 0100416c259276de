"""What went wrong, in one sentence with the way out."""

from __future__ import annotations

import errno
import re
from traceback import extract_tb
from typing import Any

_CELL = re.compile(r"ipykernel_\d+|<ipython-input")   # the files that IPython makes up for cells


class BadInput(ValueError):
    """An invalid argument, setting or file. The message names the field, its value, what is allowed and the fix.

    Attributes:
        problems: If an experiment was refused, the `Problem`s that were found; the message may name only the first.
    """

    problems: tuple[Any, ...] = ()

    def _render_traceback_(self) -> list[str]:
        """What a notebook prints of it, by IPython's name: the line of the cell and the sentence, without our files."""
        cells = [frame for frame in extract_tb(self.__traceback__) if _CELL.search(frame.filename)]
        return [*(f"line {frame.lineno}: {frame.line}" for frame in cells[-1:]), f"{type(self).__name__}: {self}",
                *getattr(self, "__notes__", ())]


class DiskProblem(OSError):
    """A file cannot be written. The message names the location, the cause and the fix.

    Attributes:
        problem: The message without `kept`, the sentence on what is saved and how to continue.
    """

    def __init__(self, problem: str, kept: str = "") -> None:
        super().__init__(f"{problem}. {kept}" if kept else problem)
        self.problem = problem

    @classmethod
    def of(cls, error: OSError, place: Any, way_out: str) -> DiskProblem:
        full = error.errno in (errno.ENOSPC, getattr(errno, "EDQUOT", None))
        cause = "the disk is full" if full else (error.strerror or str(error))
        return cls(f"{place} cannot be written: {cause}; {way_out}",
                   "Completed rounds are saved, and fedlab resume continues from there")
