"""Advice that suits its reader: an argument for someone who writes Python, and a control for someone at a screen."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar

from .context import set_to

Wordings = Mapping[str, Callable[..., str]]  # by subject; each takes that subject's facts as keywords

_wordings: ContextVar[Wordings] = ContextVar("advice")


def advice(subject: str, in_python: str, **facts: object) -> str:
    """The fix in a message: `in_python`, unless a screen is `advising` and has its own words for the subject.

    >>> with advising({"kind": lambda: "set Task to Regression"}):
    ...     advice("kind", "set kind="), advice("test", "set test=")
    ('set Task to Regression', 'set test=')
    """
    wording = _wordings.get({}).get(subject)
    return in_python if wording is None else wording(**facts)


@contextmanager
def advising(wordings: Wordings) -> Iterator[None]:
    """Word the advice that this thread gives in here. It can decorate a function."""
    with set_to(_wordings, wordings):
        yield
