"""The settings that a sweep in the lab can vary, and their values as typed."""

from __future__ import annotations

import difflib
import re
import typing
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from ...core.errors import BadInput
from ...core.spec.part import Part, Spec, built_in_name, catalogue
from ...core.user_code.user_function import UserFunction
from ...core.user_code.user_objects import UserObject, known, runs_user_code
from ...experiments.editing import edit
from ...experiments.experiment import Experiment
from ...experiments.labels import method_label, part_label, path_label, slot_label, value_label
from ...experiments.methods.recipes import is_method, recipe_named
from ...experiments.methods.swap import METHOD
from ...experiments.paths import value_at
from ...experiments.privacy_choice import without_dp_sgd
from ...experiments.recipes import BOOK
from ...experiments.supplied import hidden_fields, is_supplied
from ..form.user_code import current_version
from ..kit.controls import members, parsed, start

COMMON = "Common"
# Listed first, with values to begin with. Parts are given by their catalogue names.
SUGGESTED = {METHOD: "fedavg, fedprox, scaffold", "partition.alpha": "0.1, 1, 10", "partition.clients": "5, 10, 20",
             "aggregate": "mean, median, trimmed_mean", "attack": "none, sign_flip, label_flip",
             "privatise.epsilon": "1, 3, 8", "local.epsilon": "1, 3, 8", "fairness": "none, reweigh, parity_prices",
             "encode": "update, top_k, sign", "local.lr": "0.01, 0.1, 0.5", "local.epochs": "1, 2, 5"}
NO_SETTINGS = ("name", "seed", "evaluate", "probe")


@dataclass(frozen=True)
class Setting:
    """A setting that can be an axis.

    Args:
        choices: Its values by label, if it has a fixed set of them.
        kinds: Otherwise, the types that it admits.
        current: Its value in the experiment.
    """

    path: str
    label: str
    group: str
    choices: dict[str, Any] = field(default_factory=dict)
    kinds: tuple[Any, ...] = ()
    current: Any = None

    @property
    def suggestion(self) -> str:
        """Values to begin with, as they are typed."""
        if self.path in SUGGESTED:
            return ", ".join(self.values(SUGGESTED[self.path]))
        if self.choices:
            return ", ".join(sorted(self.choices, key=lambda name: name != _label(self.current))[:2])
        return " ".join(map(str, self.current)) if isinstance(self.current, tuple) else str(self.current)

    def values(self, text: str) -> dict[str, Any]:
        """Comma-separated values by their names. The items of a list, such as layer widths, are separated by spaces.

        Raises BadInput for an unknown choice, for text where a number is needed, and for no value at all.
        """
        words = [word.strip() for word in re.split("[,;]", text) if word.strip()]
        if not words:
            raise BadInput(f"{self.label} has no values; separate them with commas")
        return dict(map(self._value, words))

    def _value(self, word: str) -> tuple[str, Any]:
        if self.path == METHOD and isinstance(self.choices.get(word, ""), str):
            name = recipe_named(word)
            return method_label(name), name
        if self.choices:
            return self._choice(word)
        if isinstance(self.current, tuple) and float in self.kinds and word.isdecimal():
            return word, (int(word),)   # one client's ID, where a fraction is allowed too
        some = [kind for kind in self.kinds if kind is not type(None)]
        value = parsed(word if str in some else re.sub(r"\s+", ",", word), some, len(some) < len(self.kinds))
        if isinstance(value, str) and str not in some:
            raise BadInput(f"{self.label}: {word!r} is not a number; separate numbers with commas, as in 0.1, 0.5")
        return word, value

    def _choice(self, word: str) -> tuple[str, Any]:
        spellings = {_key(label): label for label in self.choices} | {
            _key(name): label for label, value in self.choices.items() if (name := _catalogue_name(value))}
        if label := word if word in self.choices else spellings.get(_key(word)):
            value = self.choices[label]
            return label, current_version(value) if isinstance(value, UserObject) else value
        near = [spellings[key] for key in difflib.get_close_matches(_key(word), spellings, 1)]
        raise BadInput(f"{self.label}: {word!r} is not a valid choice; "
                       + (f"did you mean {near[0]}?" if near else f"choose from {', '.join(self.choices)}"))


