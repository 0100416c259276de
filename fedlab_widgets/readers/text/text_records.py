"""Texts in any accepted form (strings, files, folders, tables, Hugging Face datasets) as records with their clients."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.identifiers import spell
from ...core.text import words_in
from .. import splits
from ..tables.table_limits import require_memory
from .text_formats import KNOWN, SUFFIXES, Format, folded, text_files, values_in

BYTES_PER_BYTE = 8   # of a file, while it is decoded and parsed
NESTED = ("data", "paragraphs", "qas", "instances")   # lists of records in SQuAD, Self-Instruct and LMFlow files
HELD_OUT = {("test", ""), ("validation", "")}   # as `split_of` gives them
Row = Mapping[Any, Any]


class Reading(NamedTuple):
    """How an input is read."""

    format: Format = Format()
    test: Any = None                   # the argument `test=`; unless it is None, it replaces a test split
    test_files: tuple[Path, ...] = ()  # the files behind it, which are never read as training data
    splits: bool = True                # whether names such as train and test denote splits
    validation_first: bool = False     # whether a validation split, if there is one, is the test set
    validation: Any = None             # the texts in `validation=`, which are neither training nor test data
    validation_files: tuple[Path, ...] = ()


@dataclass
class Records:
    """Samples as dicts of columns.

    `owners` has the client that the layout implies for each: a key, folder or file. `test` is the input's test split,
    in which `sources` has the key or file that each record came from.
    """

    rows: list[Row] = field(default_factory=list)
    owners: list[Any] | None = None
    notes: list[str] = field(default_factory=list)
    test: Records | None = None
    files: list[Path] = field(default_factory=list)
    sources: list[Any] = field(default_factory=list)

    @cached_property
    def columns(self) -> list[Any]:
        return list(dict.fromkeys(name for row in self.rows for name in row))

    def find(self, *names: str) -> Any:
        """The first of these columns that exists, in any case; None if none does."""
        alike = {folded(name): name for name in reversed(self.columns)}
        return next((name if name in self.columns else alike[folded(name)] for name in names if folded(name) in alike),
                    None)


def records_of(texts: Any, argument: str = "texts", reading: Reading = Reading()) -> Records:   # noqa: B008
    """Read texts in any form that `from_texts` accepts. `argument` names them in errors."""
    found = _read(texts, argument, reading)
    if not found.rows:
        raise BadInput(f"{argument} = {_shown(texts)} contains no text{''.join(f' ({n})' for n in found.notes[:2])}; "
                       "pass at least one text to train on")
    return found


def rows_in(texts: Any, argument: str) -> list[Row]:
    """The records of a data frame, a Hugging Face Dataset or any other iterable."""
    if hasattr(texts, "columns") and hasattr(texts, "to_dict"):   # pandas, polars
        return texts.to_dicts() if hasattr(texts, "to_dicts") else texts.to_dict("records")
    if not isinstance(texts, Iterable) or isinstance(texts, bytes):
        raise BadInput(f"{argument} = {texts!r:.40} is not a collection of texts; pass a list of strings, a dict of "
                       "such lists by client, a file, a folder or a Hugging Face Dataset")
    rows = [item if isinstance(item, Mapping) else {"text": item} for item in texts]
    for name, feature in (getattr(texts, "features", None) or {}).items():
        if names := getattr(feature, "names", None):
            rows = [{**row, name: names[row[name]] if row[name] in range(len(names)) else None} for row in rows]
    return rows


def transposed(columns: Mapping[Any, Any], argument: str) -> list[Row]:
    """The records of a dict of columns."""
    if any(isinstance(values, str) or not hasattr(values, "__len__") for values in columns.values()) or len(
            {len(values) for values in columns.values()}) > 1:
        raise BadInput(f"{argument} has the columns {', '.join(map(str, columns))}, which are not lists of equal "
                       "length; give one value per text in each")
    lists = [values.values() if isinstance(values, dict) else values for values in columns.values()]   # pandas' to_dict
    return [dict(zip(columns, row, strict=True)) for row in zip(*lists, strict=True)]


def _shown(texts: Any) -> str:
    return f"{os.fspath(texts) if isinstance(texts, os.PathLike) else texts!r:.80}"


def _read(texts: Any, argument: str, reading: Reading) -> Records:
    if isinstance(texts, (str, os.PathLike)):
        return _from_paths([texts], argument, reading)
    if isinstance(texts, Mapping):
        if KNOWN.union(reading.format.wanted).isdisjoint(map(folded, texts)):
            return _from_mapping(texts, argument, reading)
        return Records(transposed(texts, argument))
    rows = rows_in(texts, argument)
    if not hasattr(texts, "columns") and not hasattr(texts, "features") and not any(
            isinstance(item, Mapping) for item in islice(texts, 1)):
        items = [row.get("text") for row in rows]
        if _are_paths(items):
            return _from_paths(items, argument, reading)
    return Records([flat for row in rows for flat in _flattened(row)])


def _are_paths(items: list[Any]) -> bool:
    """Whether these name files or folders. Half of them suffice, so that a mistyped one is refused."""
    def is_path(item: Any) -> bool:
        return isinstance(item, str) and any(map(str.isalnum, item)) and "://" not in item and (
            os.path.exists(os.path.expanduser(item)) or item.lower().endswith(SUFFIXES) and len(item.split()) == 1)

    some = items[:100]
    return any(isinstance(item, os.PathLike) for item in some) or 2 * sum(map(is_path, some)) >= max(len(some), 1)


def _flattened(row: Row) -> Iterator[Row]:
    """One record for each that is nested in this one, with the outer columns too."""
    for key in NESTED:
        inner = row.get(key)
        if isinstance(inner, list) and inner and all(isinstance(one, Mapping) and "role" not in one for one in inner):
            for item in inner:
                outer = {f"outer {name}" if name in item else name: value for name, value in row.items() if name != key}
                yield from _flattened({**outer, **item})
            return
    yield row


def _from_mapping(texts: Mapping[Any, Any], argument: str, reading: Reading) -> Records:
    paths = _are_paths([own for own in texts.values() if isinstance(own, (str, os.PathLike))])
    if type(texts).__name__.endswith("DatasetDict"):   # its test split often lacks labels
        reading = reading._replace(validation_first=True)

    def read(key: Any) -> Records:
        own, where = texts[key], f"{argument}[{key!r}]"
        if own is reading.test:
            return Records(notes=[f"{where} is the test set, so it is not trained on"])
        is_text = isinstance(own, str) and not _are_paths([own]) and not (paths and len(own.split()) == 1)
        found = _read([own] if is_text else own, where, reading)
        if not found.rows and not found.notes:
            raise BadInput(f"{where} = {_shown(own)} contains no text; pass at least one")
        return found

    keys = [key for key in texts if reading.validation is None or texts[key] is not reading.validation]
    return _joined(_divided({key: spell(key) for key in keys}, argument, reading), read)


def _divided(names: dict[Any, str], argument: str, reading: Reading) -> splits.Division:
    """The clients and the test split among files or keys, by the rule that all readers share."""
    if not reading.splits:
        return splits.Division(names, [], [])
    kinds = {key: splits.split_of(name.split("/")[0]) for key, name in names.items()}
    if names and set(kinds.values()) <= HELD_OUT:
        raise BadInput(f"{argument} has the splits {splits.some(names.values())}, "
                       "and none is train; pass the one to train on")
    skipped = []
    if reading.validation_first and ("validation", "") in kinds.values():
        skipped = [key for key in names if kinds[key][0] == "test"]
    if ("train", "") in kinds.values() and not HELD_OUT.isdisjoint(kinds.values()):
        skipped += [key for key in names if not kinds[key][0]]   # such as all.jsonl or dataset_info.json
    if any(split == "train" and rest != "global" for split, rest in kinds.values()):
        skipped += [key for key in names if kinds[key] == ("train", "global")]   # FederatedGPT-Shepherd's pooled copy
    left = names.keys() - skipped
    found = splits.divide({key: name for key, name in names.items() if key in left}, reading.test)
    return found._replace(notes=[*found.notes, *_skipped([names[key] for key in skipped], "beside the splits in use")])


def _skipped(names: list[str], why: str) -> list[str]:
    return [f"not used {why}: {splits.some(names)}"] if names else []


def _joined(division: splits.Division, read: Callable[[Any], Records]) -> Records:
    """The records of all entries. An entry without a client keeps the clients that it has itself."""
    train, test, owners = Records(notes=list(division.notes)), Records(), list[Any]()
    for key in (*division.train, *division.test):
        some = read(key)
        train.notes += some.notes
        train.files += some.files
        if key in division.train:
            train.rows += some.rows
            client = division.train[key]
            owners += some.owners if some.owners and not client else [client or None] * len(some.rows)
        else:
            test.rows += some.rows
            test.sources += some.owners or [key] * len(some.rows)
        if some.test:
            test.rows += some.test.rows
            test.sources += [division.train.get(key) or source for source in some.test.sources]
    train.owners, train.test = owners if any(owners) else None, test if test.rows else None
    return train


def _from_paths(given: list[Any], argument: str, reading: Reading) -> Records:
    """The records of a file, a folder, or a list of them."""
    files, skipped = list[Path](), list[Path]()
    for i, path in enumerate(given):
        where = argument if len(given) == 1 else f"{argument}[{i}]"
        if not isinstance(path, (str, os.PathLike)):
            raise BadInput(f"{where} = {path!r:.40} is not a path like the other entries; give either paths or texts")
        some, others = text_files(path, where)
        files, skipped = files + some, skipped + others
    places = [Path(os.path.abspath(os.path.expanduser(path))) for path in given]
    root = os.path.commonpath([place if len(given) == 1 and place.is_dir() else place.parent for place in places])
    names = {file: Path(os.path.relpath(file, root)) for file in (*files, *skipped)}
    kept = splits.without_test(dict.fromkeys(files), reading.test_files)
    notes = _skipped([str(names[file]) for file in sorted({*files} - {*kept})], "for training, as it is the test set")
    kept = splits.without_test(kept, reading.validation_files)
    require_memory(BYTES_PER_BYTE * sum(file.stat().st_size for file in kept), f"reading {argument}",
                   "use fewer or smaller files")
    if len(given) == 1 and places[0].is_file():
        division = splits.Division(dict.fromkeys(kept, ""), [], [])
    else:
        in_folder = len(given) == 1
        about = {file for file in kept if in_folder and words_in(file.stem) in ({"readme"}, {"license"}, {"licence"})
                 and len(names[file].parts) == 1 and len(kept) > 1}
        division = _divided({file: names[file].with_suffix("").as_posix() for file in kept if file not in about},
                            argument, reading)
        clients = _clients(division.train, names, in_folder)
        skipped += sorted(about | (division.train.keys() - clients.keys()))
        division = division._replace(train=clients)

    def read(file: Path) -> Records:
        values, remarks = values_in(file, str(names[file]), reading.format._replace(is_alone=len(kept) == 1))
        if len(values) == 1 and _is_collection(values[0]):
            found = _read(values[0], str(names[file]), reading)
        else:
            found = Records([flat for row in rows_in(values, argument) for flat in _flattened(row)])
        found.notes += remarks if found.rows else [f"{names[file]} is empty"]
        return found

    found = _joined(division, read)
    found.notes += notes + _skipped([str(names[file]) for file in skipped], "as it is not text, or not a client's data")
    found.files = files
    return found


def _is_collection(whole: Any) -> bool:
    """Whether the one object in a JSON file holds splits, clients or columns, rather than one record."""
    if not isinstance(whole, dict) or not all(each and isinstance(each, (list, dict)) for each in whole.values()):
        return False
    columns = [whole[key] for key in KNOWN.union(NESTED).intersection(whole)]
    return all(isinstance(item, str) and (isinstance(column, list) or item.isdecimal())
               for column in columns for item in column)


def _clients(train: dict[Path, str], names: dict[Path, Path], in_folder: bool) -> dict[Path, str]:
    """The client of each training file: its first folder, or else its own name. Folders called train do not count."""
    steps = {file: names[file].with_suffix("").parts for file in train}
    inner = {file: [step for step in steps[file][:-1] if splits.split_of(step) != ("train", "")] for file in train}
    if any(len(inner[file]) == len(steps[file]) - 1 for file in train):   # then it is a client's name
        inner = {file: list(steps[file][:-1]) for file in train}
    if any(inner.values()):   # in a folder, what lies beside the clients' folders describes them
        return {file: (*inner[file], steps[file][-1])[0] for file in train if inner[file] or not in_folder}
    return {file: client.rpartition("/")[2] for file, client in train.items()}
