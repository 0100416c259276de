"""How the training files were written, and how that turns the text of other rows into numbers and dates."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, NotRequired, TypedDict

import numpy as np

from ...core.errors import BadInput
from ...core.identifiers import clean
from .cell_formats import Format, Texts, number_format, parse
from .columns import distinct
from .units import number_and_unit

if TYPE_CHECKING:
    import pandas as pd  # slow to import

Forms = Sequence[Mapping[str, Any]]
Layout = Mapping[str, Any] | None  # a new file's "delimiter", and the decimal "signs" that it proves; None for a frame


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


def forms_of(files: Forms, names: Mapping[Any, str]) -> tuple[Any, ...]:
    """The distinct forms of a table's files, with the formats of these columns under their stored names."""
    forms = []
    for file in files:
        form = {**file, "formats": {names[column]: how for column, how in file["formats"].items() if column in names}}
        if form.get("names"):
            form["names"] = list(map(str, form["names"]))
        if form not in forms:
            forms.append(form)
    return tuple(forms)


def converted(column: pd.Series, name: str, sort: str, files: Forms, is_declared: bool) -> pd.Series:
    """See `Preparation.typed`."""
    import pandas as pd

    if column.dtype.kind in ("M" if sort == "date" else "biuf"):
        return column
    codes, values = distinct(column, name)
    for i, value in enumerate(values):
        if isinstance(value, str):
            values[i] = None if clean(value) in ("", "?") else clean(value)
        elif not _is_of_sort(value, sort):
            raise _unreadable(name, sort, value, np.argmax(codes == i))
    places = [i for i, value in enumerate(values) if isinstance(value, str)]
    texts = [values[i] for i in places]
    for formats in _formats(name, sort, files, _layout(column, is_declared, texts)):
        attempts = [parse(texts, how) for how in formats]
        if fitting := [pd.Series(parsed) for parsed, failed in attempts if not failed]:
            parsed = _unambiguous(fitting, name, sort, texts)
            break
    else:
        how, (parsed, failed) = min(zip(formats, attempts, strict=True), key=lambda attempt: len(attempt[1][1]))
        _check_stray_words(name, how, failed, codes, values)
    for i, value in zip(places, pd.Series(parsed), strict=True):
        values[i] = value
    found = pd.Series([*values, None], dtype=object)
    return (pd.to_datetime(found, utc=True) if sort == "date" else found.astype(float)).iloc[codes]


def _is_of_sort(value: Any, sort: str) -> bool:
    is_date = hasattr(value, "year")
    return is_date if sort == "date" else not is_date and hasattr(value, "__float__")


def _layout(column: pd.Series, is_declared: bool, texts: list[str]) -> Layout:
    layout = column.attrs.get("layout")
    if is_declared and layout == {"delimiter": ";", "signs": []} and any("," in text for text in texts):
        return {"delimiter": ";", "signs": [","]}  # programs write semicolons because the comma is taken
    return layout


def _unambiguous(fitting: list[pd.Series], name: str, sort: str, texts: list[str]) -> Any:
    """The values on which all formats that fit agree. Raises BadInput if they do not."""
    for other in fitting[1:]:
        if (differ := (other != fitting[0]) & other.notna()).any():
            raise BadInput(
                f"column {name!r}: {texts[differ.argmax()]} can be read in two ways; write "
                + ("dates as 2023-12-31" if sort == "date" else "numbers without thousands separators")
            )
    return fitting[0]


def _check_stray_words(name: str, how: Format, failed: list[str], codes: np.ndarray, values: list[Any]) -> None:
    """As in training, a few stray words among numbers are missing values. Raises BadInput for other `failed` cells."""
    import pandas as pd

    sort = how["sort"]
    if sort == "number" and (other_unit := next((text for text in failed if number_and_unit(text)[1]), None)):
        raise BadInput(
            f"column {name!r} contains {other_unit!r:.40}, but in training its unit was "
            f"{how['unit'] or 'not written'}; convert to that unit, and write plain numbers"
        )
    cells = pd.Series([*(None if value is None else str(value) for value in values), None], dtype=object)
    if sort == "date" or not number_format(name, Texts.of(cells.iloc[codes]), how["decimal"])[0]:
        raise _unreadable(name, sort, failed[0], np.argmax(codes == values.index(failed[0])))
    warnings.warn(f"column {name!r} contains {failed[0]!r:.40} among numbers, which counts as missing", stacklevel=3)


def _formats(name: str, sort: str, files: Forms, layout: Layout) -> Iterator[list[Format]]:
    """The formats to try, in turn: those of training, then all."""
    stored = [how for file in files if (how := file["formats"].get(name)) and how["sort"] == sort]
    if sort == "date":
        if orders := sorted({how["order"] for how in stored} - {""}):
            yield [{"sort": sort, "order": order} for order in orders]
        yield [{"sort": sort, "order": order} for order in ("dmy", "mdy")]
        return
    signs = _decimal_signs(name, files, layout)
    missing = [word for how in stored for word in how["missing"]]
    unit = next((how["unit"] for how in stored if "unit" in how), "")
    for some in (signs, sorted(".,", key=lambda sign: sign not in signs)):  # ties go to the first
        yield [{"sort": sort, "decimal": sign, "missing": missing, "unit": unit} for sign in some]


def _decimal_signs(name: str, files: Forms, layout: Layout) -> list[str]:
    """Those of the training files with the same delimiter, unless the new file's layout tells its own."""
    alike = [file for file in files if layout is None or file.get("delimiter", ",") == layout["delimiter"]]
    if layout and not alike and layout["delimiter"] == ",":  # from another program
        return ["."]
    signs = {file["formats"].get(name, {}).get("decimal") or file.get("decimal") for file in alike or files}
    if layout and len(layout["signs"]) == 1 and not (alike and signs in ({"."}, {","})):
        return layout["signs"]
    return sorted({sign or "." for sign in signs}) or ["."]


def _unreadable(name: str, sort: str, value: Any, row: Any) -> BadInput:
    return BadInput(
        f"column {name!r} contains {value!r:.40} in row {row + 1}, where the training data have {sort}s; "
        "correct the cell or leave it empty"
    )
