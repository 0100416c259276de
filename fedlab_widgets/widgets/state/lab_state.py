"""The one state of a lab. It has no user interface: views observe its traits, and call its methods."""

from __future__ import annotations

import operator
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import traitlets

from ...core.advice import advising
from ...core.errors import BadInput
from ...core.language import language, speaking
from ...core.machine import give_back
from ...engine.build_world import pack_rows
from ...experiments.experiment import Experiment
from ...experiments.methods.identity import BASELINE
from ...runs.quick_try import cut
from ...runs.report.run_names import method_name_of
from ...runs.run import Run
from .branching import Branching
from .history import History
from .phase import Phase
from .run_entry import RunEntry
from .run_options import RunOptions
from .settings.client_roles import client_count
from .settings.screen_advice import ON_SCREEN
from .settings.settings import Settings
from .trainer import Trainer

if TYPE_CHECKING:
    from .curves.variation import Variation
    from .settings.conflicts import Conflicts

RUN_IN_PROGRESS = "A run is in progress. Stop it first, or wait until it ends."


class Subject(NamedTuple):
    """What the stage, the pages and Show code describe: the selection, or else settings that have not been trained."""

    experiment: Experiment
    run: Run | None


class Trouble(NamedTuple):
    """An error in words, with its traceback and its frames in the user's code."""

    text: str = ""
    details: str = ""
    user_frames: str = ""


