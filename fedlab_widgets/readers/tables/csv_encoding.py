"""The encoding of a text file."""

from __future__ import annotations

import codecs
import re
from contextlib import suppress

MARKS = {codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF32_LE: "utf-32", codecs.BOM_UTF32_BE: "utf-32",
         codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16"}
# Windows-1252 leaves five bytes undefined; Latin-1 stands in for them.
WINDOWS = "".join(bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(256))
UNDECODED = re.compile("[\udc80-\udcff]")   # what "surrogateescape" makes of a byte
ACCENTS = re.compile(rb"[\xc2-\xc5][\x80-\xbf]|\xe2[\x80-\x82][\x80-\xbf]")   # in UTF-8; nonsense in Windows-1252


def as_utf8(raw: bytes, name: str, encoding: str | None = None, expected: str = "") -> tuple[bytes, str, list[str]]:
    """Convert a text file to UTF-8 without a byte order mark.

    Args:
        raw: The file's content.
        name: The file's name, for notes.
        encoding: The encoding, if the user named it.
        expected: The encoding of the training file. It is used unless the content shows that it is Unicode.

    Returns:
        The converted bytes, the encoding, and notes on what was assumed.
    """
    marked = next((kind for mark, kind in MARKS.items() if raw.startswith(mark)), "")
    if not (encoding or marked) and expected and (b"\0" in raw[:1000] or b"\x1b" in raw[:1000]):
        encoding = expected   # these would pass for UTF-8
    if encoding := encoding or (marked if marked != "utf-8-sig" else ""):
        return raw.decode(encoding).removeprefix("\ufeff").encode(), encoding, []
    raw = raw.removeprefix(codecs.BOM_UTF8)
    with suppress(UnicodeDecodeError):
        raw.decode()
        return raw, "utf-8", []
    if expected and not marked and not codecs.lookup(expected).name.startswith("utf"):
        with suppress(UnicodeDecodeError):
            return raw.decode(expected).encode(), expected, []
    text = raw.decode("utf-8", "surrogateescape")
    repaired, stray = UNDECODED.subn(lambda byte: WINDOWS[ord(byte[0]) - 0xDC00], text)
    if marked or ACCENTS.search(raw) or len(raw) - len(text) >= stray:
        at = next(UNDECODED.finditer(text)).start()
        line = text.count("\n", 0, at) + 1
        return repaired.encode(), "utf-8", [
            f"{name} is UTF-8 except for {stray:,} byte{'s' * (stray > 1)}, read as Windows-1252: line {line} contains "
            f"{_word_at(repaired, at)!r}"]
    text = raw.decode("latin-1").translate(WINDOWS)
    odd = _word_at(text, next(re.finditer(r"[^\0-\x7f]", text)).start())
    return text.encode(), "cp1252", [f"{name} is not UTF-8 and was read as Windows-1252, so it contains {odd!r}; if "
                                     "that is wrong, save it as UTF-8"]


def _word_at(text: str, at: int) -> str:
    before, after = (re.split(r"[ ,;|\t\r\n\"]", part) for part in (text[max(at - 30, 0):at], text[at:at + 30]))
    return before[-1] + after[0]
