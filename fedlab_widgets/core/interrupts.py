"""Keeps Ctrl-C out of the code that changes and restores the process's settings.

Python raises KeyboardInterrupt at almost any instruction, also halfway through `__enter__` or `__exit__`. The notebook
would then be left with a run's thread count, generators or locks.
"""

from __future__ import annotations

import _thread
import signal
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from traceback import walk_stack
from types import FrameType

TRANSITIONS = {"__enter__", "__exit__", "enter_context"}
LONGEST = 1.0  # seconds by which Ctrl-C may be delayed, since entering a block can wait for a lock


class _Handler:
    """Raises KeyboardInterrupt, or asks for it again if a `with` block is being entered or left."""

    since: float | None = None

    def __call__(self, number: int, frame: FrameType | None) -> None:
        self.since = self.since or time.monotonic()
        is_unsafe = any(each.f_code.co_name in TRANSITIONS for each, _ in walk_stack(frame))
        if is_unsafe and time.monotonic() < self.since + LONGEST:
            _thread.start_new_thread(_thread.interrupt_main, ())  # `threading` would take locks
            return
        self.since = None
        raise KeyboardInterrupt


@contextmanager
def safe_interrupts() -> Iterator[None]:
    """Delay Ctrl-C while a context manager begins or ends. A signal handler of the user's stays as it is."""
    is_main = threading.current_thread() is threading.main_thread()
    if not is_main or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        yield
        return
    handler = _Handler()
    signal.signal(signal.SIGINT, handler)
    try:
        yield
    finally:
        if signal.getsignal(signal.SIGINT) is handler:
            signal.signal(signal.SIGINT, signal.default_int_handler)
