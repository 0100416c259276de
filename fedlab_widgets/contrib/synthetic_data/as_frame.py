"""Made-up rows as people know them: a data frame with texts and numbers, where the features were made of some."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.data.client_data import Data
from .synthetic_table import Table

if TYPE_CHECKING:
    import pandas as pd  # slow to import


def as_frame(table: Table, data: Data, learnt: list[dict] | None) -> pd.DataFrame:
    """A column for each of the task's, and `outcome` and, where there are several, `group` with their names.

    A number is the middle of its bin, in its own units. `learnt`, what `fl.from_frame` learnt of the columns, is needed
    only for a table that was binned in standardised units.
    """
    import pandas as pd

    x = table.x.detach().flatten(1).double().numpy()
    found: dict[str, Any] = {}
    columns = [c for c in table.marginals.columns if c.width]
    if learnt and not any(c.levels for c in columns):
        ends = np.cumsum([len(c["features"]) for c in learnt])
        found = {c["name"]: _values(some, c) for c, some in zip(learnt, np.split(x, ends[:-1], axis=1), strict=True)}
    else:
        codes = table.marginals.codes(table.x.detach().flatten(1), table.y.detach(), table.group.detach())
        for c, code in zip(columns, codes.T.tolist(), strict=False):
            if c.levels:   # looked up, not computed back from features: no trace of their standardisation remains
                found[c.name] = pd.Series([c.levels[i] for i in code])
                continue
            some, names = x[:, c.at:c.at + c.width], data.features[c.at:c.at + c.width]
            held = np.array([name.partition("=")[2] or name for name in names] or range(c.width))
            found[c.name] = some[:, 0] if c.width == 1 else held[some.argmax(1)]
    for name, names, numbers in (("outcome", data.labels, table.y), ("group", data.groups, table.group)):
        if name == "outcome" or len(names) > 1:
            found[name + "_" * (name in found)] = np.array(names)[numbers.detach().round().long().numpy()]
    return pd.DataFrame(found)


def _values(x: np.ndarray, column: dict) -> np.ndarray:
    """The values [rows] that some features [rows, k] were made of."""
    held = column["held"]
    if column["sort"] == "text":
        return np.array(held)[x.argmax(1)] if len(held) > 1 else np.where(x[:, 0] > 0.5, held[0], "other")
    values = x[:, 0] * column["deviation"] + column["mean"]
    return np.where(x[:, -1] > 0.5, np.nan, values) if column["features"][-1].endswith(" is missing") else values
