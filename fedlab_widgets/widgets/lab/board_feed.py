"""From the events of a run to the board: the only place that knows both."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from ...core.activity import Loop
from ...core.events import Branched, Evaluated, Event, RoundEnded, Started, Stopped, Warned
from ...core.language import numerals, translate
from ...experiments.experiment import Experiment
from ...parts.evaluate.decomposition import Decomposition
from ...runs.report.client_results import ClientResults
from ...runs.report.gaps import compared_groups, gap_columns
from ...runs.report.headline_metric import headline_of
from ...runs.report.predictions import favourable_of, group_counts
from ...runs.report.primary_metric import PrimaryMetric, client_values
from ...runs.report.summaries import Summary
from ...runs.store.lineage import marker
from ..kit import field_texts
from ..runs.phase import AT_WORK, Phase
from .board import Board, _Shown
from .run_changes import data
from .scenes import Scenes

RECENT = 10   # rounds whose mean length says how long one takes
CURVE = 30    # points of the privacy curve that one flush computes: an accountant takes milliseconds for each


def show(board: Board, event: Event, e: Experiment, start: Started | None = None, path: Path | None = None) -> None:
    """Put one event on the board; kinds that have no place there are passed over.

    start: the run's first event. path: its folder.
    """
    if isinstance(event, Started):
        metric = PrimaryMetric.of([event])
        board.begin(e.name, event.clients, max(event.rounds, e.rounds),   # the run may have been extended since
                    metric.baseline, event.groups, about=data(e), made=e, metric=metric,
                    headline=headline_of(e, [event]), path=path, scenes=Scenes(e), results=ClientResults(e, event),
                    decomposes=any(isinstance(part, Decomposition) for part in e.evaluate.readings))
        board.keep(event)
    elif isinstance(event, Branched):
        board.mark(event.round, marker(event, e))
        board.keep(event)
    elif isinstance(event, RoundEnded):
        board.add({"round": event.round, "bytes_up": event.bytes_up, "bytes_down": event.bytes_down,
                   "seconds": event.seconds if event.simulated is None else event.simulated,
                   "train_loss": event.train_loss, "epsilon": event.epsilon, "time": event.time})
    elif isinstance(event, Evaluated):
        if start is not None and board.metric.name in event.metrics:
            board.lead_with(headline_of(e, [start, event]))
        board.add(evaluation_row(board.runs()[0], event))
        board.keep(event)
    elif isinstance(event, Stopped) and event.evaluation:
        board.add({**event.evaluation, "round": event.round, "accuracy": event.evaluation.get(board.metric.name)})
    board.hear(event)


def evaluation_row(run: _Shown, event: Evaluated) -> dict[str, Any]:
    """What the plots show of an evaluation of a run."""
    e, metric, groups = run.made, run.metric, run.groups
    row: dict[str, Any] = {**event.metrics, "round": event.round, "accuracy": event.metrics.get(metric.name)}
    if not e.partition.splits_columns:
        row["client_accuracy"] = client_values(event)
    row |= {name: value for name, curve in run.curves().items() if math.isfinite(value := curve.value(event.metrics))}
    if (counts := group_counts(event)) is not None:
        row |= gap_columns(counts[None], groups, favourable_of(e.task, groups), "parity")
    elif metric.kind != "classification" and len(values := compared_groups(event)) > 1:
        row["apart"] = (values[groups[1]] - values[groups[0]] if len(groups) == 2 else
                        max(values.values()) - min(values.values()))
    return row


def show_privacy(board: Board, e: Experiment, events: Sequence[Event], rounds: Sequence[int]) -> str:
    """Add epsilon to these rounds where the events do not carry it, and return the guarantee so far as text."""
    if not e.is_private or not rounds:
        return ""
    from ...runs.privacy.privacy_guarantees import privacy_guarantees  # most runs need none of it

    guarantee = next(iter(privacy_guarantees(e, events)), None)
    if guarantee is None:
        return ""
    mechanism = translate(guarantee.mechanism)
    kinds = ", ".join(map(translate, guarantee.caveat_kinds))
    caveats = f"; {translate('caveat: {kinds}', kinds=kinds)}" if kinds else ""
    if guarantee.epsilon is None:
        return translate("Privacy: {mechanism} (no ε)", mechanism=mechanism) + caveats
    for number in rounds[::-math.ceil(len(rounds) / CURVE)] if guarantee.slot != "privatise" else ():
        if math.isfinite(epsilon := guarantee.epsilon_after(number) or 0.0):
            board.add({"round": number, "epsilon": epsilon})
    text = translate("ε = {epsilon} spent, δ = {delta} per {unit} ({mechanism})", mechanism=mechanism,
                     epsilon="∞" if guarantee.epsilon == math.inf else numerals(f"{guarantee.epsilon:.3g}"),
                     delta=numerals(f"{guarantee.delta:.2g}").replace("e-0", "e-"), unit=translate(guarantee.unit))
    if guarantee.slot in ("evaluate", "fairness"):
        return translate("{guarantee}; the model is not covered", guarantee=text) + caveats
    return text + caveats


def blank(board: Board, e: Experiment) -> None:
    """Clear the board for a run that failed before it had begun; the earlier runs stay."""
    board.begin(e.name, [], e.rounds, float("nan"), [], about=data(e), metric=board.metric)


def outdated(made: Experiment | None, e: Experiment) -> str:
    """Why the figures on the screen are not those of the settings; empty where they are, or where there are none.

    >>> outdated(Experiment(name="quick"), Experiment(rounds=5))
    'Settings changed: press Start.'
    """
    if made is None or made.model_copy(update={"name": e.name}) == e:
        return ""
    if data(made) != data(e):
        return translate("These results are for {data}: press Start.", data=numerals(field_texts.brief(made.task)))
    return translate("Settings changed: press Start.")


def warnings(events: Sequence[Event]) -> list[str]:
    """What a run has warned of, each sentence once, with the first round it was said in."""
    said: dict[str, int] = {}
    for event in events:
        if isinstance(event, Warned):
            said.setdefault(event.text, event.round)
    return [translate("From round {round}: {text}", round=round, text=text) if round else text
            for text, round in said.items()]


def _within_round(back: int, clients: int, loops: Sequence[Loop]) -> tuple[float, str] | None:
    """The finished share of a long round and a description of its state, or None if there is nothing to report."""
    if loops and loops[0].work != "training":
        work, done, total = loops[0]
        if work == "computing features":
            return 0.0, translate("computing features: {share:.0%}", share=done / total)
        texts = {"aggregating": translate("aggregating: {share:.0%}", share=done / total),
                 "evaluating": translate("evaluating: {share:.0%}", share=done / total),
                 "generating": translate("generating text: {share:.0%}", share=done / total)}
        return float(not clients), texts[work]
    if not clients:
        return None
    text = translate("{back:,} of {clients:,} clients done", back=back, clients=clients)
    if loops:
        text += ", " + translate("step {step:,} of {steps:,}", step=loops[0].done + 1, steps=loops[0].total)
    return min(1.0, (back + sum(loop.done / loop.total for loop in loops)) / clients), text


def say(board: Board, events: Sequence[Event], phase: Phase, rounds: int, least: float,
        headlines: Sequence[Summary] = (), old: str = "", under_way: tuple[int, int] = (0, 0), privacy: str = "",
        training_baseline: bool = False, kinds: Mapping[tuple[str, str], int] | None = None,
        loops: Sequence[Loop] = (), awaited: Sequence[str] = ()) -> None:
    """State, progress, time left and the headlines; `rounds` until the run has said how many, `least` seconds a round
    takes, `old` why the results are out of date, `under_way` clients that are done in a long round, of how many,
    `loops` the steps or batches in progress in it, and `awaited` the real sites that have not replied."""
    ended = [e for e in events if isinstance(e, RoundEnded)]
    rounds = max(rounds, next((e.rounds for e in events if isinstance(e, Started)), 0))
    done = ended[-1].round if ended else 0
    each = max(np.mean([e.seconds for e in ended[-RECENT:]]) if ended else 0.0, least)
    text = "" if phase in (Phase.IDLE, Phase.RUNNING) else translate(phase.value)
    if training_baseline and phase in (Phase.PREPARING, Phase.RUNNING):
        text = translate("training the baseline")
    if phase is Phase.DONE and events and isinstance(events[-1], Stopped) and events[-1].detail:
        text, rounds = translate("finished early: {why}", why=events[-1].detail), done or rounds
    share, text = _within_round(*under_way, loops) or (0.0, text)
    left = each * (rounds - done) if phase in AT_WORK and ended else None
    sites = [*awaited[:3], "…"] if len(awaited) > 3 else awaited
    board.say(str(phase), text, (done + share) / rounds, left, headlines, old, rounds, privacy,
              [(direction, translate(kind), size) for (direction, kind), size in (kinds or {}).items()],
              translate("Waiting: {sites}.", sites="; ".join(sites)) if sites else "")
