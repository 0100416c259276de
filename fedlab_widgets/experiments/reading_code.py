"""The call that reads a task's files again, for exported code."""

from __future__ import annotations

import ast
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ..parts.task.arrays import Arrays
from ..parts.task.origin import READERS, SOURCE, Place, call_with, named_files, origin_of, shown
from ..readers.tables.declared_schema import Schema


class Reading(NamedTuple):
    """A reader and its arguments.

    Attributes:
        reader: The function's name.
        source: Its first argument: a path, or a list or dictionary of paths.
        keywords: Its other arguments.
        absent: The paths that do not exist, as after an upload in the browser.
        is_whole: Whether the call gives exactly the task, which is unknown if another process read it.
    """

    reader: str
    source: Any
    keywords: dict[str, Any]
    absent: list[str]
    is_whole: bool


def reading_of(task: Arrays, paths: Mapping[Place, Path] | None = None) -> Reading | None:
    """How a task was read from files; None if that needs the user's objects, such as a data frame.

    The spec may come from anyone, so only a known reader with literal arguments is accepted.

    Args:
        task: The task.
        paths: Where its files are; by default where this process read them.
    """
    origin = origin_of(task)
    paths = paths or (origin.paths if origin else {})
    try:
        call: Any = ast.parse(call_with(task, paths), mode="eval").body
        reader, (source,) = ast.unparse(call.func), map(ast.literal_eval, call.args)
        keywords = _keywords(call)
    except (SyntaxError, ValueError, TypeError, AttributeError, RecursionError):
        return None
    if reader not in READERS or None in keywords:
        return None
    sources = [shown(path) for (argument, _), path in paths.items() if argument == SOURCE]
    names = sources or [name for (argument, _), name in named_files(task).items() if argument == SOURCE]
    others = [shown(path) for (argument, _), path in paths.items() if argument != SOURCE]
    absent = [name for name in (*names, *others) if not os.path.exists(name)]
    if task.memory_only:
        keywords["keep_rows"] = False
    return Reading(reader, source, keywords, absent, origin is not None and origin.fields == dict(task))


def _keywords(call: Any) -> dict[str, Any]:
    """Each is a literal, or a schema of literals."""

    def value_of(node: Any) -> Any:
        is_schema = isinstance(node, ast.Call) and ast.unparse(node.func) == "fl.Schema"
        return Schema(**_keywords(node)) if is_schema else ast.literal_eval(node)

    return {keyword.arg: value_of(keyword.value) for keyword in call.keywords}
