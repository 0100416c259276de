"""The values of the user's target that the classes stand for. Tasks name their classes by strings."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from ..identifiers import INTEGER


def written_values(labels: Sequence[str]) -> list[Any]:
    """The truth values or numbers that print as these labels, if there is one for each; else the labels.

    >>> written_values(["3", "5"]), written_values(["False", "True"]), written_values(["007", "1"])
    ([3, 5], [False, True], ['007', '1'])
    """
    if {*labels} <= {"False", "True"}:
        return [label == "True" for label in labels]
    if all(map(INTEGER.fullmatch, labels)):
        return [*map(int, labels)]
    with suppress(ValueError):
        numbers = [*map(float, labels)]
        are_exact = all(str(n) in (label, f"{label}.0") for n, label in zip(numbers, labels, strict=True))
        if are_exact and len({*numbers}) == len(labels) and np.isfinite(numbers).all():
            return numbers
    return [*labels]


def has_text_labels(labels: Sequence[str], target: Any, tables: Any = None) -> bool:
    """Whether the user's targets are strings that `written_values` would take for other values. Files have no types.

    Args:
        labels: The task's.
        target: The targets, or the name of their column.
        tables: What has that column: a frame or a dict of columns, or a list or dict of these.
    """
    if written_values(labels) == [*labels]:
        return False
    if not np.isscalar(target):
        return any(isinstance(value, str) for value in np.asarray(target, dtype=object).flat)
    several = tables.values() if isinstance(tables, Mapping) else tables if isinstance(tables, (list, tuple)) else ()
    frames = (each for each in (tables, *several) if isinstance(each, Mapping) or hasattr(each, "columns"))
    return any(has_text_labels(labels, [each[target]]) for each in frames if target in each)


def target_values(values: Sequence[Any], indices: np.ndarray) -> np.ndarray:
    """The target's value for each class index. `values` are those of `Task._class_values`.

    A model may score more classes than the data have. These keep their index.
    """
    unnamed = range(len(values), int(indices.max(initial=0)) + 1)
    return np.array([*values, *unnamed])[indices]
