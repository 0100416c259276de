"""The samples of a stored run, made again from a table that this process has been given.

However an earlier version chose and scaled its features, its run folder has their preparation, and its task has the
kind and the mask of the rows. Applying those repeats no earlier rule, and the fingerprint tells if it is the table.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import product
from pathlib import Path
from typing import Any

from ..parts.task import arrays
from ..parts.task.array_store import Rows
from ..parts.task.frame_task import frame_task
from ..parts.task.objective import Options
from ..readers import splits
from ..readers.frames.plan import Plan, fitted, preparation_of, sorts_of
from ..readers.frames.roles import Request, Roles, roles_of
from ..readers.frames.rows import FrameRows, split_of, training_rows, usable_rows
from ..readers.tables.columns import Column
from ..readers.tables.frame_columns import counts_rows, gaps_of
from ..readers.tables.person_columns import identifies_persons
from ..readers.tables.preparation import Preparation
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
        key = stored.sha256, stored.sha256 in arrays.STORED_PREPARATIONS
        if key not in self._rebuilt:
            with warnings.catch_warnings(action="ignore"):
                self._rebuilt[key] = self._samples_of(stored)
        return self._rebuilt.get(key) is not None

    def _samples_of(self, stored: arrays.Arrays) -> Rows | None:
        preparation = arrays.stored_preparation(stored)
        for read, how in self._readings(preparation):
            with suppress(ValueError, TypeError, LookupError, OSError):  # then it is another table
                table = _with_units_as_text(read(**how), preparation)
                for plan in _plans(table, self._request_for(read, stored), stored, preparation):
                    task = frame_task(plan, stored.title, False, self.options)[0]
                    if arrays.same_data(task, stored.sha256):
                        arrays.PREPARATIONS[stored.sha256] = plan.preparation
                        return arrays.ROWS[stored.sha256]
        return None

    def _readings(self, preparation: Preparation | None) -> Iterator[tuple[Callable[..., Table], dict[str, Any]]]:
        """Each way to load the table, with its arguments."""
        has_files = preparation is None or any("encoding" in file for file in preparation.files)
        is_current = preparation is not None and preparation.lenient
        for read in filter(None, (self.load, self.undivided)):
            if has_files and not is_current:
                yield read, {"as_in_0_10": True}
                yield from ((read, {"as_in_0_10": True, "encoding": each}) for each in decoders_for(preparation))
            yield read, {}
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


def _with_units_as_text(table: Table, preparation: Preparation | None) -> Table:
    """Up to 0.9, a column of values such as "37.6 mm" held categories."""
    texts = {column.name for column in (preparation.columns if preparation else ()) if column.sort == "text"}
    names = [name for file in table.files for name, how in file["formats"].items() if "unit" in how]
    return replace(table, frame=table.with_identifiers(name for name in names if str(name) in texts))


def _plans(table: Table, request: Request, stored: arrays.Arrays, preparation: Preparation | None) -> Iterator[Plan]:
    """A stored task does not say whether its test set was drawn before or after rows were dropped."""
    is_lenient = preparation is not None and preparation.lenient
    roles = roles_of(table, request, finds_persons=is_lenient)
    among = None if roles.sensitive is None else ~gaps_of(table.identifiers(roles.sensitive))
    among = splits.unpacked(stored.used) if stored.used else among
    if preparation:  # only its columns' gaps have dropped rows
        roles = roles._replace(others=[name for name in table.frame if str(name) in preparation.names])
    rows = usable_rows(table, roles if preparation else roles._replace(others=[]), request, among)
    drawn_from = (rows.labelled, rows.used.mask)[: 1 + (rows.labelled != rows.used.mask).any()]
    for labelled, is_0_9 in product(drawn_from, (False,) if preparation else (False, True)):
        split = split_of(roles, rows._replace(labelled=labelled), None)
        split = split._replace(splitting=replace(split.splitting, checks_ids=False))
        if preparation:
            names = {str(name): name for name in roles.others}
            columns = {names[column.name]: column for column in preparation.columns}
        else:  # a spec without its run folder
            columns = _columns_then(table, roles, rows, slice(None) if is_0_9 else training_rows(rows, split), is_0_9)
        rebuilt = replace(preparation_of(table, roles, rows, columns), lenient=is_lenient)
        yield Plan(request, roles, rows, split, rebuilt, table.join)


def _columns_then(table: Table, roles: Roles, rows: FrameRows, trained: Any, keeps_names: bool) -> dict[Any, Column]:
    """Up to 0.10 a time was a feature, and up to 0.9 so were names, fitted on all rows."""
    free = {*roles.others, *getattr(roles.split_by["split_by_time"], "columns", ())}
    if not keeps_names:
        personal = (
            name for name in free if identifies_persons(table.frame[name]) and not counts_rows(table.frame[name])
        )
        free -= {*personal} - {*roles.included}
    others = [name for name in table.frame if name in free]
    return fitted(rows.frame, sorts_of(table, roles._replace(others=others), rows), trained)
