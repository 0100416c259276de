"""What starts, steers and stops a run: the buttons, the examples, and a change in a live lab."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.language import translate_label
from ...experiments.experiment import Experiment
from ...experiments.labels import method_label
from ...runs.quick_try import cut
from .baselines import BASELINES, baseline_of
from .phase import Phase

if TYPE_CHECKING:
    from .lab_state import LabState
    from .settings.quick_starts import QuickStart


def available(state: LabState) -> list[str]:
    """The buttons that can be pressed now, in their order on the screen."""
    entry, is_training = state.selected_run, state.trainer.current is not None
    runner = entry.runner if entry else None
    may_stop = bool(runner and runner.may_stop)
    offered = {
        "branch": state.branching.offered is not None,
        "start": not is_training or state.branching.is_edited,
        "pause": may_stop or bool(runner and runner.unfinished),
        "step": not (runner and runner.phase in (Phase.STOPPING, Phase.PREPARING)),
        "stop": may_stop,
    }
    return [name for name, is_offered in offered.items() if is_offered]


def is_held(state: LabState) -> bool:
    """Whether the selected run is paused or has rounds left, so that Pause reads Resume."""
    entry = state.selected_run
    return entry is not None and (entry.runner.phase is Phase.PAUSED or entry.runner.unfinished)


def press(state: LabState, name: str) -> None:
    """Press a button, unless it is not available. Raises BadInput if the settings cannot run."""
    actions: dict[str, Callable[[LabState], None]] = {
        "branch": lambda state: state.branching.branch(),
        "start": _start,
        "pause": _pause,
        "step": _step,
        "stop": lambda state: state.trainer.stop(),
    }
    # Resume trains the run's own settings, so only a value that was refused stands in its way.
    is_checked = name in ("start", "step", "branch") or name == "pause" and is_held(state) and state.settings.problem
    if is_checked and name in available(state) and not state.settings.is_locked:
        check_settings(state)
    with state.changing():
        if name in available(state):
            actions[name](state)


def check_settings(state: LabState) -> None:
    """Take up edits of the user's file and code. Raises BadInput unless what the screen shows is what would run."""
    settings = state.settings
    with state.changing():
        conflict = state.conflicts.find() if state.has_conflict else None
    try:
        if conflict:
            raise BadInput("Nothing was started. Resolve the conflict first.")
        if settings.problem:
            raise BadInput(f"Nothing was started. {settings.problem}")
        settings.current()
    except BadInput as error:  # or `wait` would return an earlier run
        state.error = BadInput(conflict.reason) if conflict else error
        raise
    state.error = None


def start_with(state: LabState, changes: dict[str, Any]) -> None:
    """Change some settings by dotted path, and start. A refusal is shown as the state's `trouble`."""
    with state.reporting():
        with state.changing():
            state.settings.assign(state.settings.experiment.changed(**changes))
        if not state.is_live:
            press(state, "start")


def run_example(state: LabState, example: QuickStart) -> None:
    """Load an example, and train it after its baseline. One without a baseline may take long, and is only loaded."""
    with state.changing():
        if state.is_live:
            state.trainer.discard()
        if state.trainer.current and not (state.branching.round and state.trainer.halt()):
            return
        state.settings.load_example(example.experiment)
        state.example, e = example, state.settings.experiment
        if example.baseline:
            baseline = (example.baseline, example.reference) if example.reference else _baseline(e, example.baseline)
            # A claim is about a method, whatever else was tuned.
            name = translate_label(method_label(e.name)) if example.is_claim else ""
            state.trainer.start(e, state.settings.choices, baseline, name=name)


def train_live(state: LabState) -> None:
    """Replace the run in progress with one of the present settings, or with their run from the history."""
    entry, settings = state.selected_run, state.settings
    if entry and state.branching.round and not state.branching.is_edited:  # the settings have followed the slider
        return
    is_deleted = entry and entry.run and not entry.run.path.exists()
    if entry and entry.experiment == cut(settings.experiment) and not is_deleted:
        return
    if state.has_conflict:
        state.error = BadInput(str(settings.problem or settings.verdict.problems[0]))
        return
    state.trainer.discard()
    if trained := state.history.finished(cut(settings.experiment)):
        state.select(trained, with_settings=False)
    else:
        state.trainer.start(settings.experiment, settings.choices)


def _baseline(e: Experiment, key: str) -> tuple[str, Experiment] | None:
    baseline = baseline_of(e, key) if key else None
    return (BASELINES[key].label, baseline) if baseline else None


def _start(state: LabState) -> None:
    if state.trainer.halt():
        e = state.settings.experiment
        state.trainer.start(e, state.settings.choices, _baseline(e, state.options.baseline))


def _pause(state: LabState) -> None:
    """Pause, or resume without the edits that were made meanwhile."""
    entry = state.selected_run
    assert entry is not None
    if entry.runner.unfinished or state.branching.round == entry.last_round:
        state.show_settings(entry, entry.experiment)
    if entry.runner.unfinished:
        _resume(state, paused=False)
    else:
        entry.runner.pause()


def _resume(state: LabState, paused: bool) -> None:
    assert state.selected_run is not None
    state.report("")
    state.trainer.resume(state.selected_run, state.settings.current(), paused)


def _step(state: LabState) -> None:
    """Go one round further: in a branch, on the slider, in the selected run, or else in a new one."""
    entry, branching = state.selected_run, state.branching
    if branching.offered:
        branching.branch(paused=True)
    elif state.rewound and not state.is_edited:
        state.rewind(state.rewound + 1)
    elif entry and entry.runner.unfinished and not state.is_edited:
        _resume(state, paused=True)
    elif state.trainer.current and not branching.is_edited:
        state.trainer.current.runner.step()
    elif state.trainer.halt():
        state.trainer.start(state.settings.experiment, state.settings.choices, paused=True)
