"""Applying the schema of a training table to other rows. Training, `run.predict` and the saved model all use this code.

A schema is plain JSON (`stored_schema` defines it):

- `columns`: for each column that makes features, its categories, or its median, mean and deviation.
- `roles`: the names of the outcome, sensitive and client columns. Several sensitive ones are a list.
- `groups`: if there are several sensitive columns, their values in each group.
- `files`: for each form that the training files had, the encoding, delimiter, header, and number and date formats.
- `declared`: whether it was agreed on instead of learnt from a file, so that no spelling or format is the known one.
"""

from __future__ import annotations

import os
import warnings
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.decoding import as_utf8
from ...core.errors import BadInput
from ...core.identifiers import PLACEHOLDERS, clean, combinations, matcher, spell
from .cell_formats import Format, Texts, decimal_signs, number_format, parse
from .csv_layout import CsvFile
from .read_table import content_of, parquet_frame, reading
from .table_limits import require_memory
from .units import number_and_unit

if TYPE_CHECKING:
    import pandas as pd  # slow to import

Schema = Mapping[str, Any]
GAP = "(missing)"   # the category of missing text
OTHER = "(other)"   # in a declared schema, the category of all values that it does not list
READ_AS_NAN = {"NA", "N/A", "n/a", "None", "null", "NULL"}   # by pandas.read_csv, although they may be categories


def read(source: str | Path | bytes | pd.DataFrame, schema: Schema, encoding: str | None = None) -> pd.DataFrame:
    """The rows of a file, with cells as they are written. A frame is returned as it is.

    The encoding, delimiter, sheet and column names of training are used unless the file shows that its own differ.
    Raises BadInput if the file is not a table.
    """
    if not isinstance(source, (str, os.PathLike, bytes)):
        return source
    files = [file for file in schema["files"] if "delimiter" in file]
    content = content_of(source if isinstance(source, bytes) else Path(source),
                         preferred_sheet=files[0]["sheet"] if files else None)
    with reading(content.name):
        if content.is_parquet:
            return parquet_frame(content, exact=True)
        legacy = (file["encoding"] for file in files if not file["encoding"].lower().startswith("utf"))
        raw = as_utf8(content.raw, content.name, encoding or next(legacy, None)).utf8
        semicolons = any(text.endswith(";") for c in schema["columns"] for text in (c["name"], *c.get("held", ())))
        for delimiter in dict.fromkeys([*(file["delimiter"] for file in files), ""]):
            csv = CsvFile(raw, content.name, delimiter, semicolons=semicolons)
            if _name_columns(csv, schema):
                break
        else:
            csv.name_columns()
        frame = csv.read(text=True)
    for note in (*content.notes, *csv.notes):
        warnings.warn(note, stacklevel=2)
    frame = frame.dropna(how="all").reset_index(drop=True) if frame.shape[1] > 1 else frame
    signs = decimal_signs(cell for row in csv.rows for cell in row.cells)
    frame.attrs["layout"] = {"delimiter": csv.delimiter, "signs": sorted(signs)}
    return frame


def features(frame: pd.DataFrame, schema: Schema, rare: float = 0.0) -> np.ndarray:
    """The features [rows, F] of a frame, as float32. Its columns may be typed, or text as `read` returns it.

    It warns if categories that training did not have make up more than the share `rare` of a column. Raises BadInput
    for a missing column or an unreadable cell.
    """
    columns = schema["columns"]
    found = find_columns(frame.columns, [c["name"] for c in columns])
    if lost := [c["name"] for c in columns if c["name"] not in found]:
        raise BadInput(f"the frame lacks {', '.join(map(repr, lost))}, which the model was trained on; its columns "
                       f"are {list(frame.columns)!r:.120}")
    rows, width = len(frame), sum(len(c["features"]) for c in columns)
    require_memory(4 * rows * width, f"a table of {rows:,} rows and {width:,} features", "use fewer rows at a time")
    x, loosely = np.empty((rows, width), dtype=np.float32), schema.get("declared", False)
    made = (values * c["scale"] if "scale" in c else values for c in columns for values in _encoded(
        frame.iloc[:, found[c["name"]]] if c["sort"] == "text"
        else converted(frame.iloc[:, found[c["name"]]], c["name"], c["sort"], schema), c, loosely, rare))
    for i, values in enumerate(made):
        x[:, i] = values
    return x


