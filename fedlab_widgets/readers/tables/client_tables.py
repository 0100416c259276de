"""One table per client: files or frames joined into one table with a client column."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path, PurePath
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import clean, in_order, spell
from ...core.text import listed
from .. import splits
from .cell_formats import typed
from .frame_columns import DATES, NUMBERED, NUMBERS, counts_rows, words_in
from .party_tables import id_overlap, join_tables
from .read_table import load_table
from .table import Table
from .table_schema import find_columns
from .unpack_table import ENDINGS

if TYPE_CHECKING:
    import pandas as pd  # slow to import

Source = tuple[Path | bytes, str]   # a file and its name
SPLIT_ENDINGS = (".train", ".test")   # as in adult.test


def is_several(path: Any) -> bool:
    """Whether `path` stands for one file per client."""
    return not isinstance(path, (str, os.PathLike)) or os.path.isdir(os.path.expanduser(path))


class Sources(NamedTuple):
    """Several files or frames, told apart into training and test data.

    Attributes:
        train: The training data by name.
        test: The test data by key or path.
        notes: What the user should know about the choice.
        pooled: Whether the training data are one split instead of clients.
        order: The names in `train` as they were listed.
    """

    train: dict[str, Any]
    test: Mapping[Any, Any] = {}
    notes: tuple[str, ...] = ()
    pooled: bool = False
    order: tuple[str, ...] = ()

    def combined(self, tables: Mapping[str, Table], outcome: Any = None, join: Any = None, how: str = "inner") -> Table:
        """One table of the training tables, with the test data and the notes. The rest is as in `from_frame`."""
        if join is None:
            _refuse_parties(tables, outcome)
        if join is None or join is False:
            table = joined(tables)
        else:   # after the join, row numbers may repeat or be missing
            numbers = {c: frozenset(name for name in t.frame if counts_rows(t.frame[name])) for c, t in tables.items()}
            table = join_tables({c: replace(tables[c], row_numbers=numbers[c]) for c in self.order}, outcome, join, how)
        if self.pooled and table.client:
            table = replace(table, frame=table.frame.drop(columns=table.client), client=None)
        return replace(table, notes=(*self.notes, *table.notes), tests=self.test)


def sources_of(path: Any, test: Any = None, as_earlier: bool = False, validation: Any = None) -> Sources:
    """The files of a folder, list or dict. Raises BadInput if there are none.

    Args:
        path: As in `from_file`.
        test: As in `from_file`. The files that it names are left out.
        as_earlier: Take every table for a client, as version 0.5 did.
        validation: As in `from_file`. The files that it names are left out too.
    """
    notes: list[str] = []
    if isinstance(path, (str, os.PathLike)):
        path, notes = tables_in(Path(path).expanduser(), test, as_earlier)
    try:
        paths = [Path(each).expanduser() for each in (path.values() if isinstance(path, Mapping) else path)]
    except TypeError:
        paths = []
    if not paths:
        raise BadInput(f"path = {path!r:.60} must be a file, or one file per client: a folder, a list of paths, or "
                       "{client name: path}. For data frames use fl.from_frame.")
    files = [(p, p.name) for p in paths]
    if as_earlier:
        names = list(path) if isinstance(path, Mapping) else client_names(paths)
        return Sources(by_client(names, files), order=tuple(map(spell, names)))
    kept = set(splits.training_files(paths, test))
    if tested := [p.name for p in paths if p not in kept]:
        notes.append(f"not a client, because test= names it: {splits.some(tested)}")
    kept = set(splits.training_files(list(kept), None, validation))
    if isinstance(path, Mapping):
        found = of_named({name: file for name, file in zip(path, files, strict=True) if file[0] in kept}, test)
    else:
        found = of_files([p for p in paths if p in kept], [file for file in files if file[0] in kept], test)
    return found._replace(notes=(*notes, *found.notes), pooled=found.pooled or len(kept) == 1 < len(paths))


def of_named(entries: Mapping[Any, Any], test: Any = None) -> Sources:
    """Files or frames by the names of clients or splits."""
    found = splits.divide({name: spell(name) for name in entries}, test)
    names = _shortened(found, len(entries)) or list(found.train)
    return _sources(found, names, [entries[name] for name in found.train], entries)


def of_files(paths: Sequence[Path], files: Sequence[Source], test: Any = None) -> Sources:
    """Files that are named by their paths. Raises BadInput for splits that do not belong together."""
    found, entries = splits.divide_files(paths, test), dict(zip(paths, files, strict=True))
    train = [path for path in paths if path in found.train]
    if {"train"} < {splits.split_of(path.name)[0] for path in train} - {""}:
        raise BadInput(f"{listed([path.name for path in train[:6]])} look like training and test data, not like one "
                       "table per client; " + advice("test", "give the test file as test=, or name the clients: "
                                                            "{client name: path}"))
    names = client_names([PurePath(name) for name in _shortened(found, len(paths))] or train)
    return _sources(found, names, [entries[path] for path in train], entries)


def _shortened(found: splits.Division, given: int) -> list[str]:
    """east for east_train, if splits were found and that tells the clients apart."""
    names = list(found.train.values())
    return names if len(set(names) - {""}) == len(names) < given and found.test else []


def _sources(found: splits.Division, names: Sequence[Any], train: Sequence[Any], entries: Mapping[Any, Any]) -> Sources:
    pooled = len(found.train) < len(entries) and len(set(found.train.values())) == 1
    return Sources(by_client(names, train), {key: entries[key] for key in found.test}, tuple(found.notes), pooled,
                   tuple(map(spell, names)))


def by_client(names: Sequence[Any], values: Sequence[Any]) -> dict[str, Any]:
    """The values by client name, sorted so that the order in which they were listed does not change the split."""
    texts = [spell(name) for name in names]
    if twice := [name for name, count in Counter(texts).items() if count > 1 or not name]:
        raise BadInput(f"each client needs a table with a unique name, but {twice[0]!r} is empty or repeated; remove "
                       f"or rename a file, or give {{client name: path}}")
    found = dict(zip(texts, values, strict=True))
    return {name: found[name] for name in in_order(found)}


def client_names(paths: Sequence[PurePath]) -> list[str]:
    """What distinguishes the files: their names without shared words and endings, else their folders.

    >>> client_names([Path("processed.va.data"), Path("processed.cleveland.data")])
    ['va', 'cleveland']
    """
    stems = []
    for path in paths:
        while path.suffix.lower() in ENDINGS:
            path = path.with_suffix("")
        stems.append(clean(path.name))
    if len(set(stems)) < len(stems):
        folders = [Path(os.path.abspath(path)).parent.name for path in paths]
        return folders if len(set(stems)) == 1 else [f"{f}/{s}" for f, s in zip(folders, stems, strict=True)]
    parts = [stem.split(".") for stem in stems]
    for end in (0, -1):
        while all(len(p) > 1 and p[end] == parts[0][end] and p[end].isalpha() for p in parts):
            parts = [p[:-1] if end else p[1:] for p in parts]
    return [".".join(p) for p in parts]


def title(clients: Collection[str]) -> str:
    """What to call the data of these clients."""
    names = ", ".join(clients)
    return names if len(names) <= 48 else f"{next(iter(clients)):.30} and {len(clients) - 1:,} more"


def load_tables(given: Sources, joining: Mapping[str, Any] | None = None, **how: Any) -> Table:
    """Read files, each in its own form. `how` is as in `load_table`, and `joining` as in `Sources.combined`."""
    sources, how = given.train, how | {"is_alone": len(given.train) == 1}
    tables = {client: load_table(*source, **how) for client, source in sources.items()}
    forms = {client: table.files[0] for client, table in tables.items()}
    shown = {(form.get("delimiter"), form.get("decimal")) for form in forms.values()}
    for client, form in forms.items():   # a small file may not show the decimal comma that its siblings do
        if form.get("decimal") == "" and (form["delimiter"], ",") in shown and (form["delimiter"], ".") not in shown:
            tables[client] = load_table(*sources[client], **how, decimal=",")
    tests = {key: file for key, (file, _) in given.test.items()}
    return given._replace(test=tests).combined(tables, **joining or {})


def table_of_frames(frame: Any, test: Any = None, as_earlier: bool = False, validation: Any = None,
                    **joining: Any) -> Table:
    """The table of one frame, or of several as a list or by name. The arguments are as in `from_frame`."""
    if joining.get("join") and not isinstance(frame, (Mapping, list, tuple)):
        frame = [frame]
    if not isinstance(frame, (Mapping, list, tuple)) or not frame:
        return Table.of(frame)
    named = frame if isinstance(frame, Mapping) else dict(enumerate(frame))
    tables = by_client(list(named), list(named.values()))
    kept = tables if joining.get("join") else splits.without_validation(tables, validation)
    found = Sources(tables) if as_earlier else of_named(kept, test)
    found = found._replace(pooled=found.pooled or len(kept) == 1 < len(tables))
    return found.combined({name: Table.of(each) for name, each in found.train.items()}, **joining)


def _refuse_parties(tables: Mapping[str, Table], outcome: Any) -> None:
    """Raise BadInput if a table without labels has the IDs of one with labels: stacking them would drop it."""
    labelled = [client for client, table in tables.items() if outcome is not None
                and table.frame.iloc[:, [*find_columns(table.frame.columns, [str(outcome)]).values()]].count().any()]
    for client in (client for client in tables if labelled and client not in labelled):
        one, other = tables[labelled[0]].frame, tables[client].frame
        found = find_columns(other.columns, list(map(str, one.columns)))
        for name in sorted((c for c in one if str(c) in found), key=lambda c: "id" not in words_in(c)):
            pair = one[name].dropna(), other.iloc[:, found[str(name)]].dropna()
            if any(column.dtype.kind == "f" and (column % 1).any() for column in pair):
                continue
            distinct, shared = (0.1, 0.0) if words_in(name) & NUMBERED else (0.9, 0.2)   # other names need more proof
            if all(c.astype(str).nunique() > distinct * len(c) for c in pair) and id_overlap(*pair) > shared:
                raise BadInput(f"{labelled[0]} and {client} share IDs in column {name!r}, but {client} has no "
                               f"{outcome!r}. " + advice("join", "To join their columns for vertical learning, pass "
                               f"join={name!r}; if they hold different samples, pass join=False"))


def joined(tables: Mapping[str, Table]) -> Table:
    """The rows of all tables, with columns matched by name and a new column that names the client."""
    import pandas as pd

    stack = _Stack(tables)
    frame, column_notes = {stack.label: stack.owner}, {}
    for name in stack.names:
        frame[name], note = stack.column(name)
        if note:
            column_notes[name] = note
    row_numbers = frozenset(name for name in stack.names if all(map(counts_rows, stack.pieces(name).values())))
    return Table(pd.DataFrame(frame), stack.as_written, tuple(stack.files), tuple(stack.notes()), column_notes,
                 stack.label, row_numbers)


class _Stack:
    """Tables one below the other. `names` are their columns, and `owner` is the new one, which is called `label`."""

    def __init__(self, tables: Mapping[str, Table]) -> None:
        import pandas as pd

        self._tables, self._own = tables, _aligned(tables)
        self.names = list(dict.fromkeys(name for columns in self._own.values() for name in columns))
        self.label = next(name for name in ("client", "file", "source table", str(self.names))
                          if name not in self.names)
        sizes = [len(table.frame) for table in tables.values()]
        self._starts = dict(zip(tables, np.cumsum([0, *sizes]).tolist(), strict=False))
        codes = np.repeat(range(len(sizes)), sizes)
        self.owner = pd.Series(pd.Categorical.from_codes(codes, list(tables), ordered=True))
        self.files = [table.files[0] | {"formats": self._renamed(client, table.files[0]["formats"])}
                      for client, table in tables.items()]

    def notes(self) -> Iterator[str]:
        yield from (f"{client}: {note}" for client, table in self._tables.items() for note in table.notes)
        for client, own in self._own.items():
            if lacking := [name for name in self.names if name not in own and not str(name).startswith("Unnamed: ")]:
                yield f"{client} lacks {', '.join(map(repr, lacking)):.120}, so these values count as missing"

    def pieces(self, name: Any) -> dict[str, pd.Series]:
        return {client: self._tables[client].frame[own[name]] for client, own in self._own.items() if name in own}

    def column(self, name: Any) -> tuple[pd.Series, str | None]:
        """A column of all rows, and any note on how it was converted."""
        import pandas as pd

        pieces = self.pieces(name)
        sorts = {_sort(piece): client for client, piece in pieces.items() if piece.notna().any()}
        units = {file["formats"].get(name, {}).get("unit") for file in self.files} - {None}
        if len(sorts) > 1 or len(units) > 1:   # together they may show a format that one alone leaves open
            return self._typed_together(name, sorts)
        if "dates" in sorts:
            pieces = {client: pd.to_datetime(piece, utc=True) for client, piece in pieces.items()}
        notes = (f"{client}: {said}" for client in pieces
                 if (said := self._tables[client].column_notes.get(self._own[client][name])))
        return self._stacked(pieces), next(notes, None)

    def as_written(self, wanted: list[Any]) -> pd.DataFrame:
        import pandas as pd

        pieces: dict[Any, dict[str, pd.Series]] = {name: {} for name in wanted}
        for client, own in self._own.items():
            there = [name for name in wanted if name in own]
            for name, column in zip(there, self._tables[client].written(map(own.get, there)), strict=True):
                pieces[name][client] = column if column.dtype == "category" else column.astype(object)
        return pd.DataFrame({name: self.owner if name == self.label else self._stacked(pieces[name])
                             for name in wanted})

    def _typed_together(self, name: Any, sorts: Mapping[str, str]) -> tuple[pd.Series, str | None]:
        found = typed(self.as_written([name]).map(spell, na_action="ignore"))
        for file in self.files:
            file["formats"] = {key: how for key, how in file["formats"].items() if key != name} | found.formats
        if found.formats:
            return found.frame[name], found.notes.get(name)
        held = listed([f"{sort} in {client}" for sort, client in sorts.items()])
        return found.frame[name], f"column {name!r} contains {held}, so all its values count as categories"

    def _stacked(self, pieces: Mapping[str, pd.Series]) -> pd.Series:
        import pandas as pd

        filled = [piece.set_axis(pd.RangeIndex(len(piece)) + self._starts[client]) for client, piece in pieces.items()
                  if piece.notna().any()]
        return (pd.concat(filled) if filled else pd.Series(dtype=float)).reindex(self.owner.index)

    def _renamed(self, client: str, formats: Mapping[Any, Any]) -> dict[Any, Any]:
        return {name: formats[column] for name, column in self._own[client].items() if column in formats}


def _aligned(tables: Mapping[str, Table]) -> dict[str, dict[Any, Any]]:
    """For each client, {shared column name: its own}. Raises BadInput for a table that has other columns."""
    known: dict[str, Any] = {}
    own, first = {}, next(iter(tables))
    for client, table in tables.items():
        columns = list(table.frame.columns)
        shared = {place: known[text] for text, place in find_columns(columns, list(known)).items()}
        form = table.files[0]
        by_position = form.get("names") and not form["header"]
        if known and (2 * len(shared) < min(len(columns), len(known)) or by_position and len(columns) != len(known)):
            raise BadInput(f"all client tables need the same columns, but {client} has {len(columns)} "
                           f"({columns!r:.80}) and {first} has {len(known)} ({list(known)!r:.80}); "
                           + advice("columns", "if the tables describe the same samples, join them with join=<ID "
                                    "column>; otherwise rename the columns or leave that table out"))
        own[client] = {shared.get(i, column): column for i, column in enumerate(columns)}
        known |= {str(name): name for name in own[client]}
    return own


def _sort(column: pd.Series) -> str:
    from pandas.api.types import infer_dtype

    found = infer_dtype(column)
    sorts = {"numbers": NUMBERS, "dates": DATES, "booleans": {"boolean"}}
    return next((sort for sort, kinds in sorts.items() if found in kinds), "text")


def tables_in(folder: Path, test: Any = None, as_earlier: bool = False) -> tuple[list[Path], list[str]]:
    """The tables in a folder, or else in its subfolders, and a note on its other files.

    Files that end in .txt, and then .dat, count only if there is no other kind.
    """
    files = [path for pattern in ("*", "*/*") for path in sorted(folder.glob(pattern)) if path.is_file()
             and not any(part.startswith((".", "~$", "__MACOSX")) for part in path.relative_to(folder).parts)
             and not words_in(path.stem) & {"readme", "license", "licence"}]
    tables = [path for path in files if path.suffix.lower() in ENDINGS + (() if as_earlier else SPLIT_ENDINGS)]
    train = list(splits.divide_files(tables, test).train) if tables and not as_earlier else tables

    def rank(path: Path) -> tuple[bool, int, bool]:
        return path.suffix.lower() == ".dat", len(path.parts), path.suffix.lower() == ".txt"

    if tables:
        best, trained = min(map(rank, train)), set(train)
        chosen = [path for path in tables if rank(path) == best or path not in trained and rank(path)[2] <= best[2]]
        skipped = [path.relative_to(folder).as_posix() for path in sorted(set(files) - set(chosen))]
        return chosen, [f"other files in the folder are not read: {splits.some(skipped)}"] if skipped else []
    raise BadInput(f"{str(folder)!r} cannot be opened as a table: it is a folder without tables. Give a CSV, Excel or "
                   "Parquet file on the machine where this kernel runs, or a folder with one for each client. "
                   + advice("images", "For images use fl.from_folder."))