class LabState(traitlets.HasTraits):
    """The settings, the history of runs and curves, and one selection.

    Every change is made within `changing`, which then derives the other traits. Training goes on in threads, so
    `advance` must be called regularly; `Clock` does that.

    Args:
        settings: The user's choices.
        options: Where and how fast to train.
        out: The folder for runs.
        is_live: Whether a change of the settings trains at once.
        earlier: The state of the lab that this one replaces. Its history and its run in progress are taken over.

    Attributes:
        experiment: That of the settings.
        selection: A run, a figure of curves with its chosen value, or None.
        run: The selection's run, once it has ended.
        is_edited: Whether the settings are no longer the selection's.
        subject: The selection's experiment and run, or the settings while they are edited.
        rewound: The round that the user has gone back to; None follows the latest.
        round: The round that is shown.
        client: The client that is open.
        criterion: The fairness criterion that is shown.
        shows_all: Whether the plots draw all recent runs, and not only the reference.
        is_shown: Whether a page shows the lab. Until then no data are loaded.
        example: The example that the settings came from, while it describes them.
        replaced: The choices from before all settings were last replaced, for Undo.
        changes: Counts the changes, for views that read the history or the trainer.
        error: Why the last attempt to start was refused.
    """

    experiment: Any = traitlets.Any()
    selection: Any = traitlets.Any()
    run: Any = traitlets.Any()
    is_edited = traitlets.Bool(False)
    subject: Any = traitlets.Any()
    rewound = traitlets.Int(None, allow_none=True)
    round = traitlets.Int(0)
    client = traitlets.Int(None, allow_none=True)
    criterion = traitlets.Unicode("parity")
    shows_all = traitlets.Bool(False)
    is_shown = traitlets.Bool(False)
    trouble: Any = traitlets.Any(Trouble())
    example: Any = traitlets.Any()
    replaced: Any = traitlets.Any()
    changes = traitlets.Int(0)

    def __init__(
        self,
        settings: Settings,
        options: RunOptions,
        out: str | Path | None = None,
        is_live: bool = False,
        earlier: LabState | None = None,
    ) -> None:
        super().__init__()
        self.settings, self.options, self.is_live = settings, options, is_live
        self.mutex, self.language = settings.mutex, language()
        self.folder = Path(out or "runs").expanduser()
        self.history: History = earlier.history if earlier else History()
        self.trainer: Trainer = earlier.trainer if earlier else Trainer(self.history, options, out)
        self.trainer.options, self.trainer.out = options, out
        self.selection = self.trainer.current or next(iter(self.history.recent), None)
        self.branching = Branching(self)
        self.error: BaseException | None = None
        self._depth = 0
        self._situation: tuple[object, ...] = ()
        self._trained_live: Experiment | None = None  # the settings when a live lab last looked
        settings.observe(self._settings_changed, "revision")
        self._derive()

    @cached_property
    def conflicts(self) -> Conflicts:
        from .settings.conflicts import Conflicts  # imports all parts and recipes

        return Conflicts(self.settings)

    @property
    def has_conflict(self) -> bool:
        """Whether the settings cannot run. That is checked once a page shows the lab, and else by the run itself."""
        return self.is_shown and self.conflicts.blocks_start

    @property
    def selected_run(self) -> RunEntry | None:
        return self.selection if isinstance(self.selection, RunEntry) else None

    @property
    def selected_curves(self) -> Variation | None:
        return None if isinstance(self.selection, RunEntry) else self.selection

    @property
    def leading_metric(self) -> str:
        """The metric of a demonstration's claim, by its name in `fl.difference`; "" without a demonstration."""
        return self.example.metric if self.example else ""

    @property
    def is_training(self) -> bool:
        """Whether a single run is in progress, or about to start."""
        return self.trainer.current is not None or self._is_live_due

    @property
    def is_busy(self) -> bool:
        """Whether a run or curves are training."""
        return self.is_training or bool(self.selected_curves and self.selected_curves.is_busy)

    @contextmanager
    def changing(self) -> Iterator[None]:
        """Hold the lock while changing the state, and derive the other traits afterwards."""
        with self.mutex, speaking(self.language), advising(ON_SCREEN):
            self._depth += 1
            try:
                if self._depth == 1:
                    self._follow_trainer()
                    self.branching.follow()
                yield
            finally:
                try:
                    if self._depth == 1:
                        self._derive()
                finally:
                    self._depth -= 1

    @contextmanager
    def reporting(self) -> Iterator[None]:
        """Show what is raised in here as `trouble`. In a handler or on a thread, nobody else would see it."""
        try:
            yield
        except BadInput as error:
            self.report(str(error))
        except Exception as error:  # noqa: BLE001
            self.report(f"{type(error).__name__}: {error}", traceback.format_exc())

    def report(self, text: str, details: str = "", user_frames: str = "") -> None:
        """Show an error until the settings or the selection change; "" takes it away."""
        self.trouble = Trouble(text, details, user_frames)

    def advance(self) -> None:
        """Take up what has been trained since the last call. A live lab starts training its changed settings."""
        with self.changing():
            if self._is_live_due:
                from .actions import train_live

                self._trained_live = self.settings.experiment
                train_live(self)

    def set_experiment(self, e: Any) -> None:
        """Make an experiment the settings. Raises BadInput if it is none, or has other values than the fixed ones."""
        if not isinstance(e, Experiment):
            raise BadInput(f"experiment = {e!r:.60} is not an Experiment; use lab.experiment.changed(rounds=50)")
        for path, value in self.settings.fixed.items():
            if e.changed(**{path: value}) != e:
                raise BadInput(f"{path} is fixed at {value!r:.60} in this lab; keep that value, or create another lab")
        with self.changing():
            self.settings.assign(e)

    def skip_live_run(self) -> None:
        """Give up a live lab's run of the present settings, because something else is trained instead."""
        self._trained_live = self.settings.experiment
        self.trainer.discard()

    def select(self, selection: RunEntry | Variation | None, with_settings: bool = True) -> None:
        """Show a run or curves of the history. Raises BadInput while another run is in progress."""
        with self.changing():
            if self.trainer.current not in (None, selection):
                if not self.is_live:
                    raise BadInput(RUN_IN_PROGRESS)
                self.trainer.discard()
            before = self.settings.choices if self.is_edited else None
            self._set_selection(selection)
            if with_settings and selection is not None:
                if isinstance(selection, RunEntry):
                    self.show_settings(selection, selection.experiment)
                else:
                    with self.settings.recalling():
                        self.settings.restore(selection.choices)
                self.settings.last = ""
                self.replaced = before
                self._trained_live = self.settings.experiment
            self._report_failure()

    def open_run(self, run: Run, experiment: Experiment | None = None, label: str = "") -> None:
        """Add a recorded run to the history, and select it. `label` is the name under which the user has seen it."""
        with self.changing():
            if self.trainer.current and not self.is_live:
                raise BadInput(RUN_IN_PROGRESS)
            self.select(self.history.add_stored(run, experiment, label))

    def remove(self, entry: RunEntry) -> None:
        """Take a run out of the history, unless it is in progress. Its folder stays."""
        with self.changing():
            if entry is not self.trainer.current:
                self.history.remove(entry)
                if entry is self.selection:
                    self.select(next(iter(self.history.recent), None))

    def clear(self) -> None:
        """Forget all runs and curves. Their folders stay."""
        with self.changing():
            self.select(None)
            self.history.clear()

    def rewind(self, round: int | None) -> None:
        """Show a round of the selected run; None, or a round that has not ended, follows the latest."""
        with self.changing():
            if round is not None:
                rounds = (self.selection and self.selection.experiment or self.settings.experiment).rounds
                round = _whole_number("round", round, rounds, "the latest round")
                if self.selected_curves and self.run and round < self.round:
                    self.open_run(self.run, self.selection.experiment)
            entry = self.selected_run
            self.rewound = max(round, 1) if entry and round is not None and max(round, 1) < entry.last_round else None

    def open_client(self, client: int | None) -> None:
        """Choose the client whose samples and scores are shown."""
        with self.changing():
            if client is not None:
                client = _whole_number("client", client, (client_count(self.subject.experiment) or 1) - 1, "no client")
            self.client = client

    def show_settings(self, entry: RunEntry, e: Experiment) -> None:
        """Put the settings that a run had in some round into the controls."""
        with self.settings.recalling():
            if entry.choices and e == entry.experiment and entry.choices.fixed == self.settings.fixed:
                self.settings.restore(entry.choices)
                if not _differ(e, self.settings.experiment):
                    return
            if e.name.endswith(BASELINE):  # that name is in no menu
                e = e.changed(name=method_name_of(e))
            self.settings.load(e)

    def code(self) -> str:
        """The Python for the subject: a run with its branches, the curves, or settings that have not been trained."""
        from ...experiments.python_code import as_python, on_one_line
        from .settings.user_code import outdated_names

        with self.changing():
            entry, (e, run) = self.selected_run, self.subject
            if self.selected_curves and not self.is_edited:
                return self.selected_curves.code()
            if entry and (self.branching.offered or entry.branch_points and not self.is_edited):
                code = self.branching.code(entry)
            elif self.example and self.example.reference and self.example.describes(e):
                code = self.example.code()
            else:
                code = as_python(e if _differ(e, self.settings.experiment) else self.settings.experiment)
            if run and (names := outdated_names(e, self.settings.given_task)):
                note = f"# This run used an earlier version of {', '.join(names)}. Define that again to reproduce it."
                return f"{on_one_line(note)}\n{code}"
            return code

    @property
    def _is_live_due(self) -> bool:
        return self.is_live and not self.settings.problem and self._trained_live != self.settings.experiment

    def _set_selection(self, selection: RunEntry | Variation | None) -> None:
        if selection is self.selection:
            return
        if curves := self.selected_curves:
            curves.stop()
        if isinstance(selection, RunEntry):
            self.history.use(selection)
        self.selection, self.rewound, self.error, self.trouble = selection, None, None, Trouble()

    def _follow_trainer(self) -> None:
        """The run in progress is always the selected one."""
        if self.trainer.current:  # even if it has ended already, as a run that fails at once has
            self._set_selection(self.trainer.current)
        ended = self.trainer.advance()
        if self.trainer.current:  # the run that follows a baseline
            self._set_selection(self.trainer.current)
        elif self.selected_run and self.selected_run not in self.history.runs:  # it never began, or was discarded
            self._set_selection(self.selected_run.baseline or next(iter(self.history.recent), None))
            if ended and self.trainer.refused:
                self.error, self.rewound = self.trainer.refused[1], self.trainer.refused_round
        elif ended:
            self._report_failure()
            pack_rows()
            give_back()

    def _report_failure(self) -> None:
        if (entry := self.selected_run) and entry.runner.phase is Phase.FAILED:
            self.report(entry.runner.problem, entry.runner.details, entry.runner.user_frames)

    def _settings_changed(self, _: object) -> None:
        with self.changing():
            self.error = None
            self.report("")
            if self.example and not self.example.describes(self.settings.experiment):
                self.example = None

    def _derive(self) -> None:
        self._follow_trainer()
        self.branching.follow()
        selection, e, entry = self.selection, self.settings.experiment, self.selected_run
        if (curves := self.selected_curves) and (problem := curves.advance()):
            self.report(problem)
        run = None if self.trainer.current else selection and selection.run
        is_edited = self._is_edited()
        subject = Subject(e, None) if is_edited or not selection else Subject(selection.experiment or e, run)
        client = self.client
        if client is not None and subject != self.subject and client >= (client_count(subject.experiment) or 0):
            client = None
        self.settings.is_locked = bool(self.trainer.current) and self.branching.round is None and not self.is_live
        history, phase = self.history, entry and entry.runner.phase
        titles = [(each, each.name) for each in history.runs]
        situation = (
            selection,
            phase,
            self.is_busy,
            self.settings.revision,
            self.branching.offered,
            titles,
            self.branching.obstacle,
            history.pinned,
            history.variations,
            curves and curves.version,
        )
        with self.hold_trait_notifications():  # so that an observer sees all of them together
            self.experiment, self.is_edited, self.subject, self.client = e, is_edited, subject, client
            self.round = self.rewound or (entry.last_round if entry else len(run.rows) if run else 0)
            self.run = run
            self.changes += situation != self._situation
            self._situation = situation

    def _is_edited(self) -> bool:
        if curves := self.selected_curves:
            return curves.settings[-1] != self.settings.experiment
        if self.branching.round is not None:
            return self.branching.is_edited
        entry = self.selected_run
        return entry is not None and not self.trainer.current and _differ(entry.experiment, self.settings.experiment)


def _differ(trained: Experiment, e: Experiment) -> bool:
    """Whether settings would train something else. Their name does not matter."""
    return trained.model_copy(update={"name": e.name}) != cut(e)


def _whole_number(name: str, value: Any, last: int, none: str) -> int:
    try:
        number = -1 if isinstance(value, bool) else operator.index(value)
    except TypeError:
        number = -1
    if not 0 <= number <= last:
        raise BadInput(f"{name} = {value!r:.40} must be a whole number from 0 to {last:,}, or None for {none}")
    return number
