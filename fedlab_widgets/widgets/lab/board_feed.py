"""What the board says of a run: its state, its progress and its warnings."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from ...core.activity import Loop
from ...core.events import Event, RoundEnded, Started, Stopped
from ...core.language import numerals, translate
from ...experiments.experiment import Experiment
from ...runs.notices import Notices
from ...runs.report.summaries import Summary
from ..kit import field_texts
from ..state.phase import AT_WORK, Phase
from ..state.run_changes import data
from .board import Board

RECENT = 10   # rounds whose mean length says how long one takes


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
    return [translate("From round {round}: {text}", round=each.round, text=each.text) if each.round else each.text
            for each in Notices(events).all]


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
