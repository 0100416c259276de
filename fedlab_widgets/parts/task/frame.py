"""A task from a data frame or a file of one's own: which column is what, and how columns become features.

Numbers are standardised and texts become one column for each value. Means, deviations, medians and lists of values are
taken over **all** rows that are used, test rows and every client's included: as if the clients had agreed on them
beforehand. So a little of the test rows leaks into the features; for a strict figure give the test set as a frame or
file of its own, with `test=`.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...compat import earlier_tables
from ...core.errors import BadInput
from ...core.identifiers import NUMBER, alike, match
from ...core.spec.keywords import keyword_hints
from ...core.text import listed
from ...disparity.names import NO, YES
from ...disparity.pid import MOST_GROUPS
from ...readers import splits
from ...readers.dependent_samples import column_signs, has_windows, leak_note
from ...readers.held_out_clients import named_sets
from ...readers.report import REPORTS, Report
from ...readers.tables import client_tables, party_tables, table_schema
from ...readers.tables.frame_columns import (
    Kind,
    Values,
    counts_rows,
    gaps_of,
    kind_of,
    learnt_of,
    regression_scale,
    values_of,
)
from ...readers.tables.read_table import load_table
from ...readers.tables.scale_check import mismatches_by_source
from ...readers.tables.split_column import split_column
from ...readers.tables.table import Table
from ...readers.tables.table_limits import require_memory
from ...readers.unlabelled import is_unlabelled, links, marker_notes
from .array_fields import is_continuous
from .arrays import Arrays, TableFeatures, earlier_read_as, from_arrays, put_schema, rows_of, schema_of, with_unlabelled
from .frame_rows import AllRows
from .held_out_arrays import HeldOutArrays
from .objective import Options
from .origin import read_from

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and whoever has no file of their own does without

MOST_LABELS = 50
FEWEST_ROWS = 10
SOME = 12   # names of columns or clients in a sentence
PLANNED = ("outcome", "favourable", "sensitive", "client", "exclude", "missing", "withhold", "unlabelled")
SPLIT_BY = ("split_by_time", "split_by_id")
FEATURE_BYTES = 8   # a float32 in the task, and another once it is split for a run


@dataclass(frozen=True)
class FrameReport(Report):
    """What became of a frame. dropped: rows by reason. features: their names. missing: gaps in all rows read, by column
    (those without are left out). unused: columns that make no feature, each with the reason. clients: their names in
    the order of the numbers that they go by in a run. notes: how open values were read, in sentences. matches: for
    joined tables, each party's counts of IDs."""

    rows_read: int
    rows_used: int
    dropped: dict[str, int]
    features: tuple[str, ...]
    missing: dict[str, int]
    unused: dict[str, str]
    clients: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    matches: dict[str, party_tables.Matches] | None = None
    validation_rows: int = 0   # selected by a mask, and not counted in rows_used

    def text(self) -> str:
        said = [f"{self.rows_read:,} rows were read and {self.rows_used:,} are used."]
        said += [f"Another {self.validation_rows:,} are the validation set."] if self.validation_rows else []
        said += [f"{n:,} {'row is' if n == 1 else 'rows are'} left out: {why}." for why, n in self.dropped.items()]
        said += [f"Party {party} has {counts}." for party, counts in (self.matches or {}).items()]
        said += [f"Features from the other columns: {len(self.features):,}."]
        said += [f"Column {name} is not used: {why}." for name, why in self.unused.items()]
        said += [f"{note[:1].upper()}{note[1:]}." for note in self.notes]
        if self.clients:
            named = ", ".join(f"{i} {name!r}" if name[:1].isdigit() else f"{i} {name}"
                              for i, name in enumerate(self.clients[:SOME]))
            said += [f"Clients are numbered: {named}{', …' if len(self.clients) > SOME else ''}."]
        return " ".join(said)

    def aloud(self) -> str:
        """What must not happen in silence: rows and columns left out, open values. "" where nothing did."""
        quiet = replace(self, clients=(), features=(), unused={
            name: why for name, why in self.unused.items() if why.startswith("it ")}).text()
        return "" if not (self.notes or self.dropped or "is not used" in quiet) else quiet.replace(
            " Features from the other columns: 0.", "")


