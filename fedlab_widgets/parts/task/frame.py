"""The readers of data frames and of files with tables."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from ...core.data.class_values import has_text_labels
from ...core.errors import BadInput
from ...core.spec.keywords import keyword_hints
from ...readers import splits
from ...readers.report import REPORTS, warn_user
from ...readers.samples.splitting import Splitting
from ...readers.tables import client_tables
from ...readers.tables.declared_schema import Schema
from ...readers.tables.read_table import load_table
from ...readers.tables.table import Table
from ...readers.user_arrays import without_tensors
from ...stored import earlier_tables
from ...stored.earlier_frames import GivenTable
from . import array_store
from .arrays import Arrays, rows_of
from .declared_frame import declared_task
from .declaring import remember_table, schema_call
from .frame_plan import plan
from .frame_roles import SPLIT_BY, Request
from .frame_samples import frame_task
from .objective import Options
from .origin import read_from


@keyword_hints("loss", "metrics", "positive")
def from_frame(
    frame: Any,
    outcome: Any = None,
    favourable: Any = None,
    sensitive: Any = None,
    client: Any = None,
    exclude: Sequence = (),
    missing: str = "category",
    withhold: bool = True,
    name: str = "my data",
    keep_rows: bool = False,
    *,
    include: Sequence = (),
    test: Any = None,
    validation: Any = None,
    kind: str | None = None,
    scale_targets: bool | None = None,
    unlabelled: Any = None,
    join: Any = None,
    how: str = "inner",
    split_by_time: Any = None,
    split_by_id: Any = None,
    schema: Schema | None = None,
    **options: Any,
) -> Arrays:
    """Create a task from a pandas DataFrame with one row per sample.

    Numbers and dates (as days) are standardised. Text and boolean columns are one-hot encoded, or become a single
    feature if they have two values. Rows without a client, time or ID are dropped, those without an outcome reach only
    semi-supervised methods, and those without a group only train. Persons' names and IDs are left out.
    `task.report` summarises what was done.

    Means, deviations, medians and categories are fitted without the test set, and without a validation set that is
    given or marked. They include the validation samples that each client draws from its training rows in a run.

    With `join`, equal column names become `bank.x0` and `shop.x0`, and rows without an ID are dropped. The IDs 12 and
    12.0 match. So do "007" and "7", or "AB1" and "ab1", with a warning, unless one table has both forms. If an ID
    repeats in the labelled table, the data are split by ID; in another table, its rows must be identical. `test` may be
    a mask of the labelled table or one table per party.

    Args:
        frame: One frame, or one per client as a list or as {client name: frame}.
        outcome: The column to predict, or a list of columns with numbers, or with 0 and 1 for several labels. None for
            unlabelled data, which only a clustering can use.
        favourable: The class that is good to get, which gaps and mitigations need; by default only 1, True or yes.
        sensitive: The column with the sensitive attribute, whose groups are compared. A list of columns gives their
            combinations, such as "f, black".
        client: The column that assigns each row to a client. It is not a feature.
        exclude: Further columns that are not features.
        include: Columns that are features although they seem to identify persons or to number the rows.
        missing: "category" makes missing text a separate category, and fills missing numbers with the median and adds
            an indicator feature. "drop" drops rows with missing values.
        withhold: Exclude the sensitive column from the features.
        name: Display name of the dataset.
        keep_rows: Save a copy of the data in run folders.
        test: Frames with the same columns (prepared with the training statistics, so nothing leaks), a boolean mask,
            or the fraction to split off. By default the frames or rows that are named as test data, else 0.2.
            Rows keep their client, which the client column or the frame's key names.
        validation: The fraction of each client's samples that is held out (0.2 by default; may be 0), or frames or a
            mask as for `test`. Rows that are marked as validation data replace a fraction other than 0.
        kind: "classification" or "regression"; for several outcomes "multilabel", "regression" or "other". By default,
            numbers are classes only if they are whole, and either at most 13 or numbered without gaps from 0 or 1.
        scale_targets: Train on standardised regression targets; metrics and predictions stay in the outcome's units.
            On by default, unless the model's outputs are bounded.
        unlabelled: The outcome of rows that have none, such as -1, as in `from_arrays`.
        split_by_time: As in `from_arrays`, or a column, or several as in ["year", "month"].
        split_by_id: As in `from_arrays`, or one or several columns, which are not features.
        schema: An `fl.Schema` that declares the columns, scales and categories, so that none is learnt from the rows.
            Each row's or ID's own hash then decides its set and, under the default partition, its client. `client`,
            `test`, `validation` and the options may be given with it.
        join: For vertical FL, the ID column on which the frames of several parties are joined, or {party: column}.
            False stacks them as clients even if they share IDs.
        how: "inner" keeps the IDs that all parties have, and "left" all of the party with the outcome.
        **options: `loss`, `metrics`, `positive`, `higher_is_better`, `output`, `probabilities`; see `from_datasets`.

    Returns:
        The task, for `fl.Experiment(task=...)`.

    Raises:
        BadInput: For unknown columns, text columns with more than 100 distinct values, more than 1,000
            groups, fewer than 10 rows, values that are not numbers, text, dates or booleans, and insufficient memory.

    Example:
        >>> import pandas as pd
        >>> frame = pd.DataFrame({"age": range(20, 40), "city": ["Rome", "Oslo"] * 10,
        ...                       "paid": ["no", "no", "yes", "yes"] * 5})
        >>> task = from_frame(frame, outcome="paid", sensitive="city")
        >>> task.shape, task.labels, task.groups
        ((20, 1), ('no', 'yes'), ('Oslo', 'Rome'))
        >>> print(task.report)  # doctest: +NORMALIZE_WHITESPACE
        20 rows were read and 20 are used. Features from the other columns: 1.
        The target is read as 2 classes.
    """
    test, validation, split_by_time, split_by_id = map(without_tensors, (test, validation, split_by_time, split_by_id))
    choices = {
        "outcome": outcome,
        "favourable": favourable,
        "sensitive": sensitive,
        "client": client,
        "exclude": exclude,
        "include": include,
        "missing": missing,
        "withhold": withhold,
        "test": test,
        "validation": Splitting.validation if validation is None and schema is None else validation,
        "kind": kind,
        "scale_targets": scale_targets,
        "unlabelled": unlabelled,
        "split_by_time": split_by_time,
        "split_by_id": split_by_id,
        **options,
    }
    if schema is not None:
        choices["schema"] = schema
    several = isinstance(frame, (Mapping, list, tuple))
    earlier = None if several else partial(earlier_tables.of_frame, frame)
    joining = {"outcome": outcome, "join": join, "how": how}
    task = from_table(
        partial(client_tables.table_of_frames, frame, test, validation=validation, **joining),
        earlier,
        choices,
        name,
        keep_rows,
        undivided=partial(client_tables.table_of_frames, frame, as_earlier=True),
    )
    task = task.model_copy(update={"text_labels": has_text_labels(task.labels, outcome, frame)})
    return made_by(task, "fl.from_frame(frames, " if several else "fl.from_frame(frame, ", choices | joining, name)


@keyword_hints(
    "name",
    "test",
    "validation",
    "sensitive",
    "client",
    "favourable",
    "exclude",
    "include",
    "loss",
    "metrics",
    "positive",
    "schema",
)
def from_file(path: Any, outcome: Any = None, **choices: Any) -> Arrays:
    """Create a task from a CSV, Excel or Parquet file, or from one such file per client.

    The file's layout and its number and date formats are inferred once and stored with each run, so that `run.predict`
    and the saved model read new files in the same way. These are recognised:

    - Files: delimited text, Excel, OpenDocument and Parquet, also inside zip or gz. For LIBSVM files, pass the result
      of scikit-learn's `load_svmlight_file` to `from_arrays`.
    - Delimiters: comma, semicolon, tab, bar, `::` and spaces. Name any other in a first line such as `sep=:`.
    - Encodings: Unicode, or else the one that `encoding` names. The header is the first row below any title.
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
    choices = without_tensors(choices)
    how: dict[str, Any] = {key: choices.pop(key) for key in ("names", "encoding", "sheet") if key in choices}
    test, validation = choices.get("test"), choices.get("validation")
    joining = {"outcome": outcome} | {key: choices.pop(key) for key in ("join", "how") if key in choices}
    if client_tables.is_several(path) or joining.get("join"):
        path = path if client_tables.is_several(path) else [path]
        path = path if isinstance(path, (str, os.PathLike, Mapping)) or not isinstance(path, Iterable) else list(path)
        folder = Path(os.path.abspath(path)).name if isinstance(path, (str, os.PathLike)) else ""
        reused = joining.get("join") and test is not None and not folder  # a party's file may serve both splits
        sources = client_tables.sources_of(
            path,
            splits.TEST_SHARE if reused else test,
            validation=None if joining.get("join") and not folder else validation,
        )
        # The title is part of the fingerprint, so it lists the splits too, as it did for stored runs.
        every = client_tables.Sources({}) if folder else client_tables.sources_of(path, as_earlier=True)
        files = {c: every.train[c][1] for c in (every.order if joining.get("join") else every.train)}
        given = folder or (files if isinstance(path, Mapping) else list(files.values()))
        title = folder or client_tables.title(files)
        load, earlier = partial(client_tables.load_tables, sources, joining, **how), None

        def undivided(**changes: Any) -> Table:
            sources = client_tables.sources_of(path, as_earlier=True)
            return client_tables.load_tables(sources, **how | changes, semicolons=True)
    else:
        file = splits.training_files([Path(path).expanduser().absolute()], test, validation)[0]
        given = title = file.name
        load, earlier = partial(load_table, file, **how), partial(earlier_tables.of_file, file, **how)
        undivided = partial(load, semicolons=True)
    name, others = choices.pop("name", title), {key: value for key, value in choices.items() if key != "keep_rows"}
    task = from_table(
        load, earlier, {"outcome": outcome, **others}, name, choices.get("keep_rows", False), how, undivided
    )
    for argument in ("test", "validation"):
        if isinstance(choices.get(argument), (str, os.PathLike)):
            choices[argument] = Path(choices[argument]).name
    task = made_by(task, f"fl.from_file({given!r}, ", joining | choices | how, name)
    return read_from(task, path, test=test, validation=validation)


