"""Decides which column of a frame is what, and which rows can be used. It is quick, so that a form can follow it.

The statistics that turn columns into features are taken over all rows that are used, including the test rows.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.advice import advice
from ...core.data.favourable import NO, YES
from ...core.errors import BadInput
from ...core.identifiers import NUMBER, Crossed, alike, columns_in, match
from ...core.text import listed
from ...readers import splits
from ...readers.samples.leaks import column_signs, has_windows, leak_note
from ...readers.samples.sample_keys import is_given, spelling_notes
from ...readers.tables import client_tables, party_tables, role_columns, table_schema
from ...readers.tables.frame_columns import Kind, Values, counts_rows, gaps_of, kind_of, learnt_of, values_of
from ...readers.tables.frame_report import FrameReport
from ...readers.tables.person_columns import identifies_persons
from ...readers.tables.role_columns import UsedRows, column_named
from ...readers.tables.scale_check import mismatches_by_source
from ...readers.tables.split_column import split_column
from ...readers.tables.table import Table
from ...readers.tables.table_limits import require_memory
from ...readers.unlabelled import is_unlabelled, marker_notes
from .frame_rows import AllRows
from .table_encoding import ungrouped_note

if TYPE_CHECKING:
    import pandas as pd  # slow to import

MOST_GROUPS = 1000
FEWEST_ROWS = 10
SPLIT_BY = ("split_by_time", "split_by_id")
FEATURE_BYTES = 8  # a float32 in the task, and another once it is split for a run


@dataclass(frozen=True, eq=False)
class Plan:
    """The columns of a frame in their roles, checked, with the rows that cannot be used left out: see `plan`.

    kinds are those of the columns that make features. roles: the outcome, sensitive and client columns.
    """

    rows: pd.DataFrame
    y: Values  # one value if there is no outcome
    group: Values | None
    client: Values | None
    kinds: dict[object, Kind]
    report: FrameReport
    kind: str
    used: np.ndarray  # mask of the frame's rows
    roles: dict[str, Any]
    files: tuple[dict, ...]
    test: Any = None  # the test set that the table itself defines: a mask of the frame's rows, or files and frames
    join: party_tables.Join | None = None
    split_by: Mapping[str, Any] = field(default_factory=dict)  # those arguments, for the rows that are used
    outcomes: tuple[Any, ...] = ()  # if there are several; `roles` has the first, and `y` has rows of numbers
    by_mean: bool = False  # centre every column on its mean, as versions up to 0.6 did
    bounds_tails: bool = True  # in regression; versions up to 0.7 did not
    all_rows: AllRows | None = None  # None ignores the rows that are left out, as earlier versions did
    validation_rows: pd.DataFrame | None = None  # those that a mask selects, indexed by position; they are not `used`
    differs_from_0_9: bool = False  # whether columns that identify persons are left out, or rows without a group kept

    @cached_property
    def schema(self) -> dict:
        """All that is needed to make the same features of other rows; see `table_schema`."""
        needed, files = {*self.kinds, self.roles["outcome"], *self.outcomes}, list[dict]()
        for file in self.files:
            file = file | {"formats": {str(name): how for name, how in file["formats"].items() if name in needed}}
            if file.get("names"):
                file["names"] = list(map(str, file["names"]))
            files += [file] * (file not in files)
        bounded = self.bounds_tails and self.kind == "regression"
        columns = [learnt_of(self.rows[name], kind, self.by_mean, bounded) for name, kind in self.kinds.items()]
        schema = {
            "columns": columns,
            "roles": {role: _as_stored(name) for role, name in self.roles.items()},
            "files": files,
        }
        return self.join.added_to(schema) if self.join else schema

    def features(self, rows: pd.DataFrame | None = None) -> np.ndarray:
        """x [rows, features] float32: numbers as (value - mean) / deviation, texts and gaps as 0 or 1."""
        columns = zip(self.kinds, self.schema["columns"], strict=True)
        rows = self.rows if rows is None else rows
        x = np.empty((len(rows), len(self.report.features)), dtype=np.float32)
        for i, values in enumerate(f for name, c in columns for f in table_schema.encode(rows[name], c)):
            x[:, i] = values
        return x


def plan(
    frame: pd.DataFrame | Table,
    outcome: Any,
    favourable: Any = None,
    sensitive: Any = None,
    client: Any = None,
    exclude: Sequence = (),
    missing: str = "category",
    withhold: bool = True,
    kind: str | None = None,
    test: Any = None,
    unlabelled: Any = None,
    validation: Any = 0.2,
    include: Sequence = (),
    as_in_0_9: bool = False,
    **split_by: Any,
) -> Plan:
    """All that `from_frame` decides before it makes features. Raises BadInput."""
    import pandas as pd

    table = frame if isinstance(frame, Table) else Table.of(frame)
    frame = table.frame
    if missing not in ("category", "drop"):
        raise BadInput(f'missing = {missing!r} must be "category" or "drop"')
    exclude, include = _columns(table, "exclude", exclude), _columns(table, "include", include)
    outcomes = role_columns.target_columns(table, "outcome", outcome)
    roles = _roles(
        table, outcomes, sensitive, table.client if client is None and table.client not in exclude else client
    )
    outcome, sensitive, client = roles.values()
    by = _split_values(table, split_by)
    never = {*outcomes, client, table.client, *exclude, *getattr(by["split_by_id"], "columns", ())}
    never |= {*columns_in(sensitive)} if withhold else set()
    never |= {table.join.id} if table.join else set()

    own_test: Any = table.tests or None
    validated = None
    if not splits.is_share(validation) and not tables_in(validation):
        validated = splits.mask_of(validation, len(frame), "a frame, ", "validation")
    taken = (*outcomes, *columns_in(sensitive))
    split, mask, split_notes = split_column(table, taken, own_test if test is None else test, client, validated)
    if split is not None:
        own_test, never = mask, {*never, split}
        if split == client and all(map(splits.is_split, frame[split].dropna().unique())):
            client = roles["client"] = None
    if taken_names := [name for name in include if name in never]:
        raise BadInput(
            f"include names {taken_names[0]!r}, which is excluded or has a role, such as the outcome, the client or "
            "the ID, so it cannot be a feature; name it only once"
        )
    personal = [] if as_in_0_9 else [name for name in personal_columns(table) if name not in {*never, *include}]
    others = [name for name in frame.columns if name not in never and name not in personal]

    kind = role_columns.kind_of_targets(frame[outcomes], "outcome", kind, unlabelled) if outcomes else "other"
    has_classes = kind != "regression" and len(outcomes) == 1
    named = {role: name for role, name in roles.items() if name is not None}
    text = {role: name for role, name in named.items() if role != "outcome" or has_classes}
    table.written(text.values())
    columns = {"outcome": frame[outcome] if outcomes else pd.Series("unlabelled", frame.index)}
    columns |= {role: table.identifiers(name, role != "client") for role, name in text.items()}
    gaps = {name: gaps_of(columns[role]) for role, name in named.items()}
    gaps |= {name: gaps_of(frame[name]) for name in outcomes[1:]}

    used = UsedRows(len(frame))
    for why, unusable in table.join.left_out.items() if table.join else ():
        used.drop(unusable, why)
    validation_rows = None
    if validated is not None:
        classes = [name for role, name in text.items() if role != "client"]
        validation_rows = table.with_identifiers(classes, client).reset_index(drop=True)[used.mask & validated]
        used.mask = used.mask & ~validated
    splittable = used.mask
    no_label = np.any([is_unlabelled(columns["outcome"], unlabelled), *(gaps[name] for name in outcomes)], axis=0)
    for role, name in (*named.items(), *(("outcome", name) for name in outcomes[1:])):
        used.drop(gaps[name] & (as_in_0_9 or role != "sensitive"), f"no value in {name} (the {role} column)")
    used.drop(no_label, f"unlabelled ({outcome} is {unlabelled})")
    given = {key: how for key, how in by.items() if isinstance(how, pd.DataFrame)}
    for key, how in given.items():
        splittable = splittable & how.notna().all(axis=1).to_numpy()
        used.drop(~splittable, f"no value for {key}")
    gaps |= {name: gaps_of(frame[name]) for name in others}
    if missing == "drop" and others:
        used.drop(np.any([gaps[name] for name in others], axis=0), "a value is missing in another column")
    check_count(used, table)

    rows = frame if used.mask.all() else frame[used.mask]
    values = {role: values_of(column if used.mask.all() else column[used.mask]) for role, column in columns.items()}
    y, group, holder = values["outcome"], values.get("sensitive"), values.get("client")
    if len(outcomes) == 1:
        _check_labels(outcome, y, favourable, kind)
    if group is not None:
        _check_groups(sensitive, group)
    numeric_outcomes = [] if kind == "classification" else outcomes
    notes = [*table.notes, *split_notes]
    notes += (note for name, note in table.column_notes.items() if name in (*others, *numeric_outcomes))
    notes += (*total_row(outcome, y), *_lost_clients(table, used.mask))
    notes += marker_notes([*map(str, y.different)], unlabelled) if kind == "classification" else ()
    for role, name in text.items():
        notes += _doubts(role, name, values[role], columns[role])
    if len(outcomes) > 1:
        y = Values(role_columns.as_numbers(rows[outcomes]), np.arange(len(rows)))

    kinds, unused = _feature_columns(table, rows, others, include, personal)
    lacks_features = (np.any if missing == "drop" else np.all)([gaps[name] for name in kinds], axis=0)
    spare = splittable & no_label & ~lacks_features & ~gaps.get(client, np.False_)
    all_rows = AllRows(columns, dict(by), splittable & ~no_label, spare, frame[spare])
    notes += _spellings(kinds, all_rows.unlabelled_rows)
    if table.client is not None:
        notes += mismatches_by_source(rows, table.client, [*kinds, *numeric_outcomes])
    if spare.any():
        notes.append(f"semi-supervised methods can use {spare.sum():,} of the rows without an outcome")

    draws_test_set = own_test is None and splits.is_share(test) and splits.share_of(test)
    if (draws_test_set or splits.is_share(validation) and validation) and not any(map(is_given, by.values())):
        signs = leak_signs(rows, (*outcomes, client, table.client), (*kinds, *outcomes))
        for key in SPLIT_BY:  # one warning for each, and none more from the table of samples
            if by[key] is None and key in signs:
                notes.append(signs[key])
                by[key] = False
    by |= {key: how[used.mask] for key, how in given.items()}
    notes += _ungrouped(group)
    notes += spelling_notes(by["split_by_id"]) if "split_by_id" in given else ()

    trained = holder if mask is None or holder is None else values_of(columns["client"][used.mask & ~mask])
    report = FrameReport(
        rows_read=len(frame),
        rows_used=len(rows),
        dropped=used.dropped,
        features=tuple(feature for each in kinds.values() for feature in each.features),
        missing={str(name): int(each.sum()) for name, each in gaps.items() if each.any()},
        unused=unused,
        clients=() if trained is None else tuple(map(str, trained.different)),
        notes=tuple(notes),
        matches=table.join.matches if table.join else None,
        validation_rows=0 if validation_rows is None else len(validation_rows),
    )
    return Plan(
        rows,
        y,
        group,
        holder,
        kinds,
        report,
        kind,
        used.mask,
        roles,
        table.files,
        own_test,
        table.join,
        by,
        outcomes=tuple(outcomes) if len(outcomes) > 1 else (),
        all_rows=all_rows,
        validation_rows=validation_rows,
        differs_from_0_9=bool(personal or sensitive is not None and gaps[sensitive].any()),
    )


def tables_in(test: Any) -> list[Any]:
    """The frames and files that `test=` or `validation=` names; none if it is a fraction or a mask."""
    if isinstance(test, (str, os.PathLike)) and client_tables.is_several(test):
        return client_tables.tables_in(Path(test).expanduser(), as_earlier=True)[0]
    given = splits.entries(test)
    tables = all(hasattr(each, "columns") or isinstance(each, (str, bytes, os.PathLike)) for each in given)
    return given if tables else []


def total_row(outcome: Any, y: Values) -> Iterator[str]:
    """A spreadsheet's total would dominate a regression."""
    if y.different.dtype.kind in "if" and len(y.different) > 3 and np.isclose(2 * y.each[-1], y.each.sum(), rtol=1e-4):
        yield f"the last value of {outcome!r} is the sum of all others: if that row is a total, delete it"


