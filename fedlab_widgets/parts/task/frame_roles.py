"""Which column of a frame is what."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import columns_in
from ...readers import splits
from ...readers.samples.sample_keys import is_given
from ...readers.samples.splitting import Splitting
from ...readers.tables import client_tables, role_columns
from ...readers.tables.frame_columns import counts_rows
from ...readers.tables.person_columns import identifies_persons
from ...readers.tables.role_columns import column_named
from ...readers.tables.split_column import split_column, validation_column
from ...readers.tables.table import Table

SPLIT_BY = ("split_by_time", "split_by_id")


class Request(NamedTuple):
    """The arguments of `from_frame` that decide what becomes of the rows and columns."""

    outcome: Any = None
    favourable: Any = None
    sensitive: Any = None
    client: Any = None
    exclude: Sequence[Any] = ()
    include: Sequence[Any] = ()
    missing: str = "category"
    withhold: bool = True
    kind: str | None = None
    scale_targets: bool | None = None
    unlabelled: Any = None
    test: Any = None
    validation: Any = Splitting.validation
    split_by_time: Any = None
    split_by_id: Any = None


class HeldOut(NamedTuple):
    """What the arguments, or else the table's own names and marks, say about the test and validation sets.

    Attributes:
        test: A fraction or None, a mask of the table's rows, or frames and files.
        validated: The mask of the table's rows that are the validation set, if they are.
        columns: Those that mark either set.
    """

    test: Any
    validated: np.ndarray | None
    columns: set[Any]
    notes: list[str]


class Roles(NamedTuple):
    """The columns of a table by name. None stands for a role that no column has.

    Attributes:
        split_by: `split_by_time` and `split_by_id`, each as a frame of all rows' values, or True, False or None.
        others: The columns that may become features.
        included: Those of them that the user insists on.
        personal: The columns that are left out because they identify persons.
    """

    outcomes: list[Any]
    sensitive: Any
    client: Any
    split_by: dict[str, Any]
    held_out: HeldOut
    others: list[Any]
    included: list[Any]
    personal: list[Any]

    @property
    def named(self) -> dict[str, Any]:
        """The first outcome, the sensitive column and the client column by role, as far as there are any."""
        names = {"outcome": next(iter(self.outcomes), None), "sensitive": self.sensitive, "client": self.client}
        return {role: name for role, name in names.items() if name is not None}


def roles_of(table: Table, request: Request) -> Roles:
    """Raises BadInput for a column that does not exist, or that has two roles."""
    excluded, included = _columns(table, "exclude", request.exclude), _columns(table, "include", request.include)
    outcomes = role_columns.target_columns(table, "outcome", request.outcome)
    sensitive = role_columns.group_column(table, "sensitive", request.sensitive)
    client = _client_column(table, request.client, excluded)
    for role, name in (("sensitive", sensitive), ("client", client)):
        if {*outcomes} & {*columns_in(name)}:
            raise BadInput(f"{role} = {name!r} is also the outcome; choose another column, or none")
    split_by = _split_values(table, request)
    held_out = _held_out(table, request, (*outcomes, *columns_in(sensitive)), client)

    taken = {*outcomes, client, table.client, *excluded, *held_out.columns}
    taken |= {*getattr(split_by["split_by_id"], "columns", ()), table.join and table.join.id}
    taken |= {*columns_in(sensitive)} if request.withhold else set()
    others, personal = _free_columns(table, taken, included)
    if client in held_out.columns and all(map(splits.is_split, table.frame[client].dropna().unique())):
        client = None
    return Roles(outcomes, sensitive, client, split_by, held_out, others, included, personal)


def tables_in(test: Any) -> list[Any]:
    """The frames and files that `test=` or `validation=` names; none if it is a fraction or a mask."""
    if isinstance(test, (str, os.PathLike)) and client_tables.is_several(test):
        return client_tables.tables_in(Path(test).expanduser(), as_earlier=True)[0]
    given = splits.entries(test)
    tables = all(hasattr(each, "columns") or isinstance(each, (str, bytes, os.PathLike)) for each in given)
    return given if tables else []


def personal_columns(table: Table) -> Iterator[Any]:
    """The columns that identify persons, apart from those that merely number the rows."""
    for name, column in table.frame.items():
        if identifies_persons(column) and not (name in table.row_numbers or counts_rows(column)):
            yield name


def _columns(table: Table, argument: str, names: Sequence[Any]) -> list[Any]:
    return [column_named(table, argument, name) for name in ([names] if isinstance(names, str) else names)]


def _client_column(table: Table, given: Any, excluded: Sequence[Any]) -> Any:
    if given is not None:
        return column_named(table, "client", given)
    return None if table.client in excluded else table.client


def _split_values(table: Table, request: Request) -> dict[str, Any]:
    """Both arguments with their values. Joined tables whose IDs repeat are split by these."""
    by = {key: role_columns.split_values(table, key, getattr(request, key)) for key in SPLIT_BY}
    is_open = by["split_by_id"] is None and not is_given(by["split_by_time"])
    if table.join and is_open and table.join.keys.dropna().duplicated().any():
        by["split_by_id"] = table.join.keys.to_frame(table.join.id)
    return by


def _held_out(table: Table, request: Request, taken: Sequence[Any], client: Any) -> HeldOut:
    test = request.test
    if test is None and table.tests:
        test = [*table.tests.values()] if table.join and len(table.tests) > 1 else table.tests
    masks = {"test": test, "validation": request.validation}
    for argument, given in masks.items():
        if not splits.is_share(given) and not tables_in(given):
            masks[argument] = splits.mask_of(given, len(table.frame), "a frame, ", argument)
    test, validation = masks.values()
    marking, validated, notes = validation_column(table, taken, test, validation, client)
    testing, tested, test_notes = split_column(table, taken, test, client, validated)
    test = test if tested is None else tested
    if isinstance(test, np.ndarray) and validated is not None:
        splits.check_disjoint(test, validated)
    return HeldOut(test, validated, {marking, testing} - {None}, [*test_notes, *notes])


def _free_columns(table: Table, taken: set[Any], included: Sequence[Any]) -> tuple[list[Any], list[Any]]:
    """The columns without a role: those that may become features, and those that identify persons."""
    if twice := [name for name in included if name in taken]:
        raise BadInput(
            f"include names {twice[0]!r}, which is excluded or has a role, such as the outcome, the client or "
            "the ID, so it cannot be a feature; name it only once"
        )
    personal = [name for name in personal_columns(table) if name not in {*taken, *included}]
    return [name for name in table.frame.columns if name not in taken and name not in personal], personal