@dataclass(frozen=True, eq=False)
class Plan:
    """The columns of a frame in their roles, checked, with the rows that cannot be used left out: see `plan`.

    kinds are those of the columns that make features. roles: the outcome, sensitive and client columns.
    """

    rows: pd.DataFrame
    y: Values   # one value if there is no outcome
    group: Values | None
    client: Values | None
    kinds: dict[object, Kind]
    report: FrameReport
    kind: str
    used: np.ndarray   # mask of the frame's rows
    roles: dict[str, Any]
    files: tuple[dict, ...]
    test: Any = None   # the test set that the table itself defines: a mask of the frame's rows, or files and frames
    join: party_tables.Join | None = None
    split_by: Mapping[str, Any] = field(default_factory=dict)   # those arguments of `from_arrays`
    by_mean: bool = False   # centre every column on its mean, as versions up to 0.6 did
    bounds_tails: bool = True   # in regression; versions up to 0.7 did not
    all_rows: AllRows | None = None   # None ignores the rows that are left out, as earlier versions did
    validation_rows: pd.DataFrame | None = None   # those that a mask selects, indexed by position; they are not `used`

    @cached_property
    def schema(self) -> dict:
        """All that is needed to make the same features of other rows; see `table_schema`."""
        needed, files = {*self.kinds, self.roles["outcome"]}, []
        for file in self.files:
            file = file | {"formats": {str(name): how for name, how in file["formats"].items() if name in needed}}
            if file.get("names"):
                file["names"] = list(map(str, file["names"]))
            files += [file] * (file not in files)
        bounded = self.bounds_tails and self.kind == "regression"
        columns = [learnt_of(self.rows[name], kind, self.by_mean, bounded) for name, kind in self.kinds.items()]
        schema = {"columns": columns,
                  "roles": {role: name if name is None else str(name) for role, name in self.roles.items()},
                  "files": files}
        return self.join.added_to(schema) if self.join else schema

    def features(self, rows: pd.DataFrame | None = None) -> np.ndarray:
        """x [rows, features] float32: numbers as (value - mean) / deviation, texts and gaps as 0 or 1."""
        columns = zip(self.kinds, self.schema["columns"], strict=True)
        rows = self.rows if rows is None else rows
        x = np.empty((len(rows), len(self.report.features)), dtype=np.float32)
        for i, values in enumerate(f for name, c in columns for f in table_schema.encode(rows[name], c)):
            x[:, i] = values
        return x


@keyword_hints("loss", "metrics", "positive")
def from_frame(frame: Any, outcome=None, favourable=None, sensitive=None, client=None, exclude: Sequence = (),
               missing: str = "category", withhold: bool = True, name: str = "my data",
               keep_rows: bool = False, *, test: Any = None, validation: Any = 0.2, kind: str | None = None,
               scale_targets: bool | None = None, unlabelled: Any = None, join: Any = None, how: str = "inner",
               split_by_time: Any = None, split_by_id: Any = None, **options: Any) -> Arrays:
    """Create a task from a pandas DataFrame with one row per sample.

    Numbers and dates (as days) are standardised. Text and boolean columns are one-hot encoded, or become a single
    feature if they have two values. Rows without a sensitive or client value are dropped, and those without an
    outcome reach only semi-supervised methods.
    `task.report` summarises what was done. For regression, many correlated features are also shrunk by a common factor,
    which keeps the default learning rate stable.

    Unless `test` is a separate frame, the preprocessing statistics include the test rows, which leaks a little
    information about them.

    With `join`, equal column names become `bank.x0` and `shop.x0`, and rows without an ID are dropped. The IDs 12 and
    12.0 match. So do "007" and "7", or "AB1" and "ab1", with a warning, unless one table has both forms. If an ID
    repeats in the labelled table, the data are split by ID; in another table, its rows must be identical. `test` may be
    a mask of the labelled table or one table per party.

    Args:
        frame: One frame, or one per client as a list or as {client name: frame}.
        outcome: The column to predict; None for unlabelled data, which only a clustering can use.
        favourable: The outcome that fairness metrics count as positive; by default the second of two.
        sensitive: The column with the sensitive attribute, whose groups are compared.
        client: The column that assigns each row to a client. It is not a feature.
        exclude: Further columns that are not features.
        missing: "category" makes missing text a separate category, and fills missing numbers with the median and adds
            an indicator feature. "drop" drops rows with missing values.
        withhold: Exclude the sensitive column from the features.
        name: Display name of the dataset.
        keep_rows: Save a copy of the data in run folders.
        test: Frames with the same columns (prepared with the training statistics, so nothing leaks), a boolean mask,
            or the fraction to split off. By default the frames or rows that are named as test data, else 0.2.
            Rows keep their client, which the client column or the frame's key names.
        validation: The fraction of each client's samples that is held out (may be 0), or frames or a mask as for
            `test`. The preprocessing is fitted without those.
        kind: "classification" or "regression". By default, fractional outcomes with over 50 values are regression.
        scale_targets: Train on standardised regression targets; metrics and predictions stay in the outcome's units.
            On by default, unless the model's outputs are bounded.
        unlabelled: The outcome of rows that have none, such as -1, as in `from_arrays`.
        split_by_time: As in `from_arrays`, or a column, or several as in ["year", "month"].
        split_by_id: As in `from_arrays`, or one or several columns, which are not features.
        join: For vertical FL, the ID column on which the frames of several parties are joined, or {party: column}.
            False stacks them as clients even if they share IDs.
        how: "inner" keeps the IDs that all parties have, and "left" all of the party with the outcome.
        **options: `loss`, `metrics`, `positive`, `higher_is_better`, `output`, `probabilities`; see `from_datasets`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For unknown columns, text columns with more than 100 distinct values (exclude IDs), more than 10
            groups, fewer than 10 rows, values that are not numbers, text, dates or booleans, and insufficient memory.

    Example:
        >>> import pandas as pd
        >>> frame = pd.DataFrame({"age": range(20, 40), "city": ["Rome", "Oslo"] * 10,
        ...                       "paid": ["no", "no", "yes", "yes"] * 5})
        >>> task = from_frame(frame, outcome="paid", sensitive="city")
        >>> task.shape, task.labels, task.groups
        ((20, 1), ('no', 'yes'), ('Oslo', 'Rome'))
        >>> print(task.report)
        20 rows were read and 20 are used. Features from the other columns: 1.
    """
    choices = {"outcome": outcome, "favourable": favourable, "sensitive": sensitive, "client": client,
               "exclude": exclude, "missing": missing, "withhold": withhold, "test": test, "validation": validation,
               "kind": kind, "scale_targets": scale_targets, "unlabelled": unlabelled,
               "split_by_time": split_by_time, "split_by_id": split_by_id, **options}
    several = isinstance(frame, (Mapping, list, tuple))
    earlier = None if several else partial(earlier_tables.of_frame, frame)
    joining = {"outcome": outcome, "join": join, "how": how}
    task = from_table(partial(_table_of, frame, test, validation=validation, **joining), earlier, choices, name,
                      keep_rows, undivided=partial(_table_of, frame, as_earlier=True))
    return made_by(task, "fl.from_frame(frames, " if several else "fl.from_frame(frame, ", choices | joining, name)


