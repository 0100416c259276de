"""One field of a spec -> one control, generated from the schema: nothing here knows a part by name.

A node has a dotted `path`, a `box` to show, `show(value)`, `mark()` for what is wrong, and knows the `host` (the form),
to whom every change goes: `host.submit(path, value)`.
"""

from __future__ import annotations

import html
import typing
from collections.abc import Iterator
from functools import partial
from typing import Any

import ipywidgets as w
from pydantic import BaseModel

from ...core.language import translate
from ...core.spec.auto import auto_fields, auto_names, written_default
from ...core.spec.part import Part, Spec, catalogue
from ...core.user_code.user_function import UserFunction
from ...experiments.changes import OPTIMISER
from ...experiments.labels import capitalised, part_description
from ...experiments.paths import owner_at, value_at
from ...experiments.supplied import hidden_fields
from ..kit import field_texts
from ..kit.closing import close_all
from ..kit.controls import Kind, Slider, kind_of
from ..kit.explain import explained
from ..kit.field_types import NOTHING, Scale, begun, members, scale_of, start
from ..kit.menu import Mark, Menu
from ..state.settings.advice import more_clients
from ..state.settings.menu_entries import choices
from ..state.settings.menu_words import in_menu_words
from ..state.settings.user_code import menu_key
from .auto_values import auto_checkbox
from .form_state import FormState
from .menu_choices import choice_marks, plain, refusals, status, told


class Node:
    """What all nodes of the form have in common: children are asked the same."""

    path: str
    box: w.Box

    def inner(self) -> list[Node]:
        return []

    def leaves(self) -> Iterator[Field]:
        """The fields beneath, each with one control."""
        for node in self.inner():
            yield from node.leaves()

    def pick(self, spec: Spec) -> Any:
        """What this node shows of the spec that it belongs to."""
        return value_at(spec, self.path.rpartition(".")[2])

    def show(self, value: Any) -> None:
        """Set the controls from a value."""

    def mark(self, problems: dict[str, str]) -> None:
        """Say beside each field what is wrong with it: sentences by path."""
        for node in self.inner():
            node.mark(problems)

    def refresh(self) -> None:
        """Read the catalogue again."""
        for node in self.inner():
            node.refresh()

    def lock(self, locked: bool) -> None:
        for node in self.inner():
            node.lock(locked)


class Field(Node):
    """One control, whose label explains itself. What is wrong stands beneath it, and so may nodes of its own."""

    def __init__(self, host, path: str, name: str, word: field_texts.Word, kind: Kind, scale: Scale | None = None,
                 accepts_auto: bool = False):
        self.host, self.path, self.kind, self.word, self.scale = host, path, kind, word, scale
        self.control = explained(kind.make(description=name, style=host.style, layout=host.wide), word)
        host.on_edit(self.control, self._typed)
        self.slider = self._slider(name) if scale else None
        self.auto = auto_checkbox(host, path, name) if accepts_auto else None
        self.wrong = self.advice = None
        self.box = self.row = w.Box(layout=host.wide).add_class("fl-field")
        self._arrange()

    def leaves(self):
        yield self
        yield from super().leaves()

    def show(self, value):
        if self.path not in self.host.waiting:   # what was typed stays until it is right
            self.control.value = self.kind.write(value)
        if self.slider:
            self.slider.follow(self.scale, value)
        if self.auto:
            owner, name = owner_at(self.host.experiment, self.path)
            self.auto.value = name in auto_names(owner) and self.path not in self.host.waiting

    def mark(self, problems):
        super().mark(problems)
        text = in_menu_words(problems.get(self.path, ""), self.host.experiment)
        (self.row.add_class if text else self.row.remove_class)("fl-bad")
        held = self.wrong.value if self.wrong else ""
        said = f'<div role="alert">{html.escape(text)}</div>' if text else ""
        if said == held:
            return
        self.wrong = w.HTML(said, layout=self.host.wide).add_class("fl-wrong") if text else None
        self._arrange()

    def lock(self, locked):
        super().lock(locked)
        for control in filter(None, (self.control, self.slider, self.auto)):
            control.disabled = locked

    def _typed(self, value) -> None:
        self.host.submit(self.path, self.kind.read(value))

    def _slider(self, name: str) -> Slider:
        slider = Slider(label=name + ", slider", layout=self.host.wide).add_class("fl-slider")
        self.host.on_edit(slider, lambda at: self.host.submit(self.path, self.scale.number(at)), "position")
        return slider

    def _fold(self, *beneath: w.Widget) -> None:
        """The row on top, the rest under it."""
        self.box = w.VBox((self.row, *beneath), layout=self.host.wide).add_class("fl-slot")

    def _arrange(self) -> None:
        old = self.row.children
        self.row.children = tuple(filter(None, (self.control, self.auto, self.slider, self.wrong, self.advice)))
        if gone := [widget for widget in old if widget not in self.row.children]:
            close_all(gone, keep=self.host)


