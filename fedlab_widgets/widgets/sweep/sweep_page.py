"""The lab's page for sweeps: choose two settings and their values, and run every combination."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import language, speaking, translate, translate_label
from ...experiments.experiment import Experiment
from ..kit.explain import explained, files
from ..kit.field_texts import Word
from ..kit.menu import Menu
from .sweep_settings import Setting, prepared, settings_of
from .tune_control import TuneControl

if TYPE_CHECKING:
    from .sweep_panel import SweepPanel

NOTHING = ""
AXIS = Word("Every value of the first setting is run with every value of the second. All other settings are the lab's.",
            "Three methods, three values of α and three seeds are 27 runs, and a table of nine means.",
            "Compare aggregators across attacks: which has the best worst case?")
VALUES = Word("The values to try, separated by commas. Separate the items of one list by spaces.",
              "0.1, 1, 10 for a number; Mean, Median for an aggregator; 64, 64 32 for hidden layers.",
              "Add a value and run the sweep again: finished runs are reused.")
AUTO = {"description_width": "auto"}


class AxisRow(w.HBox):
    """A menu of settings, a box for the values, and a menu that adds one where they are a fixed set."""

    def __init__(self, description: str, path: str, settings: dict[str, Setting]):
        self.settings, self._language = settings, language()
        self.menu = Menu(description=description, layout={"width": "19rem"}, style={"description_width": "4.5rem"})
        self.box = w.Text(description=translate("Values"), layout={"width": "auto", "flex": "1 1 16rem"}, style=AUTO)
        self.add = w.Dropdown(description=translate("Add"), layout={"width": "11rem"}, style=AUTO)
        super().__init__([explained(self.menu, AXIS, name=description), explained(self.box, VALUES, name="Values"),
                          explained(self.add, VALUES, name="Add")])
        self.add_class("fl-sweep-row")
        self._path: str | None = None
        self.offer(settings, path)
        self.menu.observe(lambda _: self._chosen(), "value")
        self.add.observe(self._added, "value")

    def offer(self, settings: dict[str, Setting], path: str | None = None) -> None:
        """List the settings of the lab's current experiment, keeping the choice if it is among them."""
        self.settings, path = settings, self._path if path is None else path
        with speaking(self._language):
            pairs = [(translate_label(each.label), each.path) for each in settings.values()]
            groups = {each.path: translate(each.group) for each in settings.values()}
        self._listing = True   # new options select the first of them for a moment
        self.menu.offer(pairs, path if path in settings else "aggregate", groups)
        self._listing = False
        self._chosen()

    def values(self) -> dict[str, dict[str, Any]]:
        """The axis as `sweep` takes it."""
        return {self.menu.value: self.settings[self.menu.value].values(self.box.value)}

    def _chosen(self) -> None:
        if self._listing:
            return
        setting = self.settings.get(self.menu.value)
        if self.menu.value != self._path:
            self._path, self.box.value = self.menu.value, setting.suggestion if setting else ""
        options = (("…", NOTHING), *((name, name) for name in (setting.choices if setting else ())))
        if options != self.add.options:
            self.add.options, self.add.value = options, NOTHING
        self.box.disabled, self.add.layout.display = setting is None, None if len(options) > 1 else "none"

    def _added(self, change: Any) -> None:
        if change.new:
            self.box.value = ", ".join(filter(None, (self.box.value.strip(" ,"), change.new)))
            self.add.value = NOTHING


class SweepPage(w.VBox):
    """Two axes, the number of seeds and a button, above the panel of the last sweep.

    Args:
        experiment: Returns the lab's current experiment, which the axes vary.
        out: The folder in which each sweep gets a folder of its own.
        device: Returns the device to train on.
    """

    def __init__(self, experiment: Callable[[], Experiment], out: str | Path | None = None,
                 device: Callable[[], str | None] | None = None):
        self.experiment, self.out, self.device, self._language = experiment, out, device, language()
        settings = settings_of(self._current() or Experiment())
        self.axes = [AxisRow(translate("Compare"), "method", settings),
                     AxisRow(translate("Across"), "partition.alpha", settings)]
        self.menus, self.boxes = [axis.menu for axis in self.axes], [axis.box for axis in self.axes]
        for menu in self.menus:
            menu.on_visit(lambda _: self._follow())
        self.seeds = w.BoundedIntText(value=3, min=1, max=100, description=translate("Seeds"),
                                      layout={"width": "9rem"}, style={"description_width": "4.5rem"})
        self.button = w.Button(description=translate("Run sweep"), icon="play", button_style="primary",
                               layout={"width": "auto"}, tooltip=translate("Train every combination with every seed"))
        self.button.on_click(lambda _: self.run())
        self.said, self.tuning = w.HTML(), TuneControl()
        self.panel: SweepPanel | None = None
        self._folders: list[tuple[Any, Path]] = []   # by experiment and axes, so that a wider sweep reuses its runs
        self.form = w.VBox([*self.axes, self.tuning,
                            w.HBox([explained(self.seeds, "seed"), self.button, self.said]).add_class("fl-sweep-row"),
                            w.HTML(f"<style>{files('sweep.css')}</style>", layout={"display": "none"})])
        super().__init__([self.form])
        self.add_class("fl-compare")

    def run(self) -> None:
        """Make the sweep and start it, as the button does."""
        if self.make() and self.panel:
            self.panel.start()

    def make(self) -> bool:
        """Show the chosen sweep in place of the last one. Returns False, and says why, if it is invalid."""
        with speaking(self._language):
            return self._make()

    def _make(self) -> bool:
        from .sweep_panel import SweepPanel

        try:
            self._follow()
            if self.menus[0].value == self.menus[1].value:
                raise BadInput(translate("Choose two different settings"))
            changes = self.axes[0].values() | self.axes[1].values()
            e = prepared(self.experiment(), list(changes))
            key = (e, list(changes))
            out = next((folder for known, folder in self._folders if known == key), None) or self._new_folder()
            panel = SweepPanel(e, changes, self.seeds.value, out, device=self.device() if self.device else None,
                               tune=self.tuning.arguments()[0])
            panel.children = tuple(each for each in panel.children if each is not panel.tuning)   # the form has one
        except BadInput as error:
            self.said.value = f'<p role="alert">{escape(str(error))}</p>'
            return False
        former, self.panel, self.said.value = self.panel, panel, ""
        self._folders.append((key, panel.grid.path))
        self.children = (self.form, panel.add_class("fl-finding"))
        if former is not None:
            former.stop()
        return True

    def _new_folder(self) -> Path:
        stem = Path(self.out or "runs").expanduser() / f"{datetime.now():%Y-%m-%dT%H-%M-%S}-sweep"
        return stem.with_name(f"{stem.name}-{len(self._folders) + 1}") if self._folders or stem.exists() else stem

    def _current(self) -> Experiment | None:
        try:
            return self.experiment()
        except BadInput:   # the form says what is wrong
            return None

    def _follow(self) -> None:
        """List the settings anew: the lab's experiment or the user's own parts may have changed."""
        if (e := self._current()) is not None:
            settings = settings_of(e)
            for axis in self.axes:
                axis.offer(settings)
