"""Turns the bytes of a user's file into text."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from typing import NamedTuple

from .errors import BadInput

UNICODE = ("ascii", "utf-8", "utf-8-sig", "utf-16", "utf-32")
# Plain ASCII can pass for the first two, and a Western table with few accents for the others (Thai and Big5).
UNLIKELY = ("utf-7", "hz", "cp874", "tis-620", "iso8859-11", "big5")
HEAD = 1 << 16  # bytes at the start of a file that tell what it is
ACCENTED = re.compile(r'[^\s,;|"]{0,30}[^\0-\x7f][^\s,;|"]{0,30}')
FIX = "save it as UTF-8, or name its encoding"


class Decoded(NamedTuple):
    """A file in UTF-8 without a byte order mark, the encoding that it had, and a note if that is a guess."""

    utf8: bytes
    encoding: str
    notes: list[str]


Encoding = str | Callable[[bytes], Decoded] | None  # a name, the decoder of an earlier version, or None to detect it


def as_utf8(raw: bytes, name: str, encoding: Encoding = None, expected: Collection[str] = ()) -> Decoded:
    """Convert a text file to UTF-8.

    Args:
        raw: The file's content.
        name: What messages call the file.
        encoding: By default it is detected.
        expected: The encodings of the training files. If any is a legacy encoding, no other such one is considered,
            because a few new rows say too little about theirs.

    Raises:
        BadInput: If the file is not text, or not in the given encoding.
    """
    if callable(encoding):
        return encoding(raw)
    legacy = [each for each in expected if not each.lower().startswith("utf")]
    found = encoding or _detected(raw, legacy)
    try:
        text = raw.decode(found).removeprefix("\ufeff") if found else None
    except (UnicodeError, LookupError) as error:
        raise BadInput(f"{name} cannot be decoded ({error}); {FIX}") from None
    if found is None or text is None or not encoding and "\0" in text[:HEAD]:
        raise BadInput(f"{name} is not a text file; give a CSV, Excel or Parquet file. If it is text, {FIX}")
    utf8 = text.encode()
    if utf8 == raw:  # also ASCII, whatever it was called
        return Decoded(raw, encoding or "utf-8", [])
    if encoding or legacy or found.startswith("utf") or not (accent := re.search(r"[^\0-\x7f]", text)):
        return Decoded(utf8, found, [])
    word = ACCENTED.findall(text, max(accent.start() - 30, 0), accent.end() + 30)[0]
    return Decoded(utf8, found, [f"{name} was read as {found}, so it contains {word!r}; if that is wrong, {FIX}"])


def _detected(raw: bytes, legacy: Collection[str]) -> str | None:
    import chardet  # an exported model needs it only to read a file

    era = chardet.EncodingEra
    return chardet.detect(
        raw,
        max_bytes=len(raw) + 1,  # its default sample can miss a late accent
        prefer_superset=True,
        compat_names=False,
        include_encodings=[*UNICODE, *legacy] if legacy else None,
        exclude_encodings=None if legacy else UNLIKELY,
        encoding_era=era.ALL if legacy else era.MODERN_WEB | era.LEGACY_ISO | era.LEGACY_MAC,
        no_match_encoding=None,
    )["encoding"]
