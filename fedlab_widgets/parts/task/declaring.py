"""Reads the table of a task again, with a schema."""

from __future__ import annotations

import ast
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import finalize

from ...core.errors import BadInput
from ...core.spec.spec_text import non_default_fields
from ...readers.tables.declared_schema import Schema
from ...readers.tables.table import Table
from .arrays import Arrays, has_rows, rows_of, same_data
from .declared_frame import STATED, UNDECLARED, declared_task
from .origin import origin_of, with_origin

REPLACED = (*STATED, *UNDECLARED, "schema")  # the reader's arguments whose place a new schema takes


class _Source(NamedTuple):
    """How to load a table, the reader's arguments, and the fields of the task that they gave."""

    load: Callable[[], Table]
    choices: Mapping[str, Any]
    fields: dict[str, Any]


_SOURCES: dict[str, _Source] = {}  # by fingerprint, for as long as the samples are in memory


def remember_table(task: Arrays, load: Callable[[], Table], choices: Mapping[str, Any]) -> None:
    """Note where a task has just been read from."""
    if task.sha256 not in _SOURCES:
        finalize(rows_of(task), _SOURCES.pop, task.sha256, None).atexit = False
    _SOURCES[task.sha256] = _Source(load, choices, dict(task))


def has_table(task: Arrays) -> bool:
    """Whether this process has read the task's table."""
    return task.sha256 in _SOURCES


def with_schema(task: Arrays, schema: Schema) -> Arrays:
    """The task of the same table and arguments under a schema. It needs `has_table`, and raises as the reader does."""
    source = _SOURCES[task.sha256]
    declared = _read(source, schema).model_copy(update={"made_by": reader_call(task, schema_call(schema))})
    if origin := origin_of(task):
        with_origin(declared, origin.paths)
    edits = {name: value for name, value in task if name != "made_by" and value != source.fields[name]}
    return declared.model_copy(update=edits)


def with_samples(task: Any) -> Any:
    """A stored task of `with_schema`, with its samples if this process has read their table without that schema."""
    if not isinstance(task, Arrays) or has_rows(task) or (schema := given_schema(task)) is None:
        return task
    for source in [each for each in _SOURCES.copy().values() if each.fields["title"] == task.title]:
        with suppress(BadInput):  # it is another table of that name
            if same_data(_read(source, schema), task.sha256):
                return task.model_copy()
    return task


def given_schema(task: Arrays) -> Schema | None:
    """The schema in the call that made a task, if there is one."""
    try:
        call: Any = ast.parse(task.reader_arguments["schema"], mode="eval").body
        return Schema(**{keyword.arg: ast.literal_eval(keyword.value) for keyword in call.keywords})
    except (KeyError, AttributeError, TypeError, ValueError):  # the spec may come from anyone
        return None


def schema_call(schema: Schema) -> str:
    """A schema as code on one line."""
    return f"fl.Schema({', '.join(f'{name}={value!r}' for name, value in non_default_fields(schema))})"


def reader_call(task: Arrays, schema: str) -> str:
    """The call that made a task, with this code as its schema."""
    call: Any = ast.parse(task.made_by, mode="eval").body
    kept = [f"{name}={value}" for name, value in task.reader_arguments.items() if name not in REPLACED]
    return f"{ast.unparse(call.func)}({', '.join([*map(ast.unparse, call.args), f'schema={schema}', *kept])})"


def _read(source: _Source, schema: Schema) -> Arrays:
    choices = {name: value for name, value in source.choices.items() if name not in REPLACED}
    return declared_task(source.load, choices | {"schema": schema}, source.fields["title"], source.fields["keep_rows"])