def _columns(table: Table, argument: str, names: Sequence[Any]) -> list[Any]:
    return [column_named(table, argument, name) for name in ([names] if isinstance(names, str) else names)]


def personal_columns(table: Table) -> Iterator[Any]:
    """The columns that identify persons, apart from those that merely number the rows."""
    for name, column in table.frame.items():
        if identifies_persons(column) and not (name in table.row_numbers or counts_rows(column)):
            yield name


def _roles(table: Table, outcomes: Sequence[Any], sensitive: Any, client: Any) -> dict[str, Any]:
    """The outcome, sensitive and client columns, with None for a role that no column has."""
    roles = {"outcome": next(iter(outcomes), None)}
    roles["sensitive"] = role_columns.group_column(table, "sensitive", sensitive)
    roles["client"] = None if client is None else column_named(table, "client", client)
    for role in ("sensitive", "client"):
        if any(name in outcomes for name in columns_in(roles[role])):
            raise BadInput(f"{role} = {roles[role]!r} is also the outcome; choose another column, or none")
    return roles


def _as_stored(name: Any) -> str | list[str] | None:
    if isinstance(name, Crossed):
        return [*map(str, name)]
    return None if name is None else str(name)


def _split_values(table: Table, split_by: Mapping[str, Any]) -> dict[str, Any]:
    """Both arguments with their values. Joined tables whose IDs repeat are split by these."""
    by = {key: role_columns.split_values(table, key, split_by.get(key)) for key in SPLIT_BY}
    is_open = by["split_by_id"] is None and not is_given(by["split_by_time"])
    if table.join and is_open and table.join.keys.dropna().duplicated().any():
        by["split_by_id"] = table.join.keys.to_frame(table.join.id)
    return by


