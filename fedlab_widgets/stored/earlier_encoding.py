"""Text files as versions up to 0.9 decoded them, so that their runs find their samples. Nothing may be corrected."""

from __future__ import annotations

import re

from ..core.decoding import Decoded

MARKS = {b"\xef\xbb\xbf": "utf-8-sig", b"\xff\xfe\0\0": "utf-32", b"\0\0\xfe\xff": "utf-32"}
MARKS |= {b"\xff\xfe": "utf-16", b"\xfe\xff": "utf-16"}
WINDOWS = "".join(bytes([byte]).decode("cp1252", "ignore") or chr(byte) for byte in range(256))
ACCENTS = re.compile(rb"[\xc2-\xc5][\x80-\xbf]|\xe2[\x80-\x82][\x80-\xbf]")  # in UTF-8


def decoded_as_in_0_9(raw: bytes) -> Decoded:
    """Unicode, UTF-8 with stray bytes in Windows-1252, or else Windows-1252."""
    marked = next((kind for mark, kind in MARKS.items() if raw.startswith(mark)), "")
    text = raw.decode(marked or "utf-8", "surrogateescape")
    repaired, stray = re.subn("[\udc80-\udcff]", lambda byte: WINDOWS[ord(byte[0]) - 0xDC00], text)
    if marked or ACCENTS.search(raw) or len(raw) - len(text) >= stray:
        return Decoded(repaired.encode(), marked or "utf-8", [])
    return Decoded(raw.decode("latin-1").translate(WINDOWS).encode(), "cp1252", [])
