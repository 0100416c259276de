"""A spec as one would write it: a call with only the arguments that differ from their defaults."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from .auto import AUTO, auto_names, written_alike, written_default
from .data_fields import Shape, shown

if TYPE_CHECKING:
    from .part import Spec

WIDTH = 100  # columns that a call may take on one line of a notebook


class Call(NamedTuple):
    """The text of a function or class, and that of each argument."""

    function: str
    arguments: list[str]

    def __str__(self) -> str:
        return f"{self.function}({', '.join(self.arguments)})"

    def lines(self) -> list[str]:
        """One line if it fits, and otherwise one for each argument."""
        if len(str(self)) <= WIDTH:
            return [str(self)]
        return [f"{self.function}(", *(f"    {argument}," for argument in self.arguments), ")"]


def non_default_fields(spec: Spec) -> Iterator[tuple[str, Any]]:
    """Yield the name and value of each argument that the constructor needs to make an equal spec.

    >>> import fedlab_widgets as fl
    >>> dict(non_default_fields(fl.SGD(momentum=0, steps=5)))
    {'steps': 5}
    """
    values = {name: value for name, value in vars(spec).items() if name in type(spec).model_fields}
    values |= dict.fromkeys(auto_names(spec), AUTO)
    given = {name: value for name, value in values.items() if not _is_default(type(spec), name, value)}
    yield from without_cleared(type(spec), given).items()
    yield from (getattr(spec, "__pydantic_extra__", None) or {}).items()  # unset if validation has failed


def without_cleared(cls: type[Spec], given: dict[str, Any]) -> dict[str, Any]:
    """The arguments without the empty alternatives of one that has a value, since naming that clears them."""
    for names in cls.alternatives:
        if any(given.get(name) is not None for name in names):
            given = {name: value for name, value in given.items() if name not in names or value is not None}
    return given


def keyword_texts(cls: type[Spec], values: Mapping[str, Any]) -> list[str]:
    """Each value as "name=value", in the order of the signature. A field that may hold data shows only its size."""
    texts = []
    for name in dict.fromkeys([*cls._arguments(), *values]):
        if name not in values:
            continue
        value = values[name]
        if name in cls.model_fields and not cls.model_fields[name].repr:
            value = shown(value, cls, name)
        texts.append(f"{name}=<{value}>" if isinstance(value, Shape) else f"{name}={value!r}")
    return texts


def _is_default(cls: type[Spec], name: str, value: Any) -> bool:
    try:
        return written_alike(value, written_default(cls, name))
    except (ValueError, RuntimeError):  # a user's array or tensor, or a default that depends on other fields
        return False