def check_count(used: UsedRows, table: Table) -> None:
    if used.mask.sum() < FEWEST_ROWS:
        problem = f"{used.mask.sum()} of {len(used.mask):,} rows can be used, and at least {FEWEST_ROWS} are needed"
        reasons = [f"{count:,} rows: {why}" for why, count in used.dropped.items()]
        raise BadInput("; ".join([problem, *reasons, *table.notes]))


def _feature_columns(
    table: Table, rows: pd.DataFrame, names: Sequence[Any], include: Sequence[Any], personal: Sequence[Any]
) -> tuple[dict[Any, Kind], dict[str, str]]:
    """The kinds of the columns that make features, and why the others make none. Raises BadInput."""
    found, refused = {name: Kind("text", useless=_why_personal(name)) for name in personal}, {}
    for name in names:
        column = rows[name]
        try:
            is_numbering = name in table.row_numbers or column.dtype.kind in table.ID_KINDS and counts_rows(column)
            is_numbering = is_numbering and name not in include
            found[name] = Kind("number", useless="it numbers the rows") if is_numbering else kind_of(column)
        except BadInput as error:
            refused[name] = error
    if len(refused) == 1:
        raise next(iter(refused.values()))
    if refused:
        fix = advice("exclude", f"leave them out with exclude={[*refused]}", columns=listed(map(repr, refused)))
        raise BadInput(
            f"{len(refused)} columns cannot become features, because they contain IDs, names or free text: {fix}"
        )
    kinds = {name: kind for name, kind in found.items() if not kind.useless}
    widths = {name: len(kind.features) for name, kind in kinds.items()}
    if not (features := sum(widths.values())):
        fix = f"keep one that seems to identify persons with include={[*personal]}"
        fix = advice("include", fix, columns=", ".join(map(repr, personal)))
        raise BadInput("no feature columns are left; exclude fewer columns" + (f", or {fix}" if personal else ""))
    widest = [f"{name!r} makes {widths[name]}" for name in sorted(widths, key=lambda name: -widths[name])[:3]]
    work = f"training on {len(rows):,} rows of {features:,} features"
    require_memory(FEATURE_BYTES * len(rows) * features, work, f"use fewer rows, or exclude columns: {listed(widest)}")
    return kinds, {str(name): kind.useless for name, kind in found.items() if kind.useless}


