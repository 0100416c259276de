"""What the settings mean while the selected run is paused, stopped or rewound: its past, or the start of a branch."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.language import translate
from ...engine.carry_over import CannotContinue, check_settings
from ...experiments.experiment import Experiment
from ...runs.quick_try import cut
from ...runs.store.lineage import branchings, changes_between, experiment_in
from .phase import Phase
from .run_entry import RunEntry
from .run_names import branch_name

if TYPE_CHECKING:
    from .lab_state import LabState


class Branching:
    """A part of `LabState`, which calls `follow` after every change.

    Attributes:
        round: The round at which the selected run is paused or stopped, or to which it is rewound; None otherwise.
        is_edited: Whether it has such a round, and the settings are no longer that round's.
        obstacle: Why the edited settings cannot continue from there, or "".
    """

    def __init__(self, state: LabState) -> None:
        self._state = state
        self.round: int | None = None
        self.is_edited = False
        self.obstacle = ""
        self._base: Experiment | None = None  # the run's settings in the round that is shown
        self._seen: tuple[object, ...] = (None,)

    @property
    def offered(self) -> int | None:
        """The round from which the edited settings can continue, or None."""
        return self.round if self.is_edited and not self.obstacle else None

    def follow(self) -> None:
        """Take up the slider, the run's phase and the settings. Unedited settings follow the slider."""
        state, entry = self._state, self._state.selected_run
        round = self._held_round(entry) if entry else None
        now = entry, round, state.settings.experiment, state.trainer.refused
        if now == self._seen:
            return
        has_moved = entry is self._seen[0] and round != self.round
        before, self._seen, self.round = self._base, now, round
        base = entry.experiment if entry else None
        self._base = base = experiment_in(round, base, entry.events) if entry and base and round else base
        if entry and base and has_moved and self._differs(base):
            goes_on = round is None and entry.runner.phase is Phase.RUNNING  # edits have no effect on it
            if goes_on or not (self._differs(before) or state.settings.problem):
                state.show_settings(entry, base)
        self.is_edited = round is not None and self._differs(base)
        reason = self._reason(base) if base and self.is_edited else ""
        self.obstacle = reason and translate("Cannot branch: {reason}.", reason=reason)

    def branch(self, paused: bool = False) -> None:
        """Continue with the edited settings; for one round if `paused`."""
        state, entry, round, base = self._state, self._state.selected_run, self.offered, self._base
        if entry and base and round is not None and state.trainer.halt():
            e = state.settings.experiment
            state.trainer.branch(entry, round, e, state.settings.choices, branch_name(base, cut(e), round), paused)

    def code(self, entry: RunEntry) -> str:
        """The Python for a run with its branches, and with the one that is on offer."""
        from ...experiments.python_code import as_python

        points = branchings(entry.events)
        branches = [(point.round, experiment_in(point.round + 1, entry.experiment, points)) for point in points]
        if round := self.offered:
            branches = [*(branch for branch in branches if branch[0] < round), (round, self._state.settings.experiment)]
        return as_python(experiment_in(1, entry.experiment, points), branches)

    def _held_round(self, entry: RunEntry) -> int | None:
        state, phase = self._state, entry.runner.phase
        if state.trainer.is_on_baseline or not entry.runner.may_branch:
            return None
        if state.rewound is not None and 0 < state.rewound < entry.last_round:
            return state.rewound
        return entry.last_round or None if phase in (Phase.PAUSED, Phase.STOPPED) else None

    def _differs(self, e: Experiment | None) -> bool:
        return e is not None and bool(changes_between(e, cut(self._state.settings.experiment)))

    def _reason(self, base: Experiment) -> str:
        e, refused = cut(self._state.settings.experiment), self._state.trainer.refused
        try:
            check_settings(base, e)
        except CannotContinue as error:
            return error.reason
        if e.rounds <= (self.round or 0):
            return translate("no rounds are left to train")
        return refused[1].reason if refused and refused[0] == e else ""
