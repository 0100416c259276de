"""The layout of delimited text: its delimiter, title, header, and whether all rows line up."""

from __future__ import annotations

import csv
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from io import BytesIO, TextIOWrapper
from itertools import islice
from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.errors import BadInput
from ...core.identifiers import PLACEHOLDERS, clean
from .cell_formats import is_number
from .date_formats import is_date
from .table_limits import require_memory

if TYPE_CHECKING:
    import pandas as pd  # slow to import

DELIMITERS = ",;\t|"
LINES = 200        # at the start of a file, from which its layout is inferred
HEAD = 1 << 18     # ... or fewer, if they take more bytes than this
TITLE = 10         # lines that may stand above the header
CELL_BYTES = 24    # that pandas needs for each cell while it parses
WRAPPED = re.compile(rb'(?<![^\r\n])"((?:[^"\r\n]|"")*+)"([,;]*)(?![^\r\n])')   # a line that is one quoted cell


class Record(NamedTuple):
    """The cells of a row, and the number of lines up to its end."""

    cells: list[str]
    end: int

    @property
    def filled(self) -> int:
        return sum(bool(cell.strip()) for cell in self.cells)


class CsvFile:
    """Delimited text in UTF-8. Call `name_columns`, then `read`. `notes` collects what the user should know.

    Args:
        raw: The content.
        name: The file's name, for messages.
        delimiter: Used unless the file names its own in a line `sep=;`. Inferred if empty. " " is any run of blanks.
        width: The expected number of columns, which decides between delimiters that fit equally well.
        semicolons: Whether a semicolon after the last cell is part of that cell, as it was up to version 0.5.
    """

    def __init__(self, raw: bytes, name: str, delimiter: str = "", width: int = 0, semicolons: bool = False):
        self.raw, self.name, self.notes = raw, name, list[str]()
        self.names, self.has_header, self.skip, self._quoting = list[str](), True, 0, csv.QUOTE_MINIMAL
        declared = re.match(rb"\s*\"?sep=(.)\"?[ \t,;]*(?:\r\n?|\n)", raw)   # for Excel, by many programs
        self._first_line = len(declared[0].splitlines()) if declared else 0
        head = self._head()
        if not declared and _has_double_colons(head):
            self.raw, delimiter = raw.replace(b"::", b"\t"), "\t"
        elif not declared and not semicolons and (cells := _cells_before_semicolon(head)):
            self.raw = _without_semicolons(raw, cells)
        head = head if self.raw is raw else self._head()
        if declared and _fit(head, declared[1].decode("latin-1"))[0]:
            delimiter = declared[1].decode("latin-1")
        inner = [_unquoted(line) for line in head]
        wrapped = 2 * sum(map(str.__ne__, head, inner)) > len(head)
        if wrapped and not _is_table(inner, _delimiter(inner, width, spaces=False)):   # one column of quoted texts
            wrapped, inner = False, head
        self._wrapped = wrapped
        self.delimiter = delimiter or _delimiter(inner if wrapped else head, width, spaces=not wrapped)
        self._unwrap(_fit(inner, self.delimiter)[1], only_if_in_head=True)

    def first_row(self) -> list[str]:
        """The first row below the title: the header, if there is one."""
        return [clean(cell) for cell in self.records[self._title_rows()].cells]

    def name_columns(self, names: Sequence[str] | None = None, numbered: bool = False, header: bool = False) -> None:
        """Find the header, which `names` replaces. `header`: it is known to be there.

        Columns without names are numbered if `numbered`; otherwise this raises BadInput.
        """
        start = self._title_rows(strict=names is not None)
        if title := next((r.cells for r in self.records[:start] if r.filled), None):
            shown = " ".join(title).strip()
            self.notes.append(f"the text above the header was skipped: {shown!r:.60}")
        first, *rest = ([clean(cell) for cell in record.cells] for record in self.records[start:])
        if names is None:
            self.has_header = header or not _is_data(first, rest)
            if not self.has_header and not numbered:
                raise BadInput(f"{self.name} has no header: its first line ({', '.join(map(repr, first[:4]))}) looks "
                               f"like data; pass {len(first)} column names with names=[…]")
            self.names = self._distinct(first if self.has_header else [f"column {i + 1}" for i in range(len(first))])
        else:
            if isinstance(names, str) or len(set(names)) < len(names):
                raise BadInput(f"names = {names!r:.80} must be a list with a different name for each column")
            self.names = list(names)
            if len(names) > (most := max(map(len, (first, *rest)))):
                self.notes.append(f"names= has {len(names)} entries, but the file has {most} "
                                  f"{'column' if most == 1 else 'columns'}, so {names[most]!r} is empty")
            repeated = [cell.casefold() for cell in first] == [clean(str(name)).casefold() for name in names]
            self.has_header = repeated or _is_header(first, rest)
            if self.has_header and not repeated:
                self.notes.append(f"the first line ({', '.join(first)!r:.60}) is a header, which your names replace")
        above = self.records[:start + self.has_header]
        self.skip = self._first_line + (above[-1].end if above else 0)
        self.rows = self.records[len(above):]

    def read(self, text: bool = False) -> pd.DataFrame:
        """The table, as text if `text`, else with pandas' types and "?" as missing. Raises BadInput for long rows."""
        import pandas as pd

        count, lines = len(self.names), self.raw.count(b"\n") or self.raw.count(b"\r")
        require_memory(len(self.raw) + CELL_BYTES * lines * count,
                       f"{self.name} has {lines:,} lines of {count:,} columns, and reading it",
                       "use fewer rows or columns, or save it as Parquet")
        if not self.rows:
            return pd.DataFrame(columns=self.names)
        # A surplus cell is harmless only if it is empty and rows usually have it: a delimiter at the end of each line.
        self._usual = Counter(len(row.cells) for row in self.rows).most_common(1)[0][0]
        self._width = max(count, self._usual)
        if len(self.rows[0].cells) > self._width:   # pandas would take its first cells for an index
            self._short_rows()
        how: dict[str, Any] = {"dtype": str, "na_values": [""]} if text else {}
        try:
            frame = self._parse(**how)
        except pd.errors.ParserError:
            self._short_rows()
            raise
        if self.delimiter == "\t" and b'"' in self.raw:
            frame = self._without_quoting(frame, how)
        named = max((i + 1 for i, name in enumerate(self.names) if not str(name).startswith("Unnamed: ")), default=1)
        surplus = frame.iloc[:, count:].notna().to_numpy().any()
        if surplus or frame[named - 1].hasnans and not self._is_regular(len(frame)):
            short = self._short_rows(named)
            if short and self._unwrap(self._width):
                return self.read(text)
            if short:
                self._report(short, named)
        return frame.iloc[:, :count].set_axis(self.names, axis=1)

    def read_again(self, names: Sequence[str]) -> pd.DataFrame:
        """Some columns of what `read` returned, as text."""
        places = sorted(self.names.index(name) for name in names)
        full = any(len(row.cells) == self._width for row in self.rows)   # pandas needs that to select columns
        frame = self._parse(dtype=str, usecols=places if full else None)[places]
        return frame.set_axis([self.names[i] for i in places], axis=1)

    def _parse(self, **how: Any) -> pd.DataFrame:
        import pandas as pd

        file = BytesIO(self.raw)
        file.seek(sum(len(line.encode()) for line in islice(self._lines(), self.skip)))
        if b"\n" not in self.raw:   # else pandas 2 overflows on a line that begins with a space
            how["lineterminator"] = "\r"
        return pd.read_csv(file, sep=r"\s+" if self.delimiter == " " else self.delimiter, header=None,
                           names=range(self._width), skipinitialspace=True, keep_default_na=False,
                           low_memory="usecols" in how,   # in chunks, pandas misses some rows that are too long
                           quoting=self._quoting, **{"na_values": ["", "?"], **how})

    def _without_quoting(self, frame: pd.DataFrame, how: dict[str, Any]) -> pd.DataFrame:
        """In tab-separated text, a cell that begins with a quotation mark may have swallowed the rows below it."""
        lines = self.raw.rstrip().count(b"\n") + 1 - self.skip
        if len(frame) < lines:
            self._quoting = csv.QUOTE_NONE
            with suppress(ValueError):
                if len(plain := self._parse(**how)) == lines and self._is_regular(lines):
                    return plain
            self._quoting = csv.QUOTE_MINIMAL
        return frame

    def _is_regular(self, rows: int) -> bool:
        """Whether counting delimiters proves that no row is short. It saves a pass over the file."""
        if self.delimiter == " " or self._quoting != csv.QUOTE_NONE and b'"' in self.raw:
            return False
        above = sum(line.count(self.delimiter) for line in islice(self._lines(), self.skip))
        return self.raw.count(self.delimiter.encode()) - above == rows * (self._width - 1)

    def _short_rows(self, named: int = 0) -> list[Record]:
        """The rows with fewer than `named` cells. Raises BadInput for a row with too many."""
        short, count = [], len(self.names)
        for cells, end in _records(islice(self._lines(), self.skip, None), self.delimiter, self._quoting):
            if len(cells) > self._width or len(cells) > count and any(cell.strip() for cell in cells[count:]):
                raise BadInput(f"{self.name} cannot be read as a table: line {self.skip + end} has more cells than "
                               f"there are column names ({len(cells)} and {count}); name every column, and put cells "
                               f"that contain {self.delimiter!r} in quotation marks")
            if len(cells) <= named < self._usual and not cells[-1].strip():   # the delimiter that ends every line
                cells = cells[:-1]
            if len(cells) < named:
                short.append(Record(cells, self.skip + end))
        return short

    def _report(self, short: list[Record], named: int) -> None:
        problem = f"line {short[0].end} has only {len(short[0].cells)} of {named} cells"
        if self.delimiter == " ":
            raise BadInput(f"{self.name} is separated by spaces, and {problem}; write ? for each missing value"
                           + "".join(f"; {note}" for note in self.notes))
        more = f", and {len(short) - 1:,} more lines are short" if len(short) > 1 else ""
        self.notes.append(f"{problem}{more}; the last columns were left empty, so add a delimiter if another cell is "
                          "the missing one")

    def _unwrap(self, width: int, only_if_in_head: bool = False) -> bool:
        """Open rows that are wrapped in one quoted cell, as spreadsheets save a CSV that they did not split."""
        def opened(line: re.Match[bytes]) -> bytes:
            inner = line[1].replace(b'""', b'"')
            if self.delimiter == " " or width < 2 or line[2].count(self.delimiter.encode()) == width - 1:
                return line[0]
            cells = sum(len(record.cells) for record in _records([inner.decode()], self.delimiter))
            if self._wrapped:   # the header may lack a delimiter that ends the other lines
                return inner if cells > 1 and abs(cells - width) <= 1 else line[0]
            return inner if cells == width and line.start() else line[0]   # a quoted first line is a title

        before, head = self.raw, "".join(self._head()).encode()
        if not only_if_in_head or WRAPPED.sub(opened, head) != head:
            self.raw = WRAPPED.sub(opened, before)
        self.records = list(_records(self._head(), self.delimiter))
        if not self.records:
            raise empty(self.name)
        return self.raw != before

    def _title_rows(self, strict: bool = False) -> int:
        """How many records stand above the table. `strict`: the first may be a row with empty cells."""
        usual = Counter(len(record.cells) for record in self.records).most_common(1)[0][0]
        count, top = 0, self.records[:-1][:TITLE]
        for record in top if usual > 1 and any(record.filled > 1 for record in self.records) else ():
            index_header = len(record.cells) == usual == 2 and not record.cells[0] and record.filled
            if len(record.cells) > 1 and (strict or record.filled > 1 or index_header):
                break
            count += 1
        for i in range(count, 0 if strict else len(top)):   # lines such as "Exported:,2024-01-31"
            if top[i].filled == usual:
                below = [record.cells for record in self.records[i + 1:]]
                return i if _is_header(top[i].cells, below) else count
            if top[i].filled > usual / 2 + 1 or top[i].filled >= usual - 1:
                break
        return count

    def _distinct(self, header: list[str]) -> list[str]:
        """Names for empty and repeated header cells, as pandas gives them."""
        names: dict[str, None] = {}
        for i, cell in enumerate(header):
            name, copy = cell or f"Unnamed: {i}", 0
            while name in names or copy and name in header:
                copy += 1
                name = f"{cell}.{copy}"
            if copy == 1:
                self.notes.append(f"two columns are called {cell!r}; the second was renamed to {name!r}")
            names[name] = None
        return list(names)

    def _lines(self) -> Iterator[str]:
        return TextIOWrapper(BytesIO(self.raw), "utf-8", newline="")

    def _head(self) -> list[str]:
        lines, size = [], 0
        for line in islice(self._lines(), self._first_line, self._first_line + LINES):
            lines.append(line)
            if (size := size + len(line)) > HEAD and len(lines) > 2 * TITLE:
                break
        return lines


