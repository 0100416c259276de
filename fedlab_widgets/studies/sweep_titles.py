"""Axes with a title in place of a setting. Each of their values may change several settings at once."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..core.errors import BadInput
from ..experiments.editing import edit
from ..experiments.experiment import Experiment


def is_title(axis: str) -> bool:
    """Whether an axis has a title. Unlike a title, every setting begins with a letter from a to z.

    >>> is_title("Attackers"), is_title("attack")
    (True, False)
    """
    return not "a" <= axis[:1] <= "z"


def with_titled_values(e: Experiment, changes: Mapping[str, Any]) -> tuple[Experiment, dict[str, Any]]:
    """Apply the values of titled axes, and return the other changes too."""
    rest = {}
    for axis, value in changes.items():
        if is_title(axis) and isinstance(value, Mapping):
            e = edit(e, value)
        elif is_title(axis) and isinstance(value, Experiment):
            if axis != next(filter(is_title, changes)):
                raise BadInput(f"the experiments of the axis {axis!r} would replace an earlier axis; put it first")
            e = value
        else:
            rest[axis] = value
    return e, rest
