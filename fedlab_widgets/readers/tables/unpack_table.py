"""The table in a zip or gz file."""

from __future__ import annotations

import gzip
import zlib
from io import BytesIO
from pathlib import Path
from typing import IO
from zipfile import BadZipFile, ZipFile, ZipInfo

from ...core.errors import BadInput
from .table_limits import require_memory

TABLES = (".csv", ".tsv", ".data", ".parquet", ".xlsx", ".xls", ".xlsm", ".xlsb", ".ods", ".txt")
ENDINGS = (*TABLES, ".dat", ".zip", ".gz")   # of the files that `load_table` reads
PACKED = GZIP, ZIP = b"\x1f\x8b", b"PK\x03\x04"   # how they begin
TIGHTEST = 1032   # bytes that one byte of a gz file stands for at most
UNPACKED = 10**9   # bytes that a packed file may hold: they lie in memory


def unpacked(source: Path | bytes, name: str) -> tuple[Path | bytes, str]:
    """The only table in a packed file, and its name. A workbook, which is a zip file too, stays as it is.

    Raises BadInput for a file that is damaged, has a password, holds too much, no table, or several.
    """
    try:
        with BytesIO(source) if isinstance(source, bytes) else source.open("rb") as file:
            if file.read(2) == GZIP:
                packed = file.seek(-4, 2)
                size = int.from_bytes(file.read(), "little")   # as long as it has four bytes
                _must_fit(size if size <= TIGHTEST * packed else 0, name)   # of a file that is cut off it is anything
                file.seek(0)
                with gzip.open(file) as table:
                    return _content(table, name), name
            with ZipFile(file) as folder:
                files = folder.infolist()
                if {"[Content_Types].xml", "mimetype"} & {info.filename for info in files}:
                    _must_fit(sum(info.file_size for info in files), name)
                    return source, name
                found = _table(files, name)
                _must_fit(found.file_size, name)
                if found.flag_bits & 1:
                    raise BadInput(f"{name} is password-protected; unpack it, and give the table in it")
                with folder.open(found) as table:
                    return _content(table, name), f"{found.filename} in {name}"
    except (BadZipFile, EOFError, NotImplementedError, OSError, zlib.error) as error:
        raise BadInput(f"{name} cannot be unpacked here ({error}); unpack it, and give the table in it") from None


def _table(files: list[ZipInfo], name: str) -> ZipInfo:
    """The only file that is a table by its name, or the only one at all; .txt may be a licence beside it."""
    files = [f for f in files if not f.is_dir() and not f.filename.startswith("__MACOSX")
             and not Path(f.filename).name.startswith(".")]
    for endings in (TABLES[:-1], TABLES[-1:], ("",)):
        if found := [f for f in files if f.filename.lower().endswith(endings)]:
            break
    if len(found) == 1:
        return found[0]
    some = ", ".join(f.filename for f in found[:6]) + (", …" if len(found) > 6 else "")
    raise BadInput(f"{name} contains {some or 'no file'}; unpack it, and give a single table")


def _content(file: IO[bytes] | gzip.GzipFile, name: str) -> bytes:
    pieces, size = [], 0
    while piece := file.read(1 << 20):
        size += len(piece)
        _must_fit(size, name, held=size)   # whatever it said of its size
        pieces.append(piece)
    return b"".join(pieces)


def _must_fit(size: int, name: str, held: int = 0) -> None:
    if size > UNPACKED:
        raise BadInput(f"{name} unpacks to more than {UNPACKED / 1e9:g} GB; unpack it, and give the table in it as CSV "
                       "or Parquet")
    require_memory(2 * size - held, f"{name} is too large: unpacking it", "use fewer rows or columns")
