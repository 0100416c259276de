"""Tells persons' names and IDs from ordinary categories, by a column's header and its values."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any

import numpy as np

from .frame_columns import MOST_VALUES, words_in
from .person_words import (
    CONTACTS,
    GIVEN_NAMES,
    HOLDERS,
    ID_WORDS,
    IDS,
    NAME_PARTS,
    NAME_WORDS,
    PERSONS,
    PLACES,
    QUALIFIERS,
    SUBJECTS,
    THINGS,
)

if TYPE_CHECKING:
    import pandas as pd  # slow to import

FEWEST = 5  # values; with fewer, a column such as "customer" holds kinds of persons
FEWEST_IDS = 20  # values of an ID whose header does not say whose it is
FEWEST_REPEATED = 10  # values of an ID by which rows are split
FEWEST_OWNERS = 20  # persons, among whom a value that only one or two have stands out
SAMPLE = 200  # distinct values that are read
EMAIL = re.compile(r"[^@\s]+@[^@\s]+\.\w+")
ENDING = re.compile(f"({'|'.join(sorted(PERSONS))})[ _.-]?(id|name)$")
JOINED = re.compile(f"({'|'.join(sorted(PERSONS | HOLDERS | QUALIFIERS))})(?:en|n|s)?(id|no|nr|num|nummer|number|name)")


def identifies_persons(column: pd.Series) -> bool:
    """Whether a column seems to hold persons' names, IDs or contact details, however often each is repeated."""
    if column.dtype.kind in "bmMc":
        return False
    is_number = column.dtype.kind in "iuf"
    words = _telling_words(column.name)
    fewest = _fewest_values(words, is_number, len(column))
    if is_number:
        return fewest is not None and column.nunique() >= fewest and bool((column.dropna() % 1 == 0).all())
    try:
        values = column.dropna().unique()
    except TypeError:  # lists and the like
        return False
    if fewest is not None and len(values) >= fewest:
        return True
    return not words & (PLACES | THINGS) and are_personal(values[:SAMPLE])


def repeated_ids(frame: pd.DataFrame) -> list[Any]:
    """The columns that most plainly say which rows are one person's. Of those that say the same, only the first."""
    ranks = {name: _rank_as_id(column) for name, column in frame.items() if identifies_persons(column)}
    best = max(ranks.values(), default=0)
    found: dict[bytes, Any] = {}
    for name in (name for name, rank in ranks.items() if rank == best > 0):
        found.setdefault(frame[name].factorize()[0].tobytes(), name)
    return [*found.values()]


def belongs_to_persons(column: pd.Series, owners: np.ndarray | None) -> bool:
    """Whether most persons have a text in this column that at most one other has.

    Args:
        column: Any column.
        owners: A number from 0 for each row's person, or -1. With None, each row is one.
    """
    from pandas.api.types import infer_dtype

    if infer_dtype(column.cat.categories if column.dtype == "category" else column) != "string":
        return False
    codes, values = column.factorize()
    if owners is None:
        if len(values) > MOST_VALUES or len(values) == len(column):  # it may be a date or free text, and is refused
            return False
        owners = np.arange(len(column))
    is_known = (codes >= 0) & (owners >= 0)
    if owners.max(initial=0) + 1 < FEWEST_OWNERS or 4 * len(values) <= np.count_nonzero(np.bincount(owners[is_known])):
        return False
    holders = np.bincount(np.unique(owners[is_known] * len(values) + codes[is_known]) % len(values))
    return bool(2 * holders[holders <= 2].sum() > holders.sum())


def are_personal(values: Collection[Any]) -> bool:
    """Whether distinct values look like persons' names or email addresses."""
    texts = [text for text in map(str, values) if len(text) < 60]
    named = [words & GIVEN_NAMES for words in map(words_in, texts) if not words & PLACES and len(words) <= 4]
    several = len(set().union(*named)) >= 3  # one or two may be the names of towns
    has_names = several and 4 * sum(map(bool, named)) >= len(values)
    return has_names or 2 * sum(bool(EMAIL.fullmatch(text)) for text in texts) > len(values)


def is_about_persons(header: Any) -> bool:
    """Whether a header says that its values are persons, as "patient" and "user_id" do."""
    return bool(_header_words(header) & (PERSONS | CONTACTS | HOLDERS - {"client", "medical"}))


def are_places(texts: Iterable[Any]) -> bool:
    """Whether most of these headers or names say that they are of organisations or regions."""
    found = [bool(_header_words(text) & PLACES) for text in texts]
    return 2 * sum(found) > len(found)


def is_plural_of_place(title: str) -> bool:
    """Whether a title ends as "hospitals" and "three_sites" do."""
    return any(title.lower().endswith((f"{place}s", f"{place}es")) for place in PLACES)


def _rank_as_id(column: pd.Series) -> int:
    """Of a column that identifies persons: 3 for a repeated ID of a person, 2 for any other, 1 for names, else 0."""
    words, values, filled = _telling_words(column.name), column.dropna().unique(), column.count()
    if not FEWEST_REPEATED <= len(values) < filled or 2 * filled < len(column):
        return 0
    if not words & NAME_WORDS and words & (ID_WORDS | SUBJECTS | {"mrn", "ssn", "pid"}):
        return 3 if words & (SUBJECTS | {"pat", "pt", "cust", "mrn", "usubjid"}) else 2
    # Given names and surnames repeat among different persons, and whole names now and then.
    is_whole = words & SUBJECTS or 2 * sum(" " in text or "@" in text for text in map(str, values)) > len(values)
    is_part = words & (NAME_PARTS | NAME_WORDS | {"address"}) - {"name", "names", "full"}
    return int(bool(is_whole) and not is_part and len(values) <= 0.95 * filled)


def _telling_words(header: Any) -> set[str]:
    ending = ENDING.search(str(header).lower())  # "hospital_patient_id"
    return {*ending.groups()} if ending else _header_words(header)


def _fewest_values(words: set[str], is_number: bool, rows: int) -> float | None:
    """From how many distinct values a column with this header identifies persons; None if it never does."""
    marks, owners = words & (ID_WORDS | NAME_WORDS), words & (PERSONS | HOLDERS)
    others = words - marks - owners - QUALIFIERS
    if others & (PLACES | THINGS):
        return None
    if others and others <= CONTACTS:
        return FEWEST_IDS
    if marks & NAME_WORDS:  # "name" and "patient_name", but not "file_name"
        is_personal = not others or words & (PERSONS | NAME_PARTS)
        return 2 if is_personal and not is_number else None
    if marks & IDS:
        return max(FEWEST_IDS, rows**0.5) if others and not words & PERSONS else 2
    if marks:  # "patient_no", but not "patient_zip_code"
        return FEWEST if owners and not others else None
    return FEWEST if words and words <= (SUBJECTS if is_number else PERSONS) else None


def _header_words(header: Any) -> set[str]:
    """The words of a header without its numbers. "patientid" has two, and "#" stands for "number"."""
    words = set[str]()
    for word in words_in(str(header).replace("#", " number ")):
        joined = JOINED.fullmatch(word)
        words |= {*joined.groups()} if joined else {word}
    return {word for word in words if not word.isdigit()}
