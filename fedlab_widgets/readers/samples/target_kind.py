"""Whether a target holds classes or numbers. Every reader asks here, unless its arguments say which."""

from __future__ import annotations

from typing import Any

import numpy as np

from ...core.errors import BadInput

FEW_CLASSES = 15  # wine has 7 qualities and arrhythmia 13 codes, but school grades have 17 values and counts more
MANY_CLASSES = 50  # beyond, classes that hardly ever repeat are IDs


def target_kind(values: Any, name: str) -> str:
    """Decide between "classification" and "regression".

    Numbers are classes only if they are whole, and either few or numbered without gaps from 0 or 1. Text, booleans
    and categoricals are always classes.

    Args:
        values: The target of each labelled sample, shape [n]. Missing values are ignored.
        name: What the user calls the target, for the error.

    Raises:
        BadInput: If most samples would have a class of their own.
    """
    import pandas as pd

    known = pd.Series(values).dropna().infer_objects()
    distinct = known.unique()
    if known.dtype.kind in "iuf" and not _are_class_numbers(np.asarray(distinct, dtype=float), len(known)):
        return "regression"
    if len(distinct) > max(MANY_CLASSES, len(known) / 2):
        some = ", ".join(f"{value!s:.20}" for value in distinct[:3])
        raise BadInput(
            f"{name} has {len(distinct):,} distinct values ({some}, …) in {len(known):,} samples, like an ID. Choose "
            'another target, or set kind="regression" for numbers or kind="classification" for classes.'
        )
    return "classification"


def _are_class_numbers(distinct: np.ndarray, samples: int) -> bool:
    numbers = distinct[np.isfinite(distinct)]
    if (numbers % 1).any():
        return False
    is_few = len(numbers) <= min(FEW_CLASSES, max(samples / 2, 2))
    return is_few or numbers.min() in (0, 1) and np.ptp(numbers) == len(numbers) - 1
