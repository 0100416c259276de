"""What a method's part shares with the setting: taking the two apart, and putting the part on another setting.

In the slots `local`, `schedule` and `net`, a method's part stands where the setting has its optimiser, its client
sampling or its model. Parts declare what they take over: see `Part.in_setting`, `from_setting` and `holds_setting`.
"""

from __future__ import annotations

import inspect
from contextlib import suppress
from typing import Any

from ..errors import BadInput
from ..imports import is_parts_module
from .auto import AUTO, auto_names, set_auto, with_auto, written_default
from .part import Part

LOCAL_WORK = ("epochs", "steps", "batch")   # these mean the same in every optimiser
INERT_MEMBERS = {"name", "label", "when", "phrase", "model_config", "_abc_impl"}   # they change no result


def in_setting(part: Part) -> bool:
    """Whether a part belongs to the setting as a whole."""
    return bool(vars(type(part)).get("in_setting", part.from_setting is None))


def shared_fields(part: Part) -> tuple[str, ...]:
    """The fields of a method's part that the setting decides. A subclass of the setting's part shares all of its."""
    owner = _declaring(part)
    names = owner.model_fields if vars(owner).get("in_setting") else part.from_setting or ()
    return tuple(name for name in names if name in type(part).model_fields)


def setting_of(part: Part, default: Part) -> Part:
    """The setting's part for which a part stands. `default` is what the slot holds if the part says nothing of it."""
    if in_setting(part):
        return part
    if part.holds_setting and (held := getattr(part, part.holds_setting)) is not None:
        return setting_of(held, default)
    if vars(owner := _declaring(part)).get("in_setting"):
        return set_auto(owner(**_shared_values(part)), auto_names(part))
    return _with(default, _shared_values(part), auto_names(part))


def without_setting(part: Part, default: Part) -> Part | None:
    """The method's share of a part, with defaults for whatever the setting decides; None if it has none."""
    if in_setting(part):
        return None
    fields = type(part).model_fields
    blank = {name: fields[name].default for name in shared_fields(part) if name not in _redeclared(part)}
    if holder := part.holds_setting:
        blank[holder] = None
        if fields[holder].default is not None:   # a wrapper, which may hold another one
            blank[holder] = without_setting(getattr(part, holder), default) or default
    bare = part.model_copy(update=blank)
    bare.model_fields_set.difference_update(blank)
    by_default = {name for name in blank if written_default(type(part), name) == AUTO}
    return set_auto(bare, (auto_names(part) - blank.keys()) | by_default)


def on_setting(part: Part, given: Part, default: Part) -> Part:
    """A method's part with the values of the setting's part `given`, but for those that its author has chosen.

    Values for which it has no place are dropped; comparing `setting_of` the result with `given` finds them.
    """
    own = {name: value for name, value in _shared_values(part).items() if name in chosen_fields(part)}
    if holder := part.holds_setting:
        if (held := getattr(part, holder)) is not None and not in_setting(held):
            given = on_setting(held, given, default)
        elif held is not None and holder in part.model_fields_set:
            given = held
        given = _with(given, own)
        return with_auto(_with(part, {holder: given}), auto_names(given))
    usual, theirs = type(setting_of(part, default)).model_fields, type(given).model_fields
    # Of another optimiser, only a field with the same default means the same: Adam's learning rate does not suit SGD.
    values = {name: getattr(given, name) for name in shared_fields(part) if name in theirs
              and (name in (*LOCAL_WORK, "correct") or theirs[name].default == usual[name].default)}
    return _with(_with(part, values, auto_names(given)), own)


def replaces_setting(part: Part) -> bool:
    """Whether a method's part is an optimiser, schedule or model of its own, whatever the setting's is."""
    return not in_setting(part) and not part.holds_setting and {"lr", "sampler"}.isdisjoint(shared_fields(part))


def with_method_of(part: Part, given: Part, default: Part) -> Part | None:
    """The setting's new part `given` with the method that `part` has; None if that would lose one of its values."""
    if replaces_setting(part):
        return None
    if not getattr(given, "corrections", ()):
        given = _with(given, {"correct": getattr(setting_of(part, default), "corrections", ())})
    if (own := without_setting(part, default)) is None:
        return given
    # The edit names the whole optimiser, so only its automatic values give way to those of a user's subclass.
    named = _redeclared(own).intersection(shared_fields(own)) - auto_names(given)
    whole = on_setting(_with(own, {name: value for name, value in given if name in named}), given, default)
    kept = setting_of(whole, default)
    expected = given.model_copy(update={name: value for name, value in kept if name in auto_names(given)})
    if kept == expected:
        return whole
    return None if defining_class(part) is type(part) else given   # other defaults alone are no method to keep


def defining_class(part: Part) -> type[Part]:
    """A part's class, or the setting's class of which that only changes defaults."""
    cls, owner = type(part), _declaring(part)
    added = {name for base in {*cls.__mro__} - {*owner.__mro__} for name in vars(base) if not name.startswith("__")}
    adds_nothing = added <= INERT_MEMBERS and cls.model_fields.keys() == owner.model_fields.keys()
    return owner if adds_nothing and vars(owner).get("in_setting") else cls


def _shared_values(part: Part) -> dict[str, Any]:
    """The values of its shared fields, without those that are left empty."""
    return {name: value for name in shared_fields(part)
            if (value := getattr(part, name)) is not None or type(part).model_fields[name].default is not None}


def _declaring(part: Part) -> type[Part]:
    return next(cls for cls in type(part).__mro__ if vars(cls).keys() & {"in_setting", "from_setting"})


def chosen_fields(part: Part) -> set[str]:
    """The fields that were passed to a part, or that a user's subclass declares again."""
    return (part.model_fields_set - auto_names(part)) | _redeclared(part)


def _redeclared(part: Part) -> set[str]:
    """The fields that a user's subclass declares. They belong to its method, whatever the setting says."""
    classes = type(part).__mro__
    below = [cls for cls in classes[:classes.index(_declaring(part))] if not is_parts_module(cls.__module__)]
    return {name for cls in below for name in inspect.get_annotations(cls)}


def _with(part: Part, values: dict[str, Any], auto: frozenset[str] = frozenset()) -> Part:
    """A copy with those of the values that the part accepts, of which `auto` names the automatic ones.

    A copy stays linked to a user's function.
    """
    automatic = (auto_names(part) - values.keys()) | (auto & values.keys())
    for name, value in values.items():
        others = [other for names in part.alternatives if name in names for other in names]
        if name in type(part).model_fields and getattr(part, name) != value and not (others and value is None):
            with suppress(BadInput):
                part = part.model_copy(update=dict(type(part)(**dict(part) | dict.fromkeys(others) | {name: value})))
    return with_auto(part, automatic)