def role(frame: pd.DataFrame, schema: Schema, which: str, names: Iterable[str]) -> list[str | None] | None:
    """The "outcome", "sensitive" or "client" column of a frame, or None if it has none.

    Values are spelled as in `names` where they match one, and missing values are None.
    """
    name = schema["roles"].get(which)
    if isinstance(name, (list, tuple)):   # the groups are combinations
        groups = {tuple(values): group for group, values in schema.get("groups", {}).items()}
        columns = [role(frame, {**schema, "roles": {which: each}}, which, {values[i] for values in groups})
                   for i, each in enumerate(name)]
        if None in columns:
            return None
        new = combinations(columns)
        known = [groups.get(values) for values in zip(*columns, strict=True)]
        frame = new.astype(object).where([group is None for group in known], known).to_frame(name := which)
    if name is None or not (found := find_columns(frame.columns, [name])):
        return None
    find = matcher(names, schema.get("declared", False))
    codes, values = _distinct(frame.iloc[:, found[name]], name)
    spelled = [find(value) or (None if _is_gap(value) else spell(value)) for value in values]
    return np.array([*spelled, None], dtype=object)[codes].tolist()


def incomplete(frame: pd.DataFrame, schema: Schema) -> np.ndarray:
    """Which rows lack a value in a column that makes features."""
    found, gaps = find_columns(frame.columns, [c["name"] for c in schema["columns"]]), np.zeros(len(frame), dtype=bool)
    for c in schema["columns"]:
        column = frame.iloc[:, found[c["name"]]]
        if c["sort"] == "text":
            codes, values = _distinct(column, c["name"])
            gaps |= np.array([*(_is_gap(v) and spell(v) not in c["values"] for v in values), True])[codes]
        else:
            gaps |= np.isnan(numbers(converted(column, c["name"], c["sort"], schema), c["sort"]))
    return gaps


def _encoded(column: pd.Series, learnt: Mapping[str, Any], loosely: bool, rare: float) -> Iterator[np.ndarray]:
    """The features of a typed column, each [rows]: one-hot categories, or standardised numbers and a missing flag."""
    if learnt["sort"] == "text":
        place = {value: i for i, value in enumerate(learnt["held"])}
        codes, categories = _categories(column, learnt, loosely, rare)
        codes = np.array([place.get(category, -1) for category in categories], dtype=np.int16)[codes]
        yield from (codes == i for i in range(len(place)))
        return
    values = numbers(column, learnt["sort"])
    gaps = np.isnan(values)
    varies = learnt["name"] in learnt["features"]
    if varies:
        values[gaps] = learnt["median"]
        yield (values - learnt["mean"]) / learnt["deviation"]
    if len(learnt["features"]) > varies:
        yield gaps


def numbers(column: pd.Series, sort: str) -> np.ndarray:
    """A typed column as a float64 copy: dates as days since 1970, and NaN for what is missing or infinite."""
    import pandas as pd

    if sort == "date":
        column = (pd.to_datetime(column, utc=True) - pd.Timestamp("1970-01-01", tz="UTC")) / pd.Timedelta(days=1)
    values = column.to_numpy(dtype=np.float64, na_value=np.nan, copy=True)
    values[~np.isfinite(values)] = np.nan
    return values


