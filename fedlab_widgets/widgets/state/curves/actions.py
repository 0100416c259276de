"""What makes and changes the curves of a lab."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ....core.errors import BadInput
from ....core.language import translate
from ....core.types import Stop
from ....core.user_code.user_objects import refreshed
from ....experiments.editing import edit
from ....experiments.experiment import Experiment, Unchecked
from .. import actions
from ..lab_state import RUN_IN_PROGRESS, LabState
from ..run_changes import data
from ..settings.numbers import is_number
from .axis import Axis
from .curve_sweep import CurveSweep
from .proposals import proposed_axis
from .training import PATIENCE
from .variation import Variation

SEEDS = 3  # at each value of a varied control
REPEATS = 5  # seeds for two runs that are compared again


def vary(state: LabState, control: str, values: Iterable[Any] | None = None, seeds: int | None = None) -> None:
    """Make a control the axis, or add a curve if it is the axis already. It trains however long that takes."""
    axis = _checked_axis(state, control)
    if values is not None:
        values = [*values] if isinstance(values, Iterator) else values
        _check_range(state.settings.experiment, axis.with_values(values))
    with state.changing():
        shown = state.selected_curves
        if shown and shown.axis.title == axis.title:
            axis = shown.axis if values is None else shown.axis.with_values(values)
            _add_curve(state, shown, axis, shown.seeds if seeds is None else seeds, math.inf)
        else:
            axis = axis if values is None else axis.with_values(values)
            _add_figure(state, axis, SEEDS if seeds is None else seeds, math.inf)


def toggle(state: LabState, control: str) -> None:
    """What a control's ↔ does: leave its curves, return to those with the present settings, or make new ones."""
    axis = _checked_axis(state, control)
    with state.changing():
        e, figures = state.settings.experiment, reversed(state.history.variations)
        if state.selected_curves and state.selected_curves.axis.key == axis.key:
            close(state)
        elif former := next((each for each in figures if each.axis.key == axis.key and e in each.settings), None):
            state.select(former)
        else:
            _add_figure(state, axis, SEEDS, PATIENCE)


def repeat(state: LabState, pair: dict[str, Experiment]) -> None:
    """Make two named experiments the values of an axis, with further seeds."""
    with state.changing():
        _add_figure(state, Axis("", translate("Run"), pair), REPEATS, PATIENCE)


def close(state: LabState) -> None:
    """Leave the curves for the most recent run. The settings stay."""
    with state.changing():
        if state.selected_curves:
            state.select(next(iter(state.history.recent), None), with_settings=False)


def start(state: LabState, shown: Variation) -> None:
    """Train what is missing, or add the curve of the edited settings. If they have no such axis, start a run."""
    if shown.typed:
        take_typed(state, shown)
    actions.check_settings(state)
    with state.changing():
        if not state.is_edited:
            train(state, shown, math.inf)
        elif axis := further_axis(state, shown):
            _add_curve(state, shown, axis, shown.seeds, PATIENCE)
        else:
            actions.press(state, "start")


def further_axis(state: LabState, shown: Variation) -> Axis | None:
    """The axis for a curve of the present settings; None if they do not have that control."""
    try:
        proposed = proposed_axis(state.settings, shown.axis.key)
    except BadInput:
        return None
    is_same = proposed.title == shown.axis.title and data(state.settings.experiment) == data(shown.settings[0])
    return shown.axis if is_same else proposed


def take_typed(state: LabState, shown: Variation) -> None:
    """Train the values and seeds that were typed. If the user's code has changed, that is a further curve."""
    axis = shown.axis.with_values(shown.typed["values"]) if "values" in shown.typed else shown.axis
    seeds = shown.typed.get("seeds", shown.seeds)
    if is_outdated := bool(axis.key) and shown.sweeps[-1].is_outdated:
        actions.check_settings(state)
    with state.changing():
        if is_outdated:
            _add_curve(state, shown, axis, seeds, PATIENCE)
        else:
            shown.change(axis, seeds)
            train(state, shown, PATIENCE)
        shown.typed = {}


def remove_curve(state: LabState, shown: Variation, curve: CurveSweep) -> None:
    with state.changing():
        if len(shown.sweeps) > 1:
            was_training = shown.is_busy
            shown.change(shown.axis, shown.seeds, [each for each in shown.sweeps if each is not curve])
            state.select(shown)
            train(state, shown, math.inf if was_training else 0)


def open_point(state: LabState, shown: Variation, curve: CurveSweep, value: str) -> None:
    """Select the run of a curve at a value, as a single run."""
    with state.changing():
        if run := curve.run(value):
            names = [name for name, each in shown.named.items() if each is curve and len(shown.sweeps) > 1]
            run.tell(label=", ".join([shown.axis.label(value), *names]))
            shown.choose(value)
            state.open_run(run, curve.cells[value])


def train(state: LabState, variation: Variation, patience: float) -> None:
    """Complete some curves, after all earlier ones have stopped. Runs of the history that equal a point are reused."""
    finished = [(entry.experiment, entry.path) for entry in state.history.runs if entry.path]

    def plan(curve: CurveSweep, others: Sequence[CurveSweep], stop: Stop) -> None:
        taken = [each.path for each in others if each.path]
        curve.plan(state.folder, state.options.where(curve.settings), taken, stop)
        curve.adopt(finished)

    variation.train(plan, patience, state.trainer.last_curves)
    state.trainer.last_curves = variation.training


def _checked_axis(state: LabState, control: str) -> Axis:
    with state.changing():
        if state.is_live:
            state.skip_live_run()
        if state.trainer.current:
            raise BadInput(RUN_IN_PROGRESS)
        state.is_shown = True  # so that a conflict is found now, and not at each value
    actions.check_settings(state)
    with state.changing():
        return proposed_axis(state.settings, control)


def _check_range(e: Experiment, axis: Axis) -> None:
    """A number outside its field's range is an error. A value that only misfits other settings gets a note instead."""
    if is_number(e, axis.key):
        for value in axis.values.values():
            edit(e, {axis.key: value}, Unchecked)


def _add_figure(state: LabState, axis: Axis, seeds: Any, patience: float) -> None:
    variation = Variation(axis, [CurveSweep(axis, state.settings.copy())], seeds)
    refreshed(state.settings.experiment)  # raises for an object that a restart has lost, before anything changes
    state.history.add_variation(variation)
    state.select(variation, with_settings=False)
    train(state, variation, patience)


def _add_curve(state: LabState, shown: Variation, axis: Axis, seeds: Any, patience: float) -> None:
    """The curves on other data, or along another axis, stay in the history as a figure of their own."""
    if axis.title != shown.axis.title or data(state.settings.experiment) != data(shown.settings[0]):
        _add_figure(state, axis, seeds, patience)
        return
    shown.add(state.settings.copy(), axis, seeds)
    train(state, shown, patience)