def empty(name: str) -> BadInput:
    return BadInput(f"{name} is empty; give a table with a header line followed by rows of data")


def _records(lines: Iterable[str], delimiter: str, quoting: Any = csv.QUOTE_MINIMAL) -> Iterator[Record]:
    """The rows, without blank lines, up to a cell that is too long for the csv module."""
    if delimiter == " ":
        lines = (line.replace("\t", " ").strip() for line in lines)
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True, quoting=quoting)
    with suppress(csv.Error):
        for cells in reader:
            if len(cells) > 1 or cells and cells[0].strip():
                yield Record(cells, reader.line_num)


def _fit(lines: list[str], delimiter: str) -> tuple[int, int]:
    """How many rows have the usual number of cells (0 if that is one), and that number."""
    widths = Counter(len(record.cells) for record in _records(lines, delimiter))
    width, rows = max(widths.items(), key=lambda item: (item[0] > 1, item[1]), default=(1, 0))
    return (rows if width > 1 else 0), width


def _delimiter(lines: list[str], width: int, spaces: bool = True) -> str:
    """The delimiter that cuts most lines alike. Spaces count only if they fit clearly better."""
    fits = {mark: _fit(lines, mark) for mark in DELIMITERS}
    # Where both fit, commas are more likely to be decimal signs than semicolons or tabs to be text.
    best = max(DELIMITERS, key=lambda mark: (fits[mark][0], fits[mark][1] == width, fits[mark][1] + (
        mark != "," and fits[mark][1] - 1)))
    (rows, cells), count = _fit(lines, " "), sum(bool(line.strip()) for line in lines)
    if 4 * sum(best in line for line in lines) < count > TITLE and best not in lines[0] and rows < count - 2:
        return ","   # one column, with such a sign in a few cells
    if spaces and best == "\t" and rows == count and cells == width > fits[best][1]:   # tabs and spaces mixed
        return " "
    clearly = rows == count or rows >= count - 2 and 2 * fits[best][0] < rows
    beside = any(f"{best} " in line for line in lines) and 2 * fits[best][0] >= rows
    return " " if spaces and rows > fits[best][0] and clearly and not beside and _is_table(lines, " ") else best


