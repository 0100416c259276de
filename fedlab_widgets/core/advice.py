"""Advice that suits its reader: an argument for someone who writes Python, and a control for someone at a screen."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

from .context import set_to
from .language import translate

Wordings = Mapping[str, str | Callable[..., str]]  # by subject: a sentence to translate, or a function of the facts

_wordings: ContextVar[Wordings] = ContextVar("advice")


def advice(subject: str, in_python: str, **facts: object) -> str:
    """The fix in a message: `in_python`, unless a screen is `advising` and has its own words for the subject.

    >>> with advising({"kind": "set Task to Regression"}):
    ...     advice("kind", "set kind="), advice("test", "set test=")
    ('set Task to Regression', 'set test=')
    """
    wording = _wordings.get({}).get(subject)
    if wording is None:
        return in_python
    return wording(**facts) if callable(wording) else translate(wording, **facts)


@contextmanager
def advising(wordings: Wordings) -> Iterator[None]:
    """Word the advice that this thread gives in here. It can decorate a function."""
    with set_to(_wordings, wordings):
        yield
