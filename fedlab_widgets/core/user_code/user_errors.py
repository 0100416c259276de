"""Exceptions from user code: which client and round they occurred in, and the user's own frames."""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType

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


class UserFrames:
    """A context that removes the frames which lead to a bug in user code from its traceback.

    The user's frames remain, with whatever the last of them called. The exception is the same object and the frames
    are live, so debuggers work. This is a class because `contextmanager` puts the original traceback back.
    """

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, frames: object) -> None:
        if not isinstance(error, Exception):
            return
        shortened = _shorten(error)
        if error.__cause__ is not None and _shorten(error.__cause__) and isinstance(error, BadInput) and not shortened:
            error.__traceback__ = None   # it only explains its cause


def _shorten(error: BaseException) -> bool:
    """Shorten a traceback unless the fault may be the package's. Returns whether it was the user's."""
    entries, entry = [], error.__traceback__
    while entry is not None:
        entries.append(entry)
        entry = entry.tb_next
    modules = [entry.tb_frame.f_globals.get("__name__") or "__main__" for entry in entries]
    own = [entry for entry, module in zip(entries, modules, strict=True) if is_user_code(module)]
    wrong_argument = isinstance(error, (BadInput, TypeError))
    if not own or modules[-1].partition(".")[0] == PACKAGE and not wrong_argument:
        return False
    kept = own.pop()
    for entry in reversed(own):
        kept = TracebackType(kept, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    error.__traceback__, vars(error)["shortened"] = kept, True
    return True


def location(error: BaseException) -> str:
    """The note that `located` added, or ""."""
    return next((note for note in getattr(error, "__notes__", ()) if note.startswith(PREFIX)), "")


def user_traceback(error: BaseException) -> str:
    """The formatted frames of user code that this package called, or "" if there are none."""
    frames, called = [], "shortened" in vars(error)
    for frame, line in traceback.walk_tb(error.__traceback__):
        module = frame.f_globals.get("__name__", "")
        called = called or module.startswith(PACKAGE)
        if called and is_user_code(module):
            frames.append((frame, line))
    return "".join(traceback.StackSummary.extract(iter(frames)).format())
