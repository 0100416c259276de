"""The corpus of a text task: its training texts, its test set, and the texts that must be dropped."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import NUMBER, combinations, identifiers, spell
from .. import splits
from ..samples.sample_keys import id_names
from ..tables.split_column import split_column, validation_column
from ..tables.table import Table
from ..unlabelled import is_unlabelled, marker_notes
from .text_corpus import Cells, ColumnNames, Columns, Corpus, corpus_of, structured
from .text_formats import Format
from .text_records import Reading, Records, records_of
from .text_values import settle_keys, settle_numbers

MOST_COLUMNS = 1000   # of labels
UNLABELLED = ("-1", "-100")   # in the test sets of benchmarks


def read_corpus(texts: Any, columns: Columns, test: Any = None, format: Format = Format(),   # noqa: B008
                argument: str = "texts", validation: Any = None) -> Corpus:
    """Read the arguments of `from_texts`. Raises BadInput."""
    columns = _with_column_names(texts, columns, format, argument)
    reading, given = Reading(format._replace(wanted=columns.named), test), None
    if not splits.is_mask(test) and not splits.is_share(test):
        given, source, files = _read_held_out("test", test, columns, reading.format)
        reading = reading._replace(test=source, test_files=files)
    validation_set = None
    if not splits.is_mask(validation) and not splits.is_share(validation):
        validation_set, source, files = _read_held_out("validation", validation, columns, reading.format)
        reading = reading._replace(validation=source, validation_files=files)
    records = records_of(texts, argument, reading)
    if records.test and _lacks_labels(records.test, columns):
        records = records_of(texts, argument, reading._replace(validation_first=True))
    corpus = corpus_of(records, columns, argument)
    if splits.is_mask(validation):
        corpus.validation = splits.mask_of(validation, len(corpus.texts), "texts, ", "validation").tolist()
    if splits.is_mask(test):
        corpus.test = splits.mask_of(test, len(corpus.texts), "texts, ").tolist()
    _use_split_column(corpus, records, test if records.test is None else True, validation)
    if records.test:
        given = _test_set(records.test, columns_of_test(records.test, columns)[1], columns)
    corpus = corpus.with_test_set(given) if given else corpus
    corpus = corpus.with_test_set(validation_set, "validation") if validation_set else corpus
    if corpus.test and corpus.validation:
        splits.check_disjoint(np.array(corpus.test), np.array(corpus.validation))
    settle_numbers(corpus, columns.kind, columns.unlabelled)
    for role in corpus.values:
        if role != "labels" or corpus.kind == "classification":
            _settle(corpus, role, columns.unlabelled, columns.needs_group)
    settle_keys(corpus)
    return corpus


def _with_column_names(texts: Any, columns: Columns, format: Format, argument: str) -> Columns:
    """Tell lists of columns from lists with one value per text."""
    lists = {role: given for role in ("labels", "group", "split_by_time", "split_by_id")
             if isinstance(given := getattr(columns, role), (list, tuple)) and 0 < len(given) <= MOST_COLUMNS
             and all(isinstance(name, str) for name in given) and len({*given}) == len(given)}
    if not lists:
        return columns
    records = records_of(texts, argument, Reading(format._replace(wanted=columns.named), splits=False))
    found: dict[str, Any] = {role: ColumnNames(each) for role, each in lists.items() if all(map(records.find, each))}
    return columns._replace(**found)


def _read_held_out(argument: str, given: Any, columns: Columns, format: Format) -> tuple[Corpus, Any, tuple[Path, ...]]:
    """The corpus in `test=` or `validation=`, and the object and the files that hold its texts."""
    texts, its_columns = columns_of_test(given, columns, argument)
    records = records_of(texts, argument, Reading(format, splits=False))
    return _test_set(records, its_columns, columns, argument), texts, tuple(records.files)


def columns_of_test(test: Any, columns: Columns, argument: str = "test") -> tuple[Any, Columns]:
    """The test texts and their columns. What was given as one value per text follows the texts in a tuple."""
    columns = columns._replace(split_by_time=None, split_by_id=None)
    listed = [name for name in ("responses", "labels", "group")
              if isinstance(value := getattr(columns, name), Iterable) and not isinstance(value, (str, ColumnNames))]
    if not listed:
        return test, columns._replace(client=None)
    if isinstance(test, Records):
        raise BadInput(f"{listed[0]} is a list, but the texts have a test split; give the name of a column instead")
    if columns.client is not None and splits.is_pair(test) and len(test) == 2 + len(listed):
        listed.append("client")
    if not splits.is_pair(test) or len(test) != 1 + len(listed) or isinstance(test[1], str):
        raise BadInput(f"{argument} = {test!r:.40} is not a valid {argument} set; give (texts, {', '.join(listed)}), "
                       "a fraction or a boolean mask")
    return test[0], columns._replace(client=None)._replace(**dict(zip(listed, test[1:], strict=True)))


def _test_set(records: Records, columns: Columns, trained: Columns, argument: str = "test") -> Corpus:
    """Held-out texts with their `owners` and IDs. They need not have the client and ID columns of `trained`."""
    import pandas as pd

    client, by_id = trained.client, trained.split_by_id
    try:
        corpus = corpus_of(records, columns, argument)
    except BadInput as error:
        raise BadInput(f"{argument} set: {error}") from None
    owners = corpus.values.get("client", records.sources)
    if isinstance(client, str) and records.find(client) is not None:
        owners = Cells(records, argument).read("client", client)
    corpus.owners = dict(enumerate(map(_single, owners)))
    names = [by_id] if isinstance(by_id, str) else by_id if isinstance(by_id, ColumnNames) else ()
    if names and all(map(records.find, names)):
        ids = pd.DataFrame({name: Cells(records, argument).read("split_by_id", name) for name in names})
        corpus.held_out_ids = dict(enumerate(id_names(ids)))
    return corpus


def _single(value: Any) -> Any:
    return value[0] if isinstance(value, list) and len(value) == 1 else value


def _lacks_labels(test: Records, columns: Columns) -> bool:
    if not isinstance(columns.labels, str):
        return False
    name = test.find(columns.labels)
    return all(spell(row.get(name)) in (*UNLABELLED, "None", "nan", "") for row in test.rows)


def _use_split_column(corpus: Corpus, records: Records, test: Any, validation: Any) -> None:
    """Take the test and validation sets from any column that names the splits. It may be that of the clients."""
    import pandas as pd

    cells = {name: [row.get(name) for row in records.rows] for name in corpus.unused}
    if corpus.values.get("client", records.owners) != records.owners:
        cells["client"] = corpus.values["client"]
    frame = pd.DataFrame({name: [value if isinstance(value, str) else None for value in values]
                          for name, values in cells.items()}, index=range(len(corpus.texts)))
    table, test = Table(frame, frame.__getitem__), test if corpus.test is None else np.array(corpus.test)
    marking, validated, notes = validation_column(table, (), test, validation, "client")
    testing, tested, test_notes = split_column(table, (), test, "client", validated)
    corpus.notes += [*notes, *test_notes]
    corpus.validation = None if validated is None else validated.tolist()
    corpus.test = corpus.test if tested is None else tested.tolist()
    for name in {marking, testing} - {None}:
        corpus.used.setdefault(name, "split")
        corpus.unused = [other for other in corpus.unused if other != name]
        if name == "client" and all(map(splits.is_split, set(frame[name].dropna()))):
            corpus.values.pop(name, None)


def _settle(corpus: Corpus, role: str, unlabelled: Any, needs_group: bool) -> None:
    """Turn labels, clients or groups into names by the rules for tables, and drop the texts that need one."""
    names = _names(corpus.values[role], role)
    test = corpus.test or [False] * len(names)
    if role == "labels":
        names = _without_markers(names, test, unlabelled)
        corpus.notes += _doubts([name for name in names if name], unlabelled)
    corpus.values[role] = names
    if role == "group" and any(names) and not needs_group:
        return
    held_out = np.logical_or(test, corpus.validation or False)
    corpus.drop((i for i, name in enumerate(names) if name is None and not (role == "client" and held_out[i])),
                f"as their {role.removesuffix('s')} is missing")


def _names(values: Sequence[Any], role: str) -> list[str | None]:
    """Each text's name in a role, or None. Several values are combined for a group, and refused otherwise."""
    import pandas as pd

    given = list(map(_single, values))
    if role == "group" and all(isinstance(value, list) and len(value) == len(given[0]) for value in given):
        given = [name if isinstance(name, str) else None for name in combinations(zip(*given, strict=True))]
    for i, value in enumerate(given):
        if isinstance(value, (list, dict, set)) or role == "labels" and isinstance(
                listed := structured(value), list) and len(listed) > 1:
            raise BadInput(f"{role}[{i}] = {value!r:.40} has several values; give one per text")
    written = pd.Series([None if value is None or value == "?" else spell(value) for value in given], dtype=object)
    return [None if pd.isna(name) else str(name) for name in identifiers(written, merge=role != "client")]


def _without_markers(labels: list[str | None], test: Sequence[bool], unlabelled: Any) -> list[str | None]:
    """The labels with None for those that mark a text as unlabelled."""
    labels = [None if mark else name for name, mark in zip(labels, is_unlabelled(labels, unlabelled), strict=True)]
    trained = {name for name, held in zip(labels, test, strict=True) if name and not held}
    labels = [None if name in UNLABELLED and name not in trained else name for name in labels]
    if any(test) and not any(name for name, held in zip(labels, test, strict=True) if held):
        raise BadInput("the test set has no labels (they are missing or -1); give a labelled test=, such as the "
                       "validation split, or a fraction")
    return labels


def _doubts(labels: list[str], unlabelled: Any) -> Iterator[str]:
    """Notes on labels that may not be meant as classes."""
    distinct = sorted(set(labels))
    words = [name for name in distinct if not NUMBER.fullmatch(name)]
    odd = words if len(words) <= len(distinct) / 3 else []
    yield from marker_notes(distinct, unlabelled)
    for name in odd[:3]:
        yield f"the label {name!r} is a class of its own; clear it if it marks texts without a label"
