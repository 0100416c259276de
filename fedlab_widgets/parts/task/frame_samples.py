"""Fills the table of samples from the plan of a frame, and from any frames in `test=` and `validation=`."""

from __future__ import annotations

from collections.abc import Mapping
from copy import copy
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...readers import splits
from ...readers.held_out_clients import named_sets
from ...readers.report import warn_user
from ...readers.samples.sample_table import SampleTable, declared_order
from ...readers.samples.splitting import Splitting
from ...readers.tables import party_tables, table_schema
from ...readers.tables.frame_columns import Values, gaps_of, regression_scale, values_of
from ...readers.tables.table_limits import require_memory
from ...readers.unlabelled import is_unlabelled, links
from .array_fields import features
from .arrays import Arrays, rows_of
from .frame_plan import FEATURE_BYTES, SPLIT_BY, Plan, tables_in, total_row
from .objective import Options
from .table_task import Arguments, table_task, with_unlabelled

if TYPE_CHECKING:
    import pandas as pd  # slow to import


def frame_task(
    planned: Plan, name: str, keep_rows: bool, options: Options, choices: Mapping[str, Any]
) -> tuple[Arrays, dict]:
    """The task of a plan, and its schema. `choices` are the arguments of `from_frame`."""
    x, schema = planned.features(), planned.schema
    if planned.kind == "regression" and (scale := regression_scale(x)) < 1:
        x *= scale
        schema = schema | {"columns": [column | {"scale": scale} for column in schema["columns"]]}

    test = planned.test if choices.get("test") is None else choices["test"]
    tested, fields = np.zeros_like(planned.used), dict[str, Any]()
    if test_tables := _named_tables(test, planned, schema):
        test = _held_out("test", test_tables, schema, planned, choices)
    elif not splits.is_share(test):
        tested = splits.mask_of(test, len(planned.used), "a frame, ")
        test = tested[planned.used]
    elif planned.all_rows:
        fields["test_share"] = splits.share_of(test)
        drawn = planned.all_rows.test_mask(planned.used, fields["test_share"], planned.kind == "classification")
        test = test if drawn is None else drawn
    validation = choices.get("validation", Splitting.validation)
    if planned.validation_rows is not None:
        splits.check_disjoint(tested, np.isin(np.arange(len(tested)), planned.validation_rows.index))
        validation = _held_out("validation", [(None, planned.validation_rows)], schema, planned, choices)
    elif validation_tables := _named_tables(validation, planned, schema):
        validation = _held_out("validation", validation_tables, schema, planned, choices)

    scale_targets = choices.get("scale_targets")
    if scale_targets is None:  # unlike arrays, also with a loss of the user's
        scale_targets, fields["scaling_follows_model"] = True, planned.kind == "regression"
    options = copy(options)
    options.kind = planned.kind
    by_time, by_id = map(planned.split_by.get, SPLIT_BY)
    splitting = Splitting(test, validation, by_time, by_id, unlabelled=False)
    arguments = Arguments(name, keep_rows, splitting, options, choices.get("favourable"), scale_targets)
    task, _, _, notes = table_task(_table(planned, x), arguments)
    warn_user(name, (note for note in notes if note not in planned.report.notes))
    if planned.join and by_time is None and choices.get("split_by_id") is not False:  # these ask for known IDs
        is_test = task._test_mask().numpy()[: len(x)]
        planned.join.check_split(planned.rows, is_test, [table for _, table in test_tables])
    if planned.all_rows and (spare := planned.all_rows.unlabelled & ~tested).any():
        task = _with_unlabelled(task, planned, spare, schema["columns"][0].get("scale", 1))

    if not task.labels and planned.roles["outcome"] is not None:
        fields["labels"] = tuple(map(str, planned.outcomes or [planned.roles["outcome"]]))
    fields["own_hashes"] = "never"  # the features depend on all rows, and so would their hashes
    fields["own_test_set"] = task.own_test_set and "test_share" not in fields
    fields["used"] = "" if planned.used.all() else splits.packed(planned.used)
    return task.model_copy(update=fields), schema


def _table(planned: Plan, x: np.ndarray) -> SampleTable:
    columns = {
        name: values.ordered for name, values in {"group": planned.group, "client": planned.client}.items() if values
    }
    if planned.roles["outcome"] is not None:
        columns["target"] = planned.y.ordered if planned.kind == "classification" else planned.y.each
    arrays: dict[str, Any] = {name: np.asarray(values) for name, values in columns.items()}
    if planned.group is not None and (planned.group.places < 0).any():
        arrays["group"] = planned.group.each
    return SampleTable(features("X", x)[0], **arrays, order=declared_order(**columns))


