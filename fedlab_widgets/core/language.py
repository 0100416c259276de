"""The words on the screen in other languages: the English sentence in the code is the key, as with gettext.

FEDLAB_LANGUAGE=de chooses German, whose sentences are in `languages/de.toml`. What stands in no such file is English.
"""

from __future__ import annotations

import os
import re
from contextlib import AbstractContextManager
from contextvars import ContextVar
from functools import lru_cache
from numbers import Number
from pathlib import Path
from string import Formatter
from typing import Any

from .context import set_to

LANGUAGE = "FEDLAB_LANGUAGE"
LANGUAGES = Path(__file__).with_name("languages")
MARKS = "1,234.5"   # how a language writes this number says which marks it has

_spoken: ContextVar[str] = ContextVar("language")


def language() -> str:
    """What is spoken here, or else what the environment asks for: "de" for `de`, `de-AT` and `de_DE.UTF-8`, "en" for
    nothing."""
    found = re.match(r"[a-z]{2,3}(?![a-z])", os.environ.get(LANGUAGE, "").strip().lower())
    return _spoken.get(found[0] if found else "en")


def speaking(language: str) -> AbstractContextManager[None]:
    """Everything that is said in here is in this language, whatever the environment asks for by now."""
    return set_to(_spoken, language)


def translate(sentence: str, **values: Any) -> str:
    """A sentence in the language that is spoken, with its values. `n` is the one that chooses between one and many.

    >>> translate("{n:,} rounds", n=1000)
    '1,000 rounds'
    >>> with speaking("de"):
    ...     translate("{n:,} rounds", n=1000), translate("{n:,} rounds", n=1)
    ('1.000 Runden', '1 Runde')
    """
    said = _catalogue(language()).get(sentence)
    if said is None:
        return sentence.format(**values) if values else sentence
    if isinstance(said, list):
        said = said[0 if values["n"] == 1 else 1]
    return _FORMATTER.format(said, **values)


def translate_label(label: str) -> str:
    """A label in the language that is spoken. Names such as FedAvg, and those of users' objects, stay as they are.

    >>> with speaking("de"):
    ...     translate_label("Learning rate"), translate_label("FedAvg")
    ('Lernrate', 'FedAvg')
    """
    return _file(language()).get("labels", {}).get(label, label)


def numerals(text: str) -> str:
    """The numbers of an English text as the language writes them, for what is not translated.

    >>> with speaking("de"):
    ...     numerals("skew 0.9")
    'skew 0,9'
    """
    marks = _catalogue(language()).get(MARKS, MARKS)
    return text if marks == MARKS else re.sub(r"(?<=\d)[.,](?=\d)", lambda mark: marks[MARKS.index(mark[0])], text)


def for_the_page() -> dict[str, str]:
    """The sentences that scripts in the page say, as `static/language.js` takes them."""
    return _file(language()).get("page", {})


class _Formatter(Formatter):
    """`str.format`, with numbers as the language writes them."""

    def format_field(self, value: Any, format_spec: str) -> str:
        text = format(value, format_spec)
        return numerals(text) if isinstance(value, Number) else text


_FORMATTER = _Formatter()


@lru_cache(maxsize=8)
def _catalogue(language: str) -> dict[str, Any]:
    """Sentence -> its translation, or [for one, for many]."""
    return {sentence: said for place in _file(language).values() for sentence, said in place.items()}


@lru_cache(maxsize=8)
def _file(language: str) -> dict[str, dict[str, Any]]:
    """The sentences by the place where they stand."""
    file = LANGUAGES / f"{language}.toml"
    if not file.is_file():
        return {}
    import tomllib  # English does without

    return tomllib.loads(file.read_text(encoding="utf-8"))
