"""Turning features back into the columns that they were made from, in their original values and units."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import numpy as np
from torch import Tensor

from ...core.data.client_data import Data
from .table_schema import GAP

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
    columns = _from_schema(features, data.columns) if data.columns else _from_names(features, data)
    return pd.DataFrame(dict(columns), index=range(len(rows)))


def _from_schema(x: np.ndarray, columns: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, Any]]:
    import pandas as pd

    ends = np.cumsum([len(column["features"]) for column in columns])
    for column, block in zip(columns, np.split(x, ends[:-1], axis=1), strict=True):
        name, block = column["name"], block / column.get("scale", 1.0)
        if column["sort"] == "text":
            implied = [value for value in column.get("values", ["(other)"]) if value not in column["held"]]
            yield name, _category(block, [None if v == GAP else v for v in (*column["held"], *implied[:1])])
            continue
        varies = name in column["features"]
        values = (_unscaled(block[:, 0], column["mean"], column["deviation"]) if varies else
                  np.full(len(x), column["median"]))
        if len(column["features"]) > varies:
            values[block[:, -1] > 0.5] = np.nan
        yield name, pd.to_datetime(np.round(values * 86400), unit="s") if column["sort"] == "date" else values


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
            yield name, _unscaled(x[:, at[0]], *scales.get(name, (0.0, 1.0)))


def _category(one_hot: np.ndarray, values: list[str | None]) -> np.ndarray:
    """A row of zeros is the value after those that have a feature, or missing if there is none."""
    return np.array([*values, None], dtype=object)[np.where(one_hot.max(1) > 0.5, one_hot.argmax(1), one_hot.shape[1])]


def _unscaled(z: np.ndarray, mean: float, std: float) -> np.ndarray:
    """z * std + mean, rounded to the digits that float32 has preserved, so that 40 does not become 39.999999.

    >>> _unscaled(np.float32([(40 - 38.58) / 13.64, (0.1 - 38.58) / 13.64]).astype(float), 38.58, 13.64).tolist()
    [40.0, 0.1]
    """
    error = 2.0**-23 * np.abs(z * std) + 1e-14 * abs(mean) + 1e-200
    digits = -np.ceil(np.log10(2 * error))
    up, down = 10.0 ** np.maximum(digits, 0), 10.0 ** np.maximum(-digits, 0)
    return np.round((z * std + mean) * up / down) * down / up + 0.0   # not -0.0
