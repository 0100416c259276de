"""Brings what a runner has recorded since the last look to the board and to the panels that follow a run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence

from ...core.events import Branched, Evaluated, Event, RoundEnded, Started, Stopped
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...runs.quick_try import cut
from ...runs.report.summaries import Summary, convergence_summary, disparity_summary
from ...runs.report.upload_share import against_full_tuning
from ..runs.baselines import BaselineFirst, Reference
from ..runs.phase import AT_WORK, Phase
from . import board_feed
from .board import Board
from .fairness_feed import FairnessFeed
from .findings_feed import FindingsFeed
from .method_views import MethodViews
from .run_chips import introduce, relate_runs


class LiveFeed:
    """The only writer of live results. `flush` is for one thread, ten times a second at most.

    Args:
        board: The plots.
        training: The runner, with the baseline that it may be training.
        hear: Called with every event.
        flush_panels: Called on every flush, with whether it is the last one of a run; True if it sent pictures.
        turned: Called with each new phase: first with False, before the events are drawn, and then with True.
    """

    def __init__(self, board: Board, training: BaselineFirst, hear: Callable[[Event], None],
                 flush_panels: Callable[[bool], bool], turned: Callable[[Phase, bool], None]) -> None:
        self.board, self.training = board, training
        self._hear, self._flush_panels, self._turned = hear, flush_panels, turned
        self.views, self._fairness = MethodViews(board), FairnessFeed(board)
        self._findings = FindingsFeed(board)
        self._criterion = "parity"   # of the headlines
        self.seen = 0   # events of the current run that have been drawn
        self._shown: tuple[int, Phase] | None = None   # the runner's number of that run, and its phase
        self._start: Started | None = None
        self._headlines: Sequence[Summary] = ()
        self._notes = ""   # under the bytes
        self._bytes: Counter[tuple[str, str]] = Counter()   # by direction and kind of message

    @property
    def behind(self) -> bool:
        """Whether the page has yet to be told something."""
        runner = self.training.runner
        return self.seen != len(runner.events) or self._shown != (runner.runs, runner.phase)

    def expect_news(self) -> None:
        """Report the next phase even if it is the last one again, as when a resumed run fails between two looks."""
        if self._shown is not None:
            self._shown = self._shown[0], Phase.IDLE

    def flush(self, settings: Experiment, began: Callable[[], None]) -> None:
        """Draw what is new. Results fade if they are not of `settings`; `began` is called if this is another run."""
        runner = self.training.runner
        number, events, phase = runner.runs, runner.events, runner.phase   # the runner sets the number last
        count, changed = len(events), (number, phase) != self._shown   # a short run may begin and end between two looks
        if self._shown is not None and self._shown[0] != number:
            self.seen = 0
            began()
        fresh, made = events[self.seen if self.seen <= count else 0:count], runner.experiment or settings
        try:
            self._draw(fresh, made)
            if self.training.advance(number, phase):
                return
            if changed:
                self._turned(phase, False)   # first: whoever sees a run in progress may press Pause
            if changed and phase is Phase.FAILED and not events:
                board_feed.blank(self.board, made)
                relate_runs(self.board)
                self.views.clear()
            before, self._criterion = self._criterion, self._fairness.flush(ended=phase not in AT_WORK)
            self._summarise(events[:count], fresh, made, changed or before != self._criterion)
            old = "" if phase in AT_WORK else board_feed.outdated(self.board.shown(), cut(settings))
            board_feed.say(self.board, events, phase, made.rounds if events else settings.rounds,
                           runner.seconds_a_round, self._headlines, old, runner.under_way, self._notes,
                           self.training.waiting, self._bytes if events else None, runner.loops, runner.awaited)
            self._findings.flush(is_training=phase in AT_WORK and phase is not Phase.PAUSED)
            self.views.flush(now=changed)
            if not self._flush_panels(changed and phase not in AT_WORK) or changed:   # they take turns
                self.board.flush()   # last: when the page says "done", the panels have their final state
            if changed:
                self._turned(phase, True)
        finally:
            self.seen, self._shown = count, (number, phase)   # a failure is reported once, not ten times a second

    def _draw(self, fresh: Sequence[Event], made: Experiment) -> None:
        runner, baseline = self.training.runner, 0
        for event in fresh:
            if isinstance(event, Started):
                self._start, self._bytes = event, Counter()
                is_new = all(run.path != runner.path for run in (*self.board.runs(), *self.board.earlier))
                if is_new and (reference := self.training.reference):   # else its chip may have been removed
                    baseline = self._draw_reference(reference)
            elif isinstance(event, RoundEnded):
                for direction, kinds in (event.bytes_by_kind or {}).items():
                    self._bytes.update({(direction, kind): size for kind, size in kinds.items()})
            board_feed.show(self.board, event, made, self._start, runner.path)
            self.views.hear(event)
            self._hear(event)
        if baseline:
            self.board.pinned = 0
            self.board.change(self.board.runs()[0], baseline=baseline)
        if any(isinstance(event, (Started, Branched)) for event in fresh):
            label = translate(self.training.label) if self.training.waiting else ""
            introduce(self.board, label, store=not runner.reopened)

    def _draw_reference(self, reference: Reference) -> int:
        """Put a run's baseline or parent on the board, and return its place. A parent may have ended meanwhile."""
        runs = self.board.runs()
        if self.training.runner.parent or runs[0].path != reference.path:
            made = next((run.made for run in runs if run.path == reference.path), reference.experiment)
            for event in reference.events:
                board_feed.show(self.board, event, made, path=reference.path)
            introduce(self.board)
        shown = self.board.runs()[0]
        board_feed.show_privacy(self.board, shown.made, reference.events, sorted(filter(None, shown.rows)))
        return shown.place

    def _summarise(self, events: Sequence[Event], fresh: Sequence[Event], made: Experiment, changed: bool) -> None:
        if changed or any(isinstance(event, (Started, Evaluated, Stopped)) for event in fresh):
            self._headlines = convergence_summary(made, events), disparity_summary(made, events, self._criterion)
        rounds = sorted({event.round for event in fresh if isinstance(event, (RoundEnded, Evaluated)) and event.round})
        if rounds or len(events) == len(fresh):
            notes = against_full_tuning(events), board_feed.show_privacy(self.board, made, events, rounds)
            self._notes = " ".join(filter(None, notes))
