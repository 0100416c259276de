"""What each group loses between two runs of the same seed, and whether that could be noise."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ..disparity.group_gaps import FEW, LEVEL
from ..engine.evaluation import accuracies

WORST, MEAN = "worst client", "mean client"
Key = tuple[str, str]   # a metric and a group


class Score(NamedTuple):
    """A fraction, and the number of samples on which it was measured."""

    value: float
    samples: float


class Change(NamedTuple):
    """The changes of a fraction, by seed."""

    by_seed: Mapping[int, float]
    samples: float

    @property
    def mean(self) -> float:
        return sum(self.by_seed.values()) / len(self.by_seed) if self.by_seed else math.nan

    @property
    def sampling_variance(self) -> float:
        """A lower bound: a net change of d means that at least that fraction of the predictions changed.

        Two changed and two unchanged samples are added, so that no change in a small group is not taken as certain.
        """
        changed = (abs(self.mean) * self.samples + 2) / (self.samples + 4)
        return changed * (1 - changed) / (self.samples + 4)

    @property
    def margin(self) -> float:
        """Half the 95% interval; NaN with one seed or too few samples."""
        return margin(self.by_seed.values(), self.sampling_variance) if self.samples >= FEW else math.nan


class Payer(NamedTuple):
    """A group that loses more of a metric than another. The difference is positive."""

    metric: str
    group: str
    other: str
    difference: float
    margin: float


def group_scores(counts: np.ndarray, groups: Sequence[str], favourable: int) -> dict[Key, Score]:
    """Each group's recall of the favourable label and its accuracy, from counts [client, group, label, prediction]."""
    scores = {}
    for group, table in zip(groups, counts.sum(0), strict=True):
        for metric, hits, samples in (("recall", table[favourable, favourable], table[favourable].sum()),
                                      ("accuracy", table.trace(), table.sum())):
            scores[metric, group] = Score(float(hits / samples) if samples else math.nan, int(samples))
    return scores


def client_scores(counts: np.ndarray) -> dict[Key, Score]:
    """The lowest and the mean accuracy of the clients."""
    each, samples = accuracies(counts), counts.sum((1, 2, 3))
    worst = np.nanargmin(each)
    return {("accuracy", WORST): Score(float(each[worst]), int(samples[worst])),
            ("accuracy", MEAN): Score(float(np.nanmean(each)), int(samples.sum()))}


def paired_changes(before: Mapping[int, Mapping[Key, Score]],
                   after: Mapping[int, Mapping[Key, Score]]) -> dict[Key, Change]:
    """The change of each score, over the seeds that both sides have."""
    seeds = sorted(before.keys() & after.keys())
    changes = {}
    for key in before[seeds[0]] if seeds else ():
        by_seed = {seed: after[seed][key].value - before[seed][key].value for seed in seeds}
        changes[key] = Change({seed: value for seed, value in by_seed.items() if not math.isnan(value)},
                              float(np.mean([after[seed][key].samples for seed in seeds])))
    return changes


def margin(by_seed: Iterable[float], sampling_variance: float, comparisons: int = 1) -> float:
    """Half the 95% t interval of a mean over seeds, with Bonferroni's correction.

    Seeds may share their validation samples, so it is never below the sampling error, however well they agree.
    """
    from scipy.special import ndtri, stdtrit  # slow to import

    values, quantile = [*by_seed], 1 - LEVEL / (2 * comparisons)
    if len(values) < 2:
        return math.nan
    over_seeds = stdtrit(len(values) - 1, quantile) * np.std(values, ddof=1) / math.sqrt(len(values))
    return float(max(over_seeds, ndtri(quantile) * math.sqrt(sampling_variance)))


def payers(changes: Mapping[Key, Change]) -> list[Payer]:
    """For each metric, the group that most clearly loses, and loses more than another; none within noise."""
    judged = [key for key, change in changes.items() if not math.isnan(change.margin)]
    pairs = [(one, other) for one, other in itertools.permutations(judged, 2) if one[0] == other[0]]
    found = []
    for (metric, group), (_, other) in pairs:
        own, theirs = changes[metric, group], changes[metric, other]
        excess = [theirs.by_seed[seed] - value for seed, value in own.by_seed.items() if seed in theirs.by_seed]
        half = margin(excess, own.sampling_variance + theirs.sampling_variance, len(pairs) // 2)
        if excess and own.mean + own.margin < 0 and np.mean(excess) > half:
            found.append(Payer(metric, group, other, float(np.mean(excess)), half))
    found.sort(key=lambda payer: payer.difference - payer.margin)
    return [*{payer.metric: payer for payer in found}.values()]
