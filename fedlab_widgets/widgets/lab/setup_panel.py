"""The controls of the first screen, and a chip for each other setting. It is a view of a lab's settings.

The page sends {"op": "load" | "set" | "vary" | "edit" | "reset" | "restore" | "act" | "visit", "id": ...}. `state`
carries everything that it draws, and the ID of the last message handled. Each "visit" marks a few more entries of a
menu, so that no choice has to wait.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import anywidget
import traitlets

from ...core.errors import BadInput
from ...core.language import for_the_page, speaking, translate
from ...core.spec.part import WATCHERS
from ...core.threads import one_thread
from ...experiments.experiment import Experiment
from ...experiments.paths import within
from ..kit.explain import files
from ..kit.field_texts import page
from ..state.lab_state import LabState
from ..state.run_options import CLUSTER, short_options
from ..state.settings.lesson_controls import entries, lesson_controls, number_control, with_slider
from ..state.settings.main_controls import AXES, CONTROLS, FILE, ROWS, Control, controls
from ..state.settings.numbers import is_number
from ..state.settings.partition_preview import Preview, preview_of, shown_controls
from .setup_notice import SetupNotice

MARKS_PER_VISIT = 10


class SetupPanel(anywidget.AnyWidget):
    """The panel. Parts, recipes and data are loaded only when a page shows it, so that a lab opens quickly.

    Args:
        lab: The state that it shows and changes.
        initial: The settings that Reset restores.
        reveal: Opens All settings at a path, for a choice that needs more input, such as a file.
        show: For a lesson, the only settings that have controls. There are no chips then.
        is_bare: Whether it has only those controls, with a slider for each number, and no More, Reset or ↔.
    """

    _esm = files("language.js", "words.js", "store.js", "setup.js")
    _css = files("words.css", "setup.css")
    cells: traitlets.List = traitlets.List().tag(sync=True)
    state: traitlets.Dict = traitlets.Dict().tag(sync=True)
    menus: traitlets.Dict = traitlets.Dict().tag(sync=True)  # key -> [value, label, group]
    featured: traitlets.Dict = traitlets.Dict().tag(sync=True)  # key -> the values that stand before "More…"
    unmarked: traitlets.Dict = traitlets.Dict().tag(sync=True)  # key -> the values that a visit has yet to check
    notes: traitlets.Dict = traitlets.Dict().tag(sync=True)  # key -> value -> what that entry conflicts with
    help: traitlets.Dict = traitlets.Dict().tag(sync=True)
    sentences: traitlets.Dict = traitlets.Dict().tag(sync=True)
    expanded = traitlets.Bool(False).tag(sync=True)  # whether More is open
    lines: traitlets.Dict = traitlets.Dict().tag(sync=True)  # key -> featured value -> what that entry does
    axes: traitlets.List = traitlets.List().tag(sync=True)  # the keys of the controls that can be varied now
    varied = traitlets.Unicode().tag(sync=True)  # the key of the control that is the plots' axis
    struck: traitlets.List = traitlets.List().tag(sync=True)  # those of the menus that its present value replaces

    def __init__(
        self,
        lab: LabState,
        initial: Experiment,
        reveal: Callable[[str], None],
        show: Sequence[str] | None = None,
        is_bare: bool = False,
    ) -> None:
        self._lab, self._settings, self._initial, self._reveal = lab, lab.settings, initial, reveal
        self._show, self._is_bare = show, is_bare
        self._notice = SetupNotice(lab, makes_offers=show is None)
        self._answered = ""
        self._is_loaded = self._is_handling = False
        self._listed: Experiment | None = None  # for which the menus were read and marked
        words = {key: page(term) for key, (_, term) in CONTROLS.items()}
        super().__init__(cells=[*ROWS] if show is None else [[]], help=words, sentences=for_the_page())
        self.on_msg(lambda _widget, message, _buffers: self.handle(message))
        lab.observe(self.draw, ["changes", "subject", "replaced"])
        lab.options.observe(self.draw, "device")
        lab.settings.observe(self.draw, ["awaited_data", "problem"])
        self.draw()

    def refresh(self) -> None:
        """Read the menus again, as when a cell has defined a part."""
        if not self._is_loaded:
            return
        from ..state.settings.featured import featured, plain_line
        from ..state.settings.menu_entries import menus

        with speaking(self._lab.language):
            e, keys = self._settings.experiment, {key for row in self.cells for key in row}
            found = menus(self._settings.supplied, keys if self._is_bare else CONTROLS)
            self.featured = {key: featured(key, (value for value, *_ in menu)) for key, menu in found.items()}
            self.lines = {
                key: {value: line for value in values if (line := plain_line(key, value))}
                for key, values in self.featured.items()
            }
            own = lesson_controls(e, self._show or (), controls(e, None))
            found |= {key: entries(e, key) for key in own if key not in CONTROLS and own[key].kind == "menu"}
            self.menus = found | {"device": [(value, text, "") for text, value in short_options()]}

    def focus(self, path: str) -> bool:
        """Move the focus to the control of a setting. False if it has none here."""
        key = next((key for key, control in self.state["controls"].items() if path in (key, control["path"])), None)
        if not any(key in row for row in self.cells):
            return False
        self.expanded |= key in ROWS[1] or key == "epsilon"
        self.send({"focus": key})
        return True

    def close(self) -> None:
        WATCHERS.discard(self)
        super().close()

    def draw(self, _: object = None) -> None:
        """Send the state to the page; once, after a message of the page has been handled."""
        lab, settings = self._lab, self._settings
        with lab.mutex, speaking(lab.language), one_thread():
            if self._is_handling:
                return
            e, shown = settings.experiment, self._controls()
            preview = preview_of(e)[0] if self._is_loaded and not self._is_bare else None
            with self.hold_sync():
                if self._is_loaded and e is not self._listed:
                    self._listed, self.notes, self.unmarked = e, {}, {}
                    self.refresh()
                self.axes = self._axes(e, shown)
                self._mark_axis()
                self.state = {
                    "controls": shown,
                    "notice": self._notice.content(self._is_loaded),
                    "locked": settings.is_locked,
                    "chips": self._chips(e),
                    "summary": _summary(preview) if preview and settings.awaited_data != FILE else "",
                    "about": self._about(e, shown),
                    "lesson": self._show is not None,
                    "bare": self._is_bare,
                    "more": not self._is_bare and (self._show is None or len(self._show) > 0),
                    "edited": not self._is_bare and (e != self._initial or bool(settings.problem)),
                    "loaded": self._is_loaded,
                    "answered": self._answered,
                }

    def handle(self, message: object) -> None:
        """Carry out a message of the page, and report the result there."""
        if not isinstance(message, dict):
            return
        lab = self._lab
        with lab.mutex, speaking(lab.language):
            self._is_handling, self._answered = True, str(message.get("id", self._answered))
            try:
                with lab.changing():
                    self._load()
                    if not self._settings.is_locked:
                        self._handle(message)
            except Exception as error:  # noqa: BLE001   in a handler nobody would see it
                self._notice.fail(str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}")
            finally:
                self._is_handling = False
            self.draw()

    def _load(self) -> None:
        if not self._is_loaded:
            self._is_loaded = self._lab.is_shown = True
            WATCHERS.add(self)
            self.refresh()

    def _handle(self, message: dict[str, Any]) -> None:
        op, key = message.get("op"), message.get("key")
        if op == "visit" and isinstance(key, str):
            self._mark_entries(key)
        elif op == "set" and any(key in row for row in self.cells) and self.state["controls"][key]["path"]:
            is_menu = self.state["controls"][key]["kind"] == "menu"
            (self._set if is_menu else self._type)(str(key), message.get("value"))
        elif op == "vary" and key in self.axes:
            from ..state.curves.actions import toggle

            with self._lab.reporting():
                toggle(self._lab, str(key))
        elif op == "restore":
            before, self._settings.last = self._settings.choices, ""
            self._settings.load(self._initial)
            self._notice.tell(translate("The settings were reset."), undo=before)
        elif op == "edit" and isinstance(key, str) and not self.focus(key):
            self._reveal(key)
        elif op == "reset" and any(path == key and removable for path, _, removable in self.state["chips"]):
            self._reset(str(key))
        elif op == "act":
            self._notice.act(message.get("label"))

    def _type(self, key: str, value: Any) -> None:
        self._settings.invalid.pop(key, None)
        try:
            self._set(key, value)
        except BadInput as error:
            self._settings.reject(key, str(value), str(error))

    def _set(self, key: str, value: Any) -> None:
        from ..state.settings.first_screen import choose
        from ..state.settings.verdict import lacks_data

        settings, conflicts = self._settings, self._lab.conflicts
        self._notice.tell("")
        if key == "device":
            self._set_device(value)
            return
        before, former = settings.choices, settings.experiment
        also = choose(settings, key, value)
        needs_download = settings.awaited_data not in ("", FILE)
        if key in ("task", "method") and (needs_download or lacks_data(settings.experiment)):
            self._reveal("task")
        conflict = conflicts.find()
        if conflict and not conflict.ways_out and not conflicts.waiting_key and conflicts.can_cancel:
            conflicts.cancel(key)  # nothing would make it run, as with more clients than any dataset has samples
            raise BadInput(conflict.reason)
        self._notice.tell_choice(also, before, None if key == "method" else former)

    def _set_device(self, device: Any) -> None:
        if device not in [value for _, value in short_options()]:
            raise BadInput(f"device = {device!r:.40} is not available; choose one of the menu")
        self._lab.options.device = device
        if device == CLUSTER:
            self._reveal("device")

    def _reset(self, path: str) -> None:
        from ..state.settings.setting_chips import without

        if path == "device":
            self._lab.options.device = "auto"
            return
        settings, text = self._settings, next(text for at, text, _ in self.state["chips"] if at == path)
        before = settings.choices
        settings.assign(without(settings.experiment, path).changed(**settings.fixed))
        self._notice.tell(translate("Removed: {setting}.", setting=text), undo=before)

    def _mark_entries(self, key: str) -> None:
        """Check the next few entries of a menu, the featured ones first, and note why they cannot run."""
        if key not in self.featured:
            return
        values = [*dict.fromkeys([*self.featured[key], *(value for value, *_ in self.menus[key])])]
        left, conflicts = self.unmarked.get(key, values), self._lab.conflicts
        notes = {value: note for value in left[:MARKS_PER_VISIT] if (note := conflicts.obstacle(key, value))}
        with self.hold_sync():
            self.notes = self.notes | {key: self.notes.get(key, {}) | notes}
            self.unmarked = self.unmarked | {key: left[MARKS_PER_VISIT:]}

    def _controls(self) -> dict[str, dict[str, Any]]:
        e, device = self._settings.experiment, self._lab.options.device
        shown = shown_controls(e) if self._is_loaded else controls(e, None)
        places = {value: text for text, value in short_options()}
        shown["device"] = Control("menu", device, "device", places.get(device, device))
        if self._show is None:
            shown["local.lr"] = number_control(e, "local.lr") if is_number(e, "local.lr") else _no_rate()
        else:
            own = self._own_controls(e, shown)
            self.cells = [[key for key, control in own.items() if control.path and not self._is_fixed(control.path)]]
            shown |= own
        waiting = {}
        if self._is_loaded:
            from ..state.settings.first_screen import waiting_values

            waiting = waiting_values(self._settings) | {key: text for key, (text, _) in self._settings.invalid.items()}
            self._add_sources(shown)
        return {
            key: control._asdict()
            | {"label": control.label or translate(CONTROLS[key][0])}
            | ({"path": ""} if self._is_fixed(control.path) else {})
            | ({"value": waiting[key], "waits": True} if key in waiting else {})
            for key, control in shown.items()
        }

    def _own_controls(self, e: Experiment, usual: dict[str, Control]) -> dict[str, Control]:
        own = lesson_controls(e, self._show or (), usual)
        return {key: with_slider(e, key, each, self._initial) for key, each in own.items()} if self._is_bare else own

    def _add_sources(self, shown: dict[str, Control]) -> None:
        """Add what each chosen entry does, and its paper, to the help of its menu."""
        from ..state.settings.menu_entries import about, about_part

        shown["method"] = shown["method"]._replace(help=about(shown["method"].value))
        for key in ("aggregate", "fairness", "privatise", "attack", "encode"):
            if source := about_part(key, shown[key]):
                general = f"{translate(CONTROLS[key][0])}: {self.help[key]}"
                shown[key] = shown[key]._replace(help=f"{source}\n\n{general}")

    def _is_fixed(self, path: str) -> bool:
        return any(within(path, fixed) for fixed in self._settings.fixed)

    def _axes(self, e: Experiment, shown: dict[str, dict[str, Any]]) -> list[str]:
        if e.task.at_sites or self._is_bare:  # at sites, every run needs their approval, and spends their budgets
            return []
        keys = [key for row in self.cells for key in row if shown[key]["path"]]
        return [key for key in keys if AXES.get(key) in keys or key not in CONTROLS and is_number(e, key)]

    def _mark_axis(self) -> None:
        curves = self._lab.selected_curves
        self.varied, self.struck = curves.axis.key if curves else "", []
        if curves and not self._lab.is_edited:
            from ..state.curves.axis import replaced_menus

            self.struck = replaced_menus(curves.axis, curves.settings[-1], curves.experiment)

    def _about(self, e: Experiment, shown: dict[str, dict[str, Any]]) -> str:
        """Why the entry that was chosen last cannot matter here, or else what it does, until it is trained."""
        if (key := self._settings.last) not in self.featured or self._lab.subject.run:
            return ""
        from ..state.settings.featured import plain_line, why_idle

        return why_idle(key, shown[key]["value"], e) or plain_line(key, shown[key]["value"])

    def _chips(self, e: Experiment) -> list[tuple[str, str, bool]]:
        """The path and text of each value that the first screen has no control for, and whether it can be reset."""
        if not self._is_loaded or self._show is not None:
            return []
        from ..state.settings.setting_chips import chips

        found = [(chip.path, chip.text, not self._is_fixed(chip.path)) for chip in chips(e)]
        places, device = {value: text for text, value in short_options()}, self._lab.options.device
        if device != "auto" or "cuda:0" in places:
            found.append(("device", places.get(device, device), device != "auto"))
        return found


def _no_rate() -> Control:
    """For local training without a learning rate."""
    return Control("number", None, text="–", label=translate("Learning rate"), help=translate("Learning rate"))


def _summary(preview: Preview) -> str:
    least, most = int(preview.sizes.min()), int(preview.sizes.max())
    if preview.by_columns:
        return translate("different columns of the same {n:,} samples · labels at the server", n=most)
    sizes = (
        translate("{least:,} to {most:,} samples per client", least=least, most=most)
        if least < most
        else translate("{n:,} samples per client", n=most)
    )
    return " · ".join(filter(None, (sizes, preview.note)))