@keyword_hints("name", "test", "validation", "sensitive", "client", "favourable", "exclude", "loss", "metrics",
               "positive")
def from_file(path: Any, outcome=None, **choices) -> Arrays:
    """Create a task from a CSV, Excel or Parquet file, or from one such file per client.

    The file's layout and its number and date formats are inferred once and stored with each run, so that `run.predict`
    and the saved model read new files in the same way. These are recognised:

    - Files: delimited text, Excel, OpenDocument and Parquet, also inside zip or gz. For LIBSVM files, pass the result
      of scikit-learn's `load_svmlight_file` to `from_arrays`.
    - Delimiters: comma, semicolon, tab, bar, `::` and spaces. Name any other in a first line such as `sep=:`.
    - Encodings: UTF-8, UTF-16 and Windows-1252. The header is the first row below any title.
    - Numbers: `1,050.5`, `1.050,5`, `1 050`, `$5` and `12 %`. Up to three stray words count as missing, with a warning.
    - Dates: `2021-08-13`, `13.08.2021`, `8/13/21` and `13 Aug 2021`, with or without a time. If day and month cannot be
      told apart, the column stays text, with a warning.
    - Missing values: empty cells and `?`; among numbers and dates also `NA`, `null` and `-`.

    A row with too many cells is refused, and one with too few is reported. A folder's tables are read, or else those in
    its subfolders; .txt and .dat files count only if there is no other kind. Clients are sorted by file name, and a
    column that one file lacks counts as missing there.

    Args:
        path: A file. For one table per client: a folder, a list of files, or {client name: file}. Files that
            are named as splits, such as test.csv, are used as splits.
        outcome: The column to predict, if any.
        **choices: The arguments of `from_frame`, where `test` and `validation` may also be paths, and `names` (the
            columns of files without a header), `encoding` and `sheet`.

    Returns:
        The task, named after the file unless `name` is given.

    Raises:
        BadInput: As `from_frame` does, and for a file that is missing or is not a table.

    Example:
        >>> import tempfile
        >>> from pathlib import Path
        >>> path = Path(tempfile.mkdtemp()) / "loans.csv"
        >>> lines = ["age,paid", *(f"{20 + i * i},{('no', 'yes')[i % 2]}" for i in range(12))]
        >>> _ = path.write_text("\\n".join(lines))
        >>> from_file(path, outcome="paid").labels
        ('no', 'yes')
    """
    how = {key: choices.pop(key) for key in ("names", "encoding", "sheet") if key in choices}
    test, validation = choices.get("test"), choices.get("validation")
    joining = {"outcome": outcome} | {key: choices.pop(key) for key in ("join", "how") if key in choices}
    if client_tables.is_several(path) or joining.get("join"):
        path = path if client_tables.is_several(path) else [path]
        path = path if isinstance(path, (str, os.PathLike, Mapping)) or not isinstance(path, Iterable) else list(path)
        folder = Path(os.path.abspath(path)).name if isinstance(path, (str, os.PathLike)) else ""
        reused = joining.get("join") and test is not None and not folder   # a party's file may serve both splits
        sources = client_tables.sources_of(path, splits.TEST_SHARE if reused else test,
                                           validation=None if joining.get("join") and not folder else validation)
        # The title is part of the fingerprint, so it lists the splits too, as it did for stored runs.
        every = client_tables.Sources({}) if folder else client_tables.sources_of(path, as_earlier=True)
        files = {c: every.train[c][1] for c in (every.order if joining.get("join") else every.train)}
        given = folder or (files if isinstance(path, Mapping) else list(files.values()))
        title = folder or client_tables.title(files)
        load, earlier = partial(client_tables.load_tables, sources, joining, **how), None

        def undivided() -> Table:
            return client_tables.load_tables(client_tables.sources_of(path, as_earlier=True), **how, semicolons=True)
    else:
        file = splits.training_files([Path(path).expanduser().absolute()], test, validation)[0]
        given = title = file.name
        load, earlier = partial(load_table, file, **how), partial(earlier_tables.of_file, file, **how)
        undivided = partial(load, semicolons=True)
    name, others = choices.pop("name", title), {key: value for key, value in choices.items() if key != "keep_rows"}
    task = from_table(load, earlier, {"outcome": outcome, **others}, name, choices.get("keep_rows", False), how,
                      undivided)
    for argument in ("test", "validation"):
        if isinstance(choices.get(argument), (str, os.PathLike)):
            choices[argument] = Path(choices[argument]).name
    return read_from(made_by(task, f"fl.from_file({given!r}, ", joining | choices | how, name), path, test, validation)


