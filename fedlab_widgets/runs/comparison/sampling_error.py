"""The standard error of one run's metric: how much it would move on other held-out samples.

A run keeps counts, and no result of a single sample. So the errors of accuracies and gaps are binomial, and those of
other metrics are approximations from their value and the number of samples. Counts cannot tell persons
apart, so each ID counts as one sample.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np

from ...core.data.metrics import NOISE_MARGIN
from ...disparity.criteria import subset
from ...disparity.gap_metrics import GapMetric, gap_named
from ...disparity.group_gaps import Rate, group_rates
from ...parts.evaluate.accuracy import ACROSS_CLIENTS
from ..report.predictions import group_counts, group_sizes
from ..report.primary_metric import client_values, group_values
from ..report.run_metrics import BALANCED, IN_BITS, Metric
from .record import Record
from .rule import binomial_error, quantile

OF_GROUPS = ("worst_group", "group_gap")
# A group's error is at least what so many samples can change. Only six then show a change, as in a sign test.
HANDFUL = 2.75


def sampling_error(record: Record, metric: Metric, round: int) -> float:
    """The standard error of a metric after a round; NaN if the record does not determine it."""
    of_samples = _without_noise(record, metric, round)
    if metric.name not in ACROSS_CLIENTS:  # `client_scores` allows for it already
        of_samples *= math.sqrt(record.start.samples_per_id)
    return math.hypot(of_samples, _noise_error(record, metric.name, round))


def _noise_error(record: Record, name: str, round: int) -> float:
    """The standard deviation that noisy counts add; NaN for a metric of such counts that has no margin."""
    has_noise = round in record.curve(record.metric.name + NOISE_MARGIN)
    return record.curve(name + NOISE_MARGIN).get(round, math.nan if has_noise else 0.0) / quantile()


def _without_noise(record: Record, metric: Metric, round: int) -> float:
    name, start = metric.name, record.start
    value = record.value(name, round)
    if gap := gap_named(name, start.groups):
        return _gap_error(record, gap, round)
    if name in BALANCED:
        errors = [binomial_error(recall.rate, recall.n) for recall in record.recalls(name, round)]
        return math.hypot(*errors) / len(errors) if errors else math.nan
    if name in OF_GROUPS:
        return _group_error(record, name, round)
    if name in ACROSS_CLIENTS:
        return _client_error(record, name, round)
    if name == f"attacker_{record.metric.name}":
        return _error_of_mean([client_scores(record, round).get(client) for client in record.attackers(round)])
    if name in IN_BITS:  # scaled by this factor, they follow a noncentral chi-squared law
        validation_samples = sum(client["held_out"] for client in start.clients)
        factor = 2 * math.log(2) * max(validation_samples, 1)
        return math.sqrt(4 * factor * abs(value) + 2 * len(start.clients)) / factor
    if metric.unit:
        return binomial_error(value, start.test_rows)
    return _score_error(record, name, value, start.test_rows, _class_sizes(record))


def is_fraction(record: Record, name: str, value: float) -> bool:
    """Whether one of the task's metrics is a score between 0 and 1, such as recall or AUC."""
    return _has_maximum_one(record, name, value) and record.start.kind != "regression"


def _has_maximum_one(record: Record, name: str, value: float) -> bool:
    return bool(record.directions.get(name)) and value <= 1 and not name.startswith("neg_")


def _as_loss(record: Record, name: str, value: float) -> float:
    """A metric's distance from its best value, as 1 - R² is."""
    return 1 - value if _has_maximum_one(record, name, value) else abs(value)


def client_scores(record: Record, round: int) -> dict[int, tuple[float, float]]:
    """By ID, the primary metric and its standard error, for each evaluation client that has a value."""
    event = record.evaluations.get(round)
    values = client_values(event) if event else None
    name, effect = record.metric.name, record.start.samples_per_id
    return {
        client["client"]: (value, _score_error(record, name, value, client["held_out"] / effect, client["labels"]))
        for client, value in zip(record.start.clients, values or (), strict=False)
        if math.isfinite(value)
    }


def error_on_test_set(record: Record, value: float) -> float:
    """The standard error of any model's primary metric on the run's test set, from its value."""
    samples = record.start.test_rows / record.start.samples_per_id
    return _score_error(record, record.metric.name, value, samples, _class_sizes(record))


