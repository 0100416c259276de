"""Differences between groups and between clients in a table of counts, corrected for multiple comparisons."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from ...disparity.group_gaps import LEVEL, Gap, lower_tail, simultaneous_gap, subset_gaps
from ...disparity.persons import PersonTable


def signed_gaps(table: np.ndarray, groups: Sequence[str], favourable: int | None,
                criterion: str = "parity", persons: PersonTable | None = None) -> tuple[str, list[Gap]]:
    """All `subset_gaps`, largest first, and the subset of that one. Of two groups, each is second minus first."""
    found = subset_gaps(table, groups, favourable, criterion, persons)
    gaps = sorted((gap for each in found.values() for gap in each), key=lambda gap: -gap.points)
    among = next((among for among, each in found.items() if gaps[0] in each), "")
    return among, [simultaneous_gap(gap.second, gap.first, gap.comparisons)
                   if len(groups) == 2 and gap.first.group == groups[0] else gap for gap in gaps]


def gap_columns(table: np.ndarray, groups: Sequence[str], favourable: int | None,
                criterion: str = "parity", persons: PersonTable | None = None) -> dict[str, float]:
    """The first of any `signed_gaps` as a fraction, and an interval that holds whichever pair truly has it."""
    if not (gaps := signed_gaps(table, groups, favourable, criterion, persons)[1]):
        return {}
    gaps = gaps if len(groups) > 2 else gaps[:1]
    low, high = max(gap.low for gap in gaps), max(gap.high for gap in gaps)
    return {"apart": gaps[0].points / 100, "apart_lo": low / 100, "apart_hi": high / 100}


def lagging_client(samples: np.ndarray, correct: np.ndarray) -> tuple[int, float] | None:
    """The least accurate client that is significantly behind the others, and its p-value; None if there is none.

    This is a one-sided Fisher's exact test, multiplied by the number of clients (Bonferroni): among fifty clients
    with a few samples each, one always looks bad.
    """
    rates = np.divide(correct, samples, out=np.full(len(samples), np.inf), where=samples > 0)
    clients, total, good = int((samples > 0).sum()), int(samples.sum()), int(correct.sum())
    for client in np.argsort(rates, kind="stable")[:clients].tolist():
        if rates[client] >= good / total:
            break
        p = clients * lower_tail(int(samples[client]), int(correct[client]), total, good)
        if p < LEVEL:
            return client, p
    return None
