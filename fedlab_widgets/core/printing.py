"""Printing to a stream that lacks some characters, such as redirected output on Windows, which has no ε."""

import codecs
import io
import sys
import unicodedata

SIGNS = {"≈": "~", "−": "-", "‑": "-", "–": "-", "≤": "<=", "≥": ">=", "→": "->", "∞": "inf", "√": "sqrt"}


def _in_ascii(error: UnicodeError) -> tuple[str | bytes, int]:
    assert isinstance(error, UnicodeEncodeError)
    character = error.object[error.start]
    name = unicodedata.name(character, "")
    if "\udc80" <= character <= "\udcff":   # a byte of an undecodable file name, as surrogateescape writes it
        return character.encode("ascii", "surrogateescape"), error.start + 1
    if name.startswith("GREEK SMALL LETTER"):
        return name.split()[3].lower().replace("lamda", "lambda"), error.start + 1
    return SIGNS.get(character) or character.encode("ascii", "backslashreplace").decode(), error.start + 1


def spell_out_missing_characters() -> None:
    """Make `print` write "epsilon", "~" or an escape where it would raise UnicodeEncodeError. Nothing else changes."""
    out = sys.stdout
    if isinstance(out, io.TextIOWrapper) and not out.closed and out.errors in ("strict", "surrogateescape") \
            and not codecs.lookup(out.encoding).name.startswith("utf"):
        codecs.register_error("fedlab_widgets", _in_ascii)
        out.reconfigure(errors="fedlab_widgets")
