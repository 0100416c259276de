"""Whether a client should join: its score alone, federated and centralised, on the same validation samples."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from ...core.errors import BadInput
from ...core.language import numerals, translate, translate_label
from ...disparity.group_gaps import Rate, wilson
from ...experiments.experiment import Experiment
from ...experiments.methods.recipes import has_centralised_decay
from ...runs.comparison.pair import Pair
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Effect, quantile
from ...runs.comparison.sampling_error import client_scores, is_fraction
from ...runs.report.summaries import FEW_SAMPLES
from ...runs.report.wider_intervals import design_effect
from ...runs.run import Run
from .client_baselines import ClientBaselines, Training, client_count


def score_section(run: Run, client: int, baselines: ClientBaselines) -> dict[str, Any]:
    """The section of the client's panel with the three scores, or with the reason why there are none."""
    section = {"key": "join", "title": translate("Should it join?")}
    try:
        record = Record.of(run)
        if reason := _obstacle(run.experiment, record, client):
            return section | {"note": reason}
        found = baselines.of(run)
    except BadInput as error:
        return section | {"note": str(error)}
    if isinstance(found, Training):
        return section | _progress(found)
    alone, centralised = found
    effect = Pair(alone, record).client_effects().get(client)
    if effect is None or client not in Pair(centralised, record).client_effects():
        return section | {"note": translate("The baselines have no score on the same validation samples.")}
    samples = next(each["held_out"] for each in record.start.clients if each["client"] == client)
    rows = {translate("Alone"): alone, translate("Federated"): record, translate("Centralised"): centralised}
    notes = [*_conditions(run.experiment, record, client, samples)]
    if centralised.experiment and has_centralised_decay(centralised.experiment):
        notes.append(translate("The centralised learning rate decays."))
    return section | {
        "verdict": effect.verdict,
        "answer": _answer(effect, samples / design_effect(record.start)),
        "scores": [_score(name, each, client, samples) for name, each in rows.items()],
        "note": " ".join([*notes, *_on_test_set(alone, record)]),
    }


def _obstacle(e: Experiment, record: Record, client: int) -> str:
    if e.task.at_sites:
        return translate("The baselines would need the sites' samples, so they cannot be trained here.")
    if e.partition.splits_columns:
        return translate("The clients make each prediction together, so none has a score of its own.")
    if record.start.pooled:
        return translate("This run is centralised. Select a federated run to compare.")
    if record.failed:
        return translate("The run diverged or failed, so it has no final model to compare.")
    if not record.finished:
        return translate("The run was stopped. Resume it to see this client's scores and mistakes.")
    if e.task.has_noisy_counts:
        return translate("Clients report noisy counts, so their scores are not compared.")
    if all(each["client"] != client for each in record.start.clients):
        text = "Only {some:,} clients were scored. Under All settings, set Evaluation clients to {n:,} and start again."
        return translate(text, some=len(record.start.clients), n=client_count(e))
    if not record.headlines[-1].predicts or client not in client_scores(record, record.reported_round):
        return translate("The run has no score for this client; it may have too few validation samples.")
    return ""


def _progress(training: Training) -> dict[str, Any]:
    if training.is_busy:
        return {"note": translate("Training the local-only and centralised baselines …"), "button": translate("Cancel")}
    seconds = math.ceil(training.seconds)
    time = f"{seconds} s" if seconds < 120 else f"{round(seconds / 60)} min"
    note = translate("The answer needs a local-only and a centralised run, which serve all clients.")
    if training.problem:
        note = translate("A baseline failed: {why}", why=training.problem)
    return {"note": note, "button": translate("Train the baselines (about {time})", time=time)}


def _answer(effect: Effect, samples: float) -> str:
    size = numerals(effect.metric.format(abs(effect.difference)))
    if effect.metric.unit:
        size = translate("{size} points", size=size)
    if effect.verdict == "better":
        return translate("Yes: it does better than alone, by {size}.", size=size)
    if effect.verdict == "worse":
        return translate("No: it does better alone, by {size}.", size=size)
    if effect.verdict == "equal":
        return translate("It does equally well alone.")
    if samples < FEW_SAMPLES:
        return translate("Too few samples to tell.")
    if not effect.exceeds_tolerance:
        return translate("Unclear: on these samples, it does about as well alone.")
    return translate("Unclear: a difference of {size} could be chance.", size=size)


def _score(name: str, record: Record, client: int, samples: int) -> dict[str, Any]:
    metric = record.metric
    value, error = client_scores(record, record.reported_round)[client]
    margin = quantile(math.inf) * error
    low, high = value - margin, value + margin
    if metric.is_class_accuracy and design_effect(record.start) == 1:  # the interval that the stage shows
        low, high = wilson(Rate("", samples, round(value * samples)))
    elif value >= 0 and is_fraction(record, metric.name, value):
        low, high = max(low, 0), min(high, 1)
    elif value >= 0 and not metric.higher_is_better:
        low = max(low, 0)
    return {
        "name": name,
        "value": value,
        "low": low,
        "high": high,
        "text": numerals(metric.format(value)),
        "interval": numerals(translate("{low} to {high}", low=metric.format(low), high=metric.format(high))),
    }


def _on_test_set(alone: Record, federated: Record) -> Iterator[str]:
    """A client's own samples hide how badly its own model would do on cases that it has never seen."""
    metric = federated.metric
    values = [record.value(metric.name, record.reported_round) for record in (alone, federated)]
    if all(map(math.isfinite, values)):
        a, b = (numerals(metric.format(value)) for value in values)
        yield translate("On the common test set, clients average {a} alone and {b} federated.", a=a, b=b)


def _conditions(e: Experiment, record: Record, client: int, samples: int) -> Iterator[str]:
    yield translate(
        "{metric} on its {n:,} validation samples, with 95% CI; round {round}, one seed.",
        metric=translate_label(record.metric.title),
        n=samples,
        round=record.reported_round,
    )
    if not record.metric.higher_is_better:
        yield translate("Lower is better.")
    if design_effect(record.start) > 1:
        yield translate("The interval counts the samples of one ID as one.")
    if record.has_rare_outcome:
        yield translate("Accuracy says little about a rare outcome.")
    if e.own_models:
        yield translate("“Federated” is its personalised model.")
    if client not in e.participation(client_count(e)).eligible:
        yield translate("It was excluded, so only the baselines trained on its samples.")
    yield translate("The baselines keep the model and rounds, without attack, privacy or mitigation.")
