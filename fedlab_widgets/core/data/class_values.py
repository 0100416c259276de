"""The values of the user's target that the classes stand for. Tasks name their classes by strings."""

from __future__ import annotations

from collections.abc import Sequence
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


def target_values(values: Sequence[Any], indices: np.ndarray) -> np.ndarray:
    """The target's value for each class index. `values` are those of `Task._class_values`.

    A model may score more classes than the data have. These keep their index.
    """
    unnamed = range(len(values), int(indices.max(initial=0)) + 1)
    return np.array([*values, *unnamed])[indices]