class Body(Node):
    """The fields of the spec at a path; made anew when another part stands there."""

    def __init__(self, host, path: str, skip: tuple[str, ...] = (), empty: str = ""):
        self.host, self.path, self.skip, self.empty = host, path, skip, empty
        self.cls, self.keywords, self.nodes = None, None, []
        self.box = w.VBox(layout=host.wide).add_class("fl-nest")

    def inner(self):
        return self.nodes

    def show(self, value):
        cls = type(value) if isinstance(value, Spec) else None
        keywords = value.keyword_fields if isinstance(value, UserFunction) else None
        if (cls, keywords) != (self.cls, self.keywords):
            self._build(cls, keywords)
        for node in self.nodes:
            node.show(node.pick(value))
        if self.nodes:
            self.box.children = boxes_of(self.host, self.nodes)

    def _build(self, cls, keywords) -> None:
        old, self.cls, self.keywords = self.nodes, cls, keywords
        self.nodes = [] if cls is None else nodes_of(self.host, self.path, cls, (*self.skip, *hidden_fields(cls)))
        if keywords:
            self.nodes += nodes_of(self.host, self.path, keywords)
        for node in self.nodes:
            node.lock(self.host.locked)
        said = [w.HTML(html.escape(self.empty), layout=self.host.wide)] if self.empty and not self.nodes else []
        self.box.children = (*said, *(node.box for node in self.nodes))
        close_all(old, keep=self.host)


class SlotField(Field):
    """A menu of a slot's parts. Beneath it stand what the chosen one does, and why others cannot be chosen now.

    To know that, every choice is tried: when somebody comes to the menu, and not with every change of the experiment.
    """

    control: Menu

    def __init__(self, host: FormState, path: str, name: str, word: field_texts.Word, base: type[Part], kind: Kind):
        self.base = base
        self.marks: dict[str, Mark] | None = None   # None until the choices were tried on the experiment as it stands
        self.told = ""                              # what the chosen part does, as HTML
        super().__init__(host, path, name, word, kind)
        self.says = w.HTML(layout=host.wide).add_class("fl-says")
        self.control.on_visit(self._visited)

    def refresh(self) -> None:
        self._offer(self.control.value)
        super().refresh()

    def _offer(self, chosen: str) -> None:
        """Put the parts that the catalogue has now into the menu, and select the one with this key."""
        raise NotImplementedError

    def _checked(self) -> dict[str, Mark]:
        """The marks of the choices that the experiment would not take as it stands, by name."""
        raise NotImplementedError

    def tell(self, told: str) -> None:
        """Say what the chosen part does, and the reasons of which are known."""
        self.told = told
        self.control.mark(self.marks)
        self.says.value = told + refusals(self.path, self.marks or {}, self.host.experiment)

    def _visited(self, focused: bool) -> None:
        """Mark what cannot be chosen; the reasons come with the focus, or the page would jump as a pointer passes."""
        with self.host.mutex:
            if self.marks is None:
                self.marks = self._checked()
            if focused:
                self.tell(self.told)
            else:
                self.control.mark(self.marks)


