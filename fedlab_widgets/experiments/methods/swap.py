"""The one rule for exchanging methods, which `Experiment.changed`, sweeps, the lab, requests and exported code share.

A swap replaces the method, and keeps the setting and the parts that were chosen beside it. What it cannot keep is a
`Problem`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.spec.auto import with_computed
from ...core.spec.problem import PrivacyProblem, Problem
from ...core.spec.sharing import on_setting, replaces_setting, setting_of, without_setting
from ...parts.aggregate.mean import BOUNDED_MEAN, Mean
from ...parts.partition.base import unpooled
from ..automatic import usual_optimiser
from ..editing import METHOD, METHOD_SLOTS, SHARED_SLOTS, keeping_privacy, refuse_lost_privacy, replace
from ..experiment import OFF, Experiment, Unchecked
from ..labels import table, value_label
from ..paths import differences, has_path, value_at
from .algorithm import DEFAULTS, Algorithm, as_method, combined, is_mean, named


class Swap(NamedTuple):
    """An experiment with another method.

    Attributes:
        experiment: Its parts need not fit together.
        lost: One problem for each value of the setting, and each chosen part, that the method has no place for.
        rest: The changes that remain to be applied, because their paths lead into the method.
    """

    experiment: Experiment
    lost: list[Problem]
    rest: dict[str, Any]


def separate(e: Experiment) -> tuple[dict[str, Any], Experiment]:
    """The parts of an experiment's method by slot, and its setting: the same experiment with FedAvg, not validated."""
    parts = {slot: without_setting(getattr(e, slot), _default(e, slot)) for slot in SHARED_SLOTS}
    plain: dict[str, Any] = {slot: setting_of(getattr(e, slot), _default(e, slot)) for slot in SHARED_SLOTS}
    if correct := plain["local"].corrections:
        parts["correct"], plain["local"] = correct, plain["local"].model_copy(update={"correct": ()})
    for slot in METHOD_SLOTS:
        plain[slot] = _kept(e, slot)
        if getattr(e, slot) != plain[slot]:
            parts[slot] = getattr(e, slot)
    if e.distribute.pools:
        plain["partition"] = unpooled(e.partition)
    return {slot: part for slot, part in parts.items() if part is not None}, with_computed(e, **plain)


def method_of(e: Experiment) -> Any:
    """What `Experiment.method` returns."""
    parts = separate(e)[0]
    local = parts.get("local")
    if local and local.written_as is None and local.is_whole_method:
        alone = as_method(local).parts
        if parts == {slot: part for slot, part in alone.items() if not (_central(e) and is_mean(part))}:
            return local
    return named(parts, bounded=_central(e))


def swap(e: Experiment, changes: Mapping[str, Any]) -> Swap:
    """Replace an experiment's method with that under the key "method", after the changes to the setting.

    Args:
        e: The experiment.
        changes: As `Experiment.changed` takes them. A method's parts among them are added to the new method.
    """
    from .choices import chosen_parts, keys_of, own_parts, remembering, with_omissions, without_choices

    chosen = chosen_parts(e) if METHOD in changes or own_parts(e) else {}   # alone, a codec may be FedPAQ
    method = _method_in(changes, e)
    whole = {path: value for path, value in changes.items() if "." not in path and path != METHOD}
    before = separate(e)[1]
    setting = replace(before, chosen | dict(keeping_privacy(before, whole)), Unchecked)
    refuse_lost_privacy(before, whole, setting)
    if "aggregate" not in whole and not _central(setting) and setting.aggregate == Mean(**BOUNDED_MEAN):
        setting = replace(setting, {"aggregate": None}, Unchecked)   # it came with central DP
    asked = _defaults_asked_for(before, whole, setting)
    dotted = _dotted(changes)
    first = {path: value for path, value in dotted.items()
             if path.partition(".")[0] not in (METHOD, *METHOD_SLOTS) and has_path(setting, path)}
    setting, omitted = with_omissions(e, replace(setting, first, Unchecked), method, whole)
    new, lost = _put_on(setting, method, asked)
    # A method's own optimiser takes "local.lr" too. Corrections have been added to the method's.
    rest = {path: value for path, value in dotted.items()
            if path not in first or has_path(new, path) and not path.startswith(("local.correct", "partition"))}
    new = remembering(new, keys_of(method.parts) - keys_of(chosen))
    if "name" not in changes and has_default_name(e) and separate(new)[0] != separate(e)[0]:
        new = new.model_copy(update={"name": name_for(named(method.parts))})   # without the parts beside it
        if _central(new) and not has_default_name(new):   # central DP has replaced the method's mean
            new = new.model_copy(update={"name": name_for(as_method(without_choices(new).method))})
    return Swap(new, [problem for problem in (*omitted, *lost) if problem.paths[-1] not in rest], rest)


