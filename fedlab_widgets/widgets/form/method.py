"""The menu of methods."""

from __future__ import annotations

import html
from collections.abc import Callable
from typing import Any

import ipywidgets as w

from ...compat.moved_recipes import MOVED
from ...core.language import translate_label
from ...core.spec.auto import AUTO, as_written
from ...core.spec.part import catalogue
from ...experiments.editing import replace
from ...experiments.experiment import Experiment, Unchecked
from ...experiments.labels import method_description, method_group_label, method_label
from ...experiments.methods.algorithm import as_method
from ...experiments.methods.named import FedAvg
from ...experiments.methods.recipes import defining, is_adapter_recipe, is_method, recipe_changes, without_recipe
from ...experiments.methods.swap import METHOD, separate
from ...experiments.paths import differences, has_path, value_at
from ...experiments.recipes import BOOK, GROUPS
from ...experiments.supplied import supplied_in
from ..kit import field_texts
from ..kit.controls import Kind
from ..kit.menu import Menu
from .fields import Field, begun
from .form_state import TRAINING, USUAL, FormState
from .menu_groups import grouped
from .quick_starts import STARTS
from .user_code import OWN

QUICK = {quick.experiment.name: quick.title for quick in STARTS}
Brought = dict[str, tuple[Any, Any]]   # by path: the value that a recipe set in the setting, and the one before
# What recipes have from a standard setting. A menu does not bring these, so their defaults are no difference.
STANDARD = ("schedule.sampler", "attack", "local.steps", "local.epochs")


def choose(host: FormState, name: str, brought: Brought | None) -> Brought:
    """Swap the form's method, and return what its recipe has set in the setting, as DP-FedAvg sets the privacy.

    What the former choice `brought` is taken back, where it still stands. A method that does not fit waits in the form.
    """
    setting, brought = separate(host.experiment)[1], brought or {}
    back = {path: before for path, (value, before) in (brought or _loaded(host.experiment)).items()
            if has_path(setting, path) and value_at(setting, path) == value}
    if "privatise" in brought and "privatise" not in back:   # the user has edited it, and it needs its mean
        back = {}
    if is_adapter_recipe(now_chosen := host.experiment.name) and "of" in dict(setting.net):
        back["net"] = without_recipe(host.experiment, now_chosen).get("net", setting.net)   # its model may be new
    bare = replace(setting, back, Unchecked)
    changes = {slot: as_written(bare)[slot] for slot, part in bare if part != getattr(setting, slot)}
    if name.startswith(OWN):
        changes[METHOD] = as_method(FedAvg(local=begun("local", name.removeprefix(OWN))).local)
    else:
        changes |= recipe_changes(bare, name)
    if supplied_in(bare.net) and not supplied_in(changes.get("net", bare.net)):
        del changes["net"]   # the user's model is never discarded; a method that needs another one waits
    if host.submit_all(changes, METHOD):
        return brought
    now, paths = separate(host.experiment)[1], [*defining(name)] if is_method(name) else []
    paths += ["local"] if "local.lr_decay" in changes else []   # the decay of centralised training
    paths += ["local.epochs"] if "local.steps" in paths else []
    return {path: (value_at(now, path), AUTO if path in bare.automatic else value_at(bare, path)) for path in paths}


def _loaded(e: Experiment) -> Brought:
    """What the method of a scenario or recipe has set, as FedSGD sets one step. Privacy is never dropped unasked."""
    if not is_method(e.name) or BOOK[e.name].experiment.is_private:
        return {}
    recipe = separate(BOOK[e.name].experiment)[1]
    return {path: (value_at(recipe, path), default)
            for path, default in without_recipe(e, e.name).items() if path != "encode"}


def called(e: Experiment, path: str) -> str:
    """What the form calls a field: "aggregator", "local training: step size"."""
    slot, *inner = path.split(".")
    owner = value_at(e, path.rpartition(".")[0]) if inner else e
    last = [field_texts.label(type(owner), inner[-1])] if inner else []
    return ": ".join([field_texts.label(Experiment, slot), *last])


def about(name: str) -> str:
    """What a method does, its paper, and where the recipe departs from that."""
    if name in QUICK:
        return f"The example “{QUICK[name]}”. Choosing a method keeps its setting."
    if name.startswith(OWN) and (cls := catalogue("local").get(name.removeprefix(OWN))):
        return cls.summary()
    if name not in BOOK:
        return "A method of your own."
    paper = BOOK[name].paper.rstrip(".")
    return " ".join(filter(None, (method_description(name), paper and f"Source: {paper}.", BOOK[name].differences)))


class Method(Field):
    """The recipes as a menu; beneath it what the chosen one is for, and what was changed since."""

    def __init__(self, host: FormState, chosen: Callable[[str], None]):
        self.chosen = chosen
        super().__init__(host, "method", "method", field_texts.explain("method"), Kind(Menu, str, str))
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
                 if not (name in MOVED and p in STANDARD and now == value_at(USUAL, p))]
        return f"Differs from the recipe in: {', '.join(dict.fromkeys(apart))}." if apart else ""

    def refresh(self) -> None:
        with self.host.silence():
            self.show(self.host.experiment.name)

    def _typed(self, change: Any) -> None:
        if not self.host.quiet and change.new in BOOK:
            self.chosen(change.new)
