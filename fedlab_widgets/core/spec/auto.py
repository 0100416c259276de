"""Fields that can be set to "auto".

A spec stores which of its fields are "auto" beside their current values. Reading such a field therefore gives a plain
number or part, while edits, JSON and printed code see "auto". `experiments/automatic.py` computes the values.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import lru_cache
from typing import Any

from pydantic import BaseModel, Field, model_validator
from pydantic.fields import FieldInfo

AUTO = "auto"
AUTO_NAMES = "_auto"  # the key of these fields' names, in a spec's `vars` and in the dictionaries that edits work on
USUALLY_EMPTY = "usually_empty"  # the flag of a field that is "auto" by default, and is listed only if it gets a value


def auto_field(default: Any, json_schema_extra: dict[str, Any] | None = None, **options: Any) -> Any:
    """Declare a field that accepts "auto", and has it by default unless `default` is None.

    Outside an experiment, no data can decide the value, so it reads as `default`.
    """
    return Field(default, json_schema_extra={AUTO: True, **(json_schema_extra or {})}, **options)


def has_flag(field: FieldInfo, flag: str) -> bool:
    """Whether a field was declared with this key in its `json_schema_extra`."""
    return isinstance(field.json_schema_extra, dict) and flag in field.json_schema_extra


@lru_cache(maxsize=1024)
def auto_fields(cls: type[BaseModel]) -> frozenset[str]:
    """The fields of a class that accept "auto". A subclass that declares one again has fixed its value."""
    return frozenset(name for name, field in cls.model_fields.items() if has_flag(field, AUTO))


def declared_default(field: FieldInfo) -> Any:
    """A field's default as one would write it."""
    is_auto = has_flag(field, USUALLY_EMPTY) or has_flag(field, AUTO) and field.default is not None
    return AUTO if is_auto else field.default


def written_default(cls: type[BaseModel], name: str) -> Any:
    """The same for a field of a class, also if a factory makes the default."""
    field = cls.model_fields[name]
    return field.get_default(call_default_factory=True) if field.default_factory else declared_default(field)


def auto_names(spec: BaseModel) -> frozenset[str]:
    """The fields of a spec that are set to "auto"."""
    return vars(spec).get(AUTO_NAMES, frozenset())


def auto_values(spec: BaseModel, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted path and the current value of everything in a spec that is set to "auto"."""
    for name, value in spec:
        if name in auto_names(spec):
            if value is not None or not has_flag(type(spec).model_fields[name], USUALLY_EMPTY):
                yield prefix + name, value
        elif isinstance(value, BaseModel):
            yield from auto_values(value, f"{prefix}{name}.")


def as_written(spec: BaseModel) -> dict[str, Any]:
    """The fields of a spec as its constructor takes them, with "auto" in place of the computed values."""
    return dict(spec) | dict.fromkeys(auto_names(spec), AUTO)


def written_alike(one: Any, other: Any) -> bool:
    """Whether two values are equal apart from the numbers that "auto" stands for in both."""
    if not isinstance(one, BaseModel) or type(one) is not type(other):
        return bool(one == other)
    ours = as_written(one)
    theirs = as_written(other)
    return ours.keys() == theirs.keys() and all(written_alike(ours[name], theirs[name]) for name in ours)


def set_auto[S: BaseModel](spec: S, names: Iterable[str]) -> S:
    """Record which fields of a new spec are "auto". An empty alternative, such as `epochs` beside `steps`, is not."""
    values = vars(spec)
    values.pop(AUTO_NAMES, None)
    empty = {name for group in getattr(spec, "alternatives", ()) for name in group if values[name] is None}
    if kept := frozenset(name for name in names if name in auto_fields(type(spec)) and name not in empty):
        values[AUTO_NAMES] = kept
    return spec


def with_auto[S: BaseModel](spec: S, names: Iterable[str]) -> S:
    """A copy in which these fields, and no others, are "auto"."""
    return set_auto(spec.model_copy(), names)


def with_computed[S: BaseModel](spec: S, **values: Any) -> S:
    """A copy with other values, in which the same fields are "auto"."""
    return set_auto(spec.model_copy(update=values), auto_names(spec))


def auto_validator() -> Any:
    """The validator that a class with such fields needs, or its base class."""
    method: Any = classmethod(_validate)
    return model_validator(mode="wrap")(method)


def _validate[S: BaseModel](cls: type[S], fields: Any, validate: Callable[[Any], S]) -> S:
    """Validate the arguments of a spec, among which "auto" may stand for a value."""
    if not isinstance(fields, dict) or not auto_fields(cls):
        return validate(fields)
    fields = dict(fields)
    names = set(fields.pop(AUTO_NAMES, ()))
    for name in auto_fields(cls):
        value = fields.get(name, written_default(cls, name))
        if isinstance(value, str) and value == AUTO:
            names.add(name)
            fields.pop(name, None)
            if declared_default(cls.model_fields[name]) is None:
                fields[name] = 1  # a valid count, until an experiment computes it
    if not names:  # as in a copy of all fields, such as JSON, which cannot tell an empty value from "auto"
        empty = (name for name in auto_fields(cls) if fields.get(name) is None)
        names = {name for name in empty if has_flag(cls.model_fields[name], USUALLY_EMPTY)}
    return set_auto(validate(fields), names)
