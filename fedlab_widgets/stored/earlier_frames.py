"""The samples of a stored run, made again from a table that this process has been given.

However an earlier version chose and scaled its features, its run folder has their schema, and its task has the kind and
the mask of the rows. Applying those repeats no earlier rule, and the fingerprint tells whether the table is the one.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from ..parts.task import arrays
from ..parts.task.array_store import Rows
from ..parts.task.frame_features import column_kinds, feature_kinds, reading_schema
from ..parts.task.frame_plan import Layout
from ..parts.task.frame_roles import Request, roles_of
from ..parts.task.frame_rows import usable_rows
from ..parts.task.frame_samples import frame_task
from ..parts.task.frame_split import split_of
from ..parts.task.objective import Options
from ..readers import splits
from ..readers.tables.frame_columns import gaps_of, learnt_of
from ..readers.tables.table import Table
from . import earlier_tables
from .earlier_encoding import decoders_for


@dataclass(eq=False)
class GivenTable:
    """A call of a reader. Apart from the `request` and its `options`, the fields are the arguments of `from_table`."""

    name: str
    request: Request
    options: Options
    load: Callable[..., Table]
    undivided: Callable[..., Table] | None
    earlier: Callable[[], Table] | None
    reading: Mapping[str, Any]
    _rebuilt: dict[tuple[str, bool], Rows | None] = field(default_factory=dict)

    def rebuilds(self, stored: arrays.Arrays) -> bool:
        """Whether the table gives the samples of a stored task. They then live as long as this object."""
        key = stored.sha256, stored.sha256 in arrays.STORED_SCHEMAS
        if key not in self._rebuilt:
            with warnings.catch_warnings(action="ignore"):
                self._rebuilt[key] = self._samples_of(stored)
        return self._rebuilt.get(key) is not None

    def _samples_of(self, stored: arrays.Arrays) -> Rows | None:
        stored_schema = arrays.STORED_SCHEMAS.get(stored.sha256, dict)() or {}
        for read, decoding in self._readings(stored_schema):
            with suppress(ValueError, TypeError, LookupError, OSError):  # then it is another table
                table = _with_units_as_text(read(**decoding), stored_schema)
                for layout, schema in _layouts(table, self._request_for(read, stored), stored):
                    task = frame_task(layout, schema, stored.title, False, self.options)[0]
                    if arrays.same_data(task, stored.sha256):
                        arrays.SCHEMAS[stored.sha256] = schema
                        return arrays.ROWS[stored.sha256]
        return None

    def _readings(self, schema: Mapping[str, Any]) -> Iterator[tuple[Callable[..., Table], dict[str, Any]]]:
        """Each way to load the table, with its arguments."""
        has_files = any("encoding" in file for file in schema.get("files", ()))
        for read in filter(None, (self.load, self.undivided)):
            yield read, {}
            yield from ((read, {"encoding": each}) for each in decoders_for(schema) if has_files)
        if self.earlier:
            yield self.earlier, {}

    def _request_for(self, read: Callable[[], Table], stored: arrays.Arrays) -> Request:
        """Up to 0.9 nothing marked a validation set, and up to 0.5 nothing marked a test set."""
        test, validation = self.request.test, self.request.validation
        if read is not self.load and test is None:
            test = splits.TEST_SHARE
        elif read is self.earlier and isinstance(test, (str, os.PathLike)):
            test = earlier_tables.of_file(Path(test), **self.reading).frame
        validation = 0 if splits.is_share(validation) else validation
        return self.request._replace(kind=stored.kind, test=test, validation=validation)


def _with_units_as_text(table: Table, schema: Mapping[str, Any]) -> Table:
    """Up to 0.9, a column of values such as "37.6 mm" held categories."""
    texts = {column["name"] for column in schema.get("columns", ()) if column["sort"] == "text"}
    names = [name for file in table.files for name, how in file["formats"].items() if "unit" in how]
    return replace(table, frame=table.with_identifiers(name for name in names if str(name) in texts))


def _layouts(table: Table, request: Request, stored: arrays.Arrays) -> Iterator[tuple[Layout, dict[str, Any]]]:
    """A stored task does not say whether its test set was drawn before or after rows were dropped."""
    roles = roles_of(table, request)
    among = None if roles.sensitive is None else ~gaps_of(table.identifiers(roles.sensitive))
    rows = usable_rows(table, roles, request, splits.unpacked(stored.used) if stored.used else among)
    if schema := arrays.STORED_SCHEMAS.get(stored.sha256, dict)():
        columns = schema["columns"]
    else:  # a spec without its run folder; 0.9 fitted all columns without a role on all rows
        free = [name for name in table.frame if name in (*roles.others, *roles.personal)]
        kinds = feature_kinds(column_kinds(table, roles._replace(others=free, personal=[]), rows), roles, rows)
        columns = [learnt_of(rows.frame[name], kind) for name, kind in kinds.items()]
    names = {column["name"] for column in columns}
    reading = reading_schema(table, roles, rows, [name for name in table.frame if str(name) in names])
    for drawn_from in (rows.labelled, rows.used.mask)[: 1 + (rows.labelled != rows.used.mask).any()]:
        split = split_of(roles, rows._replace(labelled=drawn_from), None)
        split = split._replace(splitting=replace(split.splitting, checks_ids=False))
        layout = Layout(request, roles, rows, split, reading, table.join)
        yield layout, layout.schema(columns)