def from_table(load: Callable[[], Table], earlier: Callable[[], Table] | None, choices: dict[str, Any], name: str,
               keep_rows: bool, reading: Mapping[str, Any] | None = None,
               undivided: Callable[[], Table] | None = None) -> Arrays:
    """The task of a table.

    Args:
        load: Reads the table, which is released again before features are made.
        earlier: Reads the same source as earlier versions did, for their runs; see `earlier_tables`.
        choices: The arguments of `from_frame`, apart from `name` and `keep_rows`.
        reading: The arguments with which earlier versions read a test file.
        undivided: Reads the source as version 0.5 did, which took splits for clients.
    """
    planning = _planning(choices)   # refuses unknown arguments before a large file is read
    planned = plan(load(), **planning)
    if aloud := planned.report.aloud():
        warnings.warn(f"{name}: {aloud}", stacklevel=4)
    task, schema = _task(planned, name, keep_rows, choices)
    lost = len(planned.report.clients) > len(task.clients) > 0   # to a test set by time or by ID
    REPORTS[task.sha256] = replace(planned.report, clients=task.clients) if lost else planned.report
    put_schema(task, schema)

    def read_as(read: Callable[[], Table], by_mean: bool = True) -> str:
        test = splits.TEST_SHARE if choices.get("test") is None else choices["test"]   # no column defined the split
        if read is earlier and isinstance(test, (str, os.PathLike)):
            test = earlier_tables.of_file(test, **reading or {}).frame
        then = choices if read is load else choices | {"test": test}
        return made_as(read, then, by_mean=by_mean, all_rows=None)

    def made_as(read: Callable[[], Table], then: dict[str, Any], **rules: Any) -> str:
        planned_then = replace(plan(read(), **_planning(then)), bounds_tails=False, **rules)
        old, its_schema = _task(planned_then, name, False, then)
        if schema_of(old) is None:
            put_schema(old, its_schema)
        return old.sha256

    by_median = any(column["mean"] == column["median"] for column in schema["columns"] if "mean" in column)
    for read in filter(None, (load if by_median else None, undivided, earlier)):
        earlier_read_as(task, partial(read_as, read))
    if not planned.used.all():
        earlier_read_as(task, partial(read_as, load, by_mean=False))
    if planned.kind == "regression":
        earlier_read_as(task, partial(made_as, load, choices))
    return made_by(task, "fl.from_frame(frame, ", choices, name)


def _table_of(frame: Any, test: Any = None, as_earlier: bool = False, validation: Any = None, **joining: Any) -> Table:
    if isinstance(frame, Table):
        return frame
    if joining.get("join") and not isinstance(frame, (Mapping, list, tuple)):
        frame = [frame]
    if not isinstance(frame, (Mapping, list, tuple)) or not frame:
        return Table.of(frame)
    named = frame if isinstance(frame, Mapping) else dict(enumerate(frame))
    tables = client_tables.by_client(list(named), list(named.values()))
    kept = tables if joining.get("join") else splits.without_validation(tables, validation)
    found = client_tables.Sources(tables) if as_earlier else client_tables.of_named(kept, test)
    found = found._replace(pooled=found.pooled or len(kept) == 1 < len(tables))
    return found.combined({name: Table.of(each) for name, each in found.train.items()}, **joining)


def _planning(choices: Mapping[str, Any]) -> dict[str, Any]:
    """The choices that `plan` takes."""
    taken = (*PLANNED, *SPLIT_BY, "test", "validation")
    options = {key: value for key, value in choices.items() if key not in (*taken, "scale_targets")}
    return {key: choices[key] for key in taken if key in choices} | {"kind": Options(**options).kind}


def _task(planned: Plan, name: str, keep_rows: bool, choices: Mapping[str, Any]) -> tuple[Arrays, dict]:
    x, schema, test = planned.features(), planned.schema, choices.get("test")
    test = planned.test if test is None else test
    if planned.kind == "regression" and (scale := regression_scale(x)) < 1:
        x *= scale
        schema = schema | {"columns": [column | {"scale": scale} for column in schema["columns"]]}
    tested, fields = np.zeros_like(planned.used), {}
    if tables := _named_tables(test, planned, schema):
        test = _held_out("test", tables, schema, planned, choices)
    elif not splits.is_share(test):
        tested = splits.mask_of(test, len(planned.used), "a frame, ")
        test = tested[planned.used]
    elif planned.all_rows:
        fields["test_share"] = splits.share_of(test)
        drawn = planned.all_rows.test_mask(planned.used, fields["test_share"], planned.kind == "classification")
        test = test if drawn is None else drawn
    outcome = schema["roles"]["outcome"]
    y = None if outcome is None else planned.y.each if planned.kind == "regression" else planned.y.ordered
    group, holder = (None if values is None else values.ordered for values in (planned.group, planned.client))
    options = {key: value for key, value in choices.items() if key not in PLANNED}
    if planned.validation_rows is not None:
        splits.check_disjoint(tested, np.isin(np.arange(len(tested)), planned.validation_rows.index))
        options["validation"] = _held_out("validation", [(None, planned.validation_rows)], schema, planned, choices)
    elif validation_tables := _named_tables(choices.get("validation"), planned, schema):
        options["validation"] = _held_out("validation", validation_tables, schema, planned, choices)
    if options.get("scale_targets") is None:   # unlike arrays, also with a loss of the user's
        options["scale_targets"], fields["scaling_follows_model"] = True, planned.kind == "regression"
    task = from_arrays(TableFeatures(x), y, group, holder, name, choices.get("favourable"), keep_rows,
                       **options | {"test": test, "kind": planned.kind, "unlabelled": False, **planned.split_by})
    if planned.join:
        planned.join.check_split(planned.rows, task._test_mask().numpy()[:len(x)], [table for _, table in tables])
    if planned.all_rows and (spare := planned.all_rows.unlabelled & ~tested).any():
        task = _with_unlabelled(task, planned, spare, schema["columns"][0].get("scale", 1))
    return task.model_copy(update={"labels": task.labels or (() if outcome is None else (outcome,)), **fields,
                                   "used": "" if planned.used.all() else splits.packed(planned.used)}), schema


