"""The rows of a table that do not become labelled samples, but still count: for the split, or as unlabelled samples."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import numpy as np
import torch

from ...core.data.client_data import held_out_together
from ...core.errors import BadInput
from ...readers import splits
from ...readers.dependent_samples import split_keys

if TYPE_CHECKING:
    import pandas as pd  # slow to import


@dataclass(frozen=True, eq=False)
class AllRows:
    """What is known of every row of a table.

    Attributes:
        roles: The "outcome", "sensitive" and "client" columns, as far as there are any.
        split_by: `split_by_time` and `split_by_id`: frames, True, False or None.
        labelled: The mask of the rows with an outcome, whichever features, group or client they lack.
        unlabelled: The mask of the rows that lack nothing but the outcome.
        unlabelled_rows: Those rows.
    """

    roles: Mapping[str, pd.Series]
    split_by: Mapping[str, Any]
    labelled: np.ndarray
    unlabelled: np.ndarray
    unlabelled_rows: pd.DataFrame

    def test_mask(self, used: np.ndarray, share: float, by_class: bool) -> np.ndarray | None:
        """The test samples among the rows `used`, drawn before any were dropped; None if that makes no difference.

        Otherwise one missing value in a column that is added or excluded would redraw the whole test set.
        """
        if np.array_equal(used, self.labelled) or any(how is True for how in self.split_by.values()):
            return None
        count = int(self.labelled.sum())
        try:
            keys = {name: torch.from_numpy(ranks) for name, ranks in self.keys(self.labelled, np.empty(count)).items()}
        except BadInput:   # a row that is left out need not have a valid time
            return None
        if keys:
            drawn = held_out_together(torch.zeros(count, dtype=torch.int64), share, 0, **keys)
        else:
            classes = self.roles["outcome"][self.labelled].factorize()[0] if by_class else None
            drawn = splits.random_mask(0, count, share, classes)
        test = drawn.numpy()[used[self.labelled]]
        return test if test.any() and not test.all() else None

    def keys(self, rows: np.ndarray, x: np.ndarray) -> dict[str, np.ndarray]:
        """`split_keys` of the rows of a mask, whose features are x."""
        by_time, by_id = (how if how is None or isinstance(how, bool) else how[rows] for how in self.split_by.values())
        return split_keys(by_time, by_id, x)
