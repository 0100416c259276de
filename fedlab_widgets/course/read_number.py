"""A number as a student writes it: 0.28, 0,28, 28 %, 1/4, 1,040, 20 kB, ~5, five."""

from __future__ import annotations

import math
import re

from ..core.errors import BadInput

# What a unit stands for, by what it measures. A number alone is a count, and a percentage a small one.
UNITS = {
    "count": {"%": 0.01, "percent": 0.01, "percentage": 0.01, "prozent": 0.01, "prozentpunkt": 0.01, "point": 0.01,
              "pp": 0.01, "‰": 0.001, "k": 1e3, "thousand": 1e3, "tausend": 1e3, "m": 1e6, "million": 1e6,
              "millionen": 1e6, "mio": 1e6},
    "bytes": {"bit": 1 / 8, "b": 1, "byte": 1, "kb": 1e3, "kilobyte": 1e3, "mb": 1e6, "megabyte": 1e6, "gb": 1e9,
              "gigabyte": 1e9, "tb": 1e12, "kib": 2**10, "mib": 2**20, "gib": 2**30},
    "seconds": {"ms": 1e-3, "s": 1, "sec": 1, "second": 1, "sekunde": 1, "sekunden": 1, "min": 60, "minute": 60,
                "minuten": 60, "h": 3600, "hour": 3600, "stunde": 3600, "stunden": 3600, "day": 86400, "tag": 86400,
                "tage": 86400},
}
SPELLED = ("zero one two three four five six seven eight nine ten eleven twelve".split(),
           "null eins zwei drei vier fünf sechs sieben acht neun zehn elf zwölf".split())
WORDS = {word: n for words in SPELLED for n, word in enumerate(words)} | {
    "none": 0, "keine": 0, "ein": 1, "eine": 1, "half": 0.5, "halb": 0.5, "quarter": 0.25, "viertel": 0.25}
FIGURES = r"""(?:\d{1,3}(?:[ ,.'’_\u00a0\u202f]\d{3})+(?!\d)(?:[.,]\d+)?|\d+(?:[.,]\d+)?|[.,]\d+)(?:e[-+]?\d+)?"""
NUMBER = re.compile(rf"(?P<sign>[-+]\s?)?(?P<a>{FIGURES})(?:\s*(?P<how>/|\^|\*\*)\s*(?P<b>-?{FIGURES}))?", re.I)
MINUS = re.compile(r"[−–]|\b(?:minus|negative?)\b\s*", re.I)


def readings(text: str, unit: str = "") -> list[float]:
    """What a text can mean, in a unit: 1,040 is a thousand and forty, and in German little more than one.

    A unit of another kind than the question's is passed over, as in "5 rows". Raises BadInput for what is no number.

    >>> readings("1,040"), readings("28 %"), readings("0,25", "%"), readings("20 kB", "bytes"), readings("about 1/4")
    ([1040.0, 1.04], [0.28], [0.25, 25.0], [20000.0], [0.25])
    """
    text = MINUS.sub("-", text).strip()
    found = [*NUMBER.finditer(text)]
    if found:
        rest = NUMBER.sub(" ", text)
        if len(found) > 1 or any(sign.isnumeric() for sign in rest):
            raise BadInput("more than one number")
        numbers = _numbers(found[0])
    else:
        rest, named = text, [WORDS[word] for word in re.findall(r"[^\W\d]+", text.lower()) if word in WORDS]
        if len(named) != 1:
            raise BadInput("no number")
        numbers = [float(-named[0] if re.search(r"(?<!\w)-\w", text) else named[0])]
    if not all(map(math.isfinite, numbers)):
        raise BadInput("no finite number")
    words = [_singular(word) for word in re.findall(r"[%‰]|[^\W\d]+", rest.lower())]
    return list(dict.fromkeys(each for number in numbers for each in _in_unit(number, words, _singular(unit.lower()))))


def _numbers(found: re.Match[str]) -> list[float]:
    """The values that the figures of a match can have."""
    values = [_values(figures) for figures in (found["a"], found["b"]) if figures]
    minus = -1 if "-" in (found["sign"] or "") else 1
    if len(values) == 1:
        return [minus * value for value in values[0]]
    try:
        return [minus * (a / b if found["how"] == "/" else a ** b) for a in values[0] for b in values[1]]
    except (ZeroDivisionError, OverflowError):
        raise BadInput("no finite number") from None


def _values(figures: str) -> list[float]:
    """
    >>> _values("1.040,5"), _values("0.278"), _values("20 000"), _values("1.040")
    ([1040.5], [0.278], [20000.0], [1040.0, 1.04])
    """
    plain = re.sub(r"[ '’_\u00a0\u202f]", "", figures)
    marks = re.findall(r"[.,]", plain)
    if len(set(marks)) == 2:   # the last one is the decimal point
        return [float(plain.replace(marks[0], "").replace(marks[-1], "."))]
    if len(marks) > 1:
        return [float(re.sub(r"[.,]", "", plain))]
    decimal = float(plain.replace(",", "."))
    grouped = re.fullmatch(r"[1-9]\d{0,2}[.,]\d{3}", plain)
    return [float(re.sub(r"[.,]", "", plain)), decimal] if grouped else [decimal]


def _in_unit(number: float, words: list[str], unit: str) -> list[float]:
    """A number with the words beside it, in the unit that is asked for."""
    asked = next((kind for kind, units in UNITS.items() if unit in units), "count")
    own = UNITS[asked].get(unit, 1)
    known = [(kind, units[word]) for word in words for kind, units in UNITS.items() if word in units]
    kind, factor = next((pair for pair in known if pair[0] == asked), known[0] if known else ("", 1))
    if kind == asked:
        return [number * factor / own]
    if kind:   # "20 kB" where nobody asked for bytes
        return [number, number * factor]
    return [number, number / own] if own == 0.01 else [number]   # 0.28 and 28 are the same where "%" is asked for


def _singular(word: str) -> str:
    return word.strip(" .").removesuffix("s") if len(word) > 2 else word