def _with_unlabelled(task: Arrays, planned: Plan, spare: np.ndarray, scale: float) -> Arrays:
    """Add the rows of the mask `spare`. They are prepared with the statistics of the labelled rows alone."""
    every, both, rows = planned.all_rows, planned.used | spare, rows_of(task)
    used = planned.used[both]
    try:
        require_memory(FEATURE_BYTES * len(used) * task.shape[1], "keeping them", "use fewer rows")
        x = np.empty((len(used), task.shape[1]), dtype=np.float32)
        x[~used] = scale * planned.features(every.unlabelled_rows[spare[every.unlabelled]])
        x[used] = rows["x"][:used.sum()]
        values = every.keys(both, x)
    except (TypeError, ValueError, OverflowError) as error:   # no supervised run needs these rows
        warnings.warn(f"{task.title}: no method can use the unlabelled rows: {error}", stacklevel=6)
        return task
    values |= {name: every.roles[role][both] for name, role in (("group", "sensitive"), ("client", "client"))
               if role in every.roles}
    return with_unlabelled(task, x[~used], links(used, ~used, values, rows) | {"index": spare.nonzero()[0]})


def _test_tables(test: Any) -> list[Any]:
    """The frames and files that `test` names; none if it is a fraction or a mask."""
    if isinstance(test, (str, os.PathLike)) and client_tables.is_several(test):
        return client_tables.tables_in(Path(test).expanduser(), as_earlier=True)[0]
    given = splits.entries(test)
    tables = all(hasattr(each, "columns") or isinstance(each, (str, bytes, os.PathLike)) for each in given)
    return given if tables else []


def _named_tables(given: Any, planned: Plan, schema: dict) -> list[tuple[Any, Any]]:
    """The tables in `test=` or `validation=`, each after the client that its key, position or path names."""
    if not (tables := _test_tables(given)):
        return []
    named = given if isinstance(given, Mapping) else tables
    if planned.join and len(tables) > 1:
        return [(None, party_tables.read(tables if given is planned.test else named, schema, keep_all=False))]
    return named_sets(named, planned.report.clients)


def _held_out(argument: str, tables: list[tuple[Any, Any]], schema: dict, planned: Plan,
              choices: Mapping[str, Any]) -> HeldOutArrays:
    """The samples of `_named_tables`, prepared with the training statistics."""
    return HeldOutArrays.joined([
        _samples(argument, table_schema.read(table, schema), client, schema, planned, choices)
        for client, table in tables])


def _samples(argument: str, frame: pd.DataFrame, client: Any, schema: dict, planned: Plan,
             choices: Mapping[str, Any]) -> HeldOutArrays:
    """The usable rows of a test or validation frame. They belong to `client`, unless it has the client column."""
    import pandas as pd

    roles = {role: name for role, name in schema["roles"].items() if role != "client" and name is not None}
    needed = list(dict.fromkeys([*roles.values(), *(column["name"] for column in schema["columns"])]))
    found = table_schema.find_columns(frame.columns, needed)
    if lost := [name for name in needed if name not in found]:
        raise BadInput(f"{argument} lacks the columns {', '.join(map(repr, lost))}; its header has "
                       f"{list(frame.columns)!r:.80}. Name the training data's columns in its first row.")
    try:
        x = table_schema.features(frame, schema)
        columns = [] if "outcome" in roles else [pd.Series(np.zeros(len(x)))]
        columns += [table_schema.converted(frame.iloc[:, found[name]], name, "number", schema)
                    if role == "outcome" and planned.kind == "regression" else
                    _test_values(frame, schema, role, planned.y if role == "outcome" else planned.group)
                    for role, name in roles.items()]
    except BadInput as error:
        raise BadInput(f"{argument}: {error}") from None
    drop = choices.get("missing") == "drop"
    gaps = np.any([*map(gaps_of, columns), *([table_schema.incomplete(frame, schema)] if drop else [])], axis=0)
    gaps |= is_unlabelled(columns[0], choices.get("unlabelled"))
    if gaps.all():
        raise BadInput(f"{argument} has no usable rows. Each needs a value in "
                       f"{' and '.join(map(repr, roles.values()))}.")
    values = [values_of(pd.Series(column.array[~gaps])) for column in columns]
    notes = [*frame.attrs.get("notes", ()), *_total_row(roles.get("outcome"), values[0])]
    if notes := [*notes, *([f"{gaps.sum():,} rows with missing values are left out"] if gaps.any() else [])]:
        warnings.warn(f"{argument}: {'; '.join(notes)}.", stacklevel=7)
    if column := table_schema.role(frame, schema, "client", planned.report.clients):
        client = np.array(column, dtype=object)[~gaps]
    index = frame.index[~gaps] if frame is planned.validation_rows else -1
    return HeldOutArrays.of(x[~gaps], *(each.each for each in values), client=client, index=index)


