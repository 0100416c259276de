"""One table per party of a vertical federation, joined on an ID. Training, prediction and saved models share this."""

from __future__ import annotations

import os
import re
import warnings
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import PLACEHOLDERS, spell
from . import table_schema
from .table import Table

if TYPE_CHECKING:
    import pandas as pd  # slow to import

WHOLE = re.compile(r"(-?\d+)[.,]00?")
NO_ID = PLACEHOLDERS | {"", "?"}


class Matches(NamedTuple):
    """A party's rows whose ID all parties have, whose ID some party lacks, without an ID, and with an earlier ID."""

    matched: int
    unmatched: int
    missing: int
    repeated: int

    def __str__(self) -> str:
        return ", ".join(f"{count:,} {kind}" for kind, count in self._asdict().items()) + " IDs"


class Join(NamedTuple):
    """How a table was joined. It has the rows of the labelled party, and `left_out` marks unusable ones by reason."""

    id: Any
    keys: pd.Series   # each row's ID, in one spelling
    stored: dict[str, Any]   # see `stored_schema.Joined`
    matches: dict[str, Matches]
    left_out: dict[str, np.ndarray]

    def added_to(self, schema: dict[str, Any]) -> dict[str, Any]:
        owner = {name: party for party, names in self.stored["columns"].items() for name in names.values()}
        return schema | {"columns": [c | {"party": owner[c["name"]]} for c in schema["columns"]], "join": self.stored}

    def check_split(self, rows: pd.DataFrame, tested: np.ndarray, tables: list[Any]) -> None:
        """Raise BadInput if the test rows, or test tables, that the user chose have IDs of training rows."""
        tests = [rows[self.id][tested], *(each[self.id] for each in tables if self.id in getattr(each, "columns", ()))]
        if (tables or not self.keys.is_unique) and any(id_overlap(rows[self.id][~tested], ids) for ids in tests):
            raise BadInput(f"some IDs in column {self.id!r} are in both the training and the test data. Remove them "
                           "from one of the sets, or pass split_by_id=False to test on known IDs.")


def join_tables(tables: Mapping[str, Table], outcome: Any, on: Any, how: str) -> Table:
    """The columns of all tables beside the rows of the one with the outcome. `on` and `how` are as in `from_frame`."""
    import pandas as pd

    if len(tables) < 2 or how not in ("inner", "left"):
        raise BadInput(f'join needs two or more tables, as a list or {{party: table}}, and how = "inner" or "left"; '
                       f"it has {len(tables)}, and how = {how!r}")
    named = {spell(party): name for party, name in on.items()} if isinstance(on, Mapping) else dict.fromkeys(tables, on)
    ids = {party: _id_column(table.frame, party, named.get(party)) for party, table in tables.items()}
    labels = {party: name for party, table in tables.items() if (name := table.column(outcome)) is not None}
    first = max(labels, key=lambda party: tables[party].frame[labels[party]].count(), default=next(iter(tables)))
    own = {party: [c for c in table.frame if party == first or c not in (ids[party], labels.get(party))]
           for party, table in tables.items()}
    uses = Counter(str(c) for names in own.values() for c in names)
    origin = {f"{party}.{c}" if uses[str(c)] > 1 and c not in (ids[party], labels.get(party)) else c: (party, c)
              for party, names in own.items() for c in names}
    if len(origin) < uses.total():
        raise BadInput("join: a column is already named like party.column; rename it, or name the parties differently")
    keys, notes = _keys({party: table.written([ids[party]])[0] for party, table in tables.items()}, first)
    rows, matches = _match(keys, {party: tables[party].frame[own[party]] for party in tables}, first)
    if any(counts.repeated for counts in matches.values()):
        notes.append(f"IDs repeat: every row of {first} is a sample, and other parties' repeated rows are used once")
    notes += [f"{party}: {note}" for party, table in tables.items() for note in table.notes]
    notes += [f"{outcome!r} is taken from {first}, and that of {party} is ignored" for party in labels.keys() - {first}]
    left_out = {f"no ID in {first}": rows[first] < 0}
    for party, at in rows.items():
        if how == "inner" and party != first:
            left_out[f"the ID is not in {party}"] = at < 0
        elif absent := int(((at < 0) & (rows[first] >= 0)).sum()):
            notes.append(f"{party} lacks the IDs of {absent:,} rows, so its columns count as missing there")

    def as_written(wanted: list[Any]) -> pd.DataFrame:
        return pd.DataFrame({name: _taken(tables[party].written([c])[0], rows[party])
                             for name, (party, c) in origin.items() if name in wanted})

    def renamed(party: str, by_column: Mapping[Any, Any]) -> dict[Any, Any]:
        return {name: by_column[c] for name, (owner, c) in origin.items() if owner == party and c in by_column}

    frame = pd.DataFrame({name: _taken(tables[party].frame[c], rows[party]) for name, (party, c) in origin.items()})
    files = [table.files[0] | {"formats": renamed(party, table.files[0]["formats"])} for party, table in tables.items()]
    said = {name: note for party, table in tables.items() for name, note in renamed(party, table.column_notes).items()}
    stored = {"how": how, "labelled": first, "ids": {party: str(name) for party, name in ids.items()},
              "columns": {party: {str(c): str(name) for name, (owner, c) in origin.items() if owner == party}
                          for party in tables}}
    numbering = frozenset(name for name, (party, c) in origin.items() if c in tables[party].row_numbers)
    return Table(frame, as_written, tuple(files), tuple(notes), said, row_numbers=numbering,
                 join=Join(ids[first], keys[first], stored, matches, left_out))


