"""Chips: every value that the first screen's controls do not show and that differs from the method's default."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import combinations
from typing import Any, NamedTuple

from ....core.errors import BadInput
from ....core.language import translate
from ....core.spec.auto import AUTO, auto_fields, auto_names, with_auto
from ....core.spec.data_fields import shown
from ....core.spec.part import Part, Spec, built_in_name, paths_in
from ....drawing.short_names import elided
from ....experiments import labels
from ....experiments.editing import replace
from ....experiments.experiment import Experiment
from ....experiments.methods.identity import with_method
from ....experiments.paths import clients_path, value_at
from ....experiments.remedies import remedies
from ....experiments.supplied import hidden_fields
from ....parts.aggregate.mean import BOUNDED_MEAN
from ....parts.local.base import Local
from ...kit import field_texts
from .choice_words import field_words, part_words
from .main_controls import parameter_control, privacy_part
from .privacy_questions import answers_of
from .trial import USUAL

WIDTH = 48   # characters; the fields of a part that needs more get chips of their own


class Chip(NamedTuple):
    """A setting's dotted path, and its value in words. The text may hold users' names, and is not escaped."""

    path: str
    text: str


class _Difference(NamedTuple):
    path: str
    text: str
    inline: str             # the text after the name of its part
    reset: dict[str, Any]   # empty if it has no default


def chips(e: Experiment) -> list[Chip]:
    """The chips of an experiment, in the order of its fields.

    >>> chips(Experiment().changed(**{"local.lr": 0.5, "aggregate": "median"}))
    [Chip(path='local.lr', text='Learning rate 0.5')]
    """
    return [Chip(found.path, elided(found.text, 64)) for found in _Comparison(e).differences]


def without(e: Experiment, path: str) -> Experiment:
    """The experiment with one chip's value reset. Parts that require each other go together.

    Raises BadInput if a menu's choice, or a chip that can be removed first, requires the value.
    """
    found = {each.path: each for each in _Comparison(e).differences}
    if path not in found:   # a second click on the same chip
        return e
    if not found[path].reset:
        raise BadInput(translate("“{setting}” has no default. Change it under All settings.", setting=found[path].text))
    if isinstance(alone := _reset(e, found[path]), Experiment):
        return alone
    required = [each for at, each in found.items() if at != path and isinstance(_reset(e, each), str)]
    for others in (some for size in (1, 2, 3) for some in combinations(required, size)):
        if isinstance(together := _reset(e, found[path], *others), Experiment):
            return together
    raise BadInput(translate("“{setting}” is required: {reason}", setting=found[path].text, reason=alone))


def _reset(e: Experiment, *differences: _Difference) -> Experiment | str:
    """The experiment without these differences, or why there is none."""
    try:
        new = replace(e, {path: value for each in differences for path, value in each.reset.items()})
    except BadInput as error:
        return str(error)
    before, after = clients_path(e.partition), clients_path(new.partition)
    if before and after and new.partition != e.partition:
        with suppress(BadInput):   # an inner partition that was reset held the number of clients
            new = new.changed(**{after: value_at(e, before)})
    return new


class _Comparison:
    """Walks an experiment beside its default, and skips what the controls show."""

    def __init__(self, e: Experiment) -> None:
        self.e, private = e, privacy_part(e)[1]
        at = next((path for path, part in paths_in(e) if part is private), "privatise")
        self.menus = {"task", "partition", "aggregate", "privatise", at, *remedies(e)}
        self.numbers = {"name", clients_path(e.partition), parameter_control(e.partition).path, f"{at}.epsilon",
                        f"{at}.noise_multiplier"}
        default = with_method(e.name)
        if not built_in_name(e.local):   # the Method menu shows the user's class instead of the name
            default = USUAL
            self.menus.add("local")
        # The name of the mechanism implies it.
        if e.privatise is None and "secure_aggregation" in (answers_of(e) or ()):
            self.menus.add("encode")
        if e.privatise is not None and e.privatise.central:
            default = default.model_copy(update={"aggregate": USUAL.aggregate.model_copy(update=BOUNDED_MEAN)})
        self.differences = [*self._fields("", e, dict(default))]
        if e.task.has_noisy_counts:   # the form hides the fields of the user's data
            text = labels.capitalised(translate("noisy counts"))
            self.differences.append(_Difference("task.noisy_counts", text, text, {"task.noisy_counts": False}))

    def _fields(self, at: str, spec: Spec, defaults: dict[str, Any]) -> Iterator[_Difference]:
        cls = type(spec)
        for name, value in spec:
            path, default = at + name, defaults.get(name, ...)
            group = next((names for names in cls.alternatives if name in names), ())
            if name in auto_names(spec) and not isinstance(value, Spec):   # there is nothing to reset
                continue
            is_default = value == default and not self._overrides_auto(spec, name)
            if path in self.numbers or name in hidden_fields(cls) or is_default or group and value is None:
                continue
            reset = {at + each: defaults[each] for each in group or (name,) if each in defaults}
            usual = USUAL.evaluate if at == "evaluate." else USUAL.local
            reset |= {at + each: AUTO for each in auto_fields(cls) & auto_names(usual)
                      if reset.get(at + each) == getattr(usual, each)}
            if name not in cls.model_fields:   # a keyword of a user's function
                reset = {at[:-1]: (bare := spec.model_copy())}
                (bare.model_extra or {}).pop(name)
            if isinstance(value, Spec):
                yield from self._part(path, value, default, reset)
            elif isinstance(value, tuple) and any(_holds_parts(each) for each in (value, default)):
                yield from self._list(path, value, default if isinstance(default, tuple) else ())
            elif path not in self.menus:
                value = shown(value, cls, name)
                text = field_words(self.e, path, cls, value, self._label(path, spec, name))
                yield _Difference(path, labels.capitalised(text), field_words(self.e, path, cls, value), reset)

    def _overrides_auto(self, spec: Spec, name: str) -> bool:
        """Whether the optimiser has a chosen learning rate other than the one that "auto" would give it."""
        if name != "lr" or not isinstance(spec, Local) or name not in auto_fields(type(spec)):
            return False
        automatic = with_auto(spec.optimiser_in_force, {name, *auto_names(spec.optimiser_in_force)})
        return name in auto_names(automatic) and automatic._automatic_settings(self.e)[name] != automatic.lr

    def _label(self, path: str, spec: Any, name: str) -> str:
        """A field's label, after that of its part if it would be ambiguous alone."""
        if labels.path_label(self.e, path) == labels.field_label(type(spec), name):
            return field_texts.label(type(spec), name)
        return f"{field_texts.title(spec)}, {field_texts.short_label(type(spec), name)}"

    def _part(self, path: str, part: Any, default: Any, reset: dict[str, Any]) -> Iterator[_Difference]:
        cls = type(part)
        if default is None and path == f"local.{self.e.local.holds_setting}":
            default = USUAL.local   # what an `fl.Method` trains with unless it is given another optimiser
        if cls is type(default):
            yield from self._fields(f"{path}.", part, dict(default))
            return
        defaults = {name: field.get_default(call_default_factory=True) for name, field in cls.model_fields.items()
                    if not field.is_required()}
        if path == "local" and default.corrections:   # they are the method's, whichever optimiser applies them
            defaults["correct"] = default.corrections
        inner = [*self._fields(f"{path}.", part, defaults)]
        if path in self.menus:
            yield from inner
            return
        head, stated = part_words(self.e, path, part)
        inner = [each for each in inner if each.path.removeprefix(f"{path}.") not in stated]
        whole = ", ".join([*head, *(each.inline for each in inner)])
        text, inner = (whole, []) if len(whole) <= WIDTH else (", ".join(head), inner)
        yield _Difference(path, text, text, reset)
        yield from inner

    def _list(self, path: str, parts: tuple[Part, ...], default: tuple[Part, ...]) -> Iterator[_Difference]:
        left = [*default]
        for i, part in enumerate(parts):
            if twin := next((each for each in left if type(each) is type(part)), None):
                left.remove(twin)
            yield from self._part(f"{path}.{i}", part, twin, {path: (*parts[:i], *parts[i + 1:])})
        missing, order = [each for each in left if not each.fair_between], [*map(type, (*default, *parts))]
        restored = sorted((*parts, *missing), key=lambda part: order.index(type(part)))
        if missing:
            text = translate("Without {parts}", parts=field_texts.spelled(missing))
            yield _Difference(path, text, text, {path: restored})
        elif parts != default and sorted(parts, key=repr) == sorted(default, key=repr):
            text = translate("Order: {parts}", parts=field_texts.spelled(parts))
            yield _Difference(path, text, text, {path: default})


def _holds_parts(value: Any) -> bool:
    return isinstance(value, tuple) and any(isinstance(item, Part) for item in value[:1])
