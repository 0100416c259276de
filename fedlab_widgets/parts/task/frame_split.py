"""Which rows of a frame train. That is known before there are features, so that these are fitted on no others."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, NamedTuple

import numpy as np

from ...core.errors import BadInput
from ...readers import splits
from ...readers.samples.sample_keys import with_keys
from ...readers.samples.sample_table import SampleTable
from ...readers.samples.splitting import Splitting, training_mask, with_test_set_by_keys
from ...readers.tables.frame_columns import values_of
from .frame_roles import Roles
from .frame_rows import FrameRows


class FrameSplit(NamedTuple):
    """The split of the rows that are used.

    Attributes:
        splitting: The arguments for their table of samples. Its test set may still be frames and files.
        clients: The names of those that have rows outside a mask of the test set.
        copies: With `split_by_id=True`, a number for each row that only its copies share.
    """

    splitting: Splitting
    clients: tuple[str, ...]
    copies: np.ndarray | None = None


def split_of(roles: Roles, rows: FrameRows, features: list[Any] | None) -> FrameSplit:
    """The split, in which rows with equal values in the columns `features` are copies. None compares the inputs."""
    import pandas as pd

    used, test = rows.used.mask, roles.held_out.test
    if isinstance(test, np.ndarray):
        test = test[used]
    elif splits.is_share(test) and (drawn := _drawn_before_dropping(roles, rows, splits.share_of(test))) is not None:
        test = drawn
    by_time, by_id = keys_of(roles, used)
    clients: Any = ()
    if rows.client is not None:
        trained = rows.columns["client"][used]
        clients = (values_of(trained[~test]) if isinstance(test, np.ndarray) else rows.client).different
    copies = None
    if by_id is True and features is not None:
        copies = pd.util.hash_pandas_object(rows.frame[features], index=False).to_numpy()
    return FrameSplit(Splitting(test, 0, by_time, by_id, unlabelled=False), tuple(map(str, clients)), copies)


def training_rows(rows: FrameRows, split: FrameSplit) -> np.ndarray:
    """The mask of the used rows that are outside the test set. Raises BadInput if they cannot be split."""
    count, splitting = len(rows.frame), split.splitting
    if not splits.is_share(splitting.test) and not isinstance(splitting.test, np.ndarray):
        return np.ones(count, dtype=bool)
    classes = rows.y.places if rows.kind == "classification" else None
    samples = SampleTable(np.empty(count), classes, rows.client.each if rows.client else None, id=split.copies)
    return training_mask(samples, splitting, classes)


def keys_of(roles: Roles, mask: np.ndarray) -> tuple[Any, Any]:
    """`split_by_time` and `split_by_id` for the rows of a mask."""
    by_time, by_id = (how if isinstance(how, bool | None) else how[mask] for how in roles.split_by.values())
    return by_time, by_id


def _drawn_before_dropping(roles: Roles, rows: FrameRows, share: float) -> np.ndarray | None:
    """The test samples among the used rows, drawn before any were dropped; None if that makes no difference.

    Otherwise one missing value in a column that is added or excluded would redraw the whole test set.
    """
    used, labelled = rows.used.mask, rows.labelled
    if np.array_equal(used, labelled) or any(how is True for how in roles.split_by.values()):
        return None
    codes = {role: column[labelled].factorize()[0] for role, column in rows.columns.items()}
    classes = codes["outcome"] if rows.kind == "classification" else None
    samples = SampleTable(np.empty(labelled.sum()), classes, codes.get("client"))
    try:
        samples = with_keys(samples, *keys_of(roles, labelled))
        if samples.keys:
            samples, is_cut_within_classes = with_test_set_by_keys(samples, Splitting(share))
            if is_cut_within_classes:  # which the validation samples must follow too
                return None
        else:
            samples = replace(samples, is_test=splits.random_mask(0, len(samples), share, classes).numpy())
    except BadInput:  # a row that is left out need not have a valid time
        return None
    test = samples.columns["is_test"][used[labelled]]
    return test if 0 < test.sum() < len(test) else None