def from_table(
    load: Callable[[], Table],
    earlier: Callable[[], Table] | None,
    choices: dict[str, Any],
    name: str,
    keep_rows: bool,
    reading: Mapping[str, Any] | None = None,
    undivided: Callable[[], Table] | None = None,
) -> Arrays:
    """The task of a table.

    Args:
        load: Reads the table, which is released again before features are made.
        earlier: Reads the same source as earlier versions did, for their runs; see `earlier_tables`.
        choices: The arguments of `from_frame`, apart from `name` and `keep_rows`.
        reading: The arguments with which earlier versions read a test file.
        undivided: Reads the source as version 0.5 did, which took splits for clients.
    """
    if choices.get("schema") is not None:
        task = declared_task(load, choices, name, keep_rows)
        if task.undeclared_scales:
            remember_table(task, load, choices)
        return made_by(task, "fl.from_frame(frame, ", choices, name)
    choices = {key: value for key, value in choices.items() if key != "schema"}
    request = Request(**{key: value for key, value in choices.items() if key in Request._fields})
    # Unknown arguments are refused here, before a large file is read.
    options = Options(request.kind, **{key: value for key, value in choices.items() if key not in Request._fields})
    given = GivenTable(name, request, options, load, undivided, earlier, reading or {})
    try:
        planned = plan(load(), **request._replace(kind=options.kind_of_columns)._asdict())
        report = planned.report
        warn_user(name, filter(None, [report.aloud()]))
        task, notes = frame_task(planned.layout, planned.fitted_schema(), name, keep_rows, options)
    except BadInput:
        array_store.REFUSED.append(given)
        raise
    warn_user(name, (note for note in notes if note not in report.notes))
    lost = len(report.clients) > len(task.clients) > 0  # to a test set by time or by ID
    REPORTS[task.sha256] = replace(report, clients=task.clients) if lost else report
    rows_of(task).table = given
    remember_table(task, load, choices)
    return made_by(task, "fl.from_frame(frame, ", choices, name)


def _is_literal(value: Any) -> bool:
    if isinstance(value, (list, tuple)):
        return all(isinstance(item, str) for item in value)
    return value is None or type(value) in (str, int, float, bool)


def made_by(task: Arrays, start: str, choices: dict, name: str) -> Arrays:
    """The task with the call that makes it again, for whoever resumes a run without its rows."""
    usual = Request._field_defaults | dict.fromkeys(("loss", "metrics", "schema", "join"))
    usual |= {"keep_rows": False, "how": "inner"}
    if choices.get("schema") is None:
        del usual["outcome"]  # it is written even if there is none
    else:
        usual["validation"] = None
    objects = ["test", "loss", "metrics", "output", *SPLIT_BY]
    objects += [] if splits.is_share(choices.get("validation")) else ["validation"]
    written = {
        k: k if k in objects and not _is_literal(v) else repr(v) for k, v in {**choices, "name": name}.items()
    }  # objects appear as variables
    if (schema := choices.get("schema")) is not None:
        written["schema"] = schema_call(schema)
    given = [f"{k}={text}" for k, text in written.items() if k not in usual or text != repr(usual[k])]
    return task.model_copy(update={"made_by": f"{start}{', '.join(given)})"})
