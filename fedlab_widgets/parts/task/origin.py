"""Where this process read a task's files. A spec names them without folders, since it may be shared."""

from __future__ import annotations

import ast
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ...core.identifiers import spell
from .array_store import ROWS
from .arrays import Arrays

READERS = ("fl.from_file", "fl.from_folder", "fl.from_interactions")
SOURCE = "source"  # stands for a reader's first argument
Place = tuple[str, int | str | None]  # an argument, and the index or key within it if it holds several files


class Origin(NamedTuple):
    """The fields of a task as it was read, and the absolute path of each file or folder."""

    fields: dict[str, Any]
    paths: dict[Place, Path]


_ORIGINS: dict[tuple[str, str], Origin] = {}  # holds no task, which would keep its samples in memory


def read_from[Task: Arrays](task: Task, source: Any, **others: Any) -> Task:
    """Note which of a reader's arguments are files or folders, and return its task."""
    given = places({SOURCE: source, **others})
    paths = {place: Path(os.path.abspath(os.path.expanduser(path))) for place, path in given.items()}
    return with_origin(task, {place: path for place, path in paths.items() if os.path.exists(path)})


def with_origin[Task: Arrays](task: Task, paths: dict[Place, Path]) -> Task:
    """Note where a task was read, and return it."""
    _ORIGINS[task.sha256, task.made_by] = ROWS[task.sha256].origin = Origin(dict(task), paths)
    return task


def origin_of(task: Arrays) -> Origin | None:
    """What was noted for a task, or else for its rows; None if this process has not read them from files."""
    rows = ROWS.get(task.sha256)
    return _ORIGINS.get((task.sha256, task.made_by)) or (None if rows is None else rows.origin)


def places(arguments: Mapping[str, Any]) -> dict[Place, Any]:
    """The paths among arguments. A list or dict counts if it holds nothing else."""
    found: dict[Place, Any] = {}
    for argument, given in arguments.items():
        entries: dict[Any, Any] = {None: given}
        if isinstance(given, Mapping):
            entries = {spell(key): each for key, each in given.items()}
        elif isinstance(given, (list, tuple)):
            entries = dict(enumerate(given))
        if all(isinstance(each, (str, os.PathLike)) for each in entries.values()):
            found |= {(argument, key): each for key, each in entries.items()}
    return found


def named_files(task: Arrays) -> dict[Place, str]:
    """The names that a task's spec has where its reader takes files."""
    named: dict[Place, str] = {}
    if call := _call(task):
        nodes = {SOURCE: call.args[0]} | {each.arg: each.value for each in call.keywords}
        for argument in nodes.keys() & {SOURCE, "test", "validation", "table"}:
            try:
                named |= places({str(argument): ast.literal_eval(nodes[argument])})
            except (ValueError, TypeError):  # an object of the user's
                continue
    return named


def call_with(task: Arrays, paths: Mapping[Place, Path | None]) -> str:
    """The call that made a task, with these paths as seen from the working folder, and `...` for None."""
    if not paths or not (call := _call(task)):
        return task.made_by

    def written(argument: str | None, named: ast.expr) -> ast.expr:
        given = {key: ... if path is None else shown(path) for (of, key), path in paths.items() if of == argument}
        if not given:
            return named
        if None in given:
            return ast.Constant(given[None])
        values: list[ast.expr] = [*map(ast.Constant, given.values())]
        is_list = all(isinstance(key, int) for key in given)
        return ast.List(values) if is_list else ast.Dict([*map(ast.Constant, given)], values)

    call.args[0] = written(SOURCE, call.args[0])
    for keyword in call.keywords:
        keyword.value = written(keyword.arg, keyword.value)
    return ast.unparse(call)


def shown(path: Path) -> str:
    """A path as the user would type it."""
    return (path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path).as_posix()


def _call(task: Arrays) -> ast.Call | None:
    """The call that made a task, if its reader takes files."""
    try:
        call = ast.parse(task.made_by, mode="eval").body
    except (SyntaxError, ValueError, RecursionError):  # it describes a call that had only objects
        return None
    return call if isinstance(call, ast.Call) and call.args and ast.unparse(call.func) in READERS else None