def _test_values(frame: pd.DataFrame, schema: dict, role: str, trained: Values) -> pd.Series:
    """The classes or groups of a test frame, as the same objects as in training."""
    import pandas as pd

    known = dict(zip(map(str, trained.different), trained.different.tolist(), strict=True))
    whole = trained.different.dtype.kind == "i"
    names = table_schema.role(frame, schema, role, known)
    known |= {f"{name}.": value for name, value in known.items() if f"{name}." not in known}   # as in adult.test
    known |= {name: int(name) if whole and name.isdecimal() else name for name in set(names) - {None, *known}}
    return pd.Series([known.get(name) for name in names], dtype=object)


def plan(frame: pd.DataFrame | Table, outcome, favourable=None, sensitive=None, client=None, exclude: Sequence = (),
         missing: str = "category", withhold: bool = True, kind: str | None = None, test: Any = None,
         unlabelled: Any = None, validation: Any = 0.2, **split_by: Any) -> Plan:
    """All that `from_frame` decides before it makes features; quick, so that a form can follow. Raises BadInput."""
    import pandas as pd

    table = _table_of(frame)
    if missing not in ("category", "drop"):
        raise BadInput(f'missing = {missing!r} must be "category" or "drop"')
    exclude = [_column(table, "exclude", name) for name in ([exclude] if isinstance(exclude, str) else exclude)]
    if client is None and table.client not in exclude:
        client = table.client
    roles = {role: None if name is None else _column(table, role, name)
             for role, name in (("outcome", outcome), ("sensitive", sensitive), ("client", client))}
    outcome, sensitive, client = roles.values()
    for role in ("sensitive", "client"):
        if outcome is not None and roles[role] == outcome:
            raise BadInput(f"{role} = {outcome!r} is also the outcome; choose another column, or none")
    frame, never = table.frame, {outcome, client, table.client, *exclude, *((sensitive,) if withhold else ())}
    by = {key: _split_values(table, key, split_by.get(key)) for key in SPLIT_BY}
    if table.join:
        never.add(table.join.id)
        by_time = by["split_by_time"] is not None and by["split_by_time"] is not False
        if by["split_by_id"] is None and not by_time and table.join.keys.dropna().duplicated().any():
            by["split_by_id"] = table.join.keys.to_frame(table.join.id)
    never |= set(getattr(by["split_by_id"], "columns", ()))
    own_test = table.tests or None
    validated = None
    if not splits.is_share(validation) and not _test_tables(validation):
        validated = splits.mask_of(validation, len(frame), "a frame, ", "validation")
    split, mask, split_notes = split_column(table, (outcome, sensitive), own_test if test is None else test, client,
                                            validated)
    if split is not None:
        own_test, never = mask, {*never, split}
        if split == client and all(map(splits.is_split, frame[split].dropna().unique())):
            client = roles["client"] = None
    others = [c for c in frame.columns if c not in never]
    target, kind = (pd.Series("unlabelled", frame.index), "other") if outcome is None else (frame[outcome], kind)
    if kind is None and target.dtype.kind == "f" and is_continuous(target.dropna().unique()):
        kind = "regression"
    named = {role: name for role, name in roles.items() if name is not None}
    text = {role: name for role, name in named.items() if role != "outcome" or kind != "regression"}
    table.written(text.values())
    columns = {"outcome": target} | {role: table.identifiers(name, role != "client") for role, name in text.items()}
    gaps = {name: gaps_of(columns[role]) for role, name in named.items()}
    used, dropped = np.ones(len(frame), dtype=bool), {}
    for why, unusable in table.join.left_out.items() if table.join else ():
        _drop(used, unusable, dropped, why)
    validation_rows = None
    if validated is not None:
        classes = [name for role, name in text.items() if role != "client"]
        validation_rows = table.with_identifiers(classes, client).reset_index(drop=True)[used & validated]
        used &= ~validated
    splittable = used.copy()
    no_label = is_unlabelled(columns["outcome"], unlabelled) | gaps.get(outcome, False)
    for role, name in named.items():
        _drop(used, gaps[name], dropped, f"no value in {name} (the {role} column)")
    _drop(used, no_label, dropped, f"unlabelled ({outcome} is {unlabelled})")
    given = {key: how for key, how in by.items() if isinstance(how, pd.DataFrame)}
    for key, how in given.items():
        splittable &= how.notna().all(axis=1).to_numpy()
        _drop(used, ~splittable, dropped, f"no value for {key}")
    gaps |= {c: gaps_of(frame[c]) for c in others}
    if missing == "drop":
        _drop(used, np.any([gaps[c] for c in others], axis=0) if others else ~used, dropped,
              "a value is missing in another column")
    if used.sum() < FEWEST_ROWS:
        raise BadInput(f"{used.sum()} of {len(frame):,} rows can be used, and at least {FEWEST_ROWS} are needed"
                       + "".join(f"; {n:,} rows: {why}" for why, n in dropped.items())
                       + "".join(f"; {note}" for note in table.notes))
    rows = frame if used.all() else frame[used]
    values = {role: values_of(column if used.all() else column[used]) for role, column in columns.items()}
    y, group, holder = (values.get(role) for role in roles)
    kind = kind or ("regression" if is_continuous(y.different) else "classification")
    if outcome is not None:
        _check_labels(outcome, y, favourable, kind)
    if sensitive is not None:
        _check_groups(sensitive, group)
    converted = {*others, *([outcome] if kind == "regression" else [])}
    notes = (*table.notes, *split_notes, *(note for name, note in table.column_notes.items() if name in converted),
             *_total_row(outcome, y), *_lost_clients(table, used),
             *(marker_notes([*map(str, y.different)], unlabelled) if kind == "classification" else ()),
             *(note for role, name in text.items() for note in _doubts(role, name, values[role], columns[role])))
    found, refused = {}, {}
    for name in others:
        try:
            numbering = name in table.row_numbers or (
                rows[name].dtype.kind in table.ID_KINDS and counts_rows(rows[name]))
            found[name] = Kind("number", useless="it numbers the rows") if numbering else kind_of(rows[name])
        except BadInput as error:
            refused[name] = error
    if len(refused) == 1:
        raise next(iter(refused.values()))
    if refused:
        raise BadInput(f"{len(refused)} columns cannot become features, because they contain IDs, names or free text: "
                       f"leave them out with exclude=[{', '.join(map(repr, refused))}]")
    kinds = {name: kind for name, kind in found.items() if not kind.useless}
    unused = {str(name): kind.useless for name, kind in found.items() if kind.useless}
    features = tuple(f for kind in kinds.values() for f in kind.features)
    if not features:
        raise BadInput("no feature columns are left; exclude fewer columns")
    lacks_features = (np.any if missing == "drop" else np.all)([gaps[name] for name in kinds], axis=0)
    spare = splittable & no_label & ~lacks_features & ~gaps.get(client, np.False_)
    all_rows = AllRows(columns, dict(by), splittable & ~no_label, spare, frame[spare])
    for name, each in kinds.items():
        if each.values:
            unlabelled_values = all_rows.unlabelled_rows[name].dropna().astype(str).unique()
            notes += tuple(alike(name, [*each.values, *unlabelled_values], most=1))
    if table.client is not None:
        notes += tuple(mismatches_by_source(rows, table.client, [*kinds, *converted - {*others}]))
    if spare.any():
        notes += (f"semi-supervised methods can use {spare.sum():,} of the rows without an outcome",)
    widest = sorted(kinds, key=lambda name: -len(kinds[name].features))[:3]
    require_memory(FEATURE_BYTES * len(rows) * len(features),
                   f"training on {len(rows):,} rows of {len(features):,} features",
                   "use fewer rows, or exclude columns: " + listed(
                       [f"{name!r} makes {len(kinds[name].features)}" for name in widest]))
    drawn = (splits.is_share(validation) and validation
             or own_test is None and splits.is_share(test) and splits.share_of(test))
    if drawn and all(how is None or how is False for how in by.values()):
        signs = [*column_signs(rows[[c for c in frame.columns if c not in (outcome, client, table.client)]])]
        numeric = [column.head(100).to_numpy(float, na_value=np.nan) for c, column in rows.items()
                   if c in (*kinds, outcome) and column.dtype.kind in "iuf"]
        if numeric and has_windows(numeric):
            signs.append(("some columns are lags of others", "split_by_time", "True"))
        for key in SPLIT_BY:   # one warning for each, and none more from `from_arrays`
            if by[key] is None and (sign := next((sign for sign in signs if sign[1] == key), None)):
                notes, by[key] = (*notes, leak_note(*sign)), False
    by |= {key: how[used] for key, how in given.items()}
    counts = {str(c): int(g.sum()) for c, g in gaps.items() if g.any()}
    trained = holder if split is None or holder is None else values_of(columns["client"][used & ~mask])
    clients = () if holder is None else tuple(map(str, trained.different))   # numbered as from_arrays does
    report = FrameReport(len(frame), len(rows), dropped, features, counts, unused, clients, notes,
                         table.join.matches if table.join else None,
                         0 if validation_rows is None else len(validation_rows))
    return Plan(rows, y, group, holder, kinds, report, kind, used, roles, table.files, own_test, table.join, by,
                all_rows=all_rows, validation_rows=validation_rows)


