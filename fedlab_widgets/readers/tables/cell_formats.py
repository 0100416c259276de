"""What the text in a column means: numbers as spreadsheets and forms write them, dates, or categories.

A format is inferred once, from the training data, and then applied to those data and to new rows alike.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

import numpy as np

from ...core.identifiers import PLACEHOLDERS, clean
from .date_formats import date_order, to_dates
from .units import MONEY, number_and_unit, units_in

if TYPE_CHECKING:
    import pandas as pd  # slow to import

# {"sort": "number", "decimal": "." or ",", "missing": [words], perhaps "unit": "mm"}
# or {"sort": "date", "order": "dmy", "mdy" or ""}
Format = dict[str, Any]

UNITS = re.compile(rf"^([-+−]?)\s*{MONEY}\s*|\s*(?:{MONEY}|%)$", re.I)
SEPARATORS = re.compile(r"(?<=\d)[ \u00a0\u202f'’](?=\d{3}(?!\d))")
POINT = re.compile(r"[-+]?(?:\d{1,3}(?:,\d{3})+|\d+)(?:\.\d*)?(?:e[-+]?\d+)?|[-+]?\.\d+", re.I)   # 1,050.5
COMMA = re.compile(r"[-+]?(?:\d{1,3}(?:\.\d{3})+|\d+)(?:,\d*)?")                                  # 1.050,5
GROUPED = re.compile(r"[-+]?[1-9]\d{0,2},\d{3}")                                                 # either: 1,050
ONLY_COMMA = re.compile(r"[-+]?(?:\d{1,3}(?:\.\d{3})+,\d+|\d+,(?:\d{1,2}|\d{4,}))")
ONLY_POINT = re.compile(r"[-+]?(?:\d{1,3}(?:,\d{3})+\.\d+|\d*\.(?:\d{1,2}|\d{4,})|0\.\d+)")
WORDS = 3         # distinct words among numbers that may stand for a missing value: "unknown", "-"
FEW = 5           # distinct numbers that a column must hold for that, or they are categories
SURE = 0.7        # share of its rows that are numbers
SOME = 1000       # distinct texts that are looked at first


class Texts(NamedTuple):
    """A column of text by its distinct values, so that each is parsed once."""

    known: list[str]      # cleaned
    places: np.ndarray    # [rows], an index into known; -1 for a missing value
    changed: bool         # whether cleaning changed any

    @classmethod
    def of(cls, column: pd.Series, gaps: Collection[str] = (), tidy: Callable[[str], str] = clean) -> Texts:
        """Blank texts and those in `gaps` are missing."""
        import pandas as pd

        places, found = pd.factorize(column)
        written = found.tolist()
        known = ["" if text in gaps else text for text in map(tidy, written)]
        if known == written and "" not in known:
            return cls(known, places, False)
        place = {text: i for i, text in enumerate(dict.fromkeys(filter(None, known)))}
        return cls(list(place), np.array([*(place.get(text, -1) for text in known), -1])[places], True)

    def each(self, values: Any) -> Any:
        """The column [rows], given what each distinct text becomes."""
        import pandas as pd

        return pd.Series(values).array.take(self.places, allow_fill=True)

    def share(self, some: set[str]) -> float:
        """The share of the filled rows that hold one of these texts."""
        counts = np.bincount(self.places + 1, minlength=len(self.known) + 1)[1:]
        return counts[[text in some for text in self.known]].sum() / counts.sum()


class Typed(NamedTuple):
    """A frame whose text was converted. `notes` are sentences by column; `formats` omits what stayed as it was."""

    frame: pd.DataFrame
    notes: dict[Any, str]
    formats: dict[Any, Format]


def typed(frame: pd.DataFrame, decimal: str = "", gaps: Collection[str] = (), convert: bool = True) -> Typed:
    """Clean the text columns of a frame, and convert those that hold numbers or dates.

    Args:
        frame: It is not modified.
        decimal: The decimal sign for numbers that could have either. By default, what the other columns show.
        gaps: Texts that stand for a missing value.
        convert: False only cleans, for files whose columns have types.
    """
    import pandas as pd

    texts = {c: Texts.of(frame[c], gaps) for c in frame.columns if is_text(frame[c])}
    if not decimal and any(has_decimal_comma(column.known) for column in texts.values()):
        decimal = ","
    found = Typed(frame.copy(deep=False), {}, {})
    for name in list(texts):
        column = texts.pop(name)   # in a long table each takes as much memory as the column itself
        how, note = infer(str(name), column, decimal) if convert else (None, "")
        if how:
            found.frame[name], found.formats[name] = column.each(parse(column.known, how)[0]), how
        elif column.changed:
            found.frame[name] = column.each(column.known)
        if note:
            found.notes[name] = note
    for name, values in frame.items():
        if isinstance(values.dtype, pd.CategoricalDtype) and is_text(values.cat.categories):
            names = Texts.of(values.cat.categories.to_series())
            codes = np.append(names.places, -1)[values.cat.codes]
            found.frame[name] = pd.Categorical.from_codes(codes, names.known, ordered=values.cat.ordered)
    return found


def infer(name: str, column: Texts, decimal: str) -> tuple[Format | None, str]:
    """The format of a column, or None for categories; and a note for the user."""
    filled = [text for text in column.known if text.lower() not in PLACEHOLDERS]
    if not filled:
        return None, ""
    order, note = date_order(name, filled)
    if order is None:
        return (None, note) if note else _quantity_format(name, column, decimal)
    if invalid := parse(filled, how := {"sort": "date", "order": order})[1]:
        return None, f"column {name!r} contains {invalid[0]}, which is not a valid date, so it stays text"
    return how, note


def _quantity_format(name: str, column: Texts, decimal: str) -> tuple[Format | None, str]:
    """As `number_format`, also for numbers that have one unit. Several stay text, for `require_no_units` to refuse."""
    has_unit = any(number_and_unit(text)[1] for text in column.known[:SOME])
    units = [*units_in(column.known)] if has_unit else []
    if len({*units} - {""}) > 1:
        return None, ""
    if len(units) != 1:
        return number_format(name, column, decimal)
    plain = column._replace(known=[_without(units[0], text) for text in column.known])
    how, note = number_format(name, plain, decimal)
    return how and how | {"unit": units[0]}, note


def number_format(name: str, column: Texts, decimal: str) -> tuple[Format | None, str]:
    """As `infer`, for numbers only."""
    known = column.known
    if _surely_text(known[:SOME]):
        return None, ""
    bare = {text: _bare(text) for text in known}
    point = [text for text in known if POINT.fullmatch(bare[text])]
    comma = [text for text in known if COMMA.fullmatch(bare[text])]
    by_comma = len(comma) > len(point) or len(comma) == len(point) and decimal == ","
    numbers = comma if by_comma else point
    sure = set(numbers)
    words = [text for text in known if text not in sure]
    usual = all(word.lower() in PLACEHOLDERS for word in words)
    if not numbers or not usual and (len(words) > WORDS or len(numbers) < FEW or column.share(sure) < SURE):
        return None, ""
    note, open_to = "", [text for text in numbers if GROUPED.fullmatch(bare[text])]
    plain = [text for text in numbers if bare[text].isdigit()]
    if open_to and not by_comma and not decimal and len(open_to) + len(plain) == len(numbers):
        by_comma = any(float(bare[text]) >= 1000 for text in plain)   # 998 beside 1,005: thousands; 4300: decimals
        if by_comma:
            note = f"column {name!r}: {open_to[0]} was read as the number {_number(bare[open_to[0]], ','):g}"
    if not usual:
        said = ", ".join(repr(word) for word in words)
        note = (f"column {name!r} is numeric but contains {said}, which {'is' if len(words) == 1 else 'are'} treated "
                "as missing")
    return {"sort": "number", "decimal": "," if by_comma else ".", "missing": [] if usual else sorted(words)}, note


def parse(texts: Sequence[str], how: Format) -> tuple[Any, list[str]]:
    """The value of each text in a format (NaN or NaT where it has none), and the texts that do not fit it."""
    missing = set(how.get("missing", ()))
    if how["sort"] == "date":
        values: Any = to_dates(texts, how["order"])
        failed = [texts[i] for i in np.flatnonzero(values.isna()).tolist()]
    else:
        plain = [_without(how["unit"], text) for text in texts] if how.get("unit") else [*map(_bare, texts)]
        numbers = [None if text in missing else _number(bare, how["decimal"])
                   for text, bare in zip(texts, plain, strict=True)]
        values = [np.nan if number is None else number for number in numbers]
        failed = [text for text, number in zip(texts, numbers, strict=True) if number is None]
    return values, [text for text in failed if text not in missing and text.lower() not in PLACEHOLDERS]


def is_text(column: pd.Series | pd.Index) -> bool:
    from pandas.api.types import infer_dtype

    return infer_dtype(column, skipna=True) == "string"


def is_number(text: str) -> bool:
    return bool(POINT.fullmatch(bare := _bare(text)) or COMMA.fullmatch(bare))


def has_decimal_comma(known: Sequence[str]) -> bool:
    """Whether these are numbers that can only have a decimal comma."""
    some = [_bare(text) for text in known[:SOME]]
    return bool(some) and all(map(COMMA.fullmatch, some)) and not all(map(POINT.fullmatch, some))


def decimal_signs(cells: Iterable[str]) -> set[str]:
    """The decimal signs that some of these cells prove: 3,5 does, 1,050 does not."""
    texts = {cell.strip() for cell in cells}
    return {sign for sign, only in ((",", ONLY_COMMA), (".", ONLY_POINT)) if any(map(only.fullmatch, texts))}


def _bare(text: str) -> str:
    """A number without currency, per cent sign, and spaces or apostrophes between its digits."""
    if not text.strip("0123456789.,-"):
        return text
    return SEPARATORS.sub("", UNITS.sub(r"\1", text).replace("−", "-"))


def _without(unit: str, text: str) -> str:
    """As `_bare`, for a number that has this unit or none. Any other text stays as it is."""
    number, its_unit = number_and_unit(text)
    return SEPARATORS.sub("", number.replace("−", "-")) if its_unit in (unit, "") else text


def _surely_text(some: list[str]) -> bool:
    """Whether there are too many words among these for a column of numbers, whatever the others are."""
    words = [text for text in some if not is_number(text)]
    return len(words) > WORDS and any(word.lower() not in PLACEHOLDERS for word in words)


def _number(bare: str, decimal: str) -> float | None:
    if len(bare) < 19 and bare.removeprefix("-").isdecimal():
        return int(bare)
    if decimal == ",":
        return float(bare.replace(".", "").replace(",", ".")) if COMMA.fullmatch(bare) else None
    with suppress(ValueError):   # float knows "inf" and ".5e3", as pandas does
        return float(bare.replace(",", "") if "," in bare and POINT.fullmatch(bare) else bare.replace("_", " "))
    return None
