"""What each held-out sample adds to a run's metric, so that two runs can be paired sample by sample.

To first order, a metric is a constant plus a sum of one term per sample, its influence function. The variance of a
difference is then the sum of the squared differences of these terms. For accuracy this is McNemar's test, and for AUC
it is DeLong's. Terms are used only if the samples' results reproduce the recorded value.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import permutations
from typing import NamedTuple

import numpy as np

from ...core.data.metrics import FROM_COUNTS, FROM_LOSS, FROM_SUMS, named
from ...core.errors import BadInput
from ...core.sample_results import MAX_SAMPLES, Columns
from ...disparity.criteria import NEGATIVES, POSITIVES
from ...disparity.gap_metrics import GapMetric, gap_named
from ...disparity.gap_sources import GapSource
from ...disparity.group_gaps import FEW
from ...parts.evaluate.accuracy import ACROSS_CLIENTS
from ..report.run_metrics import HELD_OUT_BALANCED, TEST_BALANCED
from .record import Record
from .sampling_error import OF_GROUPS, client_scores, group_scores

ADDED_CHANGES = 2  # samples that are taken to have changed, so that no change among a few is not taken as certain


class Influence(NamedTuple):
    """A metric's value, and the terms [N] of the samples with these keys [N].

    `samples` is the number whose plain mean would be as precise. `is_fraction` says that one of them can move the
    value by at most the inverse of that.
    """

    value: float
    keys: np.ndarray
    terms: np.ndarray
    samples: float
    is_fraction: bool

    def scaled(self, factor: float, value: float) -> Influence:
        """The influence on a function of the metric, with this slope and value."""
        return self._replace(value=value, terms=factor * self.terms)

    def on_other_samples(self) -> Influence:
        """The same with keys that no sample has, for a run with other held-out samples."""
        return self._replace(keys=self.keys + 2**60)


def paired_error(before: Influence, after: Influence) -> float:
    """The standard error of their difference."""
    difference = _combined([before, after], [-1, 1])
    _, positions = np.unique(difference.keys, return_inverse=True)
    by_sample = np.bincount(positions, difference.terms)
    samples = min(before.samples, after.samples)
    # The terms are centred, but if nothing differs, the mean difference is itself part of the variance.
    variance = by_sample @ by_sample + difference.value**2 / samples
    return math.sqrt(variance + difference.is_fraction * ADDED_CHANGES / samples**2)


def influence(record: Record, name: str, round: int) -> Influence | None:
    """The influence on a metric after a round; None unless the run has recorded the samples behind it."""
    if round != record.round_of_samples or math.isnan(value := record.value(name, round)):
        return None
    if name in ACROSS_CLIENTS:
        return _across_clients(record, name, value)
    gap = gap_named(name, record.start.groups)
    if gap or name in (*OF_GROUPS, HELD_OUT_BALANCED):
        on_test_set = record.evaluations[round].gap_source == GapSource.TEST or (gap and gap.on_test_set)
        columns = _samples(record, "test" if on_test_set else "validation")
        if gap:
            return _of_gap(record, gap, columns, value)
        if name in OF_GROUPS:
            return _across_groups(record, name, columns, value)
        return _of_metric(record, "balanced_accuracy", columns, value)
    return _of_metric(record, "balanced_accuracy" if name == TEST_BALANCED else name, _samples(record, "test"), value)


def client_influences(record: Record) -> dict[int, Influence]:
    """By ID, the influence on each client's primary metric in the round of the recorded samples."""
    columns = _samples(record, "validation")
    if "client" not in columns:
        return {}
    found = {}
    for client, (value, _) in client_scores(record, record.round_of_samples).items():
        own = _selected(columns, columns["client"] == client)
        if its := _of_metric(record, record.metric.name, own, value):
            found[client] = its
    return found


