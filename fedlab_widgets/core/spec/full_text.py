"""A spec's text with every field. Folder names and digests are made from it, so they do not depend on defaults."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from ..context import set_to

FULL_TEXT = ContextVar("full_text", default=False)


@contextmanager
def full_text() -> Iterator[None]:
    """Within it, specs print in full, also inside lists and other containers. It can decorate a function."""
    with set_to(FULL_TEXT, True):
        yield
