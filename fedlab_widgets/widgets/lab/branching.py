"""Step and Branch: what the settings and buttons mean while a run is paused or rewound."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.events import RoundEnded
from ...core.language import translate
from ...engine.carry_over import CannotContinue, check_settings
from ...experiments.experiment import Experiment
from ...runs.quick_try import cut
from ...runs.store.lineage import branchings, changes_between, experiment_in
from ..runs.phase import Phase

if TYPE_CHECKING:
    from .lab import Lab


class Branching:
    """Follows the slider and the form. `follow` is polled, because the board sets its round under a lock of its own.

    Attributes:
        offered: The round from which the edited settings can continue, or None.
    """

    def __init__(self, lab: Lab) -> None:
        self._lab, self._runner = lab, lab.runner
        self.offered: int | None = None
        self._base: Experiment | None = None   # the run's settings in the round that is shown
        self._seen: tuple = (None, None)

    @property
    def _done(self) -> int:
        return next((event.round for event in reversed(self._runner.events) if isinstance(event, RoundEnded)), 0)

    @property
    def round(self) -> int | None:
        """The round at which the run is paused or to which it is rewound; None otherwise."""
        phase, slider, done = self._runner.phase, self._lab.board.round, self._done
        if self._lab._training.waiting or not self._runner.may_branch:
            return None
        if slider is not None and 0 < slider < done:
            return slider
        held = phase is Phase.PAUSED or phase is Phase.STOPPED and self._runner.refused   # stopped only to branch
        return done if held and done else None

    @property
    def edited(self) -> bool:
        """Whether the run is paused or rewound, and the form no longer shows its settings."""
        return self.round is not None and self._differs(self._base)

    @property
    def shows_run(self) -> bool:
        """Whether the plots belong to the settings in the form, as their past or as the start of their branch."""
        return self.round is not None and not self._lab.setup.cannot_branch

    def code(self) -> str:
        """The Python for what the screen shows: the branch on offer, the run with its branches, or the settings."""
        from ...experiments.python_code import as_python

        e, latest, points = self._lab.experiment, self._runner.experiment, branchings(self._runner.events)
        is_run = not self._differs(latest if self.round is None else self._base)
        if latest is None or not (self.offered or points and is_run):
            return as_python(e)
        branches = [(point.round, experiment_in(point.round + 1, latest, points)) for point in points]
        if self.offered:
            branches = [*(branch for branch in branches if branch[0] < self.offered), (self.offered, e)]
        return as_python(experiment_in(1, latest, points), branches)

    def _differs(self, e: Experiment | None) -> bool:
        return e is not None and bool(changes_between(e, cut(self._lab.experiment)))

    def follow(self) -> None:
        """Bring the form, its lock and the buttons up to date."""
        lab, runner = self._lab, self._runner
        with lab.form.host.mutex:
            number, round, latest = runner.runs, self.round, runner.experiment
            now = (number, round, runner.phase, lab.experiment, runner.refused)
            if now == self._seen or latest is None or runner.phase is Phase.PREPARING:
                return
            base = experiment_in(round, latest, runner.events) if round else latest
            if number == self._seen[0] and round != self._seen[1] and self._differs(base):
                continues = round is None and runner.phase is Phase.RUNNING   # edits have no effect on it
                if continues or not (self._differs(self._base) or lab.form.problem):
                    lab.form.show(base)
            self._base, self._seen = base, (*now[:3], lab.experiment, now[4])
            reason = self._obstacle(base) if self.edited else ""
            self.offered = round if self.edited and not reason else None
            lab.setup.cannot_branch = reason and translate("Cannot branch: {reason}.", reason=reason)
            lab._buttons_follow()

    def _obstacle(self, base: Experiment) -> str:
        e, refused = cut(self._lab.experiment), self._runner.refused
        try:
            check_settings(base, e)
        except CannotContinue as error:
            return error.reason
        if e.rounds <= (self.round or 0):
            return translate("no rounds are left to train")
        return refused[1] if refused and refused[0] == e else ""

    def branch(self, paused: bool = False) -> None:
        """Continue with the edited settings; for one round if `paused`."""
        lab, round = self._lab, self.offered
        if round is not None and self._runner.halt():
            self._runner.seconds_a_round = lab.bar.seconds / lab.experiment.rounds
            self._runner.branch(round, lab.experiment, lab._folder(), paused, **lab.bar.where)
            lab._feed.expect_news()

    def pause(self) -> None:
        """Pause, or resume without the edits made in the pause. `follow` may not see a run that ends soon after."""
        if self.edited and self.round == self._done and self._runner.experiment is not None:
            self._lab.form.show(self._runner.experiment)
        self._runner.pause()

    def step(self) -> None:
        """Go one round further: in a branch, on the slider, in the current run, or else in a new one."""
        lab, runner, round = self._lab, self._runner, self.round
        if self.offered:
            self.branch(paused=True)
        elif round is not None and round < self._done and not self.edited:
            lab.board.round = round + 1 if round + 1 < self._done else None
        elif runner.unfinished and not self._differs(runner.experiment) and not self.edited:
            lab._resume(paused=True)
        elif not self.edited or runner.halt():
            runner.seconds_a_round = lab.bar.seconds / lab.experiment.rounds   # for a later Resume
            runner.step(lab.experiment, out=lab._folder(), numbered=True, **lab.bar.where)
