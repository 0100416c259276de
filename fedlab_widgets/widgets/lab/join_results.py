"""What a client gains by joining the federation, on its own data and on everyone's."""

from __future__ import annotations

import math
from typing import NamedTuple

from ...disparity.group_gaps import Rate, wilson
from ...runs.comparison.pair import Pair
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Effect, over_samples, quantile
from ...runs.comparison.sampling_error import client_scores, error_on_test_set, is_fraction
from ...runs.report.run_metrics import describe


class Outcome(NamedTuple):
    """A finished run, with the primary metric of its clients' models on the common test set, by client ID."""

    record: Record
    on_test_set: dict[int, float]


class Outcomes(NamedTuple):
    """The three ways in which a client's model can be trained."""

    alone: Outcome
    federated: Outcome
    centralised: Outcome


class Score(NamedTuple):
    """A value of the primary metric, with its 95% confidence interval."""

    value: float
    low: float
    high: float


class JoinResult(NamedTuple):
    """A client's results on one set of samples.

    Attributes:
        scores: In the order of `Outcomes`.
        effect: The change from training alone to federated training.
        samples: The number of samples.
    """

    scores: list[Score]
    effect: Effect
    samples: int


def on_own_data(outcomes: Outcomes, client: int) -> JoinResult | None:
    """The results on the client's validation samples; None unless all three runs scored the same ones."""
    alone, federated, centralised = (outcome.record for outcome in outcomes)
    effect = Pair(alone, federated).client_effects().get(client)
    if effect is None or client not in Pair(centralised, federated).client_effects():
        return None
    samples = next(each["held_out"] for each in federated.start.clients if each["client"] == client)
    scores = []
    for record, _ in outcomes:
        value, error = client_scores(record, record.reported_round)[client]
        scores.append(_score(record, value, error, samples))
    return JoinResult(scores, effect, samples)


def on_everyones_data(outcomes: Outcomes, client: int) -> JoinResult | None:
    """The results on the common test set; None unless all three runs have the same one."""
    federated = outcomes.federated.record
    if any(client not in outcome.on_test_set or Pair(outcome.record, federated).test_mismatch for outcome in outcomes):
        return None
    samples = federated.start.test_rows
    scores = []
    for record, on_test_set in outcomes:
        value = on_test_set[client]
        scores.append(_score(record, value, error_on_test_set(record, value), samples))
    return JoinResult(scores, _effect_on_test_set(outcomes, client), samples)


def _effect_on_test_set(outcomes: Outcomes, client: int) -> Effect:
    """As in `Pair.client_effects`, the clients share one error rate."""
    record = outcomes.federated.record
    alone = outcomes.alone.on_test_set[client]
    federated = outcomes.federated.on_test_set[client]
    error = math.hypot(error_on_test_set(record, alone), error_on_test_set(record, federated))
    metric = describe(record.metric.name, record.metric)
    return over_samples(metric, alone, federated, error, len(record.start.clients))


def _score(record: Record, value: float, error: float, samples: int) -> Score:
    metric = record.metric
    margin = quantile() * error
    low, high = value - margin, value + margin
    if metric.is_class_accuracy:  # the interval that the stage shows
        low, high = wilson(Rate("", samples, round(value * samples), 1 / record.start.samples_per_id))
    elif value >= 0 and is_fraction(record, metric.name, value):
        low, high = max(low, 0), min(high, 1)
    elif value >= 0 and not metric.higher_is_better:
        low = max(low, 0)
    return Score(value, low, high)
