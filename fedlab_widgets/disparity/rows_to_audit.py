"""The rows of a table that an audit can read: with a prediction and a group, and each of some client."""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING

import numpy as np

from ..core.errors import BadInput

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and who audits has it already

MADE_UP = 5   # clients where no column names any


def rows_to_audit(frame: pd.DataFrame, *, prediction: Hashable, group: Hashable | list[Hashable],
                  outcome: Hashable = None, client: Hashable = None) -> tuple[pd.DataFrame, Hashable, str]:
    """The rows to read, the column of their clients, and a sentence about what was left out or made up ("" if nothing).

    The roles are those of `audit`. Without a client column rows are dealt at random, the same way each time.
    Raises BadInput where one column has two roles or no row is left.
    """
    named = [outcome, prediction, *(group if isinstance(group, list) else [group]), client]
    if any(named.count(name) > 1 for name in (outcome, prediction) if name is not None):
        raise BadInput("the true and predicted labels must be different columns; choose another column for "
                       f"{prediction!r} or {outcome!r}")
    used = frame.dropna(subset=[c for c in dict.fromkeys(named[1:]) if c is not None])
    if not len(used):
        raise BadInput("every row has a missing value in one of these columns, so none is left; choose other columns, "
                       "or fill in the missing values")
    said = f"{len(frame) - len(used):,} rows lack a prediction, group or client and are left out. "
    said = said if len(used) < len(frame) else ""
    if client is None:
        client = "made-up client"
        used = used.assign(**{client: np.random.default_rng(0).integers(1, MADE_UP + 1, len(used))})
        said += f"No client column: the rows are assigned at random to {MADE_UP} simulated clients."
    return used, client, said.strip()
