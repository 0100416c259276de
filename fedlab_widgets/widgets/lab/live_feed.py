"""Keeps the board on the selected run of a lab's state, beside its reference and the other recent runs."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ...core.errors import BadInput
from ...core.events import Evaluated, Event, RoundEnded, Started, Stopped
from ...engine.build_world import rows_of
from ...experiments.experiment import Experiment
from ...experiments.supplied import is_supplied
from ...runs.quick_try import cut
from ...runs.report.headline_metric import headline_of
from ...runs.report.primary_metric import PrimaryMetric
from ...runs.report.summaries import Summary, convergence_summary, disparity_summary
from ...runs.report.upload_share import against_full_tuning
from ..state.event_cursor import EventCursor
from ..state.lab_state import LabState
from ..state.phase import AT_WORK, Phase
from ..state.run_changes import Relation
from ..state.run_entry import RunEntry
from ..state.settings.partition_preview import preview_of
from . import board_feed
from .board import Board
from .fairness_feed import PATIENCE, FairnessFeed
from .findings_feed import FindingsFeed
from .plotted_run import PlottedRun
from .rates_feed import RatesFeed


class RunFeed:
    """Brings the events of one run to its plots, and keeps the texts that summarise them."""

    def __init__(self, entry: RunEntry, metric: PrimaryMetric, claim: str) -> None:
        self.claim = claim
        self.entry, self.plotted = entry, PlottedRun.blank(entry.experiment, metric)
        self.events: list[Event] = []  # those that are plotted
        self.privacy = ""  # the guarantee so far
        self._cursor = EventCursor()
        self._summarised: tuple[object, Sequence[Summary]] = None, ()
        self._evaluations = 0

    def advance(self) -> None:
        entry = self.entry
        is_other, fresh = self._cursor.advance(entry.events)
        self.events = [*fresh] if is_other else [*self.events, *fresh] if fresh else self.events
        for event in fresh:
            if isinstance(event, Started):
                self.plotted = PlottedRun.begun(entry.experiment, event)
                self.plotted.claim = self.claim
            self.plotted.hear(event)
        self._evaluations += sum(isinstance(event, (Started, Evaluated, Stopped)) for event in fresh)
        rounds = sorted({event.round for event in fresh if isinstance(event, (RoundEnded, Evaluated)) and event.round})
        if rounds or fresh and is_other:
            self.privacy = self.plotted.add_privacy(self.events, rounds)
            self.plotted.remarks["upload"] = against_full_tuning(self.events)
        self.plotted.change(name=entry.name, place=entry.place, style=entry.style, path=entry.path)

    def headlines(self, criterion: str) -> Sequence[Summary]:
        if self._summarised[0] != (question := (criterion, self._evaluations)):
            e = self.entry.experiment
            summaries = convergence_summary(e, self.events, self.claim), disparity_summary(e, self.events, criterion)
            self._summarised = question, summaries
        return self._summarised[1]


class LiveFeed:
    """The only writer of a run's results on the board. `flush` is for the clock's thread."""

    def __init__(self, state: LabState, board: Board) -> None:
        self._state, self._board = state, board
        self._feeds: dict[RunEntry, RunFeed] = {}
        self._empty = PlottedRun()
        self._labelled: object = None  # what the empty plots are labelled for
        self._related: tuple[int, RunEntry | None, dict[RunEntry, Relation]] = 0, None, {}
        self._fairness, self._findings, self._rates = FairnessFeed(board), FindingsFeed(board), RatesFeed(board)

    def flush(self) -> None:
        """Draw what is new. The results fade if the settings are no longer theirs."""
        state, board = self._state, self._board
        with state.mutex:
            entry, e, is_on_baseline = state.selected_run, state.settings.experiment, state.trainer.is_on_baseline
            phase = _phase(state, entry)  # before its events, of which there may be more by then
            is_faded = state.is_edited and not state.branching.offered and phase not in AT_WORK
            if state.selected_curves:
                return
            relations = self._relations(entry) if entry else {}
        if entry is None:
            self._show_nothing(e)
            return
        feed, runner = self._show(entry, relations), entry.runner
        criterion = self._fairness.flush(phase not in AT_WORK, patience=0.0 if state.is_live else PATIENCE)
        old = board_feed.outdated(entry.experiment, cut(e)) if is_faded and feed.plotted.rows else ""
        kinds = feed.plotted.bytes_by_kind if feed.events else None
        board_feed.say(
            board,
            feed.events,
            phase,
            entry.experiment.rounds,
            runner.seconds_a_round,
            feed.headlines(criterion),
            old,
            runner.under_way,
            feed.privacy,
            is_on_baseline,
            kinds,
            runner.loops,
            runner.awaited,
        )
        for other in [*map(self._feeds.__getitem__, relations)][:1]:
            other.plotted.change(headlines=[summary[:2] for summary in other.headlines(criterion)])
        is_training = phase in AT_WORK and phase is not Phase.PAUSED
        self._findings.flush(is_training)
        self._rates.flush(is_training)
        board.flush()

    def _relations(self, entry: RunEntry) -> dict[RunEntry, Relation]:
        """The other runs to draw, the reference first, and how the selected run differs from each."""
        history = self._state.history
        if (self._state.changes, entry) != self._related[:2]:
            others = history.drawn_with(entry)
            self._related = self._state.changes, entry, {each: history.relation(each, entry) for each in others}
        return self._related[2]

    def _show(self, entry: RunEntry, relations: dict[RunEntry, Relation]) -> RunFeed:
        metric, claim = self._board.runs()[0].metric, self._state.leading_metric
        known = {each: feed for each, feed in self._feeds.items() if feed.claim == claim}
        self._feeds = {each: known.get(each) or RunFeed(each, metric, claim) for each in (entry, *relations)}
        for each, feed in self._feeds.items():
            feed.advance()
            feed.plotted.change(relation=relations.get(each, Relation()))
        own, *others = (feed.plotted for feed in self._feeds.values())
        own.change(against=others[0].place if others else 0)
        self._board.show(own, others)
        return self._feeds[entry]

    def _show_nothing(self, e: Experiment) -> None:
        """Label the empty plots. Shipped data are loaded only once a page shows the lab; until then it is accuracy."""
        if self._labelled != (wanted := (e, self._state.is_shown)):
            self._labelled, self._feeds = wanted, {}
            preview, metric = preview_of(e)[0] if self._state.is_shown else None, PrimaryMetric()
            if preview is not None or is_supplied(e.task):
                with suppress(BadInput):  # missing data are reported on Start
                    metric = PrimaryMetric.of_task(e.net.own_task or e.task, rows_of(e.task))
            groups = [*preview.group_names] if preview else []
            self._empty.change(metric=metric, headline=headline_of(e, metric=metric), groups=groups)
        self._board.show(self._empty)
        board_feed.say(self._board, [], Phase.IDLE, e.rounds, 0.0)
        self._board.flush()


def _phase(state: LabState, entry: RunEntry | None) -> Phase:
    """A run counts as ended once the state has seen that, so that the pages are ready when the board says so."""
    if entry is None:
        return Phase.IDLE
    phase = entry.runner.phase
    return Phase.RUNNING if entry is state.trainer.current and phase not in AT_WORK else phase