def converted(column: pd.Series, name: str, sort: str, schema: Schema) -> pd.Series:
    """A column as numbers or dates, by the format of training. Raises BadInput for a cell that does not fit."""
    import pandas as pd

    if column.dtype.kind in ("M" if sort == "date" else "biuf"):
        return column
    codes, values = _distinct(column, name)
    for i, value in enumerate(values):
        if isinstance(value, str):
            values[i] = None if clean(value) in ("", "?") else clean(value)
        elif not _is_of_sort(value, sort):
            raise _unreadable(name, sort, value, np.argmax(codes == i))
    places = [i for i, value in enumerate(values) if isinstance(value, str)]
    texts = [values[i] for i in places]
    for formats in _formats(name, sort, schema, _layout(column, schema, texts)):
        attempts = [parse(texts, how) for how in formats]
        if fitting := [pd.Series(parsed) for parsed, failed in attempts if not failed]:
            parsed = _unambiguous(fitting, name, sort, texts)
            break
    else:
        how, (parsed, failed) = min(zip(formats, attempts, strict=True), key=lambda attempt: len(attempt[1][1]))
        _check_stray_words(name, how, failed, codes, values)
    for i, value in zip(places, pd.Series(parsed), strict=True):
        values[i] = value
    distinct = pd.Series([*values, None], dtype=object)
    return (pd.to_datetime(distinct, utc=True) if sort == "date" else distinct.astype(float)).iloc[codes]


def _is_of_sort(value: Any, sort: str) -> bool:
    is_date = hasattr(value, "year")
    return is_date if sort == "date" else not is_date and hasattr(value, "__float__")


def _layout(column: pd.Series, schema: Schema, texts: list[str]) -> Mapping[str, Any] | None:
    layout = column.attrs.get("layout")
    if schema.get("declared") and layout == {"delimiter": ";", "signs": []} and any("," in text for text in texts):
        return {"delimiter": ";", "signs": [","]}   # programs write semicolons because the comma is taken
    return layout


def _unambiguous(fitting: list[pd.Series], name: str, sort: str, texts: list[str]) -> Any:
    """The values on which all formats that fit agree. Raises BadInput if they do not."""
    for other in fitting[1:]:
        if (differ := (other != fitting[0]) & other.notna()).any():
            raise BadInput(f"column {name!r}: {texts[differ.argmax()]} can be read in two ways; write "
                           + ("dates as 2023-12-31" if sort == "date" else "numbers without thousands separators"))
    return fitting[0]


def _check_stray_words(name: str, how: Format, failed: list[str], codes: np.ndarray, values: list[Any]) -> None:
    """As in training, a few stray words among numbers are missing values. Raises BadInput for other `failed` cells."""
    import pandas as pd

    sort = how["sort"]
    if sort == "number" and (other_unit := next((text for text in failed if number_and_unit(text)[1]), None)):
        raise BadInput(f"column {name!r} contains {other_unit!r:.40}, but in training its unit was "
                       f"{how['unit'] or 'not written'}; convert to that unit, and write plain numbers")
    cells = pd.Series([*(None if value is None else str(value) for value in values), None], dtype=object)
    if sort == "date" or not number_format(name, Texts.of(cells.iloc[codes]), how["decimal"])[0]:
        raise _unreadable(name, sort, failed[0], np.argmax(codes == values.index(failed[0])))
    warnings.warn(f"column {name!r} contains {failed[0]!r:.40} among numbers, which counts as missing", stacklevel=3)


def find_columns(columns: Iterable[Any], names: Sequence[str]) -> dict[str, int]:
    """The position of each name that is among the columns: as it is, else ignoring spaces, else ignoring case."""
    texts, found = list(map(str, columns)), dict[str, int]()
    for key in (str, clean, lambda text: clean(text).casefold()):
        taken = set(found.values())
        free = {key(text): i for i, text in reversed(list(enumerate(texts))) if i not in taken}
        found |= {name: free.pop(key(name)) for name in names if name not in found and key(name) in free}
    return found


