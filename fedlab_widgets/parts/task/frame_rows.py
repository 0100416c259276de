"""The rows of a table that do not become labelled samples, but still count: for the split, or as unlabelled samples."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.errors import BadInput
from ...readers import splits
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Splitting, with_test_set_by_keys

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
        samples = SampleTable(np.empty(int(self.labelled.sum())))
        if by_class:
            samples = replace(samples, target=self.roles["outcome"][self.labelled].factorize()[0])
        if "client" in self.roles:
            samples = replace(samples, client=self.roles["client"][self.labelled].factorize()[0])
        try:
            samples = self._with_keys(samples, self.labelled)
            if not samples.keys:
                drawn = splits.random_mask(0, len(samples), share, samples.target).numpy()
            else:
                samples, is_cut_within_classes = with_test_set_by_keys(samples, Splitting(share))
                if is_cut_within_classes:   # which the validation samples must follow too
                    return None
                drawn = samples.columns["is_test"]
        except BadInput:   # a row that is left out need not have a valid time
            return None
        test = drawn[used[self.labelled]]
        return test if test.any() and not test.all() else None

    def keys(self, rows: np.ndarray, x: np.ndarray) -> dict[str, np.ndarray]:
        """The `SampleTable.keys` of the rows of a mask, whose features are x."""
        return self._with_keys(SampleTable(x), rows).keys

    def _with_keys(self, samples: SampleTable, rows: np.ndarray) -> SampleTable:
        by_time, by_id = (how if how is None or isinstance(how, bool) else how[rows] for how in self.split_by.values())
        return with_keys(samples, by_time, by_id)
