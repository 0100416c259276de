"""Whether a notebook's cells may be running beside a background thread.

While a CUDA graph is recorded, another thread must neither draw random numbers on that GPU nor wait for all of it. So
a lab records only between cells. Without IPython, the main thread counts as one cell that never ends.
"""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager

_START = threading.Lock()  # held while no cell may start
_RUNNING = {threading.main_thread()}  # the threads that run a cell or a widget's callback


def watch() -> None:
    """Follow the cells of this IPython shell, if there is one. Call it from a cell."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if shell is not None:  # it registers each function only once
        shell.events.register("pre_execute", _begin)
        shell.events.register("post_execute", _end)


@contextmanager
def waiting() -> Iterator[None]:
    """Mark a block in which the calling cell only waits."""
    _end()
    try:
        yield
    finally:
        _begin()


@contextmanager
def held_back() -> Iterator[bool]:
    """Let no cell start during a short block. Gives whether no other thread is running one already."""
    with _START:
        yield {threading.current_thread()} >= _RUNNING


def _begin() -> None:
    with _START:
        _RUNNING.add(threading.current_thread())


def _end() -> None:
    _RUNNING.discard(threading.current_thread())