class PartField(SlotField):
    """A slot: a menu of its catalogue, one line on the chosen part, and its fields folded beneath (unless bare)."""

    def __init__(self, host: FormState, path: str, name: str, word: field_texts.Word, base: type[Part], empty: bool,
                 bare: bool = False):
        # DP-SGD stands in another slot, so "None" would mislead.
        none = capitalised(translate("no client-level mechanism")) if path == "privatise" else field_texts.title(None)
        self.none, self.offered = [(none, NOTHING)] * empty, None
        self.also: tuple[Any, str] = None, ""   # the part that was chosen, and what was set besides
        super().__init__(host, path, name, word, base,
                         Kind(Menu, self._choice, lambda v: menu_key(v) if v else NOTHING))
        self.body = None if bare else Body(host, path)
        self._fold(self.says, *(() if bare else (self.body.box,)))

    def inner(self) -> list[Node]:
        return [self.body] if self.body else []

    def _choice(self, key: str) -> Any:
        if key == NOTHING:
            return None
        return self.host.settings.supplied(self.base.slot).get(key) or begun(self.base.slot, key)

    def show(self, value: Part | None) -> None:
        waits, name = self.path in self.host.waiting, self.kind.write(value)
        if not waits and not name == self.offered == self.control.value:   # some parts are offered only while in use
            self.offered = name
            self._offer(name)
        super().show(value)
        self.marks = None
        self.tell((told(type(value)) if value and not waits else "") + self._also(value))
        self._advise()
        if self.body:
            self.body.show(value)

    def _typed(self, key: str) -> None:
        choice = self.kind.read(key)
        self.also = None, ""
        kept = self._kept(choice) if isinstance(choice, dict) else None
        note = ""
        if kept is None or self.host.submit_all({self.path: kept}, self.path, waits=False):
            note = self.host.choose({self.path: choice}, self.path)
        now = value_at(self.host.experiment, self.path)
        if now and menu_key(now) != key and self.path not in self.host.waiting:
            note = "The method and the privacy stay, and use your choice. Their own menus remove them."
        self.also = self.kind.write(now), note
        self.show(now)

    def _kept(self, chosen: dict[str, Any]) -> dict | None:
        """The choice with what the user has set in the part before and this one has as well: 50 clients stay 50."""
        cls, old = catalogue(self.base.slot).get(chosen["part"]), value_at(self.host.experiment, self.path)
        if cls is None or old is None:
            return None
        theirs = type(old).model_fields
        same = {name: getattr(old, name) for name, field in cls.model_fields.items()
                if name in theirs and theirs[name].annotation == field.annotation
                and name not in auto_names(old) and getattr(old, name) != written_default(type(old), name)}
        return {**chosen, **same} if same else None

    def _also(self, value: Part | None) -> str:
        name, text = self.also
        return status(text) if value and menu_key(value) == name else ""

    def _advise(self) -> None:
        """A button for what would make this choice work better."""
        found = more_clients(self.host.experiment) if self.path == "privatise" else None
        if (found and found[0]) == (self.advice and self.advice.description):
            return
        self.advice = None
        if found:
            self.advice = w.Button(description=found[0], tooltip=found[0], layout=self.host.narrow,
                                   style=self.host.plain).add_class("fl-small")
            self.advice.on_click(lambda _: self.host.submit_all(found[1], self.path))
        self._arrange()

    def _checked(self) -> dict[str, Mark]:
        there = catalogue(self.base.slot) | self.host.settings.supplied(self.base.slot)
        names = [name for _, name in self.control.options if name in there and name != self.control.value]
        return choice_marks(self.host, self.path, {name: self._choice(name) for name in names})

    def _offer(self, chosen: str) -> None:
        """The parts of the slot as they are in the catalogue now, and the one that is chosen."""
        pairs, groups = choices(self.base, self.host.settings.supplied(self.base.slot))
        if chosen and chosen not in dict(pairs).values():   # gone from the catalogue, and in use here all the same
            pairs.append((chosen.rpartition(":")[2].replace("_", " "), chosen))
        with self.host.silence():
            self.control.offer([*self.none, *pairs], chosen, groups)


