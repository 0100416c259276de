"""The width of a text, for layouts that no browser measures."""

from functools import lru_cache
from unicodedata import east_asian_width

_EMS = {letter: em for letters, em in (("ijl'", 0.23), (" .,:;!/ftI", 0.28), ("r()-", 0.34), ("cksvxyz", 0.5),
                                       ("w&", 0.72), ("mM%", 0.87), ("W…@—", 1.0)) for letter in letters}


@lru_cache(maxsize=1024)
def text_width(text: str, size: float = 13) -> float:
    """An estimate for Helvetica and Arial, in the units of the font size.

    >>> round(text_width("1,000 clients"))
    74
    """
    return size * sum(map(_em, text))


def _em(letter: str) -> float:
    if east_asian_width(letter) in "WF":
        return 1.0
    return _EMS.get(letter, 0.72 if letter.isupper() else 0.56)