def read(sources: Any, schema: table_schema.Schema, keep_all: bool = True) -> pd.DataFrame:
    """Join new files or frames as in training: one row for each of the labelled party's, in its order.

    Args:
        sources: {party: table}, or a list in the order of training. Files that are named after parties may have any.
        schema: That of a joined table.
        keep_all: Whether rows that an inner join would drop are kept, with missing values.
    """
    import pandas as pd

    join, frames, ids = schema["join"], dict[str, dict[str, Any]](), {}
    for party, source in _by_party(sources, list(join["ids"])).items():
        names = join["columns"][party]
        needed = {own: c | {"name": own} for c in schema["columns"] for own in names if names[own] == c["name"]}
        frame = table_schema.read(source, {**schema, "columns": [*needed.values(), {"name": join["ids"][party]}]})
        ids[party], frames[party] = frame[_id_column(frame, party, join["ids"][party])], {}
        for own, at in table_schema.find_columns(frame.columns, list(names)).items():
            column, sort = frame.iloc[:, at], needed.get(own, {"sort": "text"})["sort"]
            if sort != "text":   # now, while the column knows the layout of its file
                column = table_schema.converted(column, names[own], sort, schema)
            frames[party][names[own]] = column.array
    tables = {party: pd.DataFrame(columns, index=range(len(ids[party]))) for party, columns in frames.items()}
    keys, notes = _keys(ids, first := join["labelled"])
    rows = _match(keys, tables, first)[0]
    lacking, drop = np.min([*rows.values()], axis=0) < 0, join["how"] == "inner" and not keep_all
    if lacking.any():
        notes.append(f"{lacking.sum():,} of the {len(lacking):,} rows of {first} have no match at another party, and "
                     + ("are left out" if drop else "its columns count as missing there"))
    for note in notes:
        warnings.warn(note, stacklevel=2)
    rows[first] = np.arange(len(lacking))
    frame = pd.DataFrame({name: _taken(table[name], rows[party]) for party, table in tables.items() for name in table})
    return frame[~lacking] if drop else frame


def id_overlap(one: pd.Series, other: pd.Series) -> float:
    """The share of the smaller set of IDs that the other has too, however they are written."""
    sets = [{_plain(_text(value)) for value in column.tolist()} - {None} for column in (one, other)]
    return len(sets[0] & sets[1]) / max(1, min(map(len, sets)))


def _by_party(sources: Any, parties: list[str]) -> dict[str, Any]:
    if isinstance(sources, Mapping):
        found = {spell(party): source for party, source in sources.items()}
    else:
        stems = [Path(each).stem if isinstance(each, (str, os.PathLike)) else "" for each in sources]
        named = [max((party for party in parties if party in stem), key=len, default="") for stem in stems]
        found = dict(zip(named if set(named) == set(parties) else parties, sources, strict=False))
    if set(found) != set(parties) or len(sources) != len(parties):
        raise BadInput(f"give one table for each of the parties {parties}, in this order or as {{party: table}}")
    return {party: found[party] for party in parties}