def _score_error(record: Record, name: str, value: float, samples: float, class_sizes: Sequence[int]) -> float:
    if name == "accuracy":
        return binomial_error(value, samples)
    if is_fraction(record, name, value):
        return binomial_error(value, samples * _effective_share(record, name, class_sizes))
    if record.start.kind == "classification" and 0 <= value < 1:
        return math.sqrt(value / max(samples, 1))  # a small mean loss comes from a few mistakes
    # Otherwise it is taken as a mean of losses whose standard deviation equals their mean.
    return _as_loss(record, name, value) / math.sqrt(max(samples, 1))


def _effective_share(record: Record, name: str, class_sizes: Sequence[int]) -> float:
    """The share of the samples that decides a metric such as recall or AUC, which rests on the rare classes."""
    if not sum(class_sizes):
        return 1.0
    shares = np.array(class_sizes) / sum(class_sizes)
    if (positive := record.start.positives.get(name)) is not None:
        return float(shares[record.start.labels.index(positive)])
    present = shares[shares > 0]
    return float(len(present) ** 2 / (1 / present).sum())


def _class_sizes(record: Record) -> list[int]:
    """The evaluation clients' numbers of samples by class."""
    return [sum(sizes) for sizes in zip(*(client["labels"] for client in record.start.clients), strict=False)]


def _client_error(record: Record, name: str, round: int) -> float:
    scores = [score for client, score in client_scores(record, round).items() if client not in record.left_out]
    if not scores:
        return math.nan
    if name == "mean_client":
        return _error_of_mean(scores)
    extreme = record.value(name, round)
    return min(scores, key=lambda score: abs(score[0] - extreme))[1]


def _error_of_mean(scores: Sequence[tuple[float, float] | None]) -> float:
    errors = [score[1] for score in scores if score]
    return math.hypot(*errors) / len(errors) if errors else math.nan


def _gap_error(record: Record, gap: GapMetric, round: int) -> float:
    """That of the highest and the lowest rate; NaN if they were not recorded.

    Equalised odds is the worse of two values. It rests on the less precise one, unless that is clearly the better.
    """
    event, reported = record.evaluations.get(round), record.value(gap.name, round)
    counts = group_counts(event, gap.on_test_set) if event else None
    if counts is None:
        return math.nan
    errors = []
    for among in gap.among:
        table = subset(counts[None], record.favourable, among)[0]
        rates = group_rates(table, record.start.groups, record.favourable)
        compared = [rate for rate in rates if rate.n and rate.group in (gap.pair or record.start.groups)]
        compared.sort(key=lambda rate: rate.rate)
        if len(compared) < 2 or (gap.is_ratio and not compared[-1].positives):
            continue
        value, slopes = gap.linearised(compared[0].rate, compared[-1].rate)
        error = math.hypot(slopes[0] * _rate_error(compared[0]), slopes[1] * _rate_error(compared[-1]))
        lead = value - reported if gap.is_ratio else reported - value
        errors.append((lead <= quantile() * error, error))
    return max(errors)[1] if errors else math.nan


def _rate_error(rate: Rate) -> float:
    return max(binomial_error(rate.rate, rate.n), HANDFUL / rate.n)


def group_scores(record: Record, round: int) -> dict[str, tuple[float, int]]:
    """By name, the primary metric and the number of samples of each group that is compared."""
    event = record.evaluations.get(round)
    if event is None:
        return {}
    if not event.by_group:
        return {rate.group: (rate.rate, rate.n) for rate in record.group_accuracies(round)}
    sizes = dict(zip(record.start.groups, group_sizes(event), strict=False))
    return {group: (value, sizes[group]) for group, value in group_values([event]).items() if group in sizes}


def _group_error(record: Record, name: str, round: int) -> float:
    scores = group_scores(record, round)
    if not scores:
        return math.nan
    ranked = sorted(scores, key=lambda group: record.metric.sign * scores[group][0])
    counts = group_counts(record.evaluations[round])
    errors = []
    for group in ranked[:1] if name == "worst_group" else (ranked[0], ranked[-1]):
        class_sizes = [] if counts is None else counts[record.start.groups.index(group)].sum(1).tolist()
        errors.append(_error_of_group(record, *scores[group], class_sizes or _class_sizes(record)))
    return math.hypot(*errors)


def _error_of_group(record: Record, value: float, samples: float, class_sizes: Sequence[int]) -> float:
    name = record.metric.name
    error = _score_error(record, name, value, samples, class_sizes)
    if not is_fraction(record, name, value):
        return max(error, HANDFUL * _as_loss(record, name, value) / max(samples, 1))
    share = 1.0 if name == "accuracy" else _effective_share(record, name, class_sizes)
    return max(error, HANDFUL / max(samples * share, 1))
