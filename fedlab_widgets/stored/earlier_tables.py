"""Tables as versions up to 0.4 read them, faults included. Only for opening the runs of those versions.

A run finds its rows by their fingerprint. Where reading has been corrected since, the user's file gives other rows
today, so `arrays.rows_of` falls back on this module.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from io import StringIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..readers.tables.cell_formats import Texts, decimal_signs, has_decimal_comma, infer, is_text, number_format, parse
from ..readers.tables.csv_layout import CsvFile
from ..readers.tables.date_formats import ISO
from ..readers.tables.read_table import content_of, parquet_frame
from ..readers.tables.table import Table
from .earlier_encoding import MARKS

if TYPE_CHECKING:
    import pandas as pd  # slow to import

NUMERIC_DATE = re.compile(r"\d{1,2}([./-])\d{1,2}\1\d{4}")


class EarlierTable(Table):
    """Clients, groups and classes were converted like features."""

    ID_KINDS = "iu"

    def identifiers(self, name: Any, merge: bool = True) -> pd.Series:
        return self.frame[name]


def of_frame(frame: pd.DataFrame) -> Table:
    return _table(_typed(frame))


def of_file(source: str | Path | bytes, names: Sequence[str] | None = None, encoding: str | None = None,
            sheet: str | None = None) -> Table:
    import pandas as pd

    content = content_of(source, sheet=sheet)
    if content.is_parquet:
        return _table(parquet_frame(content))
    text = _decoded(content.raw, None if content.is_workbook else encoding)
    file = CsvFile(text.encode(), content.name, semicolons=True)
    file.name_columns(numbered=True)
    skip = file.skip - file.has_header if names is None else int(text.lstrip().startswith("sep="))

    def read(**how: Any) -> pd.DataFrame:
        return pd.read_csv(StringIO(text, newline=""), sep=file.delimiter, skipinitialspace=True, low_memory=False,
                           keep_default_na=False, na_values=["", "?"], skiprows=skip, names=names, **how)

    frame, quoting = read(), 0
    if file.delimiter == "\t" and len(frame) < len(today := file.read()) and len(read(quoting=3)) == len(today):
        frame = read(quoting=(quoting := 3))
    frame = _typed(frame)
    comma = file.delimiter != "," and "," in decimal_signs(cell for row in file.rows for cell in row.cells)
    if comma and any(column.dtype == float for _, column in frame.items()):
        frame = _typed(read(dtype=str, quoting=quoting), ",")
    return _table(frame)


def _table(frame: pd.DataFrame) -> Table:
    frame = frame.copy(deep=False)
    for name in frame.select_dtypes("category"):
        frame[name] = frame[name].cat.as_unordered()
    return EarlierTable(frame, frame.__getitem__)


def _decoded(raw: bytes, encoding: str | None) -> str:
    marked = next((kind for mark, kind in MARKS.items() if raw.startswith(mark)), "utf-8")
    for kind in (encoding or marked, "cp1252"):
        try:
            return raw.decode(kind)
        except UnicodeDecodeError:
            continue
    return raw.decode("latin-1")


def _typed(frame: pd.DataFrame, decimal: str = "") -> pd.DataFrame:
    texts = {name: Texts.of(column, tidy=lambda text: text.strip(" \t\r\n\u00a0\u202f\u200b\ufeff"))
             for name, column in frame.items() if is_text(column)}
    decimal = decimal or "," * any(has_decimal_comma(column.known) for column in texts.values())
    frame = frame.copy(deep=False)
    for name, column in texts.items():
        dates = any(all(map(form.fullmatch, column.known)) for form in (ISO, NUMERIC_DATE))
        how = (infer if dates else number_format)(str(name), column, decimal)[0]
        frame[name] = column.each(parse(column.known, how)[0] if how else column.known)
    return frame
