"""The drawings of the groups' rates that a saved page holds, because it has no Python to make them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from ...core.events import Evaluated
from ..lab.disparity_picture import disparity_picture
from ..lab.plotted_run import PlottedRun

# These bound the page's size, and the time to save it.
MAX_PAIRS = 60  # of a run and a reference, besides each run's usual one
MAX_EARLIER = 90  # rounds before the last, of all runs together
WIDTH = 760
NARROW_WIDTH = 380  # on a phone, which has no room for a reference


def saved_rates(runs: Sequence[PlottedRun], references: Sequence[Sequence[int]]) -> list[list[dict[str, Any]]]:
    """For each run, its drawings under each criterion: alone, and beside its references, of which the first is usual.

    Earlier rounds are drawn alone and beside that one.
    """
    further, earlier = MAX_PAIRS // len(runs), MAX_EARLIER // len(runs)
    return [
        [
            {"against": other, "round": round, "criterion": criterion, "html": html, "narrow": width < WIDTH}
            for criterion in [key for key, *_ in run.criteria] or ["parity"]
            if len(run.groups) > 1 and run.rows
            for other, round in _views(run, others[: 1 + further], earlier)
            for width in ((WIDTH, NARROW_WIDTH) if other is None else (WIDTH,))
            if (html := disparity_picture(run, round, criterion, None if other is None else runs[other], width))
        ]
        for run, others in zip(runs, references, strict=True)
    ]


def _views(run: PlottedRun, references: Sequence[int], most: int) -> Iterator[tuple[int | None, int | None]]:
    """Each drawing's reference and round, from the earliest round to None, the end."""
    rounds = [event.round for event in run.events if isinstance(event, Evaluated)][:-1]
    count = min(most, len(rounds))
    for i in range(count):
        yield from ((other, rounds[i * len(rounds) // count]) for other in (None, *references[:1]))
    yield from ((other, None) for other in (None, *references))
