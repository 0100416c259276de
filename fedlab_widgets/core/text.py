"""Small things that sentences are made of: lists, sizes and spans of time."""

from __future__ import annotations

import re
from collections.abc import Iterable


def words_in(name: object) -> set[str]:
    """The words of a column's name: "patient_ID", "patientId" and "Patient id" hold "patient" and "id"."""
    return {word.lower() for word in re.findall(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|\d+", str(name))}


def listed(words: Iterable[str]) -> str:
    """
    >>> listed(["a", "b", "c"])
    'a, b and c'
    """
    *first, last = words
    return f"{', '.join(first)} and {last}" if first else last


def continued(text: str) -> str:
    """A sentence or label within another sentence. Acronyms keep their capitals."""
    return text if text[1:2].isupper() else text[:1].lower() + text[1:]


def ranges(numbers: Iterable[int]) -> str:
    """
    >>> ranges([1, 2, 3, 5, 7, 8])
    '1–3, 5, 7–8'
    """
    present = set(numbers)
    firsts, lasts = (sorted(i for i in present if i + step not in present) for step in (-1, 1))
    return ", ".join(str(a) if a == b else f"{a}–{b}" for a, b in zip(firsts, lasts, strict=True))


def size(count: float) -> str:
    """Bytes in words a person reads.

    >>> size(23_560_000)
    '23.6 MB'
    """
    for unit in ("B", "kB", "MB", "GB"):
        if count < 999.5:
            return f"{count:.3g} {unit}"
        count /= 1000
    return f"{count:.3g} TB"


def span(seconds: float) -> str:
    """A time in words a person reads, two digits at most: it is never known better.

    >>> span(2.31), span(120), span(9000)
    ('2.3 s', '2 min', '2.5 h')
    """
    if seconds < 90:
        return f"{seconds:.2g} s"
    return f"{seconds / 60:.0f} min" if seconds < 5400 else f"{seconds / 3600:.1f} h"


FOLDERS = re.compile(r"""(?<![^\s=('"])(?:[A-Za-z]:|~|\.\.?)?[\\/]+(?:[^\s\\/][^\\/,;]*[\\/])+""")


def without_folders(text: str) -> str:
    """A text with each path reduced to its last name.

    >>> without_folders("Texts, path /home/ada/my notes/a.csv, train / test")
    'Texts, path a.csv, train / test'
    """
    return FOLDERS.sub("", text)
