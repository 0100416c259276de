"""The settings of the first screen, and a chip for each other one. A view of the form, which holds the truth.

The page sends {"op": "load" | "set" | "role" | "edit" | "reset" | "restore" | "act" | "visit", "id": ...}. `state`
carries everything that it draws, and the ID of the last message handled. Each "visit" marks a few more entries of a
menu, so that no choice has to wait.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import anywidget
import traitlets

from ...core.errors import BadInput
from ...core.language import for_the_page, language, speaking, translate, translate_label
from ...core.spec.part import WATCHERS
from ...core.threads import one_thread
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised
from ..form.form import Form
from ..form.lesson_controls import entries, lesson_controls, value_of
from ..form.main_controls import AXES, CONTROLS, Control, about_part, controls, entry_of, menus, parameter_control
from ..form.menu_words import in_menu_words
from ..form.partition_preview import Preview
from ..form.quick_starts import QuickStart, demonstration
from ..kit import field_texts
from ..kit.explain import files, page
from . import client_roles
from .devices import DevicePicker, short_options

if TYPE_CHECKING:
    from ..form.main_choices import MainChoices

# The controls of the first screen, and those that More reveals.
ROWS = (("task", "clients", "partition", "parameter", "method", "aggregate", "fairness", "privatise", "epsilon"),
        ("participation", "rounds", "epochs", "attack", "malicious", "encode", "device"))
MARKS_PER_VISIT = 10
Action = tuple[str, Callable[[], object]]


class SetupPanel(anywidget.AnyWidget):
    """The panel. Parts, recipes and data are loaded only when a page shows it, so that a lab opens quickly.

    Args:
        form: The form that holds the experiment.
        devices: The lab's device menu.
        reveal: Opens All settings at a path, for a choice that needs more input, such as a file.
        show: For a lesson, the only settings that have controls. There are no chips then.
        initial: The settings that Reset restores.
        demonstrate: Trains a scenario beside its baseline.
        start: Starts a new run. It is offered while `cannot_branch` says why the current one cannot continue.
    """

    _esm = files("language.js", "words.js", "store.js", "setup.js")
    _css = files("words.css", "setup.css")
    cells: traitlets.List = traitlets.List().tag(sync=True)
    state: traitlets.Dict = traitlets.Dict().tag(sync=True)
    menus: traitlets.Dict = traitlets.Dict().tag(sync=True)   # key -> [value, label, group]
    featured: traitlets.Dict = traitlets.Dict().tag(sync=True)   # key -> the values that stand before "More…"
    unmarked: traitlets.Dict = traitlets.Dict().tag(sync=True)   # key -> the values that a visit has yet to check
    notes: traitlets.Dict = traitlets.Dict().tag(sync=True)   # key -> value -> what that entry conflicts with
    help: traitlets.Dict = traitlets.Dict().tag(sync=True)
    sentences: traitlets.Dict = traitlets.Dict().tag(sync=True)
    expanded = traitlets.Bool(False).tag(sync=True)   # whether More is open
    lines: traitlets.Dict = traitlets.Dict().tag(sync=True)   # key -> featured value -> what that entry does
    axes: traitlets.List = traitlets.List().tag(sync=True)   # the keys of the controls that can be varied now
    varied = traitlets.Unicode().tag(sync=True)   # the key of the control that is the plots' axis
    struck: traitlets.List = traitlets.List().tag(sync=True)   # those of the menus that its present value replaces
    loaded = traitlets.Bool(False)

    def __init__(self, form: Form, devices: DevicePicker, reveal: Callable[[str], None],
                 show: Sequence[str] | None = None, initial: Experiment | None = None,
                 demonstrate: Callable[[QuickStart], None] | None = None,
                 start: Callable[[], None] = lambda: None) -> None:
        self.form, self.devices, self._reveal, self._language = form, devices, reveal, language()
        self._show, self._initial = show, initial or form.experiment
        self.preview: Preview | None = None
        self._attack = client_roles.DEFAULT_ATTACK   # the last one in use: a click on a client brings it back
        self._message: tuple[Experiment | None, str, str, list[Action]] = None, "", "", []   # for, kind, text, actions
        self._actions: list[Action] = []
        self._offer: Action | None = None
        self._answered, self._handling, self._noted = "", False, form.experiment
        self._demonstrate, self._start, self.cannot_branch = demonstrate, start, ""
        words = {key: page({term: field_texts.explain(term)}) for key, (_, term) in CONTROLS.items()}
        super().__init__(cells=[*ROWS] if show is None else [[]], help=words, sentences=for_the_page())
        self.on_msg(lambda _widget, message, _buffers: self.handle(message))
        devices.observe(lambda _: self.draw(), "value")
        self.draw()

    @cached_property
    def choices(self) -> MainChoices:
        from ..form.main_choices import MainChoices

        return MainChoices(self.form)

    def show(self, preview: Preview | None) -> None:
        """Draw the form's experiment with its partition; None if the data cannot be partitioned."""
        with self.form.host.mutex:
            self.preview, e = preview, self.form.experiment
            self._attack = e.attack or self._attack
            if preview is not None and not self.form.host.locked:
                with speaking(self._language):
                    changes, text = client_roles.departed(e, len(preview.sizes))
                if changes and not self.form.submit(changes):
                    self._tell("note", text)
            self.draw()

    def refresh(self) -> None:
        """Read the menus again, as when a cell has defined a part."""
        if not self.loaded:
            return
        from ..form.featured import featured, plain_line

        with speaking(self._language):
            found, e = menus(self.form.host), self.form.experiment
            self.featured = {key: featured(key, (value for value, *_ in menu)) for key, menu in found.items()}
            self.lines = {key: {value: line for value in values if (line := plain_line(key, value))}
                          for key, values in self.featured.items()}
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

    @property
    def shows_conflict(self) -> bool:
        """Whether the settings cannot run, which this panel shows with the ways out."""
        if not self.loaded:
            return False
        if self._handling:   # a choice is checked, and reported here, once it is complete
            from ..form.verdict import lacks_data

            return not lacks_data(self.form.experiment)
        return self.choices.blocked

    def close(self) -> None:
        WATCHERS.discard(self)
        super().close()

    def draw(self) -> None:
        """Send the state to the page; once, after a message of the page has been handled."""
        with self.form.host.mutex, speaking(self._language), one_thread():
            if self._handling:
                return
            e, preview = self.form.experiment, self.preview
            if e is not self._noted:
                self._noted, self.notes, self.unmarked = e, {}, {}
                self.refresh()
            with self.hold_sync():
                shown = self._controls(e)
                self.axes = self._axes(e, shown)
                self.state = {"controls": shown, "notice": self._notice(e), "locked": self.form.host.locked,
                              "chips": self._chips(e),
                              "summary": _summary(preview) if preview and not self.form.upload else "",
                              "about": self._about(e, shown), "lesson": self._show is not None,
                              "more": self._show is None or len(self._show) > 0,
                              "edited": e != self._initial or bool(self.form.host.waiting),
                              "loaded": self.loaded, "answered": self._answered}

    def _axes(self, e: Experiment, shown: dict[str, dict[str, Any]]) -> list[str]:
        if e.task.at_sites:   # every run needs their approval, and spends their budgets
            return []
        keys = [key for row in self.cells for key in row if key in AXES]
        return [key for key in keys if AXES[key] in keys and shown[AXES[key]]["path"]]

    def report(self, problem: str) -> None:
        """Show a problem with the current settings."""
        self._tell("error", problem)
        self.draw()

    def _about(self, e: Experiment, shown: dict[str, dict[str, Any]]) -> str:
        """Why the entry that was chosen last cannot matter here, or else what it does."""
        if not self.loaded or (key := self.choices.last) not in self.featured:
            return ""
        from ..form.featured import plain_line, why_idle

        return why_idle(key, shown[key]["value"], e) or plain_line(key, shown[key]["value"])

    def _chips(self, e: Experiment) -> list[tuple[str, str, bool]]:
        """The path and text of each value that the first screen has no control for, and whether it can be reset."""
        if not self.loaded or self._show is not None:
            return []
        from ..form.setting_chips import chips

        found = [(chip.path, chip.text, not self._is_fixed(chip.path)) for chip in chips(e)]
        places, device = {value: text for text, value in short_options()}, self.devices.value
        if device != "auto" or "cuda:0" in places:
            found.append(("device", places.get(device, device), device != "auto"))
        return found

    def _controls(self, e: Experiment) -> dict[str, dict[str, Any]]:
        clients, device = self.preview and len(self.preview.sizes), self.devices.value
        shown = controls(e, clients or None)
        if self.preview:
            shown["parameter"] = parameter_control(e.partition, groups=len(self.preview.group_names))
        places = {value: text for text, value in short_options()}
        shown["device"] = Control("menu", device, "device", places.get(device, device))
        if self._show is not None:
            own = lesson_controls(e, self._show, shown)
            self.cells = [[key for key, control in own.items() if control.path and not self._is_fixed(control.path)]]
            shown |= own
        waiting = {}
        if self.loaded:
            from ..form.method import about

            self.choices.clients, waiting = clients or None, self.choices.waiting()
            shown["method"] = shown["method"]._replace(help=about(shown["method"].value))
            for key in ("aggregate", "fairness", "privatise", "attack", "encode"):
                if source := about_part(key, shown[key]):
                    general = f"{translate(CONTROLS[key][0])}: {self.help[key]}"
                    shown[key] = shown[key]._replace(help=f"{source}\n\n{general}")
        return {key: control._asdict() | {"label": control.label or translate(CONTROLS[key][0])}
                | ({"path": ""} if self._is_fixed(control.path) else {})
                | ({"value": waiting[key], "waits": True} if key in waiting else {}) for key, control in shown.items()}

    def _is_fixed(self, path: str) -> bool:
        return any(f"{path}.".startswith(f"{fixed}.") for fixed in self.form.host.fixed)

    def _notice(self, e: Experiment) -> dict[str, Any]:
        about, kind, text, self._actions = self._message
        more: dict[str, str] = {}
        if about is not e:
            kind, text, self._actions = "", "", []
        if kind != "error" and self.shows_conflict and (conflict := self.choices.conflict()):
            kind, text, more = "conflict", conflict.text, {"reason": conflict.reason, "key": conflict.path}
            self._actions = [(label, partial(self._resolve, new)) for label, new in conflict.ways_out]
            if self.choices.can_cancel:
                self._actions.append((translate("Cancel"), partial(self.choices.cancel, conflict.path)))
        elif kind != "error" and self.cannot_branch:
            kind, text, self._actions = "note", self.cannot_branch, [(translate("Start a new run"), self._restart)]
        # A method that does not fit these settings can still be seen on its own.
        blocked = kind == "error" or kind == "conflict" and more["key"] != "method"
        self._offer = None if blocked or self.cannot_branch else self.demonstration()
        if "reason" in more:
            more["reason"] = capitalised(in_menu_words(more["reason"], e))
        text = text and capitalised(in_menu_words(text, e))
        return {"kind": kind, "text": text, "actions": [label for label, _ in self._actions], **more,
                "offer": self._offer[0] if self._offer else ""}

    def _restart(self) -> None:
        self._handling = False   # no choice is under way, so Start may check the settings
        self._start()

    def demonstration(self, key: str = "") -> Action | None:
        """The button that shows where a menu's entry matters, by default the last choice: its scenario or recipe."""
        e, demonstrate = self.form.experiment, self._demonstrate
        if not (self.loaded and demonstrate) or self.form.host.locked or self.form.host.fixed:
            return None
        from ...experiments.scenarios import scenario_of
        from ..form.featured import recipe_for, subject

        shown = controls(e, None)
        shown["method"] = shown["method"]._replace(value=self.choices.waiting().get("method", shown["method"].value))
        entry = entry_of(key, shown[key].value) if key else subject(shown, self.choices.last)
        if entry and scenario_of(entry):
            with suppress(BadInput):   # a user's scenario may be invalid, which the click reports
                if demonstration(entry).experiment == e:
                    return None
            return translate("Show me where this matters"), lambda: self._replace(demonstrate, demonstration(entry))
        if entry and (recipe := recipe_for(entry, e)):
            return (translate("Open the recipe {name}", name=translate_label(recipe.label)),
                    partial(self._replace, self.form.show, recipe.experiment))
        return None

    def _replace(self, load: Callable[[Any], None], new: Experiment | QuickStart) -> None:
        before = self.form.experiment
        load(new)
        self.replaced(before)

    def replaced(self, before: Experiment) -> None:
        """Offer to restore the settings that have just been replaced."""
        self._tell("note", translate("All settings were replaced."), self._undo(before))
        self.draw()

    def _undo(self, before: Experiment) -> Action:
        return translate("Undo"), partial(self.choices.take, before)

    def _tell(self, kind: str, text: str, *actions: Action) -> None:
        self._message = self.form.experiment, kind if text else "", text, [*actions] if text else []

    def handle(self, message: object) -> None:
        """Carry out a message of the page, and report the result there."""
        if not isinstance(message, dict):
            return
        with self.form.host.mutex, speaking(self._language):
            self._handling, self._answered = True, str(message.get("id", self._answered))
            try:
                self._handle(message)
            except Exception as error:   # noqa: BLE001   in a handler nobody would see it
                self._tell("error", str(error) if isinstance(error, BadInput) else f"{type(error).__name__}: {error}")
            finally:
                self._handling = False
            self.draw()

    def _handle(self, message: dict[str, Any]) -> None:
        op, key = message.get("op"), message.get("key")
        if not self.loaded:
            self.loaded = True
            WATCHERS.add(self)
            self.refresh()
        if self.form.host.locked:
            return
        if op == "visit" and isinstance(key, str):
            self._mark(key)
        elif op == "set" and any(key in row for row in self.cells) and self.state["controls"][key]["path"]:
            self._set(str(key), message.get("value"))
        elif op == "restore":
            before, self.choices.last = self.form.experiment, ""
            self.form.before = {}
            self.choices.take(self._initial)
            self._tell("note", translate("The settings were reset."), self._undo(before))
        elif op == "role" and message.get("role") in client_roles.ROLES and self._show is None:
            self._set_role(message.get("client"), message["role"])
        elif op == "edit" and isinstance(key, str) and not self.focus(key):
            self._reveal(key)
        elif op == "reset" and any(path == key and removable for path, _, removable in self.state["chips"]):
            self._reset(str(key))
        elif op == "act":
            for label, action in filter(None, (*self._actions, self._offer)):
                if label == message.get("label"):   # a click on a button that has since gone does nothing
                    self._tell("", "")
                    action()
                    break

    def _set_role(self, client: Any, role: str) -> None:
        if self.preview is None or client not in range(clients := len(self.preview.sizes)):
            return
        self._tell("", "")
        changes = client_roles.with_role(self.form.experiment, clients, client, role, self._attack)
        if problem := self.form.submit(changes):
            raise BadInput(problem)
        self.choices.follow("malicious" if "attack" in changes else "participation")
        self._report("", self.form.experiment, None)

    def _reset(self, path: str) -> None:
        from ..form.setting_chips import without

        if path == "device":
            self.devices.value = "auto"
            return
        before, text = self.form.experiment, next(text for at, text, _ in self.state["chips"] if at == path)
        self.form.show(without(before, path).changed(**self.form.host.fixed))
        self._tell("note", translate("Removed: {setting}.", setting=text), self._undo(before))

    def _set(self, key: str, value: Any) -> None:
        before = self.form.experiment
        self._tell("", "")
        if key == "device":
            self.devices.value = value
            if self.devices.clustered:
                self._reveal("device")
            return
        if key not in CONTROLS:   # a further setting of a lesson
            if problem := self.form.submit({key: value_of(before, key, value)}):
                raise BadInput(problem)
            self.choices.follow("")
            self._report("", before, None)
            return
        from ..form.verdict import lacks_data

        also, e = self.choices.set(key, value), self.form.experiment
        needs_download = key == "task" and e.task == before.task and value != e.task.name and not self.form.problem
        if (needs_download or key in ("task", "method") and lacks_data(e)) and self.form.upload is None:
            self._reveal("task")
        conflict = self.choices.conflict()
        if conflict and not conflict.ways_out and not self.choices.conflicting and self.choices.can_cancel:
            self.choices.cancel(key)   # nothing would make it run, as with more clients than any dataset has samples
            raise BadInput(conflict.reason)
        self._report(also, before, None if key == "method" else self._more_clients(before))

    def _resolve(self, new: Experiment) -> None:
        """Take a way out of a conflict."""
        before = self.form.experiment
        self.choices.take(new)
        if advice := self._more_clients(before):
            self._report("", before, advice)

    def _more_clients(self, before: Experiment) -> dict[str, Any] | None:
        """The change that gives a newly chosen mechanism enough clients, if it has too few."""
        if type(before.privatise) is type(self.form.experiment.privatise):
            return None
        advice = self.form.host.advice("privatise")
        return advice[1] if advice else None

    def _report(self, also: str, before: Experiment, advice: dict[str, Any] | None) -> None:
        """Say what else a choice changed, the advice with its reason, and the first warning of the parts."""
        sentences, actions = [also], [self._undo(before)] if also or advice else []
        if advice:
            sentences.append(translate("With so few clients, the noise dominates the updates."))
            actions.append((translate("Use {n:,} clients", n=advice["partition.clients"]), partial(self._fix, advice)))
        for warning in self.choices.checks.verdict.warnings[:1]:
            sentences.append(translate("Note: {text}.", text=warning))
            if warning.changes:
                actions.append((translate("Apply the fix"), partial(self._fix, warning.changes[0])))
        self._tell("note", " ".join(filter(None, sentences)), *actions)

    def _fix(self, changes: dict[str, Any]) -> None:
        if problem := self.form.submit(changes):
            raise BadInput(problem)
        self.choices.follow(self.choices.last)

    def _mark(self, key: str) -> None:
        """Check the next few entries of a menu, the featured ones first, and note why they cannot run."""
        if key not in self.featured:
            return
        values = [*dict.fromkeys([*self.featured[key], *(value for value, *_ in self.menus[key])])]
        left = self.unmarked.get(key, values)
        notes = {value: note for value in left[:MARKS_PER_VISIT] if (note := self.choices.obstacle(key, value))}
        with self.hold_sync():
            self.notes = self.notes | {key: self.notes.get(key, {}) | notes}
            self.unmarked = self.unmarked | {key: left[MARKS_PER_VISIT:]}


def _summary(preview: Preview) -> str:
    least, most = int(preview.sizes.min()), int(preview.sizes.max())
    if preview.by_columns:
        return translate("different columns of the same {n:,} samples · labels at the server", n=most)
    sizes = (translate("{least:,} to {most:,} samples per client", least=least, most=most) if least < most else
             translate("{n:,} samples per client", n=most))
    return " · ".join(filter(None, (sizes, preview.note)))