def _split_values(table: Table, argument: str, given: Any) -> Any:
    """The times or IDs that an argument names or holds, as a frame. None, True and False stay as they are."""
    import pandas as pd

    if given is None or isinstance(given, bool):
        return given
    if np.shape(given)[:1] == (len(table.frame),):
        return pd.DataFrame(given).add_prefix(f"{argument} ")   # these are not the table's columns
    names = [_column(table, argument, name) for name in (given if isinstance(given, (list, tuple)) else [given])]
    return table.frame[list(dict.fromkeys(names))] if argument == "split_by_time" else pd.DataFrame(
        {name: table.identifiers(name, merge=False).array for name in names})


def _column(table: Table, role: str, name: Any) -> Any:
    """The column that an argument names. Raises BadInput if there is none."""
    if role == "outcome" and np.ndim(name) == 1 and tuple(name) not in list(table.frame.columns):
        if len(name) == 1:
            return _column(table, role, next(iter(name)))
        raise BadInput(f"outcome = {list(name)!r} must be one column. For several targets, as in multi-label or "
                       f"survival data, use fl.from_arrays(X, frame[{list(name)!r}]) with scaled numeric features X; "
                       'for survival, add kind="other" and your loss=')
    if (found := table.column(name)) is not None:
        return found
    columns = table.frame.columns
    there = ", ".join(map(repr, columns[:SOME])) + (", …" if len(columns) > SOME else "")
    sheets = f"; to read another sheet, set sheet= to one of {list(table.other_sheets)}" if table.other_sheets else ""
    raise BadInput(f"{role} = {name!r} is not a column of the frame; its columns are {there}{sheets}")