def settings_of(e: Experiment) -> dict[str, Setting]:
    """Every setting of an experiment by path, the common ones first. These include α and ε even if it lacks them."""
    found = {setting.path: setting for setting in _walk(e, e, "")}
    methods = {_label(method_label(name)): name for name in BOOK if is_method(name)}
    own = [*(cls for cls in catalogue("local").values() if not built_in_name(cls)), *known("local")]
    own += [e.local] if runs_user_code(e.local) and not e.local.corrections else []   # with the lab's settings
    found[METHOD] = Setting(METHOD, "Method", COMMON, {_label(each): each for each in own} | methods)
    budget = "local.epsilon" if without_dp_sgd(e.local) else "privatise.epsilon"
    for path in ("partition.alpha", budget):
        found.setdefault(path, Setting(path, path_label(e, path), COMMON, kinds=(float,)))
    return {path: Setting(**vars(found[path]) | {"group": COMMON}) for path in SUGGESTED if path in found} | {
        path: setting for path, setting in found.items() if path not in SUGGESTED}


def prepared(e: Experiment, paths: list[str]) -> Experiment:
    """The experiment with the parts that these axes need: a Dirichlet partition for α, and central DP for ε."""
    if "partition.alpha" in paths and not hasattr(e.partition, "alpha"):
        e = edit(e, {"partition": {"part": "dirichlet", "clients": e.stated_clients or 10}})
    if "privatise.epsilon" in paths and e.privatise is None:
        bounded = {"aggregate.weights": "uniform", "aggregate.denominator": "expected"}
        e = e.changed(privatise="gaussian", **bounded if hasattr(e.aggregate, "denominator") else {})
    return e


def _walk(e: Experiment, owner: Spec, prefix: str) -> Iterator[Setting]:
    keywords = owner.keyword_fields.model_fields if isinstance(owner, UserFunction) else {}
    for name, info in (type(owner).model_fields | keywords).items():
        path, value = prefix + name, value_at(owner, name)
        if path in NO_SETTINGS or name in hidden_fields(type(owner)):
            continue
        kinds, slot = members(info.annotation), path.partition(".")[0]
        group = slot_label(slot) if "." in path or isinstance(value, Part) or _base_of(kinds) else "Run"
        yield Setting(path, path_label(e, path), group, _choices(e, path, kinds), tuple(kinds), value)
        inner = {f"{path}.{i}": item for i, item in enumerate(value)} if isinstance(value, tuple) else {path: value}
        for at, part in inner.items():
            if isinstance(part, Spec):
                yield from _walk(e, part, f"{at}.")


def _choices(e: Experiment, path: str, kinds: list[Any]) -> dict[str, Any]:
    base = _base_of(kinds)
    if base is None:
        fixed = {bool: (True, False), type(None): (None,)}
        options = [typing.get_args(kind) if typing.get_origin(kind) is typing.Literal else fixed.get(kind, ())
                   for kind in kinds]
        return {value_label(option): option for some in options for option in some} if all(options) else {}
    current, several = value_at(e, path), any(typing.get_origin(kind) is tuple for kind in kinds)
    found: dict[str, Any] = {"None": () if several else None} if several or type(None) in kinds else {}
    for cls in catalogue(base.slot).values():
        with suppress(StopIteration):   # a required field for which there is no value to begin with
            if issubclass(cls, base) and not is_supplied(cls):
                found[_label(cls)] = _fresh(cls, current)
    found |= {_label(part): part for part in known(base.slot)}
    return found | {_label(current): current}   # the lab's own choice keeps its settings


def _label(value: Any) -> str:
    """A choice's label without commas, which separate the choices."""
    if isinstance(value, tuple) and value:
        return " + ".join(map(_label, value))
    return (part_label(value) if isinstance(value, type) else value_label(value)).replace(",", "").replace(";", "")


def _fresh(cls: type[Part], current: Any) -> dict[str, Any]:
    """A part as a menu would make it. The number of clients and the malicious clients stay as they are."""
    required = {name: start(cls, name) for name, info in cls.model_fields.items() if info.is_required()}
    names = {"partition": ["clients"], "attack": ["liars", "malicious_count"]}.get(cls.slot, ())
    kept = {name: getattr(current, name) for name in names
            if name in cls.model_fields and getattr(current, name, None)}
    return {"part": cls.name, **required, **kept}


def _base_of(kinds: list[Any]) -> type[Part] | None:
    """The base class of the parts that a field holds, alone or in a tuple."""
    for kind in kinds:
        if typing.get_origin(kind) is tuple:
            return _base_of(members(typing.get_args(kind)[0]))
        if isinstance(kind, type) and issubclass(kind, Part):
            return kind
    return None


def _catalogue_name(value: Any) -> str:
    part = value[0] if isinstance(value, tuple) and len(value) == 1 else value
    return part["part"] if isinstance(part, dict) else part.name if isinstance(part, Part) else ""


def _key(text: str) -> str:
    return re.sub(r"[\s_-]+", "", text.lower())
