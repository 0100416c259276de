"""The differences and ratios between groups that follow from a run's recorded counts, beyond those of its history."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np

from ...core.events import Evaluated, Event, Started
from ...disparity.gap_metrics import OVERALL, GapMetric, selection_rates
from .predictions import group_counts, group_sizes

MOST_GROUPS = 12  # with more, a pair's gap is computed only if it is asked for by name


def reference_gaps(events: Sequence[Event], kinds: Iterable[GapMetric]) -> list[GapMetric]:
    """These kinds of gap for each group against the reference group."""
    start = next((event for event in reversed(events) if isinstance(event, Started)), None)
    if start is None or len(start.groups) > MOST_GROUPS:
        return []
    reference = start.reference_group
    if not reference:  # only the counts tell the sizes of the groups at real sites, and in earlier runs
        sizes = next(filter(None, (group_sizes(event) for event in events if isinstance(event, Evaluated))), [0])
        reference = start.groups[int(np.argmax(sizes))]
    return [replace(kind, pair=(group, reference)) for kind in kinds for group in start.groups if group != reference]


def parity_gaps(events: Sequence[Event]) -> list[GapMetric]:
    """The signed gaps that tables of runs show. That of two groups has the sign of the lab's plot."""
    groups = next((event.groups for event in events if isinstance(event, Started)), [])
    if len(groups) == 2:
        return [GapMetric("parity", pair=(groups[1], groups[0]))]
    return reference_gaps(events, [GapMetric("parity")])


def listed_gaps(events: Sequence[Event]) -> list[GapMetric]:
    """The gaps that a run, a comparison and a sweep have unasked."""
    return [*OVERALL.values(), *parity_gaps(events), *reference_gaps(events, OVERALL.values())]


def gap_curves(
    events: Sequence[Event], favourable: int | None, gaps: Sequence[GapMetric], signed: bool = True
) -> dict[str, dict[int, float]]:
    """By name and round, the defined values of these gaps. `signed` is as in `GapMetric.values`."""
    start = next((event for event in events if isinstance(event, Started)), None)
    if start is None or favourable is None or len(start.groups) < 2:
        return {}
    found = {}
    for on_test_set in sorted({gap.on_test_set for gap in gaps}):
        evaluations = (event for event in events if isinstance(event, Evaluated))
        tables = {
            event.round: table for event in evaluations if (table := group_counts(event, on_test_set)) is not None
        }
        if not tables:
            continue
        rates = selection_rates(np.array([*tables.values()]), favourable)
        for gap in (gap for gap in gaps if gap.on_test_set == on_test_set):
            values = zip(tables, gap.values(rates, start.groups, signed).tolist(), strict=True)
            found[gap.name] = {round: value for round, value in values if not math.isnan(value)}
    return found
