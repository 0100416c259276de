"""The menu of methods."""

from __future__ import annotations

import html

import ipywidgets as w

from ...core.language import translate_label
from ...experiments.experiment import Experiment
from ...experiments.labels import method_group_label, method_label
from ...experiments.paths import differences, owner_at, value_at
from ...experiments.recipes import BOOK, GROUPS
from ..kit import field_texts
from ..kit.controls import Kind
from ..kit.glossary import GLOSSARY
from ..kit.menu import Menu
from ..state.settings.menu_entries import about
from ..state.settings.menu_groups import grouped
from ..state.settings.trial import TRAINING, USUAL
from .fields import Field
from .form_state import FormState

# What recipes have from a standard setting. A menu does not bring these, so their defaults are no difference.
STANDARD = ("schedule.sampler", "attack", "local.steps", "local.epochs")


def called(e: Experiment, path: str) -> str:
    """What the form calls a field: "aggregator", "local training: step size"."""
    slot, *inner = path.split(".")
    last = [field_texts.label(type(owner_at(e, path)[0]), inner[-1])] if inner else []
    return ": ".join([field_texts.label(Experiment, slot), *last])


class Method(Field):
    """The recipes as a menu; beneath it what the chosen one is for, and what was changed since."""

    def __init__(self, host: FormState):
        super().__init__(host, "method", "method", GLOSSARY["method"], Kind(Menu, str, str))
        self.says = w.HTML(layout=host.wide).add_class("fl-says")
        self.box = w.VBox((self.row, self.says), layout=host.wide)

    def show(self, value: str) -> None:
        names, groups = grouped(GROUPS, BOOK, lambda name: BOOK[name].tag, method_group_label)
        names += [] if value in BOOK else [value]
        self.control.offer([(translate_label(method_label(name)), name) for name in names], value, groups)
        super().show(value)
        self.says.value = html.escape(f"{about(value)} {self._apart(value)}".strip())

    def _apart(self, name: str) -> str:
        """What is not as the recipe has it, so that the name promises nothing that is not there."""
        if name not in BOOK:
            return ""
        e, book = self.host.experiment, BOOK[name].experiment
        apart = [called(e, p) for slot in (*TRAINING, "attack")
                 for p, now in differences(getattr(book, slot), getattr(e, slot), slot)
                 if not (BOOK[name].problem and p in STANDARD and now == value_at(USUAL, p))]
        return f"Differs from the recipe in: {', '.join(dict.fromkeys(apart))}." if apart else ""

    def refresh(self) -> None:
        with self.host.silence():
            self.show(self.host.experiment.name)

    def _typed(self, name: str) -> None:
        if name in BOOK:
            self.host.settings.choose_method(name)
