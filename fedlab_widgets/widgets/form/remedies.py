"""Fairness in the form: first between whom, then the remedies for that, from whatever slot they are."""

from __future__ import annotations

import copy
from collections.abc import Callable
from functools import partial
from typing import Any

import ipywidgets as w

from ...core.language import translate, translate_label
from ...core.spec.part import Part
from ...experiments.experiment import Experiment
from ...experiments.paths import slot_path, value_at
from ...experiments.remedies import remedies, taken_out
from ..kit import field_texts
from ..kit.closing import close_all
from ..kit.controls import Kind
from ..kit.field_types import NOTHING, begun
from ..kit.menu import Mark, Menu
from ..state.settings.menu_entries import offered
from .fields import Body, Field, Node, SlotField
from .form_state import FormState
from .menu_choices import choice_marks, status, told

WHOM = (("None", ""), ("Group fairness", "groups"), ("Client fairness", "clients"))
BETWEEN = field_texts.Word(
    "Group fairness compares groups of people, such as women and men. Client fairness compares the clients.",
    "A hospital is a client; its patients belong to several groups.",
    "Choose a mitigation, press Start, and compare both the gap and the accuracy.")


class Remedies(Node):
    """The question between whom, and a block for each remedy in use."""

    path = "fairness"

    def __init__(self, host: FormState):
        self.host, self.more = host, False   # more: an empty block is wanted beneath the others
        self.brought: dict[str, dict[str, tuple[Any, Any]]] = {}   # remedy -> slot -> (what it set, what was there)
        self.kept: dict[str, dict[str, Any]] = {}   # between whom -> what was set for them before it was taken out
        self.whom = Between(host, self.asked)
        self.blocks = [Remedy(host, self, 0)]
        self.add = w.Button(description=translate("Add a mitigation"),
                            tooltip=translate("Keep this mitigation and add another"),
                            layout=host.narrow, style=host.plain).add_class("fl-small").add_class("fl-add")
        self.add.on_click(lambda _: self._more())
        self.box = w.VBox(layout=host.wide).add_class("fl-slot")

    def inner(self) -> list[Node]:
        return [self.whom, *self.blocks]

    def lock(self, locked: bool) -> None:
        super().lock(locked)
        self.add.disabled = locked

    def show(self, value: Any) -> None:
        there = remedies(self.host.experiment)
        if there or self.whom.answered:
            self.whom.show(next((part.fair_between for part in there.values()), ""))
            if not there:   # taken out elsewhere
                self.kept.clear()
            self.whom.answered = bool(there)
        self.more = self.more and bool(there)
        in_use: list[tuple[str, Part | None]] = [*there.items(), *([("", None)] if self.more or not there else [])]
        while len(self.blocks) < len(in_use):
            self.blocks.append(Remedy(self.host, self, len(self.blocks)))
            self.blocks[-1].lock(self.host.locked)
        self.blocks, gone = self.blocks[:len(in_use)], self.blocks[len(in_use):]
        for block, (path, part) in zip(self.blocks, in_use, strict=True):
            block.place = path
            block.show(part)
        asked = self.whom.control.value != NOTHING
        self.box.children = (self.whom.box, *(block.box for block in self.blocks if asked),
                             *([self.add] if there and not self.more else []))
        if gone:
            close_all(gone, keep=self)

    def asked(self, whom: str) -> None:
        """Make it fairer between these: remedies for others go, what stood in their place comes back, and so do those
        that were set for these before."""
        e, there = self.host.experiment, remedies(self.host.experiment)
        gone = [path for path, part in there.items() if part.fair_between != whom]
        changes, back = self.without(gone), self.kept.get(whom, {}) if len(gone) == len(there) else {}
        if gone:
            self.kept[there[gone[0]].fair_between] = {slot: value_at(e, slot) for slot in changes}
        self.whom.answered = False   # by no remedy, while they change
        if not back or self.host.submit_all({**changes, **back}, self.path, waits=False):
            self.host.submit_all(changes, self.path)
        else:
            for part in remedies(self.host.experiment).values():
                self.brought[part.name] = {slot: (now, changes.get(slot, value_at(e, slot)))
                                           for slot, now in back.items() if not isinstance(now, tuple)}
        with self.host.silence():
            self.whom.answered = bool(remedies(self.host.experiment))
            self.whom.control.value = whom
            self.show(None)

    def without(self, paths: list[str]) -> dict[str, Any]:
        """The changes that take remedies out, with all that came with them."""
        e, changes = self.host.experiment, taken_out(self.host.experiment, paths)
        for path in paths:
            for slot, (now, then) in self.brought.get(value_at(e, path).name, {}).items():
                if slot == path or getattr(e, slot) == now:
                    changes[slot] = then
        return changes

    def choose(self, block: Remedy, name: str) -> str:
        """Put a remedy in the place of a block's; what was set besides."""
        e, cls = self.host.experiment, offered()[name]
        old = self.without([block.place]) if block.place else {}
        at, value = slot_path(cls.slot), begun(cls.slot, name)
        changes = {**old, at: self.beside(block, at, value)}
        also = self.host.choose(changes, block.path)
        if block.path not in self.host.waiting:
            self.more, now = False, self.host.experiment
            self.brought[name] = {slot: (getattr(now, slot), then) for slot in Experiment.model_fields
                                  if (then := old.get(slot, getattr(e, slot))) != getattr(now, slot)
                                  and not isinstance(then, tuple)}
        return also

    def beside(self, block: Remedy, at: str, value: Any) -> Any:
        """A part as it would stand at a path: alone, or in a list, where that of the block was or at the end."""
        held = value_at(self.host.experiment, at)
        if not isinstance(held, tuple):
            return value
        place, _, number = block.place.rpartition(".")
        i = int(number) if place == at else len(held)
        return [*held[:i], value, *held[i + 1:]]

    def _more(self) -> None:
        self.more = True
        with self.host.silence():
            self.show(None)