def _samples(record: Record, on: str) -> Columns:
    """A set's results, with a `key` that a person has in every run with the same set. Its terms are summed."""
    columns = record.samples.get(on, {})
    if "group" not in columns:
        return {}
    positions = np.arange(len(columns["group"]))
    keys = -1 - positions
    if "client" in columns:
        _, first, places = np.unique(columns["client"], return_index=True, return_inverse=True)
        keys = columns["client"].astype(np.int64) * MAX_SAMPLES + positions - first[places]
    return columns | {"key": keys.take(columns["person"], mode="clip") if record.knows_persons else keys}


def _selected(columns: Columns, mask: np.ndarray) -> Columns:
    return {name: values[mask] for name, values in columns.items()}


def _agreeing(found: Influence | None, recorded: float) -> Influence | None:
    """The tolerance allows for the rounding of stored losses, and for the ties that it gives an AUC."""
    return found if found and math.isclose(found.value, recorded, rel_tol=2e-3, abs_tol=1e-6) else None


def _across_clients(record: Record, name: str, recorded: float) -> Influence | None:
    each = [its for client, its in client_influences(record).items() if client not in record.left_out]
    if not each:
        return None
    if name == "mean_client":
        return _agreeing(_combined(each, [1 / len(each)] * len(each)), recorded)
    return _agreeing(min(each, key=lambda its: abs(its.value - recorded)), recorded)


def _across_groups(record: Record, name: str, columns: Columns, recorded: float) -> Influence | None:
    each = []
    for group, (value, _) in group_scores(record, record.round_of_samples).items() if columns else ():
        own = _selected(columns, columns["group"] == record.start.groups.index(group))
        each.append(_of_metric(record, record.metric.name, own, value))
    ranked = sorted(filter(None, each), key=lambda its: its.value)
    if not ranked:
        return None
    worst = ranked[0 if record.metric.higher_is_better else -1]
    found = _combined([ranked[0], ranked[-1]], [-1, 1]) if name == "group_gap" else worst
    return _agreeing(found, recorded) if found.samples >= FEW else None  # a few terms do not show their variance


def _of_gap(record: Record, gap: GapMetric, columns: Columns, recorded: float) -> Influence | None:
    """That of the two rates whose difference or ratio is the gap."""
    if "prediction" not in columns:
        return None
    is_positive = columns["target"] == record.favourable
    is_selected = columns["prediction"] == record.favourable
    subsets = {"": np.ones_like(is_positive), POSITIVES: is_positive, NEGATIVES: ~is_positive}
    groups = [record.start.groups.index(group) for group in gap.pair or record.start.groups]
    for among in gap.among:
        masks = (subsets[among] & (columns["group"] == group) for group in groups)
        rates = [_ratio(columns["key"][mask], is_selected[mask]) for mask in masks if mask.any()]
        for low, high in permutations(rates, 2):
            if gap.is_ratio and not high.value:
                continue
            value, slopes = gap.linearised(low.value, high.value)
            if math.isclose(value, recorded, abs_tol=1e-6):
                # One sample moves the value by its slope over the size of its group.
                samples = 1 / (abs(slopes[0]) / low.samples + abs(slopes[1]) / high.samples)
                return _combined((low, high), slopes)._replace(value=value, samples=samples)
    return None


def _of_metric(record: Record, name: str, columns: Columns, recorded: float) -> Influence | None:
    """One of the task's metrics on these samples."""
    if not len(columns.get("key", ())):
        return None
    try:
        metric = named(name)
    except BadInput:  # the user's own function
        return None
    keys, unsigned = columns["key"], metric.sign * recorded
    found = None
    if "score" in columns:
        is_defined = ~np.isnan(columns["score"])
        found = _ratio(keys[is_defined], columns["score"][is_defined]) if is_defined.any() else None
    elif metric.key in (*FROM_LOSS, *FROM_SUMS) and "loss" in columns:
        found = _of_losses(metric.key, keys, columns["loss"].astype(float), unsigned)
    elif metric.key in FROM_COUNTS and "prediction" in columns:
        positive = record.start.positives.get(name)
        found = _of_counts(metric.key, columns, None if positive is None else record.start.labels.index(positive))
    elif metric.key == "roc_auc" and len(record.start.labels) == 2 and "target" in columns:
        found = _of_auc(columns)
    found = _agreeing(found, unsigned)
    return found and found.scaled(metric.sign, recorded)


