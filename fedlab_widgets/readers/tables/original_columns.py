"""Turning features back into the columns that they were made from, in their original values and units."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import numpy as np
from torch import Tensor

from ...core.data.client_data import Data
from .columns import unscaled
from .preparation import inverse_transform

if TYPE_CHECKING:
    import pandas as pd

MOST_UNNAMED = 100   # wider arrays without names are taken for pixels or embeddings


def original_columns(data: Data, x: Any, rows: Tensor) -> pd.DataFrame:
    """The samples `rows` of x, which is `data.x` or `data.test_x`, as a table. It has no columns for images or text."""
    import pandas as pd

    named = data.columns or data.features
    if not isinstance(x, Tensor) or x.dim() != 2 or not named and x.shape[1] > MOST_UNNAMED:
        return pd.DataFrame(index=range(len(rows)))
    features = x[rows].double().numpy()
    columns = inverse_transform(features, data.columns) if data.columns else _from_names(features, data)
    return pd.DataFrame(dict(columns), index=range(len(rows)))


def _from_names(x: np.ndarray, data: Data) -> Iterator[tuple[str, Any]]:
    """Features named "column=value" are one-hot; all others are numbers."""
    names = data.features if len(data.features) == x.shape[1] else [f"feature {i}" for i in range(x.shape[1])]
    blocks: dict[str, list[int]] = {}
    for i, name in enumerate(names):
        blocks.setdefault(name.partition("=")[0], []).append(i)
    scales = {name: (mean, std) for name, mean, std in data.feature_scales}
    for name, at in blocks.items():
        if "=" in names[at[0]]:
            yield name, _category(x[:, at], [names[i].partition("=")[2] for i in at])
        else:
            yield name, unscaled(x[:, at[0]], *scales.get(name, (0.0, 1.0)))


def _category(one_hot: np.ndarray, values: list[str]) -> np.ndarray:
    """A row of zeros is a missing value."""
    return np.array([*values, None], dtype=object)[np.where(one_hot.max(1) > 0.5, one_hot.argmax(1), one_hot.shape[1])]
