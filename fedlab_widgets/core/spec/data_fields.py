"""Settings that can hold samples. Texts that may be shared show only their shape."""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from typing import Any

from .full_text import full_text

SHORT = 8   # items in a list that may still be a setting


class Shape(str):
    """Stands for a value, as "3 × 2 values". Two are equal only if their values are, so that runs can be told apart."""

    digest: int

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Shape) and self.digest == other.digest

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return self.digest


def shown(value: Any, owner: type | None = None, name: str = "") -> Any:
    """The value of a field of the class `owner`, or its shape if it may hold data.

    A field declares that with `Field(repr=False)`. A user's field or keyword is also judged by its value.

    >>> shown([[1.5, 2.5]]), shown("Ada, born 1815"), shown((64, 32))
    ('1 × 2 values', '14 characters', (64, 32))
    """
    field = getattr(owner, "model_fields", {}).get(name)
    if field is not None and not field.repr:
        hidden = value is not None and repr(value) not in (repr(field.default), "[]")
    else:
        hidden = not (owner and field and owner.__module__.startswith("fedlab_widgets.")) and _resembles_data(value)
    if not hidden:
        return value
    shape = Shape(f"{len(value)} characters" if isinstance(value, str) else
                  f"{' × '.join(map(str, _sizes(value))) or 1} values")
    with full_text():
        shape.digest = zlib.crc32(repr(value).encode())
    return shape


def _sizes(value: Any) -> tuple[int, ...]:
    if isinstance(value, (list, tuple, set, frozenset, Mapping)):
        return len(value), *_sizes(next(iter(value), None))
    return tuple(getattr(value, "shape", ())) if hasattr(value, "ndim") else ()


def _resembles_data(value: Any) -> bool:
    """Whether it is an array, a table, a long list, more than two real numbers, or a text of three or more words."""
    if isinstance(value, str):
        return len(value.split()) > 2
    if not _sizes(value) or hasattr(value, "ndim"):
        return bool(_sizes(value))
    items = [*(value.values() if isinstance(value, Mapping) else value)]
    return (len(items) > SHORT or sum(isinstance(item, float) for item in items) > 2
            or any(_sizes(item) or _resembles_data(item) for item in items))
