"""A spec's text with every field. Folder names and digests are made from it, so they do not depend on defaults."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

FULL_TEXT = ContextVar("full_text", default=False)


@contextmanager
def full_text() -> Iterator[None]:
    """Within it, specs print in full, also inside lists and other containers. It can decorate a function."""
    token = FULL_TEXT.set(True)
    try:
        yield
    finally:
        FULL_TEXT.reset(token)
