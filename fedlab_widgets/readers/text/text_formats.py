"""The files of a text task: which there are, and the values in a text, JSON or table file."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Sequence
from io import BytesIO
from pathlib import Path
from typing import Any, NamedTuple

from ...core.decoding import Encoding, as_utf8
from ...core.errors import BadInput
from ..tables.csv_layout import TITLE, CsvFile
from ..tables.read_table import content_of, parquet_frame, reading

TEXTS, JSON, TABLES = (".txt", ".md", ".rst", ".text"), (".jsonl", ".ndjson", ".json"), (".csv", ".tsv", ".parquet")
SUFFIXES = (*TEXTS, *JSON, *TABLES)
# The columns that are read unless others are named, in order of preference.
PROMPTS, RESPONSES = ("prompt", "instruction", "question"), ("completion", "response", "output", "answer")
CONVERSATIONS, PLAIN = ("messages", "conversations", "conversation"), ("text", "sentence", "content")
PAIRS = (("text", "text_pair"), ("question", "sentence"), ("question", "passage"), ("question", "context"),
         ("question", "answer"), ("prompt", "response"), ("premise", "hypothesis"), ("sentence1", "sentence2"),
         ("question1", "question2"), ("text1", "text2"), ("text_a", "text_b"))
KNOWN = frozenset({*PROMPTS, *CONVERSATIONS, *PLAIN, *(first for first, _ in PAIRS), "input_ids", "chosen"})
STRAY_QUOTE = re.compile(rb'(?<![^\t\n])(?!"(?:[^"\t\n]|"")*+" *(?![^\t\n]))"[^\t\n]*')   # begins a cell, unclosed


class Format(NamedTuple):
    """What the user said about the files. `wanted` are the columns that were named, in `folded` form."""

    encoding: Encoding = None
    names: Sequence[str] | None = None
    wanted: tuple[str, ...] = ()
    is_alone: bool = False   # whether there is only one file


def folded(column: Any) -> str:
    return str(column).strip().lower()


def text_files(given: str | os.PathLike[str], argument: str) -> tuple[list[Path], list[Path]]:
    """The files that are read at a path, in a fixed order, and those that are skipped. Raises BadInput."""
    path = Path(os.path.expanduser(given))
    if os.path.isfile(path):
        return [path], []
    if not os.fspath(given) or not os.path.isdir(path):
        raise BadInput(f"{argument} = {os.fspath(given)!r:.80} is not a file or folder; give the path of one"
                       + (', or pass texts as a list or as {"text": [...]}' if argument.startswith("texts") else ""))
    visible = []
    for folder, inner, names in os.walk(path, followlinks=True):
        above = {os.path.realpath(parent) for parent in (Path(folder), *Path(folder).parents)}   # links may loop
        inner[:] = [name for name in inner if not name.startswith((".", "__MACOSX"))
                    and os.path.realpath(Path(folder, name)) not in above]
        visible += [Path(folder, name) for name in names if not name.startswith(".")]
    visible.sort(key=lambda file: file.parts)
    files = [file for file in visible if file.suffix.lower() in SUFFIXES and file.is_file()]
    if not files:
        raise BadInput(f"{argument} = {os.fspath(given)!r} contains no text file; add files that end in "
                       f"{', '.join((*TEXTS[:2], JSON[0], TABLES[0]))}")
    return files, sorted({*visible} - {*files})


def values_in(file: Path, name: str, format: Format) -> tuple[list[Any], list[str]]:
    """The records or texts in a file, and notes on how it was read. Raises BadInput."""
    suffix = file.suffix.lower()
    if suffix in (*TABLES, ".xlsx", ".ods"):
        return _table(file, name, format)
    text = decoded(file, name, format.encoding, format.is_alone)
    if suffix in JSON:
        return json_values(text, name), []
    top = _top(text)
    # A text file is a table if a header has the columns that were named, or usual ones between tabs.
    headers = [cells for _, cells in top if not {*format.wanted}.isdisjoint(cells)]
    headers += [cells for line, cells in top[:1] if "\t" in line and not KNOWN.isdisjoint(cells)]
    if format.names or any(len(cells) > 1 and all(len(cell.split()) <= 3 for cell in cells) for cells in headers):
        return _table(file, name, format)
    return [text], []


def decoded(file: Path, name: str, encoding: Encoding, is_alone: bool = False) -> str:
    """The text in a file."""
    try:
        raw, encoding = as_utf8(file.read_bytes(), name, encoding, is_alone)
    except OSError as error:
        raise BadInput(f"{name} cannot be read ({error.strerror}); check its permissions") from None
    if b"\0" in raw:
        raise BadInput(f"{name} is not a text file, or is not in {encoding}; save it as UTF-8, or set encoding=")
    return raw.decode().replace("\r\n", "\n").replace("\r", "\n")


def _top(text: str) -> list[tuple[str, list[str]]]:
    """The lines that may be a header, each with its cells."""
    return [(line, [folded(cell.strip().strip('"')) for cell in re.split(r"[,;\t|]", line)])
            for line in text[:1 << 16].split("\n")[:TITLE + 1]]


def _table(file: Path, name: str, format: Format) -> tuple[list[Any], list[str]]:
    """Cells as they are written: `load_table` would tidy their whitespace, and read some as numbers or dates."""
    content = content_of(file, name)
    with reading(name):
        if content.is_parquet:
            return parquet_frame(content, exact=True).to_dict("records"), []
        raw = as_utf8(content.raw, name, None if content.is_workbook else format.encoding, format.is_alone).utf8
        raw, notes = raw.replace(b"\r\n" if b"\n" in raw else b"\r", b"\n"), [*content.notes]
        top, known = _top(raw[:1 << 16].decode(errors="ignore")), KNOWN.union(format.wanted)
        header = next((i for i, (_, cells) in enumerate(top) if not known.isdisjoint(cells)), None)
        if format.names:
            named = len(top[0][1]) == len(format.names) and not known.union(map(folded, format.names)).isdisjoint(
                top[0][1])
            header = 0 if named else None
        elif header is None and re.fullmatch(r'"?\w+"?', top[0][0]):
            header = 0
        cells = [] if header is None else top[header][1]
        if len(format.names) == 1 if format.names else cells and not any(cells[1:]):
            if len(cells) > 1:   # every line ends in delimiters
                raw = re.sub(rb"(?m)[,;\t|]{%d}$" % (len(cells) - 1), b"", raw)
            above = " ".join(line for line, _ in top[:header or 0]).strip()
            notes += [f"the text above the header was skipped: {above!r:.60}"] if above else []
            return one_column(raw, header, format.names), notes
        # In prose, commas can be as regular as the tabs between the columns.
        tabs = file.suffix.lower() != ".csv" and 2 * sum("\t" in line for line, _ in top) > len(top)
        if tabs and len({line.count(b"\t") for line in raw.split(b"\n") if line}) == 1:   # so no cell spans lines
            raw = STRAY_QUOTE.sub(lambda cell: b'"%s"' % cell[0].replace(b'"', b'""'), raw)
        table = CsvFile(raw, name, "\t" if tabs else "", len(format.names or ()), semicolons=True)   # prose has them
        table.name_columns(format.names, False, header=header is not None)
        rows = table.read(text=True).dropna(how="all").to_dict("records")
        if header == 0 and not table.has_header:   # without a column of numbers, only its names show it
            rows, notes = rows[1:], [*notes, f"the first line ({top[0][0]!r:.60}) is a header, which names= replaces"]
        return rows, [*notes, *table.notes]


def one_column(raw: bytes, header: int | None = 0, names: Sequence[str] | None = None) -> list[Any]:
    """The records of a table of one column, whose spaces and commas are not delimiters. `header` is a line number."""
    import pandas as pd

    return pd.read_csv(BytesIO(raw), sep="\x1f", dtype=str, keep_default_na=False, skiprows=header, names=names,
                       header=None if header is None else 0).to_dict("records")


def json_values(text: str, name: str) -> list[Any]:
    """The values of a JSON Lines file, or the items of a file that is one JSON array."""
    decoder, values, at = json.JSONDecoder(), [], 0
    while True:
        while text[at:at + 1].isspace():
            at += 1
        if at == len(text):
            break
        try:
            value, at = decoder.raw_decode(text, at)
        except (ValueError, RecursionError) as error:
            raise BadInput(f"{name} is not valid JSON in line {text.count(chr(10), 0, at) + 1} ({error}); write one "
                           'object per line, such as {"text": "..."}') from None
        values.append(value)
    whole = values[0] if len(values) == 1 and isinstance(values[0], list) else values
    is_conversation = all(isinstance(item, dict) and "role" in item for item in whole)
    return values if is_conversation else whole
