"""Whether a target holds classes or numbers. Every reader asks here, unless its arguments say which."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np

from ...core.advice import advice
from ...core.errors import BadInput
from ...core.identifiers import NUMBER
from ..report import Report
from ..tables.units import require_no_units

FEW_CLASSES = 13  # wine has 7 qualities; most textbook counts, ages and scores have 14 values or more
MANY_CLASSES = 50  # beyond, classes that hardly ever repeat are IDs
CLASSES_IF_ONE = "classes"  # in place of a kind: what a loss for classes implies if there is one column


def target_kind(values: Any, name: str, needs_classes: bool = False) -> str:
    """Decide between "classification" and "regression".

    Numbers are classes only if they are whole, and either few or numbered without gaps from 0 or 1. Text, booleans
    and categoricals are always classes.

    Args:
        values: The target of each labelled sample, shape [n]. Missing values are ignored.
        name: What the user calls the target, for the error.
        needs_classes: Whether the loss takes only classes.

    Raises:
        BadInput: If most samples would have a class of their own, or the values are text such as "37.6 mm".
    """
    import pandas as pd

    known = pd.Series(values).dropna().infer_objects()
    distinct = known.unique()
    if known.dtype.kind in "iuf" and not needs_classes and not _are_class_numbers(np.asarray(distinct, dtype=float)):
        return "regression"
    require_no_units(name, known, 'set kind="classification"')
    if len(distinct) > max(MANY_CLASSES, len(known) / 2):
        some = ", ".join(f"{value!s:.20}" for value in distinct[:3])
        raise BadInput(
            f"{name} has {len(distinct):,} distinct values ({some}, …) in {len(known):,} samples, like an ID. Choose "
            'another target, or set kind="regression" for numbers or kind="classification" for classes.'
        )
    return "classification"


@dataclass(frozen=True)
class TargetReport(Report):
    """What a target is read as, and how to change that. Every reader's report has this sentence."""

    kind: str
    labels: Sequence[Any]

    def text(self) -> str:
        if self.kind == "regression":
            fix = advice("classes", 'set kind="classification"')
            return f"The target is read as numbers; for classes, {fix}."
        if self.kind == "classification":
            read = f"The target is read as {len(self.labels):,} classes"
            if len(self.labels) <= 2 or not all(NUMBER.fullmatch(str(label)) for label in self.labels):
                return f"{read}."
            fix = advice("kind", 'set kind="regression"')
            return f"{read}; to predict a number, {fix}."
        return "" if self.kind == "other" else f"The kind of task is {self.kind}."


def _are_class_numbers(distinct: np.ndarray) -> bool:
    numbers = distinct[np.isfinite(distinct)]
    if (numbers % 1).any():
        return False
    return len(numbers) <= FEW_CLASSES or numbers.min() in (0, 1) and np.ptp(numbers) == len(numbers) - 1