def _dotted(changes: Mapping[str, Any]) -> dict[str, Any]:
    """The changes with a dotted path, except for those that `_method_in` applies to the present method."""
    return {path: value for path, value in changes.items()
            if "." in path and (METHOD in changes or not path.startswith(f"{METHOD}."))}


def _defaults_asked_for(before: Experiment, changes: Mapping[str, Any], after: Experiment) -> dict[str, Any]:
    """A default that is asked for, as in `aggregate=fl.Mean()`, counts like any other part."""
    return {slot: part for slot in METHOD_SLOTS if changes.get(slot) not in OFF
            and (part := getattr(after, slot)) and part == getattr(before, slot) == DEFAULTS[slot]}


def _check_hooks(e: Experiment, method: Algorithm) -> None:
    """Raise BadInput if the hooks of a user's subclass of a named method would not run as they are written."""
    if "local" in combined(method.defined(), method._added())[0] or "local" in separate(e)[0]:
        raise BadInput(f"method = {method.label} cannot run its hooks, because another part does the local training; "
                       "subclass fl.Method instead")
    if unsaved := _unsaved_attributes(method):
        raise BadInput(f"method = {method.label} sets self.{unsaved[0]}, which would not be saved with the run; "
                       "declare it as a setting, as in `mu: float = 0.1`")


def _unsaved_attributes(method: Algorithm) -> list[str]:
    """Those that were set on the instance, and are no settings."""
    private, usual = (each.__pydantic_private__ or {} for each in (method, type(method).model_construct()))
    return [*(name for name in vars(method) if name not in type(method).model_fields),
            *(name for name, value in private.items() if repr(value) != repr(usual.get(name)))]


def _put_on(e: Experiment, method: Algorithm, asked: dict[str, Any]) -> tuple[Experiment, list[Problem]]:
    """An experiment with a method beside its own parts and those `asked` for, and the values that are lost."""
    if method.hooks_class:
        _check_hooks(e, method)
    added, setting = separate(e)
    parts, clashes = combined(method.parts, asked | added)
    correct = parts.pop("correct", ())
    if _central(e) and is_mean(parts.get("aggregate")):
        del parts["aggregate"]
    given = {slot: getattr(setting, slot) for slot in SHARED_SLOTS}
    if correct:
        given["local"] = given["local"].model_copy(update={"correct": correct})
    for slot, part in given.items():
        parts[slot] = on_setting(parts[slot], part, _default(e, slot)) if slot in parts else part
    new = replace(setting, parts, Unchecked)
    if any(each not in separate(new)[0].get("correct", ()) for each in correct):
        raise BadInput(f"method = {method.label} has corrections, which local = {new.local._title} cannot apply; "
                       "remove one of them")
    lost = [Problem(f"method = {method.label} has its own {slot}, so it cannot keep {slot} = "
                    f"{value_label(getattr(e, slot))}", paths=(METHOD, slot)) for slot in clashes]
    return new, [*lost, *_lost(method, setting, separate(new)[1])]