def _why_personal(name: Any) -> str:
    fix = advice("include", f"pass include=[{name!r}]", columns=repr(name))
    return f"it seems to identify persons (to keep it, {fix})"


def _spellings(kinds: Mapping[Any, Kind], unlabelled_rows: pd.DataFrame) -> Iterator[str]:
    for name, kind in kinds.items():
        if kind.values:
            yield from alike(name, [*kind.values, *unlabelled_rows[name].dropna().astype(str).unique()], most=1)


def leak_signs(rows: pd.DataFrame, ignored: Collection[Any], modelled: Collection[Any]) -> dict[str, str]:
    """The warning for each argument that the rows seem to need."""
    signs = column_signs(rows[[name for name in rows.columns if name not in ignored]])
    numeric = [column for name, column in rows.head(100).items() if name in modelled and column.dtype.kind in "iuf"]
    if numeric and has_windows([column.to_numpy(float, na_value=np.nan) for column in numeric]):
        signs.setdefault("split_by_time", leak_note("some columns are lags of others", "split_by_time"))
    return signs


def _lost_clients(table: Table, used: np.ndarray) -> Iterator[str]:
    if table.client is not None:
        left = table.frame[table.client][used].value_counts()
        yield from (f"no row of {client} can be used, so it is not a client" for client in left.index[left == 0])


