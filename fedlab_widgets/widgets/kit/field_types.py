"""What the type and bounds of a field say about its values. This needs no widget."""

from __future__ import annotations

import math
import types
import typing
from collections.abc import Sequence
from typing import Any, NamedTuple

import annotated_types as at
from pydantic import BaseModel

from ...core.spec.part import catalogue
from . import field_texts

NOTHING = ""  # None in a dropdown: ipywidgets takes None itself for "nothing was chosen" and shows no entry


class Scale(NamedTuple):
    """Positions 0 to 1 as numbers: evenly, or by ratios where the bounds span several powers of ten."""

    low: float
    high: float
    ratios: bool

    def number(self, position: float) -> float:
        if self.ratios:
            exact = self.low * (self.high / self.low) ** position
            return float(f"{exact:.2g}")
        return float(f"{self.low + (self.high - self.low) * position:.3g}")

    def position(self, number: float) -> float:
        number = min(max(number, self.low), self.high)
        if self.ratios:
            return math.log(number / self.low) / math.log(self.high / self.low)
        return (number - self.low) / (self.high - self.low)


def scale_of(metadata: Sequence[Any]) -> Scale | None:
    """The scale between the bounds of a field; None where one is missing."""
    low = next((getattr(m, "ge", getattr(m, "gt", None)) for m in metadata if isinstance(m, (at.Ge, at.Gt))), None)
    high = next((getattr(m, "le", getattr(m, "lt", None)) for m in metadata if isinstance(m, (at.Le, at.Lt))), None)
    if low is None or high is None:
        return None
    ratios = high > 10 and low >= 0
    return Scale(max(float(low), 0.01) if ratios else float(low), float(high), ratios)


def members(annotation: Any) -> list:
    """The types that an annotation admits, without Annotated and unions."""
    origin, args = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        return members(args[0])
    if origin in (typing.Union, types.UnionType):
        return [kind for a in args for kind in members(a)]
    return [annotation]


def meant(choice: Any) -> Any:
    """What a choice in a dropdown stands for."""
    return None if isinstance(choice, str) and choice == NOTHING else choice


def start(cls: type[BaseModel], name: str) -> Any:
    """A value to begin with: the default, if there is one."""
    key, field = field_texts.key_of(cls, name), cls.model_fields[name]
    if not field.is_required() and field.default is not None:
        return field.default
    if key in field_texts.STARTS:
        return field_texts.STARTS[key]
    kind = next(k for k in members(field.annotation) if k is not type(None))
    if typing.get_origin(kind) is typing.Literal:
        return typing.get_args(kind)[0]
    scale = scale_of(field.metadata)
    if kind in (int, float):
        return kind(max(scale.low, 1) if scale and scale.high >= 1 else scale.high if scale else 1)
    return {bool: False, str: ""}.get(kind, ())


def required_values(cls: type[BaseModel]) -> dict[str, Any]:
    """Something for each field that has no default."""
    return {name: start(cls, name) for name, field in cls.model_fields.items() if field.is_required()}


def begun(slot: str, name: str) -> dict[str, Any]:
    """The fields of a part that is chosen by its name. The experiment refuses an unknown one."""
    cls = catalogue(slot).get(name)
    return {"part": name, **(required_values(cls) if cls else {})}
