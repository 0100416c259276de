"""The headlines of the convergence and disparity plots, from the events of a run so far."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import numpy as np

from ...core.data.headline import Headline
from ...core.data.metrics import NOISE_MARGIN
from ...core.events import Evaluated, Event, Failed, RoundEnded, Started, Stopped, evaluated_until, evaluation_at_stop
from ...core.language import numerals, translate
from ...disparity.criteria import CRITERIA, RATES
from ...disparity.group_gaps import FEW, Gap, Rate, too_small, wilson
from ...disparity.persons import CLIENT
from ...disparity.reading import signed
from ...engine.metrics.early_stopping import Monitor, selects_model
from ...experiments.experiment import Experiment
from ..comparison.constant import likeness_to_constant
from ..comparison.record import Record
from .gaps import lagging_client, signed_gaps
from .headline_metric import ON_TEST_SET, formatted, headline_of, last_evaluation
from .predictions import (
    client_counts,
    favourable_of,
    gap_population,
    group_counts,
    group_sizes,
    honest_counts,
    persons_of,
)
from .primary_metric import PrimaryMetric, group_values, honest_values
from .run_metrics import claimed_headline
from .wider_intervals import counts_persons, widened

FEW_SAMPLES = 50   # below this, an accuracy is always given with its interval


class Summary(NamedTuple):
    """A plot's headline in plain text: `label` and `value` in bold, a short `note` beside them, and full sentences.

    All are empty where there is nothing to report yet.
    """

    label: str = ""
    value: str = ""
    note: str = ""
    text: str = ""


def convergence_summary(experiment: Experiment, events: Sequence[Event], claim: str = "") -> Summary:
    """The run's headline metric beside its baseline: the latest value, or at the end that of the selected model.

    `claim` is as in `claimed_headline`.

    Example:
        >>> import fedlab_widgets as fl
        >>> convergence_summary(fl.Experiment(), [])
        Summary(label='', value='', note='', text='')
    """
    if (selected := _selected(experiment, events)) is None:
        return _convergence(experiment, events, claim)
    summary = _convergence(experiment, evaluated_until(events, selected), claim)
    note = translate("selected on validation samples in round {round}", round=selected)
    return summary._replace(note="; ".join(filter(None, (note, summary.note))))


def _selected(experiment: Experiment, events: Sequence[Event]) -> int | None:
    """`Run.selected_round`, but only once training has ended: a live plot's headline follows its curve."""
    if selects_model(experiment.evaluate) and events and isinstance(events[-1], (Stopped, Failed)):
        return Monitor(experiment.evaluate, events, experiment).selected_round
    return None


def _convergence(experiment: Experiment, events: Sequence[Event], claim: str) -> Summary:
    headline, metric = claimed_headline(claim, headline_of(experiment, events), events), PrimaryMetric.of(events)
    start, last = _start(events), last_evaluation(events, headline.column)
    if start is None or last is None:
        return Summary()
    if (at_stop := evaluation_at_stop(events)) and headline.column in at_stop.metrics:
        last = replace(last, round=at_stop.round, metrics=last.metrics | at_stop.metrics)
    logged = {event.round: event.training for event in events if isinstance(event, RoundEnded)}.get(last.round)
    last = replace(last, metrics=(logged or {}) | last.metrics)   # a headline's note may be a logged value
    label, value = translate(headline.label), headline.value(last.metrics)
    if math.isnan(value) and experiment.task.has_noisy_counts:
        return Summary(label, formatted(headline, value), "", translate("The noise on the counts hides it."))
    if math.isnan(value):
        return Summary(label, formatted(headline, value), "",
                       translate("{metric} is undefined for these predictions.", metric=label))
    if headline.column != metric.name or headline.scale == "exp" or not math.isfinite(metric.baseline):
        note, caveat = _beside(headline.beside, last), ""
        if experiment.attack and metric.is_class_accuracy and not experiment.own_models:
            caveat = _like_constant(experiment, start, last)   # such a model gives a trigger its one label too
    elif metric.is_class_accuracy:
        note = translate("majority class {value}", value=formatted(headline, start.majority))
        caveat = _joined(_like_constant(experiment, start, last), _few_samples(value, _tested(start, last), start))
    elif metric.kind == "language":
        note = translate("before training {value}", value=formatted(headline, metric.baseline))
        caveat = "" if metric.sign * (value - metric.baseline) > 0 else translate(
            "This is no better than before training.")
    else:
        note = translate("constant prediction {value}", value=formatted(headline, metric.baseline))
        caveat = _like_constant(experiment, start, last)
    if interval := _noise_interval(headline, last):
        caveat = ""   # it would take the counts as exact
    note = "; ".join(filter(None, (interval, note, _beside(headline.note, last))))
    about = (translate("On {n:,} test samples.", n=_tested(start, last)) if headline.about == ON_TEST_SET else
             translate(headline.about))
    if counts_persons(experiment):
        about = translate("On {n:,} persons of the test set.", n=_tested(start, last))
    direction = "" if headline.higher_is_better else translate("Lower is better.")
    shared = Headline(f"shared_{metric.name}", "").value(last.metrics)
    without = "" if math.isnan(shared) or headline.column != "mean_client" else translate(
        "The global model reaches {value} on the test set.", value=_shown(metric, shared))
    return Summary(label, formatted(headline, value), note, _joined(caveat, about, without, direction))


