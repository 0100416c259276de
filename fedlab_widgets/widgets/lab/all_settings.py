"""The *All settings* panel: the form, any number as an axis, the forecast, and where to train."""

from __future__ import annotations

from typing import Any

import ipywidgets as w

from ...core.language import translate, translate_label
from ...experiments.experiment import Experiment
from ...experiments.labels import slot_label
from ..form.form import Form
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.menu import Menu
from ..state.lab_state import LabState
from ..state.settings.numbers import number_label, numbers_of
from ..state.settings.partition_preview import preview_of
from ..state.settings.trial import slot_of
from .forecast_line import SETTLE, SETTLED, ForecastLine
from .run_bar import RunBar

VARY = Word(
    "Makes a number the horizontal axis of the plots, and trains each of several values on three seeds.",
    "The momentum, the clipping norm, or a parameter of your own class.",
    "Vary the learning rate, and see how wide its good range is.",
)


class AllSettings(w.VBox):
    """`follow` brings it up to date, and is called only while it is open, because the forecast trains a few steps.

    Args:
        state: The lab's.
        form: Its fields.
        bar: Where and how fast to train.
        initial: The settings that the reset button restores.
    """

    def __init__(self, state: LabState, form: Form, bar: RunBar, initial: Experiment) -> None:
        self._state = state
        self._listed: Experiment | None = None
        self._was_training = False
        self.reset = w.Button(
            description=translate("Reset the settings"),
            tooltip=translate("Restore the initial settings; saved runs are kept"),
            icon="undo",
            layout={"width": "max-content", "margin": "8px 0"},
        )
        self.numbers = Menu(
            description=translate("Vary"), layout={"width": "auto"}, style={"description_width": "auto"}
        )
        self.forecast = ForecastLine(lambda: state.options.local_device, lambda: not state.is_training)
        super().__init__([form, explained(self.numbers, VARY), self.reset, explained(self.forecast, "forecast"), bar])
        self.add_class("fedlab-drawer")
        self.reset.on_click(lambda _: state.settings.load(initial))
        self.numbers.observe(self._vary, "value")
        state.observe(self._follow_lock, "changes")
        self._follow_lock()

    def follow(self) -> None:
        state, e = self._state, self._state.settings.experiment
        if e is not self._listed:
            self._list_numbers(e)
        has_just_ended, self._was_training = self._was_training and not state.is_training, state.is_training
        self.forecast.follow(e if preview_of(e)[0] else None, SETTLED if has_just_ended else SETTLE)

    def _follow_lock(self, _: object = None) -> None:
        self.reset.disabled = self.numbers.disabled = self._state.is_training

    def _list_numbers(self, e: Experiment) -> None:
        self._listed = e
        paths = [path for path in numbers_of(e) if path != "seed"]
        groups = {path: translate_label(slot_label(slot_of(path))) for path in paths}
        entries = [(translate("Choose a number"), ""), *((number_label(e, path), path) for path in paths)]
        self.numbers.offer(entries, "", groups)

    def _vary(self, change: Any) -> None:
        from ..state.curves.actions import toggle

        if change.new:
            self.numbers.value = ""
            with self._state.reporting():
                toggle(self._state, change.new)
