"""A type -> the control that edits it, and the way between what is typed and what is meant."""

from __future__ import annotations

import math
import typing
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import anywidget
import ipywidgets as w
import traitlets

from . import field_texts
from .explain import files
from .field_types import NOTHING, Scale, meant, members


class Slider(anywidget.AnyWidget):
    """Where a number lies between its bounds, 0 to 1; the field beside it turns that into the number."""

    _esm = files("slider.js")
    position = traitlets.Float(0.0).tag(sync=True)
    step = traitlets.Float(0.005).tag(sync=True)
    label = traitlets.Unicode("").tag(sync=True)
    said = traitlets.Unicode("").tag(sync=True)
    disabled = traitlets.Bool(False).tag(sync=True)

    def follow(self, scale: Scale, value: float) -> None:
        """Follow the number; but where the handle stands for it already leave it, or it jumps under the pointer."""
        if scale.number(self.position) != value:
            self.position = scale.position(value)
        self.said = field_texts.spelled(value)


class Kind(NamedTuple):
    """How a type is edited: `make` a control with the traits given, `read` what it holds, `write` a value into it."""

    make: Callable[..., w.Widget]
    read: Callable[[Any], Any]
    write: Callable[[Any], Any]


def kind_of(annotation) -> Kind:
    """The control of a type that holds no part."""
    kinds = members(annotation)
    empty, some = type(None) in kinds, [k for k in kinds if k is not type(None)]
    if len(some) == 1 and (some[0] is bool or typing.get_origin(some[0]) is typing.Literal):
        if some[0] is bool and not empty:
            return Kind(partial(w.Checkbox, indent=False), bool, bool)
        return _choice((True, False) if some[0] is bool else typing.get_args(some[0]), empty)
    if some in ([int], [float]) and not empty:
        return _number(some[0] is int)
    return Kind(partial(w.Text, placeholder="none" if empty else "", continuous_update=False),
                lambda text: parsed(text, some, empty), lambda value: written(value, some))


def _choice(options, empty: bool) -> Kind:
    pairs = [("none", NOTHING)] * empty + [(field_texts.spelled(o), o) for o in options]
    return Kind(partial(w.Dropdown, options=pairs), meant, lambda v: NOTHING if v is None else v)


def _number(whole: bool) -> Kind:
    """A number box without bounds of its own: the spec says what is wrong; a box would silently clamp it.

    Whole numbers too get a box for any number, or 1.5 would become 1 without a word.
    """
    return Kind(partial(w.FloatText, step=1 if whole else None),
                lambda v: int(v) if whole and math.isfinite(v) and v == int(v) else v, float)


def parsed(text: str, kinds: list, empty: bool) -> Any:
    """A typed text as the value it stands for; what cannot be read stays a text, for the spec to refuse."""
    text = text.strip()
    if empty and text.lower() in ("", "none"):
        return None
    lists = [k for k in kinds if typing.get_origin(k) is tuple]
    if lists and ("," in text or len(lists) == len(kinds)):
        inner = members(typing.get_args(lists[0])[0])
        separator = ";" if all(typing.get_origin(k) is tuple for k in inner) else ","
        return [parsed(piece, inner, False) for piece in text.split(separator) if piece.strip()]
    return text if str in kinds and float not in kinds and int not in kinds else _figure(text)


def _figure(text: str) -> int | float | str:
    for kind in (int, float):
        try:
            return kind(text)
        except ValueError:
            continue
    return text


def written(value: Any, kinds: list) -> str:
    """A value as the text that `parsed` reads back."""
    if isinstance(value, (tuple, list)):
        if value and isinstance(value[0], (tuple, list)):
            return "; ".join(", ".join(map(str, inner)) for inner in value)
        alone = len(value) == 1 and not all(typing.get_origin(k) is tuple for k in kinds)
        return ", ".join(str(v) for v in value) + ("," if alone else "")
    return "" if value is None else str(value)