def _with_unlabelled(task: Arrays, planned: Plan, spare: np.ndarray, scale: float) -> Arrays:
    """Add the rows of the mask `spare`. They are prepared with the statistics of the labelled rows alone."""
    every, both, rows = planned.all_rows, planned.used | spare, rows_of(task)
    assert every is not None
    used = planned.used[both]
    try:
        require_memory(FEATURE_BYTES * len(used) * task.shape[1], "keeping them", "use fewer rows")
        x = np.empty((len(used), task.shape[1]), dtype=np.float32)
        x[~used] = scale * planned.features(every.unlabelled_rows[spare[every.unlabelled]])
        x[used] = rows["x"][: used.sum()]
        values = every.keys(both, x)
    except (TypeError, ValueError, OverflowError) as error:  # no supervised run needs these rows
        warn_user(task.title, [f"no method can use the unlabelled rows: {error}"])
        return task
    values |= {
        name: every.roles[role][both]
        for name, role in (("group", "sensitive"), ("client", "client"))
        if role in every.roles
    }
    return with_unlabelled(task, x[~used], links(used, ~used, values, rows) | {"index": spare.nonzero()[0]})


def _named_tables(given: Any, planned: Plan, schema: dict) -> list[tuple[Any, Any]]:
    """The tables in `test=` or `validation=`, each after the client that its key, position or path names."""
    if not (tables := tables_in(given)):
        return []
    named = given if isinstance(given, Mapping) else tables
    if planned.join and len(tables) > 1:
        return [(None, party_tables.read(tables if given is planned.test else named, schema, keep_all=False))]
    return named_sets(named, planned.report.clients)


def _held_out(
    argument: str, tables: list[tuple[Any, Any]], schema: dict, planned: Plan, choices: Mapping[str, Any]
) -> SampleTable:
    """The samples of `_named_tables`, prepared with the training statistics."""
    return SampleTable.joined(
        [
            _samples(argument, table_schema.read(table, schema), client, schema, planned, choices)
            for client, table in tables
        ]
    )


def _samples(
    argument: str, frame: pd.DataFrame, client: Any, schema: dict, planned: Plan, choices: Mapping[str, Any]
) -> SampleTable:
    """The usable rows of a test or validation frame. They belong to `client`, unless it has the client column."""
    import pandas as pd

    roles = {role: name for role, name in schema["roles"].items() if role != "client" and name is not None}
    more_outcomes = [*map(str, planned.outcomes[1:])]
    in_roles = [name for names in roles.values() for name in (names if isinstance(names, list) else [names])]
    needed = list(dict.fromkeys([*in_roles, *more_outcomes, *(column["name"] for column in schema["columns"])]))
    found = table_schema.find_columns(frame.columns, needed)
    if lost := [name for name in needed if name not in found]:
        raise BadInput(
            f"{argument} lacks the columns {', '.join(map(repr, lost))}; its header has "
            f"{list(frame.columns)!r:.80}. Name the training data's columns in its first row."
        )
    try:
        x = table_schema.features(frame, schema)
        columns = [] if "outcome" in roles else [pd.Series(np.zeros(len(x)))]
        if "outcome" in roles and planned.kind == "classification":
            columns.append(_test_values(frame, schema, "outcome", planned.y))
        elif "outcome" in roles:
            names = (roles["outcome"], *more_outcomes)
            columns += [table_schema.converted(frame.iloc[:, found[name]], name, "number", schema) for name in names]
        if planned.group is not None:
            columns.append(_test_values(frame, schema, "sensitive", planned.group))
    except BadInput as error:
        raise BadInput(f"{argument}: {error}") from None
    drop = choices.get("missing") == "drop"
    gaps = np.any([*map(gaps_of, columns), *([table_schema.incomplete(frame, schema)] if drop else [])], axis=0)
    gaps |= is_unlabelled(columns[0], choices.get("unlabelled"))
    if gaps.all():
        raise BadInput(
            f"{argument} has no usable rows. Each needs a value in {' and '.join(map(repr, roles.values()))}."
        )
    values = [values_of(pd.Series(column.array[~gaps])) for column in columns]
    notes = [*total_row(roles.get("outcome"), values[0])]
    if gaps.any():
        notes.append(f"{gaps.sum():,} rows with missing values are left out")
    if notes:
        warn_user(argument, [f"{'; '.join(notes)}."])
    if column := table_schema.role(frame, schema, "client", planned.report.clients):
        client = np.array(column, dtype=object)[~gaps]
    group = None if planned.group is None else values.pop().each
    target = np.column_stack([each.each for each in values]).astype(float) if more_outcomes else values[0].each
    positions = frame.index[~gaps]
    index = np.array(positions, np.int64) if planned.validation_rows is frame else None
    return SampleTable(x[~gaps], target if "outcome" in roles else None, group=group, index=index).of_client(client)


def _test_values(frame: pd.DataFrame, schema: dict, role: str, trained: Values) -> pd.Series:
    """The classes or groups of a test frame, as the same objects as in training."""
    import pandas as pd

    known: dict[Any, Any] = dict(zip(map(str, trained.different), trained.different.tolist(), strict=True))
    whole = trained.different.dtype.kind == "i"
    names = table_schema.role(frame, schema, role, known) or []
    known |= {f"{name}.": value for name, value in known.items() if f"{name}." not in known}  # as in adult.test
    known |= {name: int(name) if whole and name.isdecimal() else name for name in names if name and name not in known}
    return pd.Series([known.get(name) for name in names], dtype=object)
