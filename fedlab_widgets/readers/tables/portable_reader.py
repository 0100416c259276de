"""The table reader as a package of its own, which a saved model takes along."""

from __future__ import annotations

from pathlib import Path

PACKAGE = "table_reader"
# These modules may import only each other, the standard library, NumPy and pandas.
CORE = ("errors", "identifiers", "text")
READER = ("cell_formats", "csv_encoding", "csv_layout", "date_formats", "party_tables", "read_table", "sheet_as_csv",
          "table", "table_limits", "table_schema", "unpack_table")


def files() -> dict[str, bytes]:
    """The package's files by relative path. Where they are written, `from table_reader import table_schema` works."""
    here = Path(__file__).parent
    sources = [*(here.parents[1] / "core" / f"{name}.py" for name in CORE), *(here / f"{name}.py" for name in READER)]
    return {f"{PACKAGE}/__init__.py": b'"""Reads tables as they were read for training; see table_schema."""\n'} | {
        f"{PACKAGE}/{path.name}": path.read_bytes().replace(b"from ...core.", b"from .") for path in sources}
