"""A table from a file: delimited text, Excel and OpenDocument workbooks, Parquet, and any of these in
a zip or gz file."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.decoding import HEAD, Decoded, Encoding, as_utf8
from ...core.errors import BadInput
from .cell_formats import SOME, decimal_signs, has_decimal_comma, is_text, typed
from .csv_layout import CsvFile, empty
from .sheet_as_csv import WORKBOOKS, sheet_as_csv
from .table import Table
from .table_limits import require_memory
from .unpack_table import PACKED, unpacked

if TYPE_CHECKING:
    import pandas as pd  # slow to import

PARQUET = b"PAR1"
LIBSVM = re.compile(rb"(?>(\s*+(#.*+|[-+.\d]++)\s*?\n)*)\s*[-+\d][-+.,\deE]*[ \t]+(qid|\d+):[-+.\deE]+\s")   # its start


class Content(NamedTuple):
    """An unpacked file: Parquet, or else delimited text, which a sheet is converted to."""

    raw: bytes
    name: str
    is_parquet: bool = False
    is_workbook: bool = False
    notes: tuple[str, ...] = ()
    other_sheets: tuple[str, ...] = ()


def load_table(source: str | Path | bytes, name: str = "", names: Sequence[str] | None = None,
               encoding: Encoding = None, sheet: str | None = None, *, numbered: bool = False,
               decimal: str = "", semicolons: bool = False, is_alone: bool = True) -> Table:
    """Read a file. Its first bytes tell its kind; its layout and the formats of its columns are inferred.

    Empty cells and "?" are missing. "NA" and "None" are text, and missing only among numbers or dates.

    Args:
        source: A path, or the file's content.
        name: What messages call the file.
        names: The column names, for a file without a header.
        encoding: That of a file that is not in Unicode.
        sheet: The sheet of a workbook; by default the first that holds a table.
        numbered: Whether columns without names are numbered instead of refused.
        decimal: The decimal sign to assume if the file shows none.
        semicolons: Whether a semicolon at the end of each row is part of the last cell.
        is_alone: Whether no other file is read with the same arguments.

    Raises:
        BadInput: If the file is missing, is not a table, or does not fit into memory.
    """
    content = content_of(source, name, sheet)
    with reading(content.name):
        if content.is_parquet:
            table = _parquet(content, names)
        else:
            text = as_utf8(content.raw, content.name, None if content.is_workbook else encoding, is_alone)
            table = _csv(content, text, names, sheet, numbered, decimal, semicolons)
    if table.frame.empty:
        raise BadInput(f"{content.name} has {len(table.frame)} rows and {table.frame.shape[1]} columns; give a table "
                       "with a header line followed by rows of data")
    return table


def content_of(source: str | Path | bytes, name: str = "", sheet: str | None = None,
               preferred_sheet: str | None = None) -> Content:
    """Load and unpack a file. `preferred_sheet` is read if the workbook has it."""
    file = source if isinstance(source, bytes) else Path(source).expanduser()
    name = name or ("the file" if isinstance(file, bytes) else file.name)
    head = _head(file, name)
    if head.startswith(PACKED):
        file, name = unpacked(file, name)
        head = _head(file, name)
    if head.startswith(WORKBOOKS):
        raw, notes, others = sheet_as_csv(file, name, sheet, preferred_sheet)
        return Content(raw, name, is_workbook=True, notes=tuple(notes), other_sheets=tuple(others))
    if sheet is not None:
        raise BadInput(f"sheet = {sheet!r} is given, but {name} is not a workbook; leave it out")
    if isinstance(file, Path):
        require_memory(2 * file.stat().st_size, f"{name} is too large: reading it", "use fewer rows or columns")
        file = file.read_bytes()
    return Content(file, name, is_parquet=head.startswith(PARQUET))


@contextmanager
def reading(name: str) -> Iterator[None]:
    """Turn what parsers raise for a damaged file into BadInput."""
    try:
        yield
    except ImportError:
        raise BadInput(f"{name} is a Parquet file, which requires pyarrow; install it with pip install pyarrow, or "
                       "save the table as CSV") from None
    except BadInput:   # a ValueError too
        raise
    except (ValueError, LookupError, OSError) as error:
        raise BadInput(f"{name} cannot be read as a table: {str(error).strip().splitlines()[0]}; open it in a "
                       "spreadsheet, check that position, and save it again as CSV") from None


def parquet_frame(content: Content, exact: bool = False) -> pd.DataFrame:
    """The columns of a Parquet file. `exact` keeps integers beside missing values from becoming floats."""
    from pyarrow import parquet

    file = parquet.ParquetFile(BytesIO(content.raw))
    about = file.metadata
    groups = [about.row_group(i) for i in range(about.num_row_groups)]
    values = sum(group.column(i).num_values for group in groups for i in range(about.num_columns))
    require_memory(2 * max(8 * values, sum(group.total_byte_size for group in groups)),
                   f"{content.name} has {about.num_rows:,} rows of {about.num_columns:,} columns, and reading it",
                   "use fewer rows or columns")
    frame = file.read().to_pandas(integer_object_nulls=exact)
    return frame.reset_index(drop=all(label is None for label in frame.index.names))


def _parquet(content: Content, names: Sequence[str] | None) -> Table:
    frame = typed(parquet_frame(content), convert=False).frame

    def as_written(names: list[Any]) -> pd.DataFrame:
        rounded = any(frame[name].dtype.kind == "f" and frame[name].hasnans for name in names)
        return (parquet_frame(content, exact=True) if rounded else frame)[names]

    notes = () if names is None else ("names= is not used, because a Parquet file names its columns",)
    return Table(frame, as_written, ({"formats": {}},), notes)


def _csv(content: Content, text: Decoded, names: Sequence[str] | None, sheet: str | None, numbered: bool,
         decimal: str, semicolons: bool) -> Table:
    raw, encoding = text
    if names is None and LIBSVM.match(raw, endpos=HEAD):
        raise BadInput(f"{content.name} is in LIBSVM format (label index:value …); save it as a CSV file with one "
                       "column per feature, or read it as arrays with scikit-learn's load_svmlight_file")
    file = CsvFile(raw, content.name, width=len(names or ()), semicolons=semicolons)
    file.name_columns(names, numbered)
    cells = file.read()
    shown = _decimal_sign(file, cells)
    decimal = shown or decimal
    floats = [name for name, column in cells.items() if column.dtype.kind == "f" and column.notna().any()]
    if decimal == "," and floats:   # "1.005" beside "3,5" is a thousand and five
        cells[floats] = file.read_again(floats)[floats]
    rows = cells.index
    if all(column.hasnans for _, column in cells.items()):   # spreadsheets write empty rows as ",,,"
        rows = rows[cells.notna().any(axis=1)]
    if len(rows) < len(cells):
        cells = cells.loc[rows].reset_index(drop=True).apply(_narrowed)
    texts = {name for name, column in cells.items() if is_text(column)}
    frame, column_notes, formats = typed(cells, "," if decimal == "," else "", gaps={"?"})

    def as_written(wanted: list[Any]) -> pd.DataFrame:
        found = frame[wanted].copy(deep=False)
        if converted := [name for name in wanted if name not in texts or name in formats]:
            again = file.read_again(converted).loc[rows].reset_index(drop=True)
            found[converted] = typed(again, gaps={"?"}, convert=False).frame[converted]
        return found

    layout = {"encoding": encoding, "delimiter": file.delimiter, "decimal": decimal, "sheet": sheet,
              "header": file.has_header, "names": None if names is None and file.has_header else file.names}
    return Table(frame, as_written, (layout | {"formats": formats},), (*content.notes, *file.notes),
                 column_notes, other_sheets=content.other_sheets)


def _decimal_sign(file: CsvFile, cells: pd.DataFrame) -> str:
    """The decimal sign that the file's numbers prove, or ""."""
    if file.delimiter == ",":
        return ""
    signs = decimal_signs(cell for row in file.rows for cell in row.cells)
    if not signs and any(has_decimal_comma(column.dropna().unique()[:SOME].tolist())
                         for _, column in cells.items() if is_text(column)):
        return ","
    return max(signs, key=",".__eq__, default="")


def _narrowed(column: pd.Series) -> pd.Series:
    """Integers that pandas read as floats only because of empty rows."""
    whole = column.dtype.kind == "f" and ((column % 1 == 0) & (column.abs() < 2**53)).all()
    return column.astype("int64") if whole else column


def _head(source: Path | bytes, name: str) -> bytes:
    """The first bytes. Raises BadInput where they cannot be had, or are blank."""
    try:
        if isinstance(source, bytes):
            head = source[:HEAD]
        else:
            with Path(source).open("rb") as file:
                head = file.read(HEAD)
    except (OSError, ValueError) as error:   # ValueError: a path with a zero byte
        raise BadInput(f"{str(source)!r} cannot be opened ({getattr(error, 'strerror', None) or error}); check the "
                       "path, which must be on the machine where this kernel runs") from None
    if not head.strip():
        raise empty(name)
    return head