def setting_differences(setting: Experiment, other: Experiment) -> Iterator[tuple[str, Any]]:
    """(path, value in `other`) of what differs between two settings, but for their names and seeds."""
    for slot in (slot for slot in Experiment.model_fields if slot not in ("name", "seed")):
        yield from differences(getattr(setting, slot), getattr(other, slot), slot)


def loses_privacy(setting: Experiment, other: Experiment, path: str) -> bool:
    """Whether the part at a path protects clients in one setting, and not in the other."""
    def protects(e: Experiment) -> bool:
        part = getattr(e, slot)
        return bool(part is not None and (part.protected_unit or slot == "encode" and part.sums))

    slot = path.partition(".")[0]
    return slot in ("local", "encode", "privatise") and protects(setting) and not protects(other)


def replaced(e: Experiment) -> list[str]:
    """The slots in which a method has its own optimiser, schedule or model, whatever the setting's is."""
    return [slot for slot in SHARED_SLOTS if replaces_setting(getattr(e, slot))]


def name_for(method: Algorithm) -> str:
    """The default name of an experiment with a method: its recipe's, or else its label."""
    names = {label: name for name, label in table("methods")["methods"].items()}
    return names.get(method.label) or folder_name(method.label)


def folder_name(label: str) -> str:
    return re.sub(r"\W+", " ", label)[:60].strip(" _") or METHOD


def has_default_name(e: Experiment) -> bool:
    from .choices import without_choices

    return e.name in table("methods")["methods"] or e.name == name_for(as_method(without_choices(e).method))


def _method_in(changes: Mapping[str, Any], e: Experiment) -> Algorithm:
    """The method that the changes name, or the experiment's own with new values for paths such as "method.mu"."""
    from .choices import own_parts, without_choices
    from .recipes import method_named

    if METHOD in changes:
        value = changes[METHOD]
        if value in OFF:
            return named({})
        return method_named(value, e) if isinstance(value, str) else as_method(value)
    method = (without_choices(e) if own_parts(e) else e).method
    values = {path.partition(".")[2]: value for path, value in changes.items() if path.startswith(f"{METHOD}.")}
    given = {name: value for name, value in method if name in method.model_fields_set}
    return as_method(type(method)(**given | values))


def _lost(method: Algorithm, setting: Experiment, kept: Experiment) -> Iterator[Problem]:
    for path, now in setting_differences(setting, kept):
        if _gives_way(setting, kept, path):
            continue
        text = f"method = {method.label} cannot keep {path} = {value_label(value_at(setting, path))}"
        if loses_privacy(setting, kept, path):
            yield PrivacyProblem(f"{text}, so it would run without that protection", "choose another method",
                                 (METHOD, path))
        else:
            yield Problem(text, f"set {path} to {value_label(now)}, or choose another method", (METHOD, path),
                          [{path: now}])


def _gives_way(setting: Experiment, kept: Experiment, path: str) -> bool:
    """Whether a number of the optimiser was computed for the setting, so that the method's may replace it."""
    if path in setting.automatic.keys() & kept.automatic.keys() & {"local.batch", "local.shared_by"}:
        return True
    if path not in setting.automatic.keys() & {"local.epochs", "local.lr", "local.weight_decay", "local.clip"}:
        return False
    return path in kept.automatic or value_at(setting, path) != value_at(DEFAULTS["local"], path.removeprefix("local."))


def _default(e: Experiment, slot: str) -> Any:
    """What a slot holds where nobody has chosen: the optimiser depends on the task and the model."""
    return usual_optimiser(e) if slot == "local" else DEFAULTS[slot]


def _central(e: Experiment) -> bool:
    return e.privatise is not None and e.privatise.central


def _kept(e: Experiment, slot: str) -> Any:
    """What the setting has in a method's slot: FedAvg's part, or the one that its privacy depends on."""
    if slot == "encode" and e.encode.sums:
        return e.encode
    if slot == "aggregate" and _central(e):   # the noise is calibrated to a bound on each client's weight
        return e.aggregate if is_mean(e.aggregate) else Mean(**BOUNDED_MEAN)
    return DEFAULTS[slot]
