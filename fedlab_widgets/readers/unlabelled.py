"""Labels that stand for "no label", as -1 does in scikit-learn. See `unlabelled` in `fl.from_arrays`."""

from __future__ import annotations

import re
from collections.abc import Collection
from numbers import Real
from typing import Any

import numpy as np

from ..core.errors import BadInput
from ..core.identifiers import match


def is_unlabelled(labels: Any, unlabelled: Any) -> np.ndarray:
    """Which samples [n] have the label `unlabelled`, however it is spelled."""
    if unlabelled is None or unlabelled is False:
        return np.zeros(len(labels), dtype=bool)
    import pandas as pd

    if unlabelled is True or not isinstance(unlabelled, (str, Real)) or np.size(labels) != len(labels):
        raise BadInput(f"unlabelled = {unlabelled!r:.40} must be one label, such as -1, or False, and each sample must "
                       "have one label. For pixels or tokens, pass a loss with ignore_index")
    if (values := np.asarray(labels).reshape(-1)).dtype.kind in "iuf" and not isinstance(unlabelled, str):
        return values == unlabelled
    codes, distinct = pd.factorize(values)
    marks = [match(unlabelled, [name, _signed(name)]) is not None for name in map(str, distinct)]
    return np.array([*marks, False])[codes]   # a missing value has the code -1


def _signed(name: str) -> str:
    """A negative number as spreadsheets also write it: −1, (1) or 1-."""
    return re.sub(r"^(?:[−–]([\d.,]+)|\(([\d.,]+)\)|([\d.,]+)-)$", r"-\1\2\3", name)


def marker_notes(classes: Collection[str], unlabelled: Any) -> list[str]:
    """A warning if a class looks like a mark for unlabelled samples. Even -1, 0 and 1 may be meant either way."""
    negative = [name for name in map(_signed, classes) if name.startswith("-")]
    marker = match(-1, negative) or match(-100, negative)
    if unlabelled is False or marker is None or len(negative) > 1 or len(classes) < 3:
        return []
    return [f"the label {marker} is a class of its own, but often marks unlabelled samples; leave those out with "
            f"unlabelled={marker}, or confirm the class with unlabelled=False"]