class PartList(SlotField):
    """Several parts of a slot: each with its fields and a button to remove it, and a menu to add one."""

    def __init__(self, host: FormState, path: str, name: str, word: field_texts.Word, base: type[Part]):
        self.rows: list[tuple[w.Box, Body, w.Button]] = []
        self.value: tuple[Part, ...] = ()
        super().__init__(host, path, name, word, base, Kind(Menu, str, str))
        self._offer(NOTHING)
        self.add = w.Button(description=translate("Add"), tooltip=translate("Add to {list}", list=name),
                            layout=host.narrow, style=host.plain)
        self.add.add_class("fl-small").add_class("fl-add").on_click(lambda _: self._added())
        self.list = w.VBox(layout=host.wide).add_class("fl-nest")
        self._fold(self.says, self.add, self.list)

    def inner(self) -> list[Node]:
        return [body for _, body, _ in self.rows]

    def show(self, value: tuple[Part, ...]) -> None:
        if [type(v) for v in value] != [type(v) for v in self.value]:
            self._build(value)
        self.value = value
        for (_, body, _), part in zip(self.rows, value, strict=True):
            body.show(part)
        self.marks = None
        self._tell_chosen()

    def lock(self, locked: bool) -> None:
        super().lock(locked)
        for button in (self.add, *(remove for *_, remove in self.rows)):
            button.disabled = locked

    def _checked(self) -> dict[str, Mark]:
        names = [name for _, name in self.control.options if name in catalogue(self.base.slot)]
        return choice_marks(self.host, self.path, {name: [*self.value, name] for name in names})

    def _offer(self, chosen: str) -> None:
        pairs, groups = choices(self.base)
        with self.host.silence():
            self.control.offer([(translate("Choose one to add"), NOTHING), *pairs],
                               chosen if chosen in dict(pairs).values() else NOTHING, groups)

    def _tell_chosen(self) -> None:
        """What the part that might be added does."""
        chosen = catalogue(self.base.slot).get(self.control.value)
        self.tell(told(chosen) if chosen else "")

    def _typed(self, name: str) -> None:
        """Choosing changes nothing yet, as arrow keys pass over entries that nobody wants; it says what they do."""
        self._tell_chosen()

    def _added(self) -> None:
        if self.control.value != NOTHING:
            name, self.control.value = self.control.value, NOTHING
            also = self.host.choose({self.path: [*self.value, name]}, self.path)
            self.says.value += status(also)

    def _build(self, value: tuple[Part, ...]) -> None:
        old = self.rows
        self.rows = [self._row(i, part) for i, part in enumerate(value)]
        self.list.children = [row for row, *_ in self.rows]
        close_all(old, keep=self.host)

    def _row(self, i: int, part: Part) -> tuple[w.Box, Body, w.Button]:
        host, name = self.host, field_texts.title(type(part))
        body = Body(host, f"{self.path}.{i}")
        says = w.HTML(f"<b>{html.escape(name)}</b>: {plain(part_description(type(part)))}", layout=host.wide)
        remove = w.Button(description=translate("Remove"), tooltip=translate("Remove {part}", part=name),
                          layout=host.narrow, style=host.plain, disabled=host.locked)
        remove.add_class("fl-small").on_click(lambda _: self._removed(i))
        return w.Box((says, remove, body.box), layout=host.wide).add_class("fl-item"), body, remove

    def _removed(self, i: int) -> None:
        self.host.submit(self.path, [part for j, part in enumerate(self.value) if j != i])


