"""A sheet of a workbook as CSV text, so that whatever holds for CSV files holds for Excel's and OpenDocument's too."""

from __future__ import annotations

import csv
import re
from io import BytesIO, StringIO
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from .table_limits import require_memory
from .unpack_table import ZIP

if TYPE_CHECKING:
    from python_calamine import CalamineSheet, CalamineWorkbook

WORKBOOKS = (ZIP, b"\xd0\xcf\x11\xe0")   # how they begin: new ones, and old ones or those with a password
ERROR = re.compile(r"#(?:N/A|DIV/0!|VALUE!|REF!|NAME\?|NUM!|NULL!)|Err:\d+")   # of formulas
CELL_BYTES = 50   # as Python objects, then as text
Ranges = list[tuple[tuple[int, int], tuple[int, int]]]   # each by its first and its last cell


def sheet_as_csv(source: Path | bytes, name: str, sheet: str | None = None,
                 preferred: str | None = None) -> tuple[bytes, list[str], list[str]]:
    """The sheet named, else the preferred one, else the first with a table, in UTF-8; notes; and the other sheets.

    Dates are written as 2023-12-31, errors of formulas as gaps. A merged cell counts for every row that it spans. Empty
    rows and columns are left out. Raises BadInput for a file that is no workbook or a sheet that is not there.
    """
    try:
        from python_calamine import CalamineError, CalamineWorkbook, SheetVisibleEnum
    except ImportError:
        raise BadInput(f"{name} is a workbook, which requires python-calamine; install it with pip install "
                       "python-calamine, or save the sheet as CSV") from None
    raw = source if isinstance(source, bytes) else source.read_bytes()
    try:
        book = CalamineWorkbook.from_filelike(BytesIO(raw))
        if sheet is not None and sheet not in book.sheet_names:
            raise BadInput(f"sheet = {sheet!r} is not in {name}; its sheets are {', '.join(book.sheet_names)}")
        sheet = preferred if sheet is None and preferred in book.sheet_names else sheet
        shown = [s.name for s in book.sheets_metadata if s.visible == SheetVisibleEnum.Visible]
        names = shown if sheet is None else [sheet]
        sheets = dict(_with_merged_cells(book, each) for each in names)
    except (CalamineError, OSError) as error:
        raise BadInput(f"{name} cannot be read as a workbook ({error}): it may be password-protected or damaged, or "
                       "have a stray cell far from the table; open it in a spreadsheet, and save the sheet as "
                       "CSV") from None
    tables = [s for s in sheets if s.height > 1 and s.width > 1] or [s for s in sheets if s.height]
    if not tables:
        if sheet is not None and len(shown) > 1:
            raise BadInput(f"sheet = {sheet!r} of {name} is empty; its sheets are {', '.join(shown)}")
        return b"", [], []
    table, others = tables[0], ", ".join(repr(s.name) for s in tables[1:])
    require_memory(CELL_BYTES * table.height * table.width,
                   f"{name} has {table.height:,} rows of {table.width:,} columns, and reading it",
                   "delete stray cells far from the table, or save the sheet as CSV")
    notes = [f"the sheet {table.name!r} was read, and not {others}; to read another, put it first in the "
             "workbook"] if others else []
    return _csv(_rows(table, sheets[table])), notes, [each for each in shown if each != table.name]


def _with_merged_cells(book: CalamineWorkbook, name: str) -> tuple[CalamineSheet, Ranges]:
    from python_calamine import MergedCellsNotSupported

    try:
        sheet = book.get_sheet_by_name(name, load_merged_cells=True)
    except MergedCellsNotSupported:   # in OpenDocument
        return book.get_sheet_by_name(name, load_merged_cells=False), []
    return sheet, sheet.merged_cell_ranges


def _rows(sheet: CalamineSheet, merged: Ranges) -> list[list[Any]]:
    """The cells of the table, without rows and columns that hold nothing of it."""
    rows: list[list[Any]] = sheet.to_python()
    (above, before), (last, end) = sheet.start or (0, 0), sheet.end or (0, 0)
    for (top, left), (bottom, _) in merged:
        if above <= top <= last and before <= left <= end:
            for row in rows[top - above + 1:bottom - above + 1]:
                row[left - before] = rows[top - above][left - before]
    used: set[int] = set()
    for row in rows:
        filled = [i for i, cell in enumerate(row) if cell != ""]
        if len(filled) > 1:   # one alone is a title or a remark, and makes no column
            used.update(filled)
        if len(used) == sheet.width:
            break
    columns = sorted(used) or range(sheet.width)
    kept = ([row[i] for i in columns] for row in rows)
    return [row for row in kept if any(cell != "" for cell in row)]


def _csv(rows: list[list[Any]]) -> bytes:
    text = StringIO()
    text.write("sep=,\n")   # or cells with semicolons might pass for columns
    csv.writer(text, lineterminator="\n").writerows([_plain(cell) for cell in row] for row in rows)
    return text.getvalue().encode()


def _plain(cell: Any) -> Any:
    """The cell as `str` writes it best."""
    if isinstance(cell, float) and cell.is_integer() and abs(cell) < 2**53:
        return int(cell)   # a workbook knows no whole numbers
    if isinstance(cell, str):
        return "" if ERROR.fullmatch(cell) else " ".join(cell.splitlines())
    return cell