def _name_columns(csv: CsvFile, schema: Schema) -> bool:
    """Name the columns by the header or as in training; False if neither gives the columns that the model needs."""
    first, needed = csv.first_row(), [c["name"] for c in schema["columns"]]
    header = [cell or f"Unnamed: {i}" for i, cell in enumerate(first)]
    named = len(find_columns(header, needed))
    if named and (named == len(needed) or len(first) > 1 and not any(file.get("names") for file in schema["files"])):
        csv.name_columns(header=True)
        return True
    for names in (file["names"] for file in schema["files"] if file.get("names") and not named):
        for some in (names, [name for name in names if name != schema["roles"].get("outcome")]):
            if len(some) == len(first) or len(some) == len(first) - 1 and not first[-1]:
                csv.name_columns(some)
                return True
    return False


def _formats(name: str, sort: str, schema: Schema, layout: Mapping[str, Any] | None) -> Iterator[list[Format]]:
    """The formats to try, in turn: those of training, then all."""
    files = schema["files"]
    stored = [how for file in files if (how := file["formats"].get(name)) and how["sort"] == sort]
    if sort == "date":
        if orders := sorted({how["order"] for how in stored} - {""}):
            yield [{"sort": sort, "order": order} for order in orders]
        yield [{"sort": sort, "order": order} for order in ("dmy", "mdy")]
        return
    signs = _decimal_signs(name, files, layout)
    missing = [word for how in stored for word in how["missing"]]
    unit = next((how["unit"] for how in stored if "unit" in how), "")
    for some in (signs, sorted(".,", key=lambda sign: sign not in signs)):   # ties go to the first
        yield [{"sort": sort, "decimal": sign, "missing": missing, "unit": unit} for sign in some]


def _decimal_signs(name: str, files: Sequence[Mapping[str, Any]], layout: Mapping[str, Any] | None) -> list[str]:
    """Those of the training files with the same delimiter, unless the new file's layout tells its own."""
    alike = [file for file in files if layout is None or file.get("delimiter", ",") == layout["delimiter"]]
    if layout and not alike and layout["delimiter"] == ",":   # from another program
        return ["."]
    signs = {file["formats"].get(name, {}).get("decimal") or file.get("decimal") or "." for file in alike or files}
    if layout and len(layout["signs"]) == 1 and (not alike or len(signs) > 1):
        return layout["signs"]
    return sorted(signs) or ["."]


def _categories(column: pd.Series, learnt: Mapping[str, Any], loosely: bool,
                rare: float) -> tuple[np.ndarray, list[str | None]]:
    """Codes [rows], and the training category of each (None if unknown). The last is that of missing values."""
    known = learnt.get("values", learnt["held"])
    find = matcher(known, loosely)
    codes, values = _distinct(column, learnt["name"])
    lost = [value for value in known if value in READ_AS_NAN and "layout" not in column.attrs]
    gap = GAP if GAP in known else "?" if "?" in known else lost[0] if len(lost) == 1 else None
    other = OTHER if loosely and OTHER in known else None
    found = [find(value) or (gap if _is_gap(value) else other) for value in values]
    new = [i for i, value in enumerate(values) if found[i] is None and not _is_gap(value)]
    # Older schemas do not list the first of two categories.
    if len(new) > ("values" not in learnt and len(known) == 1) and np.isin(codes, new).mean() > rare:
        counted = repr(known[0]) if len(known) > len(learnt["held"]) else "none of the known values"
        first = min(spell(values[i]) for i in new)
        warnings.warn(f"column {learnt['name']!r} contains {first!r:.40}, which was not seen in training: such rows "
                      f"count as {counted}; check its spelling", stacklevel=2)
    return codes, [*found, gap]


def _distinct(column: pd.Series, name: str) -> tuple[np.ndarray, list[Any]]:
    import pandas as pd

    try:
        codes, values = pd.factorize(column)
    except TypeError as error:
        raise BadInput(f"column {name!r} contains values that are neither text nor numbers ({error})") from None
    return codes, list(values)


def _is_gap(value: Any) -> bool:
    return isinstance(value, str) and clean(value).lower() in PLACEHOLDERS | {"?", ""}


def _unreadable(name: str, sort: str, value: Any, row: Any) -> BadInput:
    return BadInput(f"column {name!r} contains {value!r:.40} in row {row + 1}, where the training data have {sort}s; "
                    "correct the cell or leave it empty")