def _is_table(lines: list[str], delimiter: str) -> bool:
    """Whether a delimiter makes columns. Below a first line that does not fit, they may be the words of one column."""
    rows, width = [record.cells for record in _records(lines, delimiter)], _fit(lines, delimiter)[1]
    fitting = [cells for cells in rows if len(cells) == width]
    if not rows or abs(len(rows[0]) - width) <= (width > 2 and delimiter != " "):
        return 2 * len(fitting) > len(rows) or delimiter != " "
    numbers = sum(is_number(cell.strip()) for cells in fitting for cell in cells)
    return 3 * numbers >= width * len(fitting) or _is_header(fitting[0], fitting[1:])


def _has_double_colons(lines: list[str]) -> bool:
    """Whether cells are separated as in MovieLens: 1::1193::5."""
    return all(line.count("::") > 1 and "\t" not in line and not set(line.partition("::")[0]) & set(DELIMITERS)
               for line in lines if line.strip())


def _cells_before_semicolon(lines: list[str]) -> int:
    """The number of comma-separated cells in rows that end in a semicolon; 0 if most rows do not."""
    rows = [line.rstrip() for line in lines if line.strip()]
    ended = [row.rstrip(";") for row in rows if row.endswith(";") and not row.rstrip(";").endswith('"')]
    count, cells = _fit([row for row in ended if ";" not in row], ",")
    return cells if count > 0.8 * len(rows) and (cells > 2 or "," in rows[0]) else 0


