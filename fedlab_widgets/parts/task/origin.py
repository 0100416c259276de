"""Where this process read a task's files. A spec names them without folders, since it may be shared."""

from __future__ import annotations

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

from ...readers import splits
from .arrays import Arrays


class Origin(NamedTuple):
    """The fields of a task as it was read, and the absolute path of each file or folder by its name."""

    fields: dict[str, Any]
    paths: dict[str, Path]


_ORIGINS: dict[tuple[str, str], Origin] = {}   # holds no task, which would keep its samples in memory


def read_from[Task: Arrays](task: Task, *sources: Any) -> Task:
    """Note the sources of a task, and return it. Each is a path, a collection of paths, or something else to ignore."""
    found = [each for source in sources for each in splits.entries(source)]
    _ORIGINS[task.sha256, task.made_by] = Origin(dict(task), _by_name(found))
    return task


def origin_of(task: Arrays) -> Origin | None:
    """What `read_from` noted for a task; None if another process read it."""
    return _ORIGINS.get((task.sha256, task.made_by))


def _by_name(sources: Iterable[Any]) -> dict[str, Path]:
    paths = {Path(os.path.abspath(os.path.expanduser(each))) for each in sources if isinstance(each, (str, Path))}
    names = [path.name for path in paths]
    return {path.name: path for path in paths if names.count(path.name) == 1}
