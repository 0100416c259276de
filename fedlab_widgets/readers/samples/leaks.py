"""Signs that held-out samples depend on training samples, so that they should be split by time or by ID."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from ...core.advice import advice
from ..splits import hashes, overlap, sample_hashes
from .sample_table import SampleTable
from .splitting import Splitting

TIMES = {"time", "timestamp", "ts", "date", "datetime", "year", "quarter", "period"}
CYCLES = {"month", "week", "day", "hour"}  # times only if they never start again
ENTITY = re.compile(r"(?i)(household|speaker|device|session|account)[\W_]*(id|no|nr|nbr|number|name|key)?")
PROBED = 2048  # samples and features that are looked at, once the data are suspect


def leak_notes(samples: SampleTable, splitting: Splitting, y: np.ndarray, has_validation_set: bool) -> Iterator[str]:
    """Signs that the held-out samples resemble the training samples.

    Args:
        samples: Those of a `Split`.
        splitting: The arguments that gave it.
        y: Their targets as numbers.
        has_validation_set: Whether the user gave one, so that none is drawn.
    """
    is_test = samples.is_test
    draws_validation = not has_validation_set and splitting.validation
    if not samples.keys and (draws_validation or is_test is None and splitting.test_share):
        own = len(samples) - (len(splitting.test) if isinstance(splitting.test, SampleTable) else 0)
        x = samples.input[:own]
        if splitting.by_time is None and has_windows(x.reshape(own, -1).T):
            yield leak_note("the samples are overlapping windows", "split_by_time")
        if splitting.by_id is None and has_copies(x, y[:own]):
            yield leak_note("many samples are copies of others", "split_by_id")
    if is_test is not None:
        keys = sample_hashes(samples.input, y)
        yield from overlap(keys[~is_test], keys[is_test])


def leak_note(sign: str, argument: str, value: Any = True) -> str:
    fix = advice(argument, f"pass {argument}={value}, or {argument}=False if the samples are independent")
    return (
        f"{sign}, so samples that are held out at random resemble training samples and their metrics are too good; "
        f"{fix}"
    )


def column_signs(frame: Any) -> dict[str, str]:
    """A warning for `split_by_time` if a column holds ordered times, and for `split_by_id` if one repeats IDs."""
    notes: dict[str, str] = {}
    for sign, argument, value in _column_signs(frame):
        notes.setdefault(argument, leak_note(sign, argument, value))
    return notes


def _column_signs(frame: Any) -> Iterator[tuple[str, str, str]]:
    import pandas as pd

    from ..tables.frame_columns import words_in  # loads the table readers, which arrays do not need
    from ..tables.person_columns import identifies_persons

    if isinstance(frame.index, (pd.DatetimeIndex, pd.PeriodIndex)) and _is_ordered(frame.index):
        yield "the index holds ordered times", "split_by_time", "frame.index"
    for name, column in frame.items():
        words, entity = words_in(name), ENTITY.fullmatch(str(name)) or identifies_persons(column)
        fewest = 10 if entity else max(20, len(column) ** 0.5)  # with fewer values, type_id is a category
        with suppress(TypeError):  # an excluded column may hold lists
            timed = column.dtype.kind == "M" or words & TIMES or words & CYCLES and column.is_monotonic_increasing
            if timed and _is_ordered(column):
                yield f"the rows are ordered by column {name!r}", "split_by_time", repr(name)
            elif (entity or words & {"id", "uuid"}) and fewest <= column.nunique() <= 0.95 * column.count():
                yield f"column {name!r} repeats IDs", "split_by_id", repr(name)


def _is_ordered(times: Any) -> bool:
    """Whether most steps go one way, as they also do when series follow each other. In random order, half do."""
    steps = np.sign(np.diff(times.dropna().factorize(sort=True)[0]))
    moves, net = np.count_nonzero(steps), abs(steps.sum())
    return len(steps) >= 20 and bool(net == moves > 1 or net > moves / 2 > 15)


def has_windows(columns: Sequence[Any] | np.ndarray) -> bool:
    """Whether one of the columns [F, n] repeats another a sample later, as lags and sliding windows do."""
    for start in range(0, min(len(columns[0]) - 17, 85), 17):  # a stretch may span the end of a series
        stretch = np.array([column[start : start + 17] for column in columns[:PROBED]], dtype=np.float32)
        varied = stretch[np.count_nonzero(np.diff(np.sort(stretch)), axis=1) > 6]
        if {column[1:].tobytes() for column in varied} & {column[:-1].tobytes() for column in varied}:
            return True
    return False


def has_copies(x: np.ndarray, y: np.ndarray) -> bool:
    """Whether samples repeat more often than their number of possible values explains."""
    _, first, counts = np.unique(sample_hashes(x, y), return_index=True, return_counts=True)
    if (repeated := (counts > 1).mean()) < 0.05 or len(first) < 20:
        return False
    x = x.reshape(len(x), -1)[:, :: 1 + x[0].size // PROBED][first]
    some = np.column_stack([x[:PROBED], hashes(y[first[:PROBED]], 1) % 2**24])
    entropy = np.array([-np.log(((np.unique(c, return_counts=True)[1] / len(c)) ** 2).sum()) for c in some.T])
    # Where samples coincide by chance, many more differ in just one feature.
    x[:, entropy[:-1].argmax()] = 0
    near = 1 - len(np.unique(hashes(x, 0))) / len(x)
    return bool(entropy.sum() > 2 * np.log(len(some)) and repeated > 2 * near)
