"""The call that reads a task's files again, for exported code."""

from __future__ import annotations

import ast
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ..parts.task.arrays import Arrays
from ..parts.task.origin import origin_of
from ..readers.tables.declared_schema import Schema

READERS = ("fl.from_file", "fl.from_folder", "fl.from_interactions")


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


def reading_of(task: Arrays, paths: Mapping[str, Path] | None = None) -> Reading | None:
    """How a task was read from files; None if that needs the user's objects, such as a data frame.

    The spec may come from anyone, so only a known reader with literal arguments is accepted.

    Args:
        task: The task.
        paths: Where the files of each name are; by default where this process read them.
    """
    try:
        call: Any = ast.parse(task.made_by, mode="eval").body
        reader, (source,) = ast.unparse(call.func), map(ast.literal_eval, call.args)
        keywords = _keywords(call)
    except (SyntaxError, ValueError, TypeError, AttributeError, RecursionError):
        return None
    if reader not in READERS or None in keywords:
        return None
    origin, absent = origin_of(task), []
    known = paths or (origin.paths if origin else {})

    def located(name: Any) -> Any:
        if isinstance(name, list):
            return [*map(located, name)]
        if isinstance(name, dict):
            return {client: located(each) for client, each in name.items()}
        path = known.get(name)
        if path is not None:
            name = (path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path).as_posix()
        if not _exists(name):
            absent.append(str(name))
        return name

    source = located(source)
    if task.memory_only:
        keywords["keep_rows"] = False
    for argument in ("test", "validation", "table"):
        if isinstance(keywords.get(argument), str) and keywords[argument] in known:
            keywords[argument] = located(keywords[argument])
    return Reading(reader, source, keywords, absent, origin is not None and origin.fields == dict(task))


def _keywords(call: Any) -> dict[str, Any]:
    """Each is a literal, or a schema of literals."""

    def value_of(node: Any) -> Any:
        is_schema = isinstance(node, ast.Call) and ast.unparse(node.func) == "fl.Schema"
        return Schema(**_keywords(node)) if is_schema else ast.literal_eval(node)

    return {keyword.arg: value_of(keyword.value) for keyword in call.keywords}


def _exists(name: Any) -> bool:
    try:
        return Path(name).exists()
    except (OSError, TypeError):
        return False
