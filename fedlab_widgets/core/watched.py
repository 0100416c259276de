"""A bar for work that takes more than a moment, in a terminal or a notebook."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Generator, Iterable, Iterator

MOMENT = 0.5   # seconds


def watched[T](steps: Iterable[T], what: str, total: float, done: Callable[[T], float] | None = None) -> Iterator[T]:
    """The same steps, beneath a bar that is gone when they are. done: how much of the total a step says is behind it;
    if not given, each step counts as one."""
    left, began, behind = iter(steps), time.monotonic(), 0.0
    for step in left:
        behind = done(step) if done else behind + 1
        yield step
        if time.monotonic() - began > MOMENT and (sys.stderr.isatty() or "ipykernel" in sys.modules):
            break
    else:
        return
    from rich import progress as rich
    from rich.console import Console

    with rich.Progress(console=Console(stderr=True), transient=True) as progress:
        task = progress.add_task(what, total=total)
        progress.update(task, completed=behind)
        for step in left:
            behind = done(step) if done else behind + 1
            progress.update(task, completed=behind)
            yield step


def finished[T](steps: Generator[float, None, T], what: str) -> T:
    """Run a generator that yields the fraction done beneath such a bar, and return its result."""
    result: list[T] = []

    def fractions() -> Iterator[float]:
        result.append((yield from steps))

    for _ in watched(fractions(), what, 1, done=float):
        pass
    return result[0]
