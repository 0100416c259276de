"""Error messages for invalid fields: the allowed range, the default and the fix."""

from __future__ import annotations

import difflib
import types
import typing

import annotated_types as at
from pydantic import BaseModel
from pydantic.fields import FieldInfo

from .aliases import TABLE, fields_with_slots
from .auto import declared_default
from .synonyms import keyword_hint

WORDS = {int: "an integer", float: "a number", bool: "true or false", str: "a string"}
BOUNDS = {"gt": "above", "ge": "at least", "lt": "below", "le": "at most"}


def field_at(cls: type[BaseModel], loc: tuple) -> tuple[type[BaseModel], str | None, tuple]:
    """The class and name of the field an error is about, and the path to it without pydantic's own tags."""
    name, path = None, ()
    for i, step in enumerate(loc):
        inner = cls.model_fields[name].annotation if name in cls.model_fields else None
        if isinstance(inner, type) and issubclass(inner, BaseModel):
            cls, name = inner, None
        if name is not None or not isinstance(step, str):
            break
        name, path = step, loc[:i + 1]
    return cls, name, path


def allowed(field: FieldInfo) -> str:
    """The range of a field in words: "a number above 0 and at most 10"."""
    return " or ".join(dict.fromkeys(_kinds(field.annotation, _bounds(field.metadata))))


def _bounds(metadata) -> str:
    limits = {}
    for mark in metadata:
        for name in ("gt", "ge", "lt", "le"):
            if isinstance(mark, (at.Gt, at.Ge, at.Lt, at.Le)) and hasattr(mark, name):
                value = getattr(mark, name)
                limits[name] = f"{value:,}" if isinstance(value, int) else f"{value:g}"
    if limits.keys() == {"ge", "le"}:
        return f"from {limits['ge']} to {limits['le']}"
    words = " and ".join(f"{text} {limits[name]}" for name, text in BOUNDS.items() if name in limits)
    return f"of {words}" if words.startswith("at ") else words


def _kinds(annotation, bounds: str = "") -> list[str]:
    """The types an annotation admits, in words, each with its bounds."""
    origin, args = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Literal:
        return ["one of " + ", ".join(str(a) for a in args)]
    if origin is typing.Annotated:
        inner = [m for mark in args[1:] for m in (mark.metadata if isinstance(mark, FieldInfo) else [mark])]
        return _kinds(args[0], _bounds(inner) or bounds)
    if origin in (typing.Union, types.UnionType):
        return [kind for a in args for kind in _kinds(a, bounds)]
    if origin is tuple:
        return [f"a list in which each item is {_kinds(args[0])[0]}"]
    if annotation is type(None):
        return ["None"]
    return [" ".join(filter(None, (WORDS.get(annotation, "a part"), bounds)))]


def sentence(cls: type[BaseModel], name: str | None, line: dict, shelf: dict[str, type[BaseModel]]) -> str:
    """What is wrong with a field of `cls` and the way out, for one entry of pydantic's error list.

    shelf: the parts of the same slot by name, one of which may own a field that is not here.
    """
    field = cls.model_fields.get(name)
    if line["type"] == "extra_forbidden":
        return f"is not a field of {cls.__name__}; {_hint(cls, str(name), line['input'], shelf)}"
    if field is None:
        return line["msg"]
    if line["type"] == "missing":
        return f"is missing; expected {allowed(field)}"
    if line["type"] in ("value_error", "assertion_error"):
        return line["msg"].removeprefix("Value error, ")
    default = field.get_default(call_default_factory=True) if field.default_factory else declared_default(field)
    way_out = "" if default is None or field.is_required() else f"; the default is {default!r}"
    empty = " (at least one item)" if line["type"] == "too_short" else ""
    return f"is not allowed: expected {allowed(field)}{empty}{way_out}"


def _hint(cls: type[BaseModel], name: str, value: object, shelf: dict[str, type[BaseModel]]) -> str:
    """Where a field that is not there may have been meant."""
    slot = getattr(cls, "slot", "")
    owners = [owner.__name__ for owner in shelf.values() if name in owner.model_fields]
    own = fields_with_slots(cls)
    # A method stands for Flower's strategy, which also chooses the clients to evaluate.
    slots = [slot] if slot else None if "task" in own else [*own, "evaluate.clients"]
    is_listed = f"{slot}.{name}" in TABLE["keywords"]   # advice would then lead back to this very path
    if not is_listed and (hint := keyword_hint(name, value, own, slots)):
        return hint
    arguments = [*getattr(cls, "_arguments", cls.model_fields.copy)()]
    near = difflib.get_close_matches(name, arguments, 1)
    if near:
        return f"did you mean {near[0]!r}?"
    if owners:
        return f"it belongs to {slot} = {' or '.join(owners)}: select that part first"
    fields = f"its fields are {', '.join(arguments)}" if arguments else "it has no fields"
    return "; ".join(filter(None, (fields, TABLE["otherwise"].get(slot))))