def _ungrouped(group: Values | None) -> Iterator[str]:
    if group is not None and (count := int((group.places < 0).sum())):
        yield ungrouped_note(count)


def _doubts(role: str, name: Any, values: Values, column: pd.Series) -> Iterator[str]:
    """Warnings about clients, groups or classes that may not be what the user means."""
    if column.dtype.kind == "f" and column.abs().max() >= 2.0 ** (24 if column.dtype.itemsize == 4 else 53):
        how = advice("no control", f", for example with dtype={{{name!r}: str}}")
        yield f"column {name!r} contains long IDs as floats, which may have merged some; read it as text{how}"
    if values.different.dtype.kind != "U":
        return
    names = values.different.tolist()
    yield from alike(name, names)
    if role == "client":
        return
    words = [text for text in names if not NUMBER.fullmatch(text)]
    if 0 < len(words) <= len(names) / 3:
        yield (
            f"column {name!r} is numeric but contains {listed(map(repr, words))}, which is kept as a separate "
            "value; clear those cells if they are missing values"
        )
    for side in (YES, NO) if {text.lower() for text in names} <= YES | NO else ():
        if len(same := {text.lower(): text for text in names if text.lower() in side}) > 1:
            yield f"column {name!r} contains {listed(map(repr, same.values()))}, which count as different values"


def _check_labels(outcome: Any, y: Values, favourable: Any, kind: str) -> None:
    labels = y.different
    some = ", ".join(str(v) for v in labels[:5]) + (", …" if len(labels) > 5 else "")
    if len(labels) == 1:
        raise BadInput(
            f"outcome = {outcome!r} has only one value, {some}, so there is nothing to predict; choose another column"
        )
    if kind not in ("classification", "regression"):
        raise BadInput(f'kind = {kind!r} must be "classification" or "regression" for one outcome column')
    if kind == "regression":
        if labels.dtype.kind not in "bif":
            text = next((v for v in map(str, labels) if not v.lstrip("-").replace(".", "", 1).isdigit()), some)
            raise BadInput(
                f"outcome = {outcome!r} contains {text!r:.40}, but regression needs numbers. Correct or "
                "clear such cells, or choose another column."
            )
        return
    if favourable is not None and match(favourable, map(str, labels)) is None:
        raise BadInput(f"favourable = {favourable!r} is not a value of {outcome!r}; its values are {some}")


def _check_groups(sensitive: Any, group: Values) -> None:
    groups = group.different
    if len(groups) < 2:
        values = f"only one value, {groups[0]}" if len(groups) else "no value"
        raise BadInput(
            f"sensitive = {sensitive!r} has {values}, so there are no groups to compare; choose another column, or none"
        )
    most = min(MOST_GROUPS, max(len(group.places) // 2, FEWEST_ROWS))  # more are IDs or measurements
    if len(groups) > most:
        raise BadInput(
            f"sensitive = {sensitive!r} has {len(groups):,} distinct values, but only 2 to {most:,} "
            "groups can be compared; merge some (for numbers, use pandas.cut), or choose another column"
        )
