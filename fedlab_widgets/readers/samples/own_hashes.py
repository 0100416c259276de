"""Splits by the hash of each row or ID, so that adding or removing one moves no other."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np

ID_PIECE = re.compile(r"\d+|[^\d\s_./-]+")  # a number, or a run of other characters than separators
HASHES = "hashes"  # among a task's arrays. Its fingerprint omits them, so that stored runs find their data
PUBLIC_KEY = ""  # of simulations, and of sites without a privacy budget


class Split(NamedTuple):
    """The `order` of the rows, with the training samples first and the test samples last."""

    order: np.ndarray
    validation: int | None  # None if it is the schema's fraction of the rows that are not tested
    test: int


def by_own_hash(hashes: np.ndarray, ids: np.ndarray | None, key: str, validation: float, test: float) -> Split:
    """Assign each row by a keyed hash of itself or of its ID, so that no other row has a say.

    With a secret key, the sizes of the three sets do not depend on the values in the rows either.
    """
    draws = uniforms(hashes if ids is None else ids, key)
    is_tested = draws < test
    is_held_out = draws < test + (1 - test) * validation
    return Split(np.lexsort((hashes, -draws)), int(is_held_out.sum() - is_tested.sum()), int(is_tested.sum()))


def uniforms(hashes: np.ndarray, key: str = PUBLIC_KEY) -> np.ndarray:
    """A number in [0, 1) for each hash. The test set has the lowest."""
    return _digests((each.to_bytes(8, "little") for each in hashes.view(np.uint64).tolist()), key) / 2.0**64


def by_rank(hashes: np.ndarray, test: float) -> Split:
    """The split of sites that joined with an earlier version. A further row can move others across its cuts."""
    return Split(hashes.argsort(kind="stable"), None, int(len(hashes) * test))


def row_hashes(rows: np.ndarray, ids: np.ndarray | None = None, owners: np.ndarray | None = None) -> np.ndarray:
    """A hash of each row. An owner's equal rows are numbered, so that they do not all end in the same split."""
    import pandas as pd

    frame = pd.DataFrame(rows) if ids is None else pd.DataFrame(rows).assign(id=ids)
    hashes = pd.util.hash_pandas_object(frame, index=False)
    copies = hashes.groupby(hashes if owners is None else [hashes, owners]).cumcount()
    return pd.util.hash_array(hashes.to_numpy() + copies.to_numpy(np.uint64))


def id_hashes(cells: Sequence[str]) -> np.ndarray:
    """A number for each `plain_id`, which depends on no other row."""
    return _digests((plain_id(cell).encode() for cell in cells), PUBLIC_KEY)


def plain_id(cell: str) -> str:
    """One person must not count as two, so case, the kind of separator, leading zeros and a final ".0" are ignored."""
    return " ".join(piece.lstrip("0") for piece in ID_PIECE.findall(cell.casefold().removesuffix(".0")))


def _digests(messages: Iterable[bytes], key: str) -> np.ndarray:
    secret = key.encode()
    return np.frombuffer(
        b"".join(hashlib.blake2b(each, key=secret, digest_size=8).digest() for each in messages), "<u8"
    )
