"""Tells persons' names and IDs from ordinary categories, by a column's header and its values."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any

from .frame_columns import words_in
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
SAMPLE = 200  # distinct values that are read
EMAIL = re.compile(r"[^@\s]+@[^@\s]+\.\w+")
ENDING = re.compile(f"({'|'.join(sorted(PERSONS))})[ _.-]?(id|name)$")
JOINED = re.compile(f"({'|'.join(sorted(PERSONS | HOLDERS | QUALIFIERS))})(?:en|n|s)?(id|no|nr|num|nummer|number|name)")


def identifies_persons(column: pd.Series) -> bool:
    """Whether a column seems to hold persons' names, IDs or contact details, however often each is repeated."""
    if column.dtype.kind in "bmMc":
        return False
    is_number = column.dtype.kind in "iuf"
    words = _header_words(column.name)
    if ending := ENDING.search(str(column.name).lower()):  # "hospital_patient_id"
        words = {*ending.groups()}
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
