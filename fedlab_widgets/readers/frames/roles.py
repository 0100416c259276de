"""Which column of a frame is what."""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import columns_in
from ...core.text import listed
from .. import splits
from ..samples.sample_keys import is_given
from ..samples.splitting import Splitting
from ..tables import client_tables, role_columns
from ..tables.frame_columns import counts_rows
from ..tables.person_columns import belongs_to_persons, identifies_persons, repeated_ids
from ..tables.preparation import Preparation, find_columns
from ..tables.role_columns import column_named
from ..tables.split_column import split_column, validation_column
from ..tables.table import Table

SPLIT_BY = ("split_by_time", "split_by_id")


class WhichID(BadInput):
    """Several columns could say which rows are one person's."""


class Request(NamedTuple):
    """The arguments of `from_frame` that decide what becomes of the rows and columns.

    `earlier` is the preparation of another task, whose columns replace any that would be fitted. `classes` and
    `target_scale` are that task's too; the latter has its fields that standardise a regression's targets.
    """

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
    earlier: Preparation | None = None
    classes: tuple[str, ...] = ()
    target_scale: dict[str, tuple[float, ...]] | None = None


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
        person: The column of IDs by which the rows are split although no argument names it, or None.
        owners: A number for the person of each row, if any column tells, whether or not it decides the split.
    """

    outcomes: list[Any]
    sensitive: Any
    client: Any
    split_by: dict[str, Any]
    held_out: HeldOut
    others: list[Any]
    included: list[Any]
    personal: list[Any]
    person: Any = None
    owners: np.ndarray | None = None

    @property
    def named(self) -> dict[str, Any]:
        """The first outcome, the sensitive column and the client column by role, as far as there are any."""
        names = {"outcome": next(iter(self.outcomes), None), "sensitive": self.sensitive, "client": self.client}
        return {role: name for role, name in names.items() if name is not None}


def roles_of(table: Table, request: Request, finds_persons: bool = True) -> Roles:
    """Raises BadInput for a column that does not exist, or that has two roles. Up to 0.10, no persons were found."""
    excluded, included = _columns(table, "exclude", request.exclude), _columns(table, "include", request.include)
    outcomes = role_columns.target_columns(table, "outcome", request.outcome)
    sensitive = role_columns.group_column(table, "sensitive", request.sensitive)
    client = _client_column(table, request.client, excluded)
    for role, name in (("sensitive", sensitive), ("client", client)):
        if {*outcomes} & {*columns_in(name)}:
            raise BadInput(f"{role} = {name!r} is also the outcome; choose another column, or none")
    described = (*outcomes, *columns_in(sensitive))
    split_by = _split_values(table, request)
    held_out = _held_out(table, request, described, client)
    ids = person_ids(table, described) if finds_persons else []
    person = person_to_split_by(table, ids, split_by, held_out.test, client)
    if person is not None:
        split_by["split_by_id"] = role_columns.key_columns(table, "split_by_id", [person])

    if twice := [name for name in included if name in (*outcomes, *excluded, *held_out.columns)]:
        raise BadInput(
            f"include names {twice[0]!r}, which is excluded, is the outcome or marks a split, so it cannot be a "
            "feature; name it only once"
        )
    taken = {*outcomes, client, table.client, *excluded, *held_out.columns, table.join and table.join.id}
    taken |= {name for values in split_by.values() for name in getattr(values, "columns", ())}
    taken |= {*columns_in(sensitive)} if request.withhold else set()
    owners = _owners(table, split_by["split_by_id"], ids)
    if request.earlier:
        others, personal = _earlier_columns(table, request.earlier, outcomes), []
    else:
        free = [name for name in table.frame.columns if name not in taken and name not in included]
        personal = personal_columns(table, free, owners) if finds_persons else []
        personal += [person] * (person is not None and person not in (*excluded, *included))
        others = [name for name in table.frame.columns if name in included or name in free and name not in personal]
    if client in held_out.columns and all(map(splits.is_split, table.frame[client].dropna().unique())):
        client = None
    return Roles(outcomes, sensitive, client, split_by, held_out, others, included, personal, person, owners)


def person_ids(table: Table, ignored: Collection[Any] = ()) -> list[Any]:
    """The columns that seem to repeat persons' IDs. Those that start again in each client's table do not."""
    names = [name for name in table.frame.columns if name not in (*ignored, table.client, *table.row_numbers)]
    return repeated_ids(table.frame[names])


def person_to_split_by(table: Table, ids: list[Any], split_by: Mapping[str, Any], test: Any, client: Any) -> Any:
    """The one of `ids` by which the rows are split, or None if something else decides. Raises WhichID for several."""
    if split_by["split_by_id"] is not None or is_given(split_by["split_by_time"]) or not splits.is_share(test):
        return None
    if client is not None and ids:
        clients = table.identifiers(client, merge=False).factorize()[0]
        persons = table.frame[ids][clients >= 0].groupby(clients[clients >= 0]).nunique()
        if (persons.max() <= 1).any():  # each client is one
            return None
    if len(ids) > 1:
        fix = f"name the one whose rows belong together, as in split_by_id={ids[0]!r}, or pass split_by_id=False"
        raise WhichID(f"the columns {listed(map(repr, ids))} repeat IDs; {advice('which ID', fix)}")
    return next(iter(ids), None)


def tables_in(test: Any) -> list[Any]:
    """The frames and files that `test=` or `validation=` names; none if it is a fraction or a mask."""
    if isinstance(test, (str, os.PathLike)) and client_tables.is_several(test):
        return client_tables.tables_in(Path(test).expanduser(), as_earlier=True)[0]
    given = splits.entries(test)
    tables = all(hasattr(each, "columns") or isinstance(each, (str, bytes, os.PathLike)) for each in given)
    return given if tables else []


def personal_columns(table: Table, names: Sequence[Any], owners: np.ndarray | None) -> list[Any]:
    """Those of these columns that identify persons, apart from any that merely number the rows."""

    def is_personal(column: Any) -> bool:
        if identifies_persons(column):
            return not (column.name in table.row_numbers or counts_rows(column))
        return belongs_to_persons(column, owners)

    return [name for name in names if is_personal(table.frame[name])]


def owners_of(table: Table, ids: Sequence[Any]) -> np.ndarray | None:
    """A number for each row's person by the first of `person_ids`, or None if there is none."""
    return table.frame[ids[0]].factorize()[0] if ids else None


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


def _owners(table: Table, by_id: Any, ids: Sequence[Any]) -> np.ndarray | None:
    if isinstance(by_id, bool | None):
        return owners_of(table, ids)
    return by_id.groupby([*by_id], observed=True).ngroup().fillna(-1).to_numpy(np.int64)


def _earlier_columns(table: Table, earlier: Preparation, outcomes: Sequence[Any]) -> list[Any]:
    """The table's name of each column of an earlier preparation."""
    found = {name: table.frame.columns[i] for name, i in find_columns(table.frame.columns, earlier.names).items()}
    if lost := [name for name in earlier.names if name not in found or found[name] in outcomes]:
        raise BadInput(f"the table lacks the features {listed(map(repr, lost))} of the schema; add those columns")
    return [found[name] for name in earlier.names]