class Between(Field):
    """Between whom the model is to be fairer."""

    def __init__(self, host: FormState, asked: Callable[[str], None]):
        self.asked, self.answered = asked, False   # answered: by a remedy in use, not by a click alone
        options = [(translate_label(label), whom) for label, whom in WHOM]
        super().__init__(host, "fairness|between", translate("Fairness goal"), BETWEEN,
                         Kind(partial(w.RadioButtons, options=options), str, str))

    def _typed(self, whom: str) -> None:
        self.asked(whom)


class Remedy(SlotField):
    """A menu of the remedies for those who were named, and beneath it the strength and other fields of the chosen."""

    def __init__(self, host: FormState, owner: Remedies, number: int):
        self.owner, self.place = owner, ""   # place: where in the experiment the chosen one stands
        self.body: Body | None = None
        super().__init__(host, f"fairness|{number}" if number else "fairness", translate("Mitigation"),
                         field_texts.of_field(Experiment, "fairness"), Part,
                         Kind(Menu, str, lambda part: part.name if part else NOTHING))
        self.inside = w.VBox(layout=host.wide)
        self._fold(self.says, self.inside)

    def inner(self) -> list[Node]:
        return [self.body] if self.body else []

    def show(self, value: Part | None) -> None:
        self._offer(self.control.value if self.path in self.host.waiting else self.kind.write(value))
        super().show(value)
        self.marks = None
        self.tell(told(type(value)) if value and self.path not in self.host.waiting else "")
        if (self.body and self.body.path) != (self.place or None):
            if self.body:
                close_all(self.body, keep=self.host)
            self.body = Body(self.host, self.place) if value else None
            self.inside.children = [self.body.box] if self.body else []
        if self.body:
            self.body.show(value)

    def _typed(self, name: str) -> None:
        if name != NOTHING:
            also = self.owner.choose(self, name)
            self.says.value += status(also)
        else:
            whom = self.owner.whom.control.value
            self.host.submit_all(self.owner.without([self.place] if self.place else []), self.path)
            if not remedies(self.host.experiment):
                self.owner.asked(whom)   # the question stays answered: another is about to be chosen

    def _offer(self, chosen: str) -> None:
        whom, in_use = self.owner.whom.control.value, remedies(self.host.experiment).get(self.place)
        names = [name for name, cls in offered().items()
                 if whom in (NOTHING, cls.fair_between) or in_use and name == in_use.name]
        first = (field_texts.title(None) if in_use else translate("Choose one"), NOTHING)
        with self.host.silence():
            self.control.offer([first, *((field_texts.title(offered()[name]), name) for name in names)],
                               chosen if chosen in names else NOTHING)

    def _checked(self) -> dict[str, Mark]:
        """What cannot take the place of the remedy that is there: tried on the experiment without it."""
        bare = copy.copy(self.host)
        if self.place:
            bare.settings = self.host.settings.copy()
            bare.settings.submit(self.owner.without([self.place]))
        marks: dict[str, Mark] = {}
        for name in (name for _, name in self.control.options if name not in (NOTHING, self.control.value)):
            at = slot_path(offered()[name].slot)
            held = value_at(bare.experiment, at)
            marks |= choice_marks(bare, at, {name: [*held, name] if isinstance(held, tuple) else name})
        return marks