def _total_row(outcome: Any, y: Values) -> Iterator[str]:
    """A spreadsheet's total would dominate a regression."""
    if y.different.dtype.kind in "if" and len(y.different) > 3 and np.isclose(2 * y.each[-1], y.each.sum(), rtol=1e-4):
        yield f"the last value of {outcome!r} is the sum of all others: if that row is a total, delete it"


def _lost_clients(table: Table, used: np.ndarray) -> Iterator[str]:
    if table.client is not None:
        left = table.frame[table.client][used].value_counts()
        yield from (f"no row of {client} can be used, so it is not a client" for client in left.index[left == 0])


def _doubts(role: str, name: Any, values: Values, column: pd.Series) -> Iterator[str]:
    """Warnings about clients, groups or classes that may not be what the user means."""
    if column.dtype.kind == "f" and column.abs().max() >= 2.0 ** (24 if column.dtype.itemsize == 4 else 53):
        yield (f"column {name!r} contains long IDs as floats, which may have merged some; read it as text, for example "
               f"with dtype={{{name!r}: str}}")
    if values.different.dtype.kind != "U":
        return
    names = values.different.tolist()
    yield from alike(name, names)
    if role == "client":
        return
    words = [text for text in names if not NUMBER.fullmatch(text)]
    if 0 < len(words) <= len(names) / 3:
        yield (f"column {name!r} is numeric but contains {listed(map(repr, words))}, which is kept as a separate "
               "value; clear those cells if they are missing values")
    for side in (YES, NO) if {text.lower() for text in names} <= YES | NO else ():
        if len(same := {text.lower(): text for text in names if text.lower() in side}) > 1:
            yield f"column {name!r} contains {listed(map(repr, same.values()))}, which count as different values"


def _check_labels(outcome, y: Values, favourable, kind: str) -> None:
    labels = y.different
    some = ", ".join(str(v) for v in labels[:5]) + (", …" if len(labels) > 5 else "")
    if len(labels) == 1:
        raise BadInput(f"outcome = {outcome!r} has only one value, {some}, so there is nothing to predict; choose "
                       "another column")
    if kind not in ("classification", "regression"):
        raise BadInput(f"kind = {kind!r} must be \"classification\" or \"regression\" for one outcome column. For "
                       "other targets, use fl.from_arrays.")
    if kind == "regression":
        if labels.dtype.kind not in "bif":
            text = next((v for v in map(str, labels) if not v.lstrip("-").replace(".", "", 1).isdigit()), some)
            raise BadInput(f"outcome = {outcome!r} contains {text!r:.40}, but regression needs numbers. Correct or "
                           "clear such cells, or choose another column.")
        return
    if len(labels) > MOST_LABELS:
        raise BadInput(f"outcome = {outcome!r} has {len(labels):,} distinct values ({some}), but classification "
                       f"supports 2 to {MOST_LABELS}; bin numbers with pandas.cut, or choose another column; to "
                       'predict a number, set kind="regression"')
    if favourable is not None and match(favourable, map(str, labels)) is None:
        raise BadInput(f"favourable = {favourable!r} is not a value of {outcome!r}; its values are {some}")


def _check_groups(sensitive, group: Values) -> None:
    groups = group.different
    if len(groups) == 1:
        raise BadInput(f"sensitive = {sensitive!r} has only one value, {groups[0]}, so there are no groups to compare; "
                       "choose another column, or none")
    if len(groups) > MOST_GROUPS:
        raise BadInput(f"sensitive = {sensitive!r} has {len(groups):,} distinct values, but only 2 to {MOST_GROUPS} "
                       "groups can be compared; merge some (for numbers, use pandas.cut), or choose another column")


def _drop(used: np.ndarray, gaps: np.ndarray, dropped: dict[str, int], why: str) -> None:
    """Leave out rows with gaps, and count those that were still in use."""
    if count := int((used & gaps).sum()):
        dropped[why] = count
    used &= ~gaps


def _is_literal(value: Any) -> bool:
    if isinstance(value, (list, tuple)):
        return all(isinstance(item, str) for item in value)
    return value is None or type(value) in (str, int, float, bool)


def made_by(task: Arrays, start: str, choices: dict, name: str) -> Arrays:
    """The task with the call that makes it again, for whoever resumes a run without its rows."""
    usual = {"favourable": None, "sensitive": None, "client": None, "exclude": (), "missing": "category",
             "withhold": True, "keep_rows": False, "test": None, "validation": 0.2, "kind": None,
             "scale_targets": None, "loss": None, "metrics": None, "unlabelled": None, "join": None, "how": "inner",
             **dict.fromkeys(SPLIT_BY)}
    objects = ["test", "loss", "metrics", "output", *SPLIT_BY]
    objects += [] if splits.is_share(choices.get("validation")) else ["validation"]
    written = {k: k if k in objects and not _is_literal(v) else repr(v)
               for k, v in {**choices, "name": name}.items()}   # objects appear as variables
    given = [f"{k}={text}" for k, text in written.items() if k not in usual or text != repr(usual[k])]
    return task.model_copy(update={"made_by": f"{start}{', '.join(given)})"})