def _beside(other: Headline | None, last: Evaluated) -> str:
    if other is None or math.isnan(value := other.value(last.metrics)):
        return ""
    return f"{translate(other.label)} {formatted(other, value)}"


def _noise_interval(headline: Headline, last: Evaluated) -> str:
    if (margin := last.metrics.get(headline.column + NOISE_MARGIN)) is None:
        return ""
    value = headline.value(last.metrics)
    if margin >= max(value, 1 - value):
        return translate("meaningless: the noise on the counts allows any value")
    low, high = (formatted(headline, end) for end in (max(value - margin, 0.0), min(value + margin, 1.0)))
    return translate("{low} to {high}, allowing for the noise on the counts", low=low, high=high)


def _tested(start: Started, last: Evaluated) -> int:
    return int(last.metrics.get("samples_tested") or start.test_rows)   # fewer while a real site is absent


def _like_constant(experiment: Experiment, start: Started, last: Evaluated) -> str:
    finding = likeness_to_constant([(Record(experiment, [start, last]), last.round)])
    return translate("The model {finding}.", finding=finding) if finding else ""


def _few_samples(accuracy: float, n: int, start: Started) -> str:
    if n >= FEW_SAMPLES:
        return ""
    low, high = wilson(Rate("", n, round(accuracy * n), 1 / start.samples_per_id))
    return translate("The 95% confidence interval is {low:.0f}% to {high:.0f}%.", low=100 * low, high=100 * high)


def disparity_summary(experiment: Experiment, events: Sequence[Event], criterion: str = "parity") -> Summary:
    """The signed gap between groups with its interval or, without groups, the spread across clients.

    It is empty for a method whose result is not a predictor, where the plot shows the method's own view.

    Example:
        >>> import fedlab_widgets as fl
        >>> disparity_summary(fl.Experiment(), []).value
        ''
    """
    if selected := _selected(experiment, events):
        events = evaluated_until(events, selected)
    metric = PrimaryMetric.of(events)
    start, last = _start(events), last_evaluation(events, metric.name)
    if start is None or last is None or not headline_of(experiment, events).predicts:
        return Summary()
    table = group_counts(last)
    if len(start.groups) > 1 and table is not None:
        favourable = favourable_of(experiment.task, start.groups)
        subset, gaps = signed_gaps(table[None], start.groups, favourable, criterion, persons_of(events, table[None]))
        if gaps:
            return _group_gap(experiment, gaps, start, last, favourable, criterion, subset)
    if start.clients and all(client.get("held_out") == 0 for client in start.clients) and not last.by_group:
        return Summary(text=translate("Clients have no validation samples, so they cannot be compared."))
    if (parity := last.metrics.get("parity_gap")) is not None and math.isfinite(parity):
        return Summary(translate("Parity gap"), translate("{points} points", points=numerals(f"{100 * parity:.1f}")),
                       translate("unsigned"), translate("The table of counts is too large to record, so the gap has "
                                                        "no sign or confidence interval."))
    if len(groups := group_values([last])) > 1:
        named = {translate("group “{name}”", name=name): value for name, value in groups.items()}
        summary = _spread(translate("{metric} by group", metric=metric.title), named, metric)
        small = [group for group, size in zip(start.groups, last.group_sizes or (), strict=False) if size < FEW]
        return summary._replace(text=_joined(summary.text, _unjudged(small), gap_samples(experiment, last)))
    if experiment.partition.splits_columns:
        return Summary(text=translate("All clients hold the same samples, so they cannot be compared."))
    return _clients(events, start, last, metric)


def gap_samples(experiment: Experiment, last: Evaluated) -> str:
    return translate("On {samples}.", samples=gap_population(experiment, last)) if any(group_sizes(last)) else ""


def _unjudged(groups: Sequence[str]) -> str:
    if not groups:
        return ""
    return translate("Too small to judge, with fewer than {n} samples: {groups}.", n=FEW,
                     groups=", ".join([*groups[:5], "…"] if groups[5:] else groups))