def _without_semicolons(raw: bytes, cells: int) -> bytes:
    """End each row at its semicolon, also where a line holds several rows."""
    row = rb'(?:[^,;"\r\n]*,){%d}[^,;"\r\n]*' % (cells - 1)
    raw = re.sub(rb"(?<![^;\r\n])(%b),?;(?=%b)" % (row, row), rb"\1\n", raw)
    return re.sub(rb",?;+[ \t]*(?![^\r\n])", b"", raw)


def _unquoted(line: str) -> str:
    wrapped = WRAPPED.match(line.encode())
    return wrapped[1].decode().replace('""', '"') + "\n" if wrapped else line


def _is_value(cell: str) -> bool:
    return is_number(cell) or is_date(cell)


def _is_gap(cell: str) -> bool:
    return cell in ("", "?") or cell.lower() in PLACEHOLDERS


def _is_data(first: list[str], rest: list[list[str]]) -> bool:
    """Whether the first row holds values: some number, and only text that occurs in its column again."""
    return bool(first[0]) and any(map(is_number, first)) and all(
        _is_value(cell) or _is_gap(cell) or any(row[i:i + 1] == [cell] for row in rest) for i, cell in enumerate(first))


def _is_header(first: list[str], rest: list[list[str]]) -> bool:
    """Whether the first row is surely a header: all text, not repeated, and above a column of numbers."""
    columns = [[row[i].strip() for row in rest if i < len(row)] for i in range(len(first))]
    return not any(_is_value(cell) or _is_gap(cell) or cell in column
                   for cell, column in zip(first, columns, strict=True)) and any(
        any(map(is_number, column)) and all(is_number(cell) or _is_gap(cell) for cell in column) for column in columns)
