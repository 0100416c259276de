"""The section "Should it join?" of a client's panel: the answer, the scores behind it, and their conditions."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

from ...core.errors import BadInput
from ...core.language import numerals, translate, translate_label
from ...experiments.experiment import Experiment
from ...experiments.methods.recipes import has_centralised_decay
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Verdict
from ...runs.report.summaries import FEW_SAMPLES
from ...runs.run import Run
from .client_baselines import ClientBaselines, Training, client_count
from .common_test_set import scores_on_test_set
from .join_results import JoinResult, Outcome, Outcomes, Score, on_everyones_data, on_own_data


def score_section(run: Run, client: int, baselines: ClientBaselines) -> dict[str, Any]:
    """The section with the client's scores, or with the reason why there are none."""
    section = {"key": "join", "title": translate("Should it join?")}
    try:
        record = Record.of(run)
        if reason := _obstacle(run.experiment, record, client):
            return section | {"note": reason}
        found = baselines.of(run)
        if isinstance(found, Training):
            return section | _progress(found)
        federated = Outcome(record, scores_on_test_set(run, only=client))
    except BadInput as error:
        return section | {"note": str(error)}

    alone, centralised = found
    outcomes = Outcomes(alone, federated, centralised)
    own = on_own_data(outcomes, client)
    everyones = on_everyones_data(outcomes, client)
    results = []
    if own:
        title = translate("On its own data ({n:,} validation samples)", n=own.samples)
        results.append(_result(title, own, record))
    if everyones:
        title = translate("On everyone's ({n:,} test samples)", n=everyones.samples)
        results.append(_result(title, everyones, record))
    if not results:
        return section | {"note": translate("The baselines have no score on the same samples.")}

    verdict, answer = _decision(own, everyones)
    notes = [] if own else [translate("It has no score on its own data; it may have too few validation samples.")]
    notes += _conditions(run.experiment, outcomes, client)
    return section | {
        "verdict": verdict,
        "answer": answer or results[-1]["answer"],  # the test set has more samples
        "results": results,
        "note": " ".join(notes),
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
    if not record.headlines[-1].predicts:
        return translate("The run has no score for this client.")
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


def _decision(own: JoinResult | None, everyones: JoinResult | None) -> tuple[Verdict, str]:
    """The verdict from both results, and its sentence. That is empty if neither has a direction."""
    on_own, on_everyones = (result.effect.verdict if result else None for result in (own, everyones))
    match on_own, on_everyones:
        case "better", "better":
            return "better", translate("Yes: it gains on its own data and on everyone's.")
        case "worse", "worse":
            return "worse", translate("No: it loses on its own data and on everyone's.")
        case "better", "worse":
            return "undecided", translate("It depends: it gains on its own data, but loses on everyone's.")
        case "worse", "better":
            return "undecided", translate("It depends: it gains on everyone's data, but loses on its own.")
        case "better", _:
            return "better", translate("Yes: it gains on its own data.")
        case _, "better":
            return "better", translate("Yes: it gains on everyone's data.")
        case "worse", _:
            return "worse", translate("Not for its own data, on which it does better alone.")
        case _, "worse":
            return "worse", translate("Not for everyone's data, on which it does better alone.")
    return "undecided", ""


def _result(title: str, result: JoinResult, record: Record) -> dict[str, Any]:
    names = translate("Alone"), translate("Federated"), translate("Centralised")
    return {
        "title": title,
        "verdict": result.effect.verdict,
        "answer": _answer(result, record),
        "scores": [_row(name, score, record) for name, score in zip(names, result.scores, strict=True)],
    }


def _answer(result: JoinResult, record: Record) -> str:
    effect = result.effect
    gain = abs(effect.difference)
    size = numerals(effect.metric.format(gain if effect.metric.unit else float(f"{gain:.2g}")))
    if effect.metric.unit:
        size = translate("{size} points", size=size)
    if effect.verdict == "better":
        return translate("Better than alone, by {size}.", size=size)
    if effect.verdict == "worse":
        return translate("Worse than alone, by {size}.", size=size)
    if effect.verdict == "equal":
        return translate("It does equally well alone.")
    if result.samples / record.start.samples_per_id < FEW_SAMPLES:
        return translate("Too few samples to tell.")
    if not effect.exceeds_tolerance:
        return translate("Unclear: on these samples, it does about as well alone.")
    if (effect.difference > 0) == record.metric.higher_is_better:
        return translate("Unclear: better than alone by {size}, which could be chance.", size=size)
    return translate("Unclear: worse than alone by {size}, which could be chance.", size=size)


def _row(name: str, score: Score, record: Record) -> dict[str, Any]:
    text, low, high = map(record.metric.format, score)
    interval = translate("{low} to {high}", low=low, high=high)
    return score._asdict() | {"name": name, "text": numerals(text), "interval": numerals(interval)}


def _conditions(e: Experiment, outcomes: Outcomes, client: int) -> Iterator[str]:
    record = outcomes.federated.record
    title = translate_label(record.metric.title)
    yield translate("{metric} with 95% CI; round {round}, one seed.", metric=title, round=record.reported_round)
    if not record.metric.higher_is_better:
        yield translate("Lower is better.")
    if record.has_rare_outcome:
        yield translate("Accuracy says little about a rare outcome.")
    if e.own_models:
        yield translate("“Federated” is its personalised model.")
    if client not in e.participation(client_count(e)).eligible:
        yield translate("It was excluded, so only the baselines trained on its samples.")
    yield translate("The baselines keep the model and rounds, without attack, privacy or mitigation.")
    centralised = outcomes.centralised.record.experiment
    if centralised and has_centralised_decay(centralised):
        yield translate("The centralised learning rate decays.")