def _group_gap(experiment: Experiment, gaps: Sequence[Gap], start: Started, last: Evaluated, favourable: int | None,
               criterion: str, subset: str) -> Summary:
    gap = widened(gaps[0], last, criterion)
    present = {rate.group: rate for each in gaps for rate in (each.first, each.second)}
    small = too_small(gaps) + [group for group in start.groups if group not in present]
    points, low, high = (numerals(signed(value)) for value in (gap.points, gap.low, gap.high))
    rates = {"first": gap.first.group, "second": gap.second.group, "a": 100 * gap.first.rate,
             "b": 100 * gap.second.rate}
    what = (translate("Accuracy is {a:.1f}% for {first} and {b:.1f}% for {second}.", **rates) if favourable is None else
            translate("“{label}” is predicted for {a:.1f}% of {first} and {b:.1f}% of {second}.",
                      label=start.labels[favourable], **rates))
    if subset:
        what = translate("{rate}: {first} {a:.1f}%, {second} {b:.1f}%.", **rates,
                         rate=translate(RATES[subset].capitalize()))
    pair = translate("This is the largest gap of {n:,} groups; the interval allows for all pairs.",
                     n=len(present)) if len(present) > 2 else ""
    clearest = widened(max(gaps, key=lambda each: each.least), last, criterion)   # a tiny group must not hide it
    other = "" if gap.clear or not clearest.clear else translate(
        "Another gap is significant: {first} − {second}, {points} points.", first=clearest.first.group,
        second=clearest.second.group, points=numerals(signed(clearest.points)))
    chance = "" if gap.clear else translate("With {n:,} samples, this could be chance.", n=gap.first.n + gap.second.n)
    if counts_persons(experiment):
        chance = "" if gap.clear else translate("This could be chance or noise.")
    return Summary(translate("Accuracy gap") if favourable is None else translate(CRITERIA[criterion].gap),
                   translate("{points} points", points=points),
                   translate("{first} − {second}, 95% CI {low} to {high}", low=low, high=high, **rates),
                   _joined(what, gap_samples(experiment, last), pair, chance, other, _unjudged(small)))


def _clients(events: Sequence[Event], start: Started, last: Evaluated, metric: PrimaryMetric) -> Summary:
    about = {client["client"]: client for client in start.clients}
    names = [translate("client {number}", number=str(about.get(i, {}).get("name") or i).removeprefix("Client "))
             for i in last.clients or about]
    values = {name: value for name, value in zip(names, honest_values(last), strict=False)
              if math.isfinite(value)}
    label = translate("{metric} by client", metric=metric.title)
    ends = [value for name in ("worst_client", "best_client") if (value := last.metrics.get(name)) is not None]
    if not values and len(start.clients) > 1 and ends and math.isfinite(sum(ends)):   # too many to record each one
        return _spread(label, dict(zip("ab", ends, strict=True)), metric)._replace(note="")
    if len(values) < 2:
        return Summary(label, _shown(metric, next(iter(values.values()), math.nan)),
                       text=translate("Fewer than two clients have validation samples to compare."))
    summary = _spread(label, values, metric)
    if last.counts is None or not metric.is_class_accuracy or metric.name + NOISE_MARGIN in last.metrics:
        return summary
    table = honest_counts(last)
    samples, correct = table.sum((1, 2, 3)), np.einsum("kgll->k", table)
    shares = persons.effective_shares(None, [CLIENT]) if (persons := persons_of(events, client_counts(last))) else 1
    if (found := lagging_client(np.rint(shares * samples), np.rint(shares * correct))) is None:
        return summary._replace(text=translate("No client is significantly behind the others (5% level, adjusted for "
                                               "{n:,} clients).", n=len(values)))
    i, p = found
    p, worst = max(math.ceil(1000 * p), 1) / 1000, min(values, key=values.__getitem__)
    if names[i] != worst:
        return summary._replace(text=translate(
            "With n = {n:,}, that could be chance. But {name} ({own:.1f}%) is significantly behind (p ≤ {p:.3f}).",
            name=names[i], own=100 * correct[i] / samples[i], n=int(samples[names.index(worst)]), p=p))
    return summary._replace(text=translate(
        "That is significantly behind the others' {others:.1f}% (n = {n:,}, adjusted p ≤ {p:.3f}).", n=int(samples[i]),
        others=100 * (correct.sum() - correct[i]) / (samples.sum() - samples[i]), p=p))


def _spread(label: str, values: dict[str, float], metric: PrimaryMetric) -> Summary:
    """The range of a metric over groups or clients. The record has no per-sample values to test it with."""
    low, high = min(values.values()), max(values.values())
    worst = min(values, key=lambda name: metric.sign * values[name])
    return Summary(label, translate("{low} to {high}", low=_shown(metric, low), high=_shown(metric, high)),
                   translate("worst: {name}", name=worst) if low < high else "",
                   translate("These differences are not tested for significance. Compare several seeds."))


def _shown(metric: PrimaryMetric, value: float) -> str:
    return formatted(Headline(metric.name, "", scale="percent" if metric.in_percent else "number"), value)


def _start(events: Sequence[Event]) -> Started | None:
    return next((event for event in events if isinstance(event, Started)), None)


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))
