"""Text files as earlier versions decoded them, so that their runs find their samples. Nothing may be corrected."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from itertools import cycle, islice, product
from typing import Any

from ..core.decoding import Decoded, NotUnicode, as_utf8

MOST_TRIED = 81  # ways to give each file one of the recorded encodings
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
        return Decoded(repaired.encode(), marked or "utf-8")
    return Decoded(raw.decode("latin-1").translate(WINDOWS).encode(), "cp1252")


def decoders_for(schema: Mapping[str, Any]) -> Iterator[Callable[[bytes], Decoded]]:
    """The ways in which a stored run's files may have been decoded. Its fingerprint tells which it was.

    0.10 guessed an encoding for each file, and recorded the distinct ones. Read the files with each decoder before
    asking for the next.
    """
    recorded = [*dict.fromkeys(file["encoding"] for file in schema.get("files", ()) if "encoding" in file)]
    legacy = [each for each in recorded if not each.lower().startswith("utf")]
    files: dict[int, None] = {}  # that are not in Unicode, by their hashes

    def decoder(encodings: tuple[str, ...]) -> Callable[[bytes], Decoded]:
        def decode(raw: bytes) -> Decoded:
            try:
                return as_utf8(raw, "")
            except NotUnicode:
                files[hash(raw)] = None
                return as_utf8(raw, "", dict(zip(files, cycle(encodings)))[hash(raw)])

        return decode

    yield from (decoder((each,)) for each in legacy)
    yield decoded_as_in_0_9
    if len(legacy) > 1:
        yield from map(decoder, islice(product(legacy, repeat=len(files)), MOST_TRIED))
    elif legacy:  # one that was named applied to UTF-8 too
        yield lambda raw: Decoded(raw.decode(legacy[0]).removeprefix("\ufeff").encode(), legacy[0])
