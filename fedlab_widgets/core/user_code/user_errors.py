"""Exceptions from user code: which client and round they occurred in, and the user's own frames."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from torch import Tensor

from ..errors import BadInput
from ..float64 import NO_FLOAT64
from ..types import Interrupted
from .fingerprint import PACKAGE, is_user_code

PREFIX = "Raised "


@contextmanager
def located(round: int, ids: Tensor | None = None, stage: str = "on the server") -> Iterator[None]:
    """Add a note with the round and the clients `ids` to any exception. The innermost note is kept."""
    try:
        yield
    except Interrupted:
        raise
    except Exception as error:
        if isinstance(error, TypeError) and "MPS Tensor to float64" in str(error) and not user_traceback(error):
            raise BadInput(NO_FLOAT64) from error
        if not location(error):
            if ids is not None and len(ids):
                first, last = int(ids[0]), int(ids[-1])
                stage = f"on client {first}" if len(ids) == 1 else f"on clients {first} to {last} (trained together)"
            error.add_note(f"{PREFIX}{stage} in round {round}.")
        raise


def location(error: BaseException) -> str:
    """The note that `located` added, or ""."""
    return next((note for note in getattr(error, "__notes__", ()) if note.startswith(PREFIX)), "")


def user_traceback(error: BaseException) -> str:
    """The formatted frames of user code that this package called, or "" if there are none."""
    frames, called = [], False
    for frame, line in traceback.walk_tb(error.__traceback__):
        module = frame.f_globals.get("__name__", "")
        called = called or module.startswith(PACKAGE)
        if called and is_user_code(module):
            frames.append((frame, line))
    return "".join(traceback.StackSummary.extract(iter(frames)).format())
