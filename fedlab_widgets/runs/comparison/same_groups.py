"""Two runs' gaps on the same groups.

A tiny group counts in a run's gap only if it differs significantly, so one changed prediction could add it to a gap.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from copy import copy

import numpy as np

from ...disparity.criteria import CRITERIA, RATES, subset
from ...disparity.group_gaps import Rate, compared_rates, group_rates
from ..report.predictions import group_counts
from .record import Curve, Record

Groups = Mapping[str, set[str]]  # by the subset of the samples in which rates are compared


def on_same_groups(first: Record, second: Record, rounds: tuple[int, int]) -> tuple[Record, Record, list[str]]:
    """The two records with their gaps among the groups that count in both, and the groups that count in only one."""
    ours, theirs = _counted_groups(first, rounds[0]), _counted_groups(second, rounds[1])
    if not ours or not theirs or ours == theirs or first.start.groups != second.start.groups:
        return first, second, []
    shared = {among: ours[among] & theirs[among] for among in RATES}
    left_out = {group for among in RATES for group in ours[among] ^ theirs[among]}
    return _restricted(first, shared), _restricted(second, shared), sorted(left_out)


def _counted_groups(record: Record, round: int) -> Groups:
    """Empty if no group can be left out. Earlier releases, which record no source of their gaps, counted all."""
    event = record.evaluations.get(round)
    if len(record.start.groups) < 3 or not event or not event.gap_source or round not in record.curve("parity_gap"):
        return {}
    return {among: {rate.group for rate in compared_rates(_rates(record, round, among))} for among in RATES}


def _rates(record: Record, round: int, among: str) -> tuple[Rate, ...]:
    counts = group_counts(record.evaluations[round])
    if counts is None:
        return ()
    return group_rates(subset(counts[None], record.favourable, among)[0], record.start.groups, record.favourable)


def _restricted(record: Record, groups: Groups) -> Record:
    restricted = copy(record)
    restricted.scores = record.scores | {f"{key}_gap": _curve(record, key, groups) for key in CRITERIA}
    return restricted


def _curve(record: Record, criterion: str, groups: Groups) -> Curve:
    curve = {}
    for round in record.curve(f"{criterion}_gap"):
        gaps = []
        for among in CRITERIA[criterion].among:
            rates = [rate.rate for rate in _rates(record, round, among) if rate.group in groups[among]]
            gaps.append(np.ptp(rates) if len(rates) > 1 else math.nan)
        if np.isfinite(gaps).all():
            curve[round] = float(max(gaps))
    return curve