def _id_column(frame: pd.DataFrame, party: str, name: Any) -> Any:
    if not (found := table_schema.find_columns(frame.columns, [str(name)])):
        raise BadInput(f"join = {name!r} is not a column of {party}, which has {list(frame.columns)!r:.120}; name one "
                       "ID column, or each party's as {party: column}")
    return frame.columns[found[str(name)]]


def _match(keys: Mapping[str, pd.Series], frames: Mapping[str, pd.DataFrame],
           first: str) -> tuple[dict[str, np.ndarray], dict[str, Matches]]:
    """For each row of the party `first`, the row of every party that has its ID, or -1; and the counts."""
    shared, rows, matches = set.intersection(*(set(key.dropna()) for key in keys.values())), {}, {}
    if not shared:
        examples = "; ".join(f"{party} has {key.dropna()[:3].tolist()}" for party, key in keys.items())
        raise BadInput(f"join: no ID occurs in all tables ({examples}); write the IDs in the same way everywhere")
    for party, key in keys.items():
        again, matched = key.duplicated() & key.notna(), int(key.isin(shared).sum())
        matches[party] = Matches(matched, int(key.count()) - matched, int(key.isna().sum()), int(again.sum()))
        if party == first:
            rows[party] = np.where(key.isna(), -1, key.index)
            continue
        twice = key[key.duplicated(keep=False) & key.isin(keys[first].dropna())]
        differ = twice[~frames[party].iloc[twice.index].astype(str).set_index(twice).reset_index().duplicated().array]
        if (unclear := differ[differ.duplicated()]).size:
            raise BadInput(f"join: {party} has different rows for {unclear.nunique():,} IDs, such as "
                           f"{unclear.iloc[0]!r}. Only {first} may repeat an ID; aggregate those rows first")
        place = {name: at for at, name in key.dropna().items()}
        rows[party] = np.array([place.get(name, -1) for name in keys[first]], dtype=np.int64)
    return rows, matches


def _keys(ids: Mapping[str, pd.Series], first: str) -> tuple[dict[str, pd.Series], list[str]]:
    """The IDs as text, and notes. Case and leading zeros count only if they tell some party's own IDs apart."""
    import pandas as pd

    exact, loose = {}, {}
    for party, column in ids.items():
        if column.dtype.kind == "f" and column.abs().max() >= 2.0 ** (24 if column.dtype.itemsize == 4 else 53):
            raise BadInput(f"join: {party} has long IDs as floats, which lose digits; read {column.name!r} as text")
        codes, values = pd.factorize(column)
        texts = [_text(value) for value in values.tolist()]
        exact[party], loose[party] = (pd.Series(np.array([*each, None], dtype=object)[codes], dtype=object)
                                      for each in (texts, map(_plain, texts)))
    strict = any(loose[party].nunique() < exact[party].nunique() for party in ids)
    spelling, notes = dict(zip(loose[first], exact[first], strict=True)), []
    for party in ids:
        pairs = zip(exact[party], loose[party], strict=True)
        if other := next(((spelling[key], text) for text, key in pairs if spelling.get(key, text) != text), None):
            notes.append(f"{first} has the ID {other[0]!r} and {party} has {other[1]!r}; such IDs are taken to be "
                         + ("different, because one table has both forms" if strict else "the same"))
    return exact if strict else loose, notes


def _text(value: Any) -> str | None:
    """An ID without the ".0" that programs add; None for words such as NULL, which must not match each other."""
    text = spell(value)
    if whole := WHOLE.fullmatch(text):
        return whole[1]
    return None if text.lower() in NO_ID else text


def _plain(text: str | None) -> str | None:
    if text and text.isdecimal():
        return text.lstrip("0") or "0"
    return text and text.casefold()


def _taken(column: pd.Series, rows: np.ndarray) -> pd.Series:
    """The cells at these positions, and missing values for -1."""
    return column.reset_index(drop=True).reindex(rows).reset_index(drop=True)
