"""The notebook and its background threads take turns with the generators that exist once per process.

Those are NumPy's, `random`'s and a GPU's. A *party* is the notebook, or one background thread with the pools that it
starts. The notebook needs the turn while a cell runs, and any party needs it while it has borrowed a generator. So a
lab's training code and a cell never draw at the same time.

A background thread gives way at its next `poll`, such as between two batches, and later continues with the same
numbers. A cell gives way only while it waits for something: in an `await`, for a `Lock` of this module, or in `join`.
"""

from __future__ import annotations

import asyncio
import math
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from traceback import walk_stack
from typing import Any

TICK = 0.005  # seconds between two looks of a cell that waits
SLICE = 0.1  # seconds for which it then lets the others work
PATIENCE = 5.0  # seconds after which a cell says why it does not start


@dataclass
class _Loan:
    """A borrowed generator. `other` is its lender's state while the loan is in force, and else the borrower's."""

    get_state: Callable[[], Any]
    set_state: Callable[[Any], Any]
    other: Any
    is_in_force: bool = True

    def swap(self) -> None:
        state = self.get_state()
        self.set_state(self.other)
        self.other, self.is_in_force = state, not self.is_in_force


@dataclass(eq=False)
class Party:
    """Threads that share a turn. One of them at a time holds the `lock`, and may borrow generators."""

    lock: Any = field(default_factory=threading.RLock)
    loans: list[_Loan] = field(default_factory=list)
    claims: int = 0  # its running cells and open `turn` blocks


_NOTEBOOK = Party()
_QUEUE: list[Party] = []  # the first has the turn
_CHANGED = threading.Condition()


class _Thread(threading.local):
    party = _NOTEBOOK
    depth = 0  # of `turn` blocks
    cells = 0  # a magic command may run one inside another
    timer: asyncio.TimerHandle | None = None


_THREAD = _Thread()


def party() -> Party:
    """The party of the calling thread."""
    return _THREAD.party


def belong_to(party: Party) -> None:
    """Make the calling thread, which must be new, one of a party."""
    _THREAD.party = party


def is_background() -> bool:
    """Whether the calling thread belongs to another party than the notebook."""
    return _THREAD.party is not _NOTEBOOK


@contextmanager
def turn() -> Iterator[None]:
    """Wait until no other party and no other thread of this one needs the generators, and keep it so."""
    poll()
    own = party()
    with own.lock:
        _claim(own, 1)
        _THREAD.depth += 1
        try:
            _wait_for_turn(own)
            yield
        finally:
            _THREAD.depth -= 1
            _claim(own, -1)


@contextmanager
def borrowed(get_state: Callable[[], Any], set_state: Callable[[Any], Any]) -> Iterator[None]:
    """Inside `turn`: restore a generator after the block, and whenever the party gives way."""
    loans = party().loans
    loans.append(_Loan(get_state, set_state, get_state()))
    try:
        yield
    finally:
        loan = loans.pop()
        if loan.is_in_force:  # else Ctrl-C came while the party gave way
            set_state(loan.other)


def poll() -> None:
    """In a background thread that has the turn, let a cell or another lab go first."""
    if _THREAD.depth and is_background():
        give_way(0)


def give_way(seconds: float = SLICE) -> None:
    """If another party waits for this one, let it work for at least so many seconds, until it gives way in turn."""
    own, first_two = party(), _QUEUE[:2]
    if len(first_two) < 2 or first_two[0] is not own or not own.lock.acquire(blocking=False):
        return
    try:
        for loan in reversed(own.loans):
            loan.swap()
        _leave_queue(own)
        time.sleep(seconds)
        _claim(own, 0)
        _wait_for_turn(own)
        for loan in own.loans:
            loan.swap()
    finally:
        own.lock.release()


def join(thread: threading.Thread, timeout: float | None = None) -> None:
    """Like `thread.join`, but the thread may have the turn meanwhile."""
    end = time.monotonic() + (math.inf if timeout is None else timeout)
    while thread.is_alive() and time.monotonic() < end:
        give_way()
        thread.join(TICK)


class Lock:
    """A reentrant lock whose holder may need the turn, so that whoever waits for it must give way."""

    def __init__(self) -> None:
        self._lock = threading.RLock()

    def __enter__(self) -> None:
        while not self._lock.acquire(timeout=TICK):
            give_way()

    def __exit__(self, *_: object) -> None:
        self._lock.release()


def watch_cells() -> None:
    """Claim the turn for each cell of this IPython shell, if there is one, including the calling cell."""
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if shell is None or _begin_cell in shell.events.callbacks["pre_run_cell"]:
        return
    shell.events.register("pre_run_cell", _begin_cell)
    shell.events.register("post_run_cell", _end_cell)
    shell.ast_transformers.append(_Gate())
    for frame, _ in walk_stack(sys._getframe()):
        if frame.f_code is shell.run_code.__code__:  # a widget's callback is in no cell
            _begin_cell()
    _wait_for_turn(party())


class _Gate:
    """Holds a cell back until it has the turn. After Ctrl-C in an event's callback, IPython would run it anyway."""

    def visit[T](self, cell: T) -> T:
        try:
            if not _wait_for_turn(_NOTEBOOK, PATIENCE):
                print("Waiting for the lab's code to take its next step; they share random numbers.", file=sys.stderr)
                _wait_for_turn(_NOTEBOOK)
        except KeyboardInterrupt:
            from IPython.core.error import InputRejected

            raise InputRejected("interrupted while waiting for the lab, so this cell did not run") from None
        return cell


def _begin_cell(*_: object) -> None:
    _THREAD.cells += 1
    _claim(_NOTEBOOK, 1)
    if _THREAD.cells == 1:
        _look_when_awaiting()


def _end_cell(*_: object) -> None:
    if not _THREAD.cells:  # an empty cell only ends
        return
    _THREAD.cells -= 1
    _claim(_NOTEBOOK, -1)
    if _THREAD.timer and not _THREAD.cells:
        _THREAD.timer.cancel()


def _look_when_awaiting() -> None:
    """The event loop calls back only while the cell awaits something, and the cell cannot go on during that call."""

    def look() -> None:
        _look_when_awaiting()
        give_way()

    with suppress(RuntimeError):  # there is no loop
        _THREAD.timer = asyncio.get_running_loop().call_later(TICK, look)


def _claim(own: Party, change: int) -> None:
    with _CHANGED:
        own.claims += change
        if not own.claims:
            _leave_queue(own)
        elif own not in _QUEUE:
            _QUEUE.append(own)


def _leave_queue(own: Party) -> None:
    with _CHANGED:
        if own in _QUEUE:
            _QUEUE.remove(own)
            _CHANGED.notify_all()


def _wait_for_turn(own: Party, timeout: float | None = None) -> bool:
    with _CHANGED:
        return _CHANGED.wait_for(lambda: own not in _QUEUE[1:], timeout)
