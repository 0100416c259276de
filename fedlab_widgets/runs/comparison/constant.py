"""Whether a run's model is no better than a constant prediction, which has no gap between groups."""

from __future__ import annotations

import math
from collections.abc import Sequence

import numpy as np

from ...core.data.metrics import ALIASES
from ...core.language import numerals, translate
from ...disparity.group_gaps import Rate
from ..report.headline_metric import personalises
from ..report.predictions import group_counts
from ..report.run_metrics import BALANCED, TEST_BALANCED, describe
from .record import Record
from .rule import Effect, over_samples, quantile
from .sampling_error import sampling_error

FEW = 0.05  # of the other classes' samples; a model that predicts these classes no more often hardly ever does


def against_constant(record: Record, round: int) -> Effect | None:
    """The effect on the primary metric of using the model in place of a constant; None where that means nothing."""
    primary, value = record.metric, record.value(record.metric.name, round)
    has_one_predictor = record.headlines[-1].predicts and not personalises(record.headlines)
    if not has_one_predictor or primary.kind == "language" or math.isnan(primary.baseline + value):
        return None
    metric = describe(primary.name, primary)
    return over_samples(metric, primary.baseline, value, sampling_error(record, metric, round))


def predicts_one_class(record: Record, round: int) -> bool:
    """Whether held-out samples of several classes nearly all got the same prediction. Its AUC may still be high."""
    event = record.evaluations.get(round)
    counts = group_counts(event) if event else None
    if counts is None or not record.headlines[-1].predicts:
        return False
    if sum(recall.rate > FEW for recall in record.recalls(TEST_BALANCED, round)) > 1:
        return False
    actual, predicted = counts.sum((0, 2)), counts.sum((0, 1))
    usual = predicted.argmax()
    of_other_classes = actual.sum() - actual[usual]
    return bool(np.count_nonzero(actual) > 1 and predicted.sum() - predicted[usual] <= FEW * of_other_classes)


def against_chance(record: Record, round: int) -> Effect | None:
    """The same as `against_constant` for balanced accuracy, in which all constants tie; None unless a run needs it."""
    name = next((name for name in BALANCED if round in record.curve(name)), None)
    if name is None or personalises(record.headlines):
        return None
    value, metric = record.value(name, round), describe(name)
    error = sampling_error(record, metric, round)
    return None if math.isnan(error) else over_samples(metric, 1 / len(record.recalls(name, round)), value, error)


def _has_skill(record: Record, round: int) -> bool:
    """Whether a classifier's AUC, recalls or loss clearly beat a constant's. With a rare class, accuracy cannot."""
    if record.start.kind != "classification" or personalises(record.headlines):
        return False
    for name in record.directions:
        if ALIASES.get(name, name).startswith("roc_auc"):
            margin = quantile() * sampling_error(record, describe(name, record.metric), round)
            if record.value(name, round) - margin > 0.5:
                return True
    recalls = record.recalls(TEST_BALANCED, round)
    if len(recalls) > 1 and _beats_chance(recalls, record.start.samples_per_id):
        return True
    sizes = np.array([recall.n for recall in recalls])
    is_cross_entropy = record.loss_definition[0] is None and not record.start.settings.get("weighs_classes")
    if not len(sizes) or not is_cross_entropy:
        return False
    shares = sizes / sizes.sum()
    gain = -float(shares @ np.log(shares)) - record.value("loss", round)
    # The logarithm of a likelihood ratio has a variance of about twice its mean.
    samples = sizes.sum() / record.start.samples_per_id
    return gain > 0 and gain > quantile() * math.sqrt(2 * gain / samples)


def _beats_chance(recalls: Sequence[Rate], widening: float) -> bool:
    """Whether the recalls clearly sum to more than 1, as no constant's do. For two classes, their mean is an AUC."""
    smoothed = [((each.positives + 1) / (each.n + 2), each.n + 2) for each in recalls]
    variance = widening * sum(rate * (1 - rate) / samples for rate, samples in smoothed)
    return sum(each.rate for each in recalls) - 1 > quantile() * math.sqrt(variance)


def shortfall(record: Record, round: int) -> Effect | None:
    """The comparison with a constant that the model does not clearly win, if there is one."""
    if _has_skill(record, round):
        return None
    primary, balanced = against_constant(record, round), against_chance(record, round)
    if balanced and balanced.verdict == "better" and record.metric.is_class_accuracy:
        return None  # it finds the rare class, which may well cost accuracy
    return next((effect for effect in (primary, balanced) if effect and effect.verdict != "better"), None)


def is_no_better(effect: Effect) -> bool:
    """Whether a model's lead over a constant is at most negligible, so that more samples or seeds would not help."""
    return effect.gain <= effect.tolerance


def ties_with_constant(models: Sequence[tuple[Record, int]]) -> bool:
    """Whether the models of some runs and rounds have no lead over a constant: half of them, or on average."""
    ties, leads = [], []
    for model in models:
        effect = shortfall(*model)
        ties.append(is_no_better(effect) if effect else predicts_one_class(*model))
        if compared := effect or against_chance(*model) or against_constant(*model):
            leads.append(compared.gain)
    return any(ties) and (2 * sum(ties) >= len(ties) or sum(leads) < 0)


def likeness_to_constant(models: Sequence[tuple[Record, int]]) -> str:
    """How the models of some runs and rounds resemble a constant, as a predicate; empty unless half of them do."""
    shortfalls = [shortfall(*model) for model in models]
    constant = [model for model, effect in zip(models, shortfalls, strict=True) if effect or predicts_one_class(*model)]
    if 2 * len(constant) < len(models):
        return ""
    effects = list(filter(None, shortfalls))
    if not effects:
        text = translate("predicts the same class for all or nearly all samples")
    elif all(map(is_no_better, effects)):
        text = translate("is no better than a constant ({value})", value=_constant_value(effects[0]))
    else:
        text = translate("is not clearly better than a constant ({value})", value=_constant_value(effects[0]))
    if len(constant) < len(models):
        return translate("{finding} for {n} of {all} seeds", finding=text, n=len(constant), all=len(models))
    return text


def _constant_value(effect: Effect) -> str:
    metric = effect.metric
    value = (
        translate("{share:.1f}%", share=100 * effect.before) if metric.unit else numerals(metric.format(effect.before))
    )
    return translate("{value} in balanced accuracy", value=value) if metric.name in BALANCED else value
