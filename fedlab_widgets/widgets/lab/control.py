"""One control of a lab, for the user's own layout."""

from __future__ import annotations

from typing import Any

import ipywidgets as w

from ...core.errors import BadInput
from ...experiments.experiment import Experiment
from ...experiments.path_aliases import our_path, rooted
from ...experiments.paths import within
from ..state.lab_state import LabState
from ..state.settings.client_roles import client_count
from ..state.settings.lesson_controls import lesson_controls
from ..state.settings.main_controls import CONTROLS, controls
from ..state.settings.main_controls import Control as ControlState
from ..state.settings.numbers import unknown_setting
from .setup_panel import SetupPanel
from .state_traits import Notifier, StateTrait


class Control(SetupPanel, w.ValueWidget):
    """A menu or slider for one setting. Raises BadInput if the experiment has no such setting, or it is fixed."""

    value = StateTrait(
        lambda control: control._read(),
        lambda control, value: control._write(value),
        "The number, or the name of the menu's entry.",
    )
    description = ""  # `interact` reads it in ipywidgets 7, as on Colab

    def __init__(self, lab: LabState, notifier: Notifier, initial: Experiment, setting: str) -> None:
        e = lab.settings.experiment
        if isinstance(setting, str) and setting not in CONTROLS:
            setting = our_path(rooted(setting), [e])
        found = lesson_controls(e, [setting], controls(e, None)) if isinstance(setting, str) else {}
        key = next(iter(_named(found, setting)), "")
        if not key:
            raise unknown_setting(e, "setting", setting, [key for key in CONTROLS if key != "device"])
        if any(within(found[key].path, fixed) for fixed in lab.settings.fixed):
            raise BadInput(f"setting = {setting!r} is fixed in this lab; leave it out of fixed= to give it a control")
        self._setting, self._notifier = setting, notifier
        super().__init__(lab, initial, reveal=lambda _: None, show=[setting], is_bare=True)
        notifier.watch(self, "value", trigger="changes")

    def _own_controls(self, e: Experiment, usual: dict[str, ControlState]) -> dict[str, ControlState]:
        return _named(super()._own_controls(e, usual), self._setting)

    def _current(self) -> tuple[str, ControlState] | None:
        e = self._settings.experiment
        found = lesson_controls(e, [self._setting], controls(e, client_count(e)))
        return next(iter(_named(found, self._setting).items()), None)

    def _read(self) -> Any:
        current = self._current()
        return current and current[1].value

    def _write(self, value: Any) -> None:
        from ..state.settings.first_screen import outcome

        with self._lab.changing():
            if (current := self._current()) is None or not current[1].path:
                raise BadInput(f"{self._setting} is not a setting of the present experiment; change its part first")
            if value != current[1].value:
                self._settings.restore(outcome(self._settings, current[0], value).choices)


def _named(found: dict[str, ControlState], setting: str) -> dict[str, ControlState]:
    """The control with this key, or else those with this path.

    Keys come first, because the menus Privacy, Protect and Trust can all have the path "privatise".
    """
    by_key = {key: each for key, each in found.items() if key == setting}
    return by_key or {key: each for key, each in found.items() if each.path == setting}