class Either(Field):
    """Fields of which exactly one is given: a radio of their names, and the control of the chosen one."""

    def __init__(self, host, path: str, cls: type[Spec], names: tuple[str, ...]):
        self.prefix, self.names, self.cls, self.last = path, names, cls, {}
        labels, each = [field_texts.label(cls, n) for n in names], [field_texts.of_field(cls, n) for n in names]
        word = field_texts.Word(f"Exactly one of {' or '.join(labels)} is set. {' '.join(e.sentence for e in each)}",
                          each[-1].example, each[-1].lesson)
        pairs = list(zip(labels, names, strict=True))
        super().__init__(host, f"{path}.{'|'.join(names)}", " / ".join(labels), word,
                         Kind(partial(w.RadioButtons, options=pairs), str, str))
        self.nodes = {n: _alternative(host, path, cls, n) for n in names}
        self._fold()

    def inner(self):
        return list(self.nodes.values())

    def pick(self, spec):
        return spec

    def show(self, value):
        given = next(n for n in self.names if getattr(value, n) is not None)
        super().show(given)
        self.last[given] = getattr(value, given)
        self.nodes[given].show(self.last[given])
        self.box.children = (self.row, self.nodes[given].box)

    def _typed(self, name: str) -> None:
        value = self.last[name] if name in self.last else start(self.cls, name)
        self.host.submit(f"{self.prefix}.{name}", value, self.path)


def boxes_of(host, nodes: list[Node]) -> list[w.Box]:
    """The boxes of the nodes, without those of fields that have no effect now."""
    hidden = host.hidden
    return [node.box for node in nodes if node.path.replace(f".{OPTIMISER}", "") not in hidden]


def _alternative(host, path, cls, name) -> Field:
    """The control of an alternative: it is shown only while it is set, so it need not be able to be empty."""
    annotation = cls.model_fields[name].annotation
    some = [k for k in members(annotation) if k is not type(None)]
    kind = kind_of(some[0] if len(some) == 1 else annotation)
    return Field(host, f"{path}.{name}", field_texts.label(cls, name), field_texts.of_field(cls, name), kind,
                 accepts_auto=name in auto_fields(cls))


def nodes_of(host, path: str, cls: type[BaseModel], skip: tuple[str, ...] = ()) -> list[Node]:
    """A node for every field of a spec; alternatives share one."""
    nodes, done, first = [], set(skip), strength_of(cls) or "epsilon"
    for name in sorted(cls.model_fields, key=lambda name: name != first):
        group = next((names for names in getattr(cls, "alternatives", ()) if name in names), None)
        if name not in done:
            nodes.append(Either(host, path, cls, group) if group else node_of(host, path, cls, name))
        done.update(group or (name,))
    return nodes


def node_of(host, path: str, cls: type[BaseModel], name: str) -> Node:
    """The node of one field, chosen by its type."""
    field, where = cls.model_fields[name], f"{path}.{name}".lstrip(".")
    called, word, kinds = field_texts.label(cls, name), field_texts.of_field(cls, name), members(field.annotation)
    some = [k for k in kinds if k is not type(None)]
    base = some[0] if isinstance(some[0], type) else None
    if base and issubclass(base, Part):
        return PartField(host, where, called, word, base, type(None) in kinds)
    if base and issubclass(base, Spec):
        return Body(host, where, skip=host.placed(where))
    if typing.get_origin(some[0]) is tuple:
        item = members(typing.get_args(some[0])[0])[0]
        if isinstance(item, type) and issubclass(item, Part):
            return PartList(host, where, called, word, item)
    slides = kinds == [float] and (name == strength_of(cls) or where.startswith(host.SLIDERS))
    return Field(host, where, called, word, kind_of(field.annotation), scale_of(field.metadata) if slides else None,
                 accepts_auto=name in auto_fields(cls))


def strength_of(cls: type[BaseModel]) -> str:
    """The field that says how strong a remedy is: its first number that is no count. "" for none, and other parts.

    It keeps its own name: of some a lower number is the stronger remedy.
    """
    numbers = [n for n, f in cls.model_fields.items() if members(f.annotation)[0] is float]
    return numbers[0] if numbers and getattr(cls, "fair_between", "") else ""
