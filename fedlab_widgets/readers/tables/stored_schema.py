"""The form in which a run folder stores the schema of a table; `table_schema` applies it."""

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypedDict

from pydantic import TypeAdapter

from .frame_columns import LearntNumbers, LearntTexts


class NumberFormat(TypedDict):
    sort: Literal["number"]
    decimal: Literal[".", ","]
    missing: list[str]
    unit: NotRequired[str]


class DateFormat(TypedDict):
    sort: Literal["date"]
    order: Literal["dmy", "mdy", ""]


class FrameForm(TypedDict):
    """The formats of those columns of a frame or Parquet file that were converted from text."""

    formats: dict[str, NumberFormat | DateFormat]


class FileForm(FrameForm):
    """The form of delimited text or a workbook. `names` is None if they are the header's."""

    encoding: str
    delimiter: str
    decimal: Literal[".", ",", ""]
    sheet: str | None
    header: bool
    names: list[str] | None


class Roles(TypedDict):
    outcome: NotRequired[str | None]
    sensitive: NotRequired[str | list[str] | None]
    client: NotRequired[str | None]


class Joined(TypedDict):
    """The join of several parties' tables. By party: its ID column, and the joined name of each of its columns."""

    how: Literal["inner", "left"]
    labelled: str
    ids: dict[str, str]
    columns: dict[str, dict[str, str]]


class Stored(TypedDict):
    columns: list[LearntTexts | LearntNumbers]
    roles: Roles
    files: list[FileForm | FrameForm]
    groups: NotRequired[dict[str, list[str]]]
    join: NotRequired[Joined]
    declared: NotRequired[bool]


def parse(raw: bytes) -> dict[str, Any]:
    """The schema in a JSON file. Up to version 0.4 it was the list of columns alone. Raises ValidationError."""
    if raw.lstrip().startswith(b"["):
        return {"columns": TypeAdapter(list[LearntTexts | LearntNumbers]).validate_json(raw), "roles": {}, "files": []}
    return dict(TypeAdapter(Stored).validate_json(raw))
