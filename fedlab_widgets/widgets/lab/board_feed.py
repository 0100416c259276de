"""From the events of a run to the board: the only place that knows both."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from ...core.activity import Loop
from ...core.errors import BadInput
from ...core.events import Branched, Evaluated, Event, RoundEnded, Started, Stopped, Warned
from ...core.language import numerals, translate, translate_label
from ...experiments.experiment import Experiment
from ...experiments.labels import method_label
from ...experiments.paths import differences, shown_at, value_at
from ...experiments.supplied import hidden_fields, is_supplied
from ...parts.evaluate.decomposition import Decomposition
from ...runs.report.gaps import gap_columns
from ...runs.report.headline_metric import headline_of
from ...runs.report.predictions import favourable_of
from ...runs.report.primary_metric import PrimaryMetric, client_values, group_values
from ...runs.report.summaries import Summary
from ...runs.store.lineage import marker
from ..kit import field_texts
from ..runs.runner import AT_WORK, Phase
from .board import Board
from .scenes import Scenes

RECENT = 10   # rounds whose mean length says how long one takes
NAMED = 3     # settings that may differ from the run before: with more nobody can say which one made the difference
CURVE = 30    # points of the privacy curve that one flush computes: an accountant takes milliseconds for each


def show(board: Board, event: Event, e: Experiment, baseline: str = "", start: Started | None = None,
         path: Path | None = None) -> None:
    """Put one event on the board; kinds that have no place there are passed over.

    baseline: the label of the run before, if it is this run's baseline. start: the run's first event. path: its folder.
    """
    if isinstance(event, Started):
        metric, says = PrimaryMetric.of([event]), "" if baseline else compared(board.before(), e)
        if says is not None and not baseline and after_branch(board):
            says = "; ".join(filter(None, (says, translate("the previous run changed its settings midway"))))
        board.begin(e.name, event.clients, max(event.rounds, e.rounds),   # the run may have been extended since
                    metric.baseline, event.groups, about=data(e), says=says,
                    baseline=baseline, cause=_cause(board.before(), e), made=e, metric=metric,
                    headline=headline_of(e, [event]), path=path, scenes=Scenes(e),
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
        row: dict[str, Any] = {**event.metrics, "round": event.round, "client_accuracy": client_values(event),
                               "accuracy": event.metrics.get(board.metric.name)}
        if e.partition.splits_columns:
            del row["client_accuracy"]
        row |= {name: value for name, curve in board.curves.items()
                if math.isfinite(value := curve.value(event.metrics))}
        if event.counts is not None:
            counts = np.array(event.counts).reshape(event.shape or -1)
            row |= gap_columns(counts, board.groups, favourable_of(e.task, board.groups))
        elif board.metric.kind != "classification" and len(groups := group_values([event])) > 1:
            row["apart"] = (groups[board.groups[1]] - groups[board.groups[0]] if len(board.groups) == 2 else
                            max(groups.values()) - min(groups.values()))
        board.add(row)
        board.keep(event)
    elif isinstance(event, Stopped) and event.evaluation:
        board.add({**event.evaluation, "round": event.round, "accuracy": event.evaluation.get(board.metric.name)})
    board.hear(event)


def after_branch(board: Board) -> bool:
    """Whether the run before the next one is a branch, which `board.before()` describes only in part."""
    return bool(next((run.marks for run in board.runs() if run.rows), None))


def _cause(former: Experiment | None, e: Experiment) -> str:
    """Beside a reconstruction, a loss of accuracy would be taken for the effect of the attack."""
    if former is None or former.probe == e.probe or not any(probe.curious for probe in e.probe):
        return ""
    if former.local == e.local:
        return translate("The server's attack only observes, and does not change the model.")
    return translate("The runs differ in local training; the server's attack only observes.")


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
        text = translate("{guarantee}; the model is not covered", guarantee=text)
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


def data(e: Experiment) -> str:
    """Which data an experiment learns from. A withheld column is no other data: what it costs is worth comparing."""
    return e.task.model_dump_json(exclude={"withhold"})


def compared(former: Experiment | None, e: Experiment) -> str | None:
    """How an experiment differs from the former one, in words: empty on other data, None if the user changed more
    than `NAMED` settings. What a choice brought with it does not count.

    >>> from fedlab_widgets import Experiment, Median
    >>> compared(Experiment(), Experiment(aggregate=Median(), rounds=20))
    'Aggregator: Mean → Median; Rounds: 30 → 20'
    """
    if former is None or data(former) != data(e):
        return ""
    says = {}
    for name in type(e).model_fields:
        for path, _ in differences(getattr(former, name), getattr(e, name), name):
            holder, field = _holder(e, path)
            if field in hidden_fields(holder):   # the user's object is compared as a whole
                path = path.rpartition(".")[0]
            if path != "name":   # the title says it
                says[path] = _change(former, e, path)
    chosen = [path for path in says if not _follows(former, e, path)] or list(says)
    if len(chosen) > NAMED and former.name != e.name and (brought := _of_method(former, e, chosen)):
        methods = (translate_label(method_label(each.name)) for each in (former, e))
        says["name"] = f"{translate('Method')}: {' → '.join(methods)}"
        chosen = ["name", *(path for path in chosen if path not in brought)]
    return "; ".join(says[path] for path in chosen) if len(chosen) <= NAMED else None


def _change(former: Experiment, e: Experiment, path: str) -> str:
    before, now = (numerals(field_texts.brief(shown_at(each, path, value_at(each, path)))) for each in (former, e))
    if is_supplied(value_at(e, path)) and before == now:
        return translate("{name} was changed", name=now)
    return f"{field_texts.label(*_holder(e, path))}: {before} → {now}"


def _follows(former: Experiment, e: Experiment, path: str) -> bool:
    """Whether a field of the aggregator changed because another choice, in one of the two runs, requires its value."""
    if not path.startswith("aggregate."):
        return False
    try:
        e.changed(**{path: value_at(former, path)})
        former.changed(**{path: value_at(e, path)})
    except BadInput:
        return True
    return False


def _of_method(former: Experiment, e: Experiment, paths: Sequence[str]) -> list[str]:
    """The settings that came with a choice of method. Other clients or rounds stay differences of their own."""
    from ...experiments.recipes import BOOK  # a lab opens without importing the recipes

    if former.name not in BOOK or e.name not in BOOK:
        return []
    slots = {slot for slot in type(e).model_fields if slot not in ("partition", "rounds", "attack", "seed")
             and all(getattr(each, slot) == getattr(BOOK[each.name].experiment, slot) for each in (former, e))}
    return [path for path in paths if path.partition(".")[0] in slots]


def _holder(e: Experiment, path: str) -> tuple[type, str]:
    """The class that has the field at a path, and the field's name."""
    above, _, name = path.rpartition(".")
    owner = value_at(e, above) if above else e
    return (type(owner) if name in type(owner).model_fields else owner.keyword_fields), name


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
        loops: Sequence[Loop] = ()) -> None:
    """State, progress, time left and the headlines; `rounds` until the run has said how many, `least` seconds a round
    takes, `old` why the results are out of date, `under_way` clients that are done in a long round, of how many,
    and `loops` the steps or batches in progress in it."""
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
    board.say(str(phase), text, (done + share) / rounds, left, headlines, old, rounds, privacy,
              [(direction, translate(kind), size) for (direction, kind), size in (kinds or {}).items()])
