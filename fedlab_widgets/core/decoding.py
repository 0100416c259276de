"""Turns the bytes of a user's file into text. An encoding outside Unicode must be named, since guesses often err."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import NamedTuple

from .errors import BadInput

HEAD = 1 << 16  # bytes at the start of a file that tell what it is
SAVE = 'save it as UTF-8 (in Excel, "CSV UTF-8")'
NAME = ", or name its encoding, such as encoding='cp1252' for Windows in Western Europe"


class Decoded(NamedTuple):
    """A file in UTF-8 without a byte order mark, and the encoding that it had."""

    utf8: bytes
    encoding: str


class NotUnicode(BadInput):
    """A file is neither in Unicode nor in an encoding that was named."""


Encoding = str | Callable[[bytes], Decoded] | None  # a name, the decoder of an earlier version, or None for Unicode


def as_utf8(raw: bytes, name: str, encoding: Encoding = None, is_alone: bool = False) -> Decoded:
    """Convert a text file to UTF-8.

    Args:
        raw: The file's content.
        name: What messages call the file.
        encoding: That of a file that is not in Unicode. Other sites, or later rows, may be in Unicode all the same.
        is_alone: Whether the reader takes `encoding=`, and has only this file to apply it to.

    Raises:
        BadInput: If the file is not text, or is in another encoding.
    """
    if callable(encoding):
        return encoding(raw)
    found: str = json.detect_encoding(raw)
    if encoding and found == "utf-8" and (raw.isascii() or not _is_utf8(raw)):
        found = encoding
    try:
        text = raw.decode(found).removeprefix("\ufeff")
        utf8 = text.encode()
    except LookupError:
        raise BadInput(f"encoding = {found!r} is unknown; use one of Python's names, such as 'cp1252'") from None
    except UnicodeError as error:
        if b"\0" not in raw[:HEAD]:
            line = raw.count(b"\n", 0, getattr(error, "start", 0)) + 1
            raise NotUnicode(f"{name} is not in the encoding {found} (line {line}); {SAVE}{NAME * is_alone}") from None
        utf8 = b"\0"
    if b"\0" in utf8[:HEAD]:
        raise BadInput(f"{name} is not a text file; give a CSV, Excel or Parquet file. If it is text, {SAVE}")
    return Decoded(raw if utf8 == raw else utf8, found)


def _is_utf8(raw: bytes) -> bool:
    return raw.decode(errors="ignore").encode() == raw
