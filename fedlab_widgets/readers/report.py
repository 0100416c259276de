"""What became of somebody's data on the way to a task, in sentences."""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Iterable

PACKAGE = __name__.partition(".")[0]


class Report:
    """Base of the reports on frames and folders: `print(task.report)`."""

    def text(self) -> str:
        """The report in sentences."""
        raise NotImplementedError

    def __str__(self) -> str:
        return self.text()


REPORTS: dict[str, Report] = {}   # of the tasks that this process made, by fingerprint


def as_sentence(note: str) -> str:
    return f"{note[:1].upper()}{note[1:].removesuffix('.')}."


def warn_user(title: str, notes: Iterable[str]) -> None:
    """Warn of each note on a dataset, at the line of the user's code that has called the reader."""
    level, frame = 1, inspect.currentframe()
    while frame and frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] == PACKAGE:
        level, frame = level + 1, frame.f_back
    for note in notes:
        warnings.warn(f"{title}: {note}", stacklevel=level)