def _of_losses(key: str, keys: np.ndarray, losses: np.ndarray, recorded: float) -> Influence | None:
    """Squared errors are stored in the model's units, so the recorded value gives their scale."""
    if not np.isfinite(losses).all() or not losses.any():
        return None
    mean = _ratio(keys, np.sqrt(losses) if key == "mean_absolute_error" else losses)._replace(is_fraction=False)
    if key == "loss":
        return mean
    if key == "perplexity":
        return _agreeing(mean, math.log(recorded)) and mean.scaled(recorded, recorded)
    slopes = {"root_mean_squared_error": recorded / 2, "r2": recorded - 1}
    return mean.scaled(slopes.get(key, recorded) / mean.value, recorded)


def _of_counts(key: str, columns: Columns, positive: int | None) -> Influence | None:
    keys, targets, predictions = columns["key"], columns["target"], columns["prediction"]
    score, _, average = ("recall_macro" if key == "balanced_accuracy" else key).partition("_")
    if score == "accuracy" or average == "micro":
        return _ratio(keys, targets == predictions)
    each, weights = [], []
    for label in np.union1d(targets, predictions) if positive is None else [positive]:
        is_target, is_predicted = targets == label, predictions == label
        involved = is_target | is_predicted
        actual, predicted = is_target[involved].astype(float), is_predicted[involved].astype(float)
        counted = {"recall": actual, "precision": predicted, "f1": (actual + predicted) / 2}.get(score)
        if involved.any() and (counted is None or counted.any()):
            each.append(_ratio(keys[involved], actual * predicted, counted))
            weights.append(actual.sum() if average == "weighted" else 1.0)
    return _combined(each, [weight / sum(weights) for weight in weights]) if sum(weights) else None


def _of_auc(columns: Columns) -> Influence | None:
    """Each sample's term is the share of the other class that it is correctly ranked against."""
    keys, is_positive = columns["key"], columns["target"] == 1
    if is_positive.all() or not is_positive.any():
        return None
    # The log-odds of the second class, from the loss of the true one.
    odds_of_error = np.log(np.expm1(columns["loss"].astype(float).clip(1e-300, 700)))
    positives, negatives = -odds_of_error[is_positive], odds_of_error[~is_positive]
    by_class = [
        _ratio(keys[is_positive], _share_below(positives, negatives)),
        _ratio(keys[~is_positive], 1 - _share_below(negatives, positives)),
    ]
    # One sample is ranked against many, so no AUC stays the same merely for lack of samples.
    return _combined(by_class, [1, 1])._replace(value=by_class[0].value, is_fraction=False)


def _share_below(values: np.ndarray, others: np.ndarray) -> np.ndarray:
    """For each value, the share of the others that are smaller. A tie counts as half."""
    ranked = np.sort(others)
    return (ranked.searchsorted(values, "left") + ranked.searchsorted(values, "right")) / (2 * len(ranked))


def _ratio(keys: np.ndarray, numerators: np.ndarray, denominators: np.ndarray | None = None) -> Influence:
    """A ratio of two sums over the samples; by default, a mean."""
    denominators = np.ones(len(keys)) if denominators is None else denominators
    total = float(denominators.sum())
    value = float(numerators.sum(dtype=float)) / total
    persons = total * len(np.unique(keys)) / len(keys)
    return Influence(value, keys, (numerators - value * denominators) / total, persons, is_fraction=True)


def _combined(each: Sequence[Influence], weights: Sequence[float]) -> Influence:
    """A weighted sum of metrics."""
    weighted = list(zip(each, weights, strict=True))
    return Influence(
        value=sum(weight * its.value for its, weight in weighted),
        keys=np.concatenate([its.keys for its in each]),
        terms=np.concatenate([weight * its.terms for its, weight in weighted]),
        samples=1 / sum(weight**2 / its.samples for its, weight in weighted),
        is_fraction=each[0].is_fraction,
    )
