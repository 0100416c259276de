"""Client, group and class values are text: they keep their spelling, and what looks identical is one value."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from numbers import Real
from typing import TYPE_CHECKING, Any

import numpy as np

if TYPE_CHECKING:
    import pandas as pd  # slow to import

PLACEHOLDERS = {"na", "n/a", "#n/a", "nan", "null", "none", "-", "."}   # written among numbers for a missing value
NUMBER = re.compile(r"[-+]?(?:\d+[.,]?\d*|\.\d+)(?:e[-+]?\d{1,4})?", re.I | re.A)
INTEGER = re.compile(r"0|-?[1-9]\d{0,17}", re.A)
WHOLE = re.compile(r"(0|-?[1-9]\d*)(?:[.,]0{1,2})?", re.A)
BETWEEN_WORDS = re.compile(r"(?<=[^\W\d_])[ _-](?=[^\W\d_])")   # beside a digit, a hyphen may be a sign or a range
ANSWERS = {"y": "yes", "true": "yes", "n": "no", "false": "no"}
JOINERS = "\u200c\u200d"   # they change how Persian, Indic scripts and emoji look, and nothing beside ASCII
IDLE_JOINERS = re.compile(f"(?<![^\0-\x7f])[{JOINERS}]+|[{JOINERS}]+(?![^\0-\x7f])")
LOOKALIKES = str.maketrans("АВЕКМНОРСТХаеорсухіΑΒΕΖΗΙΚΜΝΟΡΤΥΧο‐‑–’", "ABEKMHOPCTXaeopcyxiABEZHIKMNOPTYXo---'")


def clean(text: str) -> str:
    """The text as it looks: in Unicode NFC, with single spaces and no invisible characters.

    >>> clean(" Zu\\u0308rich\\u00a0 West\\u200b")
    'Zürich West'
    """
    if not text.isprintable():
        text = "".join(c for c in text if c.isspace() or c in JOINERS or unicodedata.category(c) not in ("Cc", "Cf"))
        text = IDLE_JOINERS.sub("", text)
    return " ".join((text if text.isascii() else unicodedata.normalize("NFC", text)).split())


def spell(value: Any) -> str:
    """Any value as an identifier. Whole floats lose their ".0", which pandas adds beside a missing value."""
    if isinstance(value, (float, np.floating)) and float(value).is_integer():
        return str(int(value))
    return clean(str(value))


def matcher(names: Iterable[str], loosely: bool = False) -> Callable[[Any], str | None]:
    """A function that finds the name which a value stands for, or None; see `match`.

    `loosely` also ignores case and the separators between words, and reads Y and true as yes, unless several names fit.
    """
    exact = dict.fromkeys(names)
    indexes = [(key, _unique(exact, key)) for key in (clean, _meaning, *([_folded] if loosely else []))]
    by_number = _unique(exact, _number)

    def find(value: Any) -> str | None:
        if str(value) in exact:
            return str(value)
        text = spell(value)
        for key, index in indexes:
            if key(text) in index:
                return index[key(text)]
        return by_number.get(_number(text)) if isinstance(value, Real) else None

    return find


def match(value: Any, names: Iterable[str]) -> str | None:
    """The name that a value stands for, or None.

    Text matches what looks identical, "1.0" matches "1", and "TRUE" matches "True". A number has lost its spelling, so
    it matches the only name of equal value.

    >>> match(2139, ["02139", "10001"]), match("1.0", ["0", "1"]), match("1.10", ["1.1", "1.2"])
    ('02139', '1', None)
    """
    return matcher(names)(value)


def in_order(names: Iterable[str]) -> list[str]:
    """The names sorted: by value if all are numbers, else as text."""
    texts = sorted(names)
    return sorted(texts, key=lambda text: _number(text) or 0) if all(map(NUMBER.fullmatch, texts)) else texts


def identifiers(column: pd.Series, merge: bool = False) -> pd.Series:
    """A column of clients, groups or classes with one category per distinct value, in order.

    Args:
        column: The values as written. Blank text is missing, and so is "NA" among numbers. A column that is neither
            text nor categorical is returned unchanged.
        merge: Whether "1" and "1.0", or "TRUE" and "True", are one value if the column holds only such values.

    Returns:
        An ordered categorical whose categories print as they were written. They are integers if nothing is lost by it.
    """
    import pandas as pd

    categorical = isinstance(column.dtype, pd.CategoricalDtype)
    if not categorical and not pd.api.types.is_string_dtype(column.dtype):
        return column
    declared = categorical and column.cat.ordered
    codes, found = pd.factorize(column, sort=declared)
    values = list(found)
    if not categorical and not any(isinstance(value, str) for value in values):
        return column
    texts = [spell(value) for value in values]
    words = {text for text in texts if text and not NUMBER.fullmatch(text)}
    if not declared and len(words) < len(set(texts) - {""}) and all(word.lower() in PLACEHOLDERS for word in words):
        texts = ["" if text in words else text for text in texts]
    if merge and all(_meaning(text) for text in texts if text):
        shortest = {_meaning(text): text for text in sorted(texts, key=lambda t: (len(t), t), reverse=True)}
        texts = [shortest[_meaning(text)] for text in texts]
    distinct = dict.fromkeys(filter(None, texts))
    names = list(distinct) if declared else in_order(distinct)
    place = {name: i for i, name in enumerate(names)}
    codes = np.array([*(place.get(text, -1) for text in texts), -1])[codes]
    categories = list(map(int, names)) if all(map(INTEGER.fullmatch, names)) else pd.Index(names, dtype=object)
    return pd.Series(pd.Categorical.from_codes(codes, categories, ordered=True), column.index, name=column.name)


class Crossed(tuple):
    """The names of several columns whose combinations are the groups."""

    def __str__(self) -> str:
        return ", ".join(map(str, self))


def columns_in(role: Any) -> tuple[Any, ...]:
    """The columns behind a role: several if they are `Crossed`, else itself."""
    return role if isinstance(role, Crossed) else (role,)


def combinations(columns: Iterable[Any]) -> pd.Series:
    """An ordered categorical of the combinations that occur. It is missing where any of the columns is.

    >>> combinations([["m", "f", "f"], [2, 1, None]]).tolist()
    ['m, 2', 'f, 1', nan]
    """
    import pandas as pd

    each = [identifiers(pd.Series(column), merge=True).astype("category") for column in columns]
    codes = np.column_stack([column.cat.codes for column in each])
    known, places = (codes >= 0).all(1), np.full(len(codes), -1)
    found, places[known] = np.unique(codes[known], axis=0, return_inverse=True)
    values = [[spell(column.cat.categories[i]) for column, i in zip(each, row, strict=True)] for row in found]
    names = [", ".join(some) for some in values]
    if len(set(names)) < len(names):   # "a, b" with "c" would read like "a" with "b, c"
        names = [", ".join(map(repr, some)) for some in values]
    return pd.Series(pd.Categorical.from_codes(places, pd.Index(names, dtype=object), ordered=True), each[0].index)


def alike(column: Any, names: Iterable[Any], most: int = 3) -> Iterator[str]:
    """Warnings about distinct values that may be meant as one, such as "Bern" and "bern"."""
    seen: dict[str, str] = {}
    for name in map(str, names):
        folded = unicodedata.normalize("NFKC", name).translate(LOOKALIKES).strip(" .。").casefold()
        before = seen.setdefault(_meaning(folded) or folded, name)
        if before == name:   # a Cyrillic or Greek capital may have a Latin lookalike that its small letter lacks
            before = seen.setdefault(name.strip(" .").casefold(), name)
        if before == name or not most:
            continue
        most -= 1
        if before.translate(LOOKALIKES) == name.translate(LOOKALIKES):
            yield (f"column {column!r} contains {before!a} and {name!a}, which look alike but use different characters "
                   "and are treated as different values: unify them if they mean the same")
        else:
            yield (f"column {column!r} contains {before!r} and {name!r}, which differ only in punctuation, width, "
                   "spacing or case and are treated as different values: unify them if they mean the same")


def _meaning(text: str) -> str | None:
    """The whole number or truth value that programs write in several ways."""
    whole = WHOLE.fullmatch(text)
    return whole[1] if whole else text.lower() if text.lower() in ("true", "false") else None


def _folded(text: str) -> str:
    folded = BETWEEN_WORDS.sub("", unicodedata.normalize("NFKC", clean(text)).casefold())
    return ANSWERS.get(folded, folded)


def _number(text: str) -> Decimal | None:
    return Decimal(text.replace(",", ".")) if NUMBER.fullmatch(text) else None


def _unique(names: Iterable[str], key: Callable[[str], Any]) -> dict[Any, str]:
    """The names by key, without keys that several share."""
    found: dict[Any, list[str]] = {}
    for name in names:
        found.setdefault(key(name), []).append(name)
    return {k: some[0] for k, some in found.items() if k is not None and len(some) == 1}
