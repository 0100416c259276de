"""What each group loses between two runs of the same seed, and whether that could be noise."""

from __future__ import annotations

import itertools
import math
from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from ..disparity.group_gaps import FEW
from ..engine.metrics.evaluation import accuracies
from ..runs.comparison.rule import Effect, binomial_error, quantile, t_interval
from ..runs.report.run_metrics import Metric

WORST, MEAN = "worst client", "mean client"
RATE = Metric("rate", "Recall or accuracy", "%", higher_is_better=True)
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
    def effect(self) -> Effect:
        changes = [*self.by_seed.values()]
        return _with_sampling_error(t_interval(RATE, np.zeros(len(changes)), changes), [self])

    @property
    def margin(self) -> float:
        """Half the 95% interval; NaN with one seed or too few samples."""
        return self.effect.margin if self.samples >= FEW else math.nan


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


def _with_sampling_error(effect: Effect, changes: Sequence[Change], comparisons: int = 1) -> Effect:
    """Widen the interval to the groups' sampling error: in a small group, all seeds may agree on one sample."""
    error = math.hypot(*(binomial_error(change.mean, change.samples) for change in changes))
    margin = float(np.maximum(effect.margin, quantile(comparisons) * error))
    return Effect.with_margin(effect.metric, effect.before, effect.after, margin)


def _excess(own: Change, other: Change, comparisons: int) -> Effect:
    """One group's change against another's."""
    others = [other.by_seed.get(seed, math.nan) for seed in own.by_seed]
    effect = t_interval(RATE, others, [*own.by_seed.values()], comparisons)
    return _with_sampling_error(effect, [own, other], comparisons)


def payers(changes: Mapping[Key, Change]) -> list[Payer]:
    """For each metric, the group that most clearly loses, and loses more than another; none within noise."""
    judged = [key for key, change in changes.items() if not math.isnan(change.margin)]
    pairs = [(one, other) for one, other in itertools.permutations(judged, 2) if one[0] == other[0]]
    found = []
    for (metric, group), (_, other) in pairs:
        own = changes[metric, group]
        excess = _excess(own, changes[metric, other], len(pairs) // 2)
        if own.effect.verdict == excess.verdict == "worse":
            found.append(Payer(metric, group, other, -excess.difference, excess.margin))
    found.sort(key=lambda payer: payer.difference - payer.margin)
    return [*{payer.metric: payer for payer in found}.values()]
