"""Differences between groups and between clients in a table of counts, corrected for multiple comparisons."""

from __future__ import annotations

import itertools
import math
from collections.abc import Sequence
from statistics import NormalDist
from typing import NamedTuple

import numpy as np

from ...disparity.criteria import comparable
from ...disparity.reading import Gap, Rate, gap

LEVEL = 0.05   # the rate of false findings that intervals and tests allow


class GroupGap(NamedTuple):
    """The two groups furthest apart among `among` groups: `gap` in percentage points, larger rate first."""

    gap: Gap
    among: int


def largest_gap(table: np.ndarray, groups: Sequence[str], favourable: int | None) -> GroupGap | None:
    """The largest difference between two groups in selection rate or, without a favourable label, in accuracy.

    Args:
        table: Counts of shape [client, group, label, prediction].
        groups: The names of the groups.
        favourable: The index of the favourable label, or None.

    Returns:
        The gap, whose interval holds for all pairs at once; None if fewer than two groups have samples.
    """
    whole = table.sum(0)
    given = whole[:, :, favourable].sum(1) if favourable is not None else np.einsum("gll->g", whole)
    rates = [Rate(name, int(n), int(k)) for name, n, k in zip(groups, whole.sum((1, 2)), given, strict=True) if n]
    if len(rates) < 2:
        return None
    first, second = max(itertools.permutations(rates, 2), key=lambda pair: pair[0].rate - pair[1].rate)
    found = gap(first, second, simultaneous_z(math.comb(len(rates), 2)))
    return GroupGap(found, len(rates)) if found else None


def signed_gap(table: np.ndarray, groups: Sequence[str], favourable: int | None) -> Gap | None:
    """`largest_gap` with a sign that is comparable between rounds and runs: of two groups, the second minus the first.

    Of more groups it is the highest rate minus the lowest, and so never negative.
    """
    found = largest_gap(table, groups, favourable)
    if found is None:
        return None
    if len(groups) == 2 and found.gap.first.group == groups[0]:
        return gap(found.gap.second, found.gap.first)
    return found.gap


def criterion_gap(table: np.ndarray, groups: Sequence[str], favourable: int | None,
                  criterion: str) -> tuple[str, Gap | None]:
    """The subset of samples in which a criterion has its largest gap, and `signed_gap` in it."""
    if favourable is None or criterion == "parity":
        return "", signed_gap(table, groups, favourable)
    subsets = comparable(table, favourable, criterion)
    among = next(iter(subsets), "")
    found = signed_gap(subsets[among], groups, favourable) if subsets else None
    pairs = math.comb(np.count_nonzero(table.sum((0, 2, 3))), 2)
    return among, found and gap(found.first, found.second, simultaneous_z(pairs * len(subsets)))


def simultaneous_z(comparisons: int) -> float:
    """The normal quantile of 95% intervals that hold for several comparisons at once (Bonferroni)."""
    return NormalDist().inv_cdf(1 - LEVEL / 2 / comparisons)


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
        p = clients * _lower_tail(int(samples[client]), int(correct[client]), total, good)
        if p < LEVEL:
            return client, p
    return None


def _lower_tail(n: int, k: int, total: int, good: int) -> float:
    """P(X <= k) for a hypergeometric X and k below its mean. Importing scipy.stats would delay the first plot."""
    others = total - n
    here = math.exp(_log_comb(n, k) + _log_comb(others, good - k) - _log_comb(total, good))
    i = np.arange(k, max(good - others, 0), -1.0)
    return here * (1 + float(np.cumprod(i * (others - good + i) / ((n - i + 1) * (good - i + 1))).sum()))


def _log_comb(n: int, k: int) -> float:
    return math.lgamma(n + 1) - math.lgamma(k + 1) - math.lgamma(n - k + 1)
