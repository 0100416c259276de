"""The arrays behind the tasks of this process, by fingerprint. A spec holds only that."""

from __future__ import annotations

import hashlib
import warnings
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from copy import copy
from typing import TYPE_CHECKING
from weakref import WeakValueDictionary

import numpy as np

from ...readers.client_names import CLIENT_NAMES, names_as_arrays
from ...readers.held_out_clients import TEST_CLIENT
from ...readers.images.photos import DIGESTS, PhotoSet
from ...readers.samples.own_hashes import HASHES

if TYPE_CHECKING:
    from ...stored.earlier_frames import GivenTable
    from .origin import Origin

MOST_EARLIER = 7  # readings of one input: each holds on to it, and a task may be made many times


class Rows(dict[str, np.ndarray]):
    """The arrays of a task by name. They live as long as a task needs them, or they are among the last few.

    Attributes:
        title: The task's.
        photos: The original images, if this process has read them from files.
        positions: If this process has read them, where the samples were that no fingerprinted array locates: those of
            a separate "test" or "validation" set, or all "texts".
        table: The table that they were made of, if any.
        origin: The files that this process last read them from.
        hashed: What the fingerprint covers after the title, step by step: arrays, and the names of their codes.
    """

    title = ""
    photos: PhotoSet | None = None
    positions: Mapping[str, np.ndarray] = {}
    table: GivenTable | None = None
    origin: Origin | None = None
    hashed: tuple[tuple[tuple[str, ...], Mapping[str, tuple[str, ...]]], ...] = ()
    _fingerprints: Mapping[str, str] = {}  # by title
    _renamed: Mapping[str, Rows] = {}  # by fingerprint
    _earlier_readings: tuple[Callable[[], str], ...] = ()
    _earlier: dict[str, Rows] | None = None

    def add_earlier_reading(self, read: Callable[[], str]) -> None:
        """`read` keeps the rows that an earlier version made of the same input, and returns their fingerprint."""
        self._earlier_readings = (*self._earlier_readings[1 - MOST_EARLIER :], read)

    def earlier(self) -> dict[str, Rows]:
        """What earlier versions made of the same input, by fingerprint. It is made on first use."""
        self._earlier = self._earlier or {}
        while self._earlier_readings:
            read, self._earlier_readings = self._earlier_readings[0], self._earlier_readings[1:]
            with suppress(ValueError, OSError), warnings.catch_warnings(action="ignore"):  # then there is no such run
                fingerprint = read()
                if (found := ROWS[fingerprint]) is not self:
                    self._earlier |= {fingerprint: found} | found.earlier()
        return self._earlier

    def serve_as(self, fingerprint: str, title: str) -> bool:
        """Whether the rows have this fingerprint under another title. If so, tasks with it find them from now on."""
        if title == self.title or not self.hashed:
            return False
        if title not in self._fingerprints:
            digest = title
            for arrays, names in self.hashed:
                digest = _fingerprint({name: self[name] for name in arrays if name in self}, names, digest)
            self._fingerprints = {**self._fingerprints, title: digest}
        if self._fingerprints[title] != fingerprint:
            return False
        same = ROWS.setdefault(fingerprint, Rows())
        same.update(self)  # with what no fingerprint covers, which a run checks by `external_files`
        same.title, same.photos, same.positions, same.origin = title, self.photos, self.positions, self.origin
        self._renamed = {**self._renamed, fingerprint: same}
        return True


ROWS: WeakValueDictionary[str, Rows] = WeakValueDictionary()
_LAST: deque[Rows] = deque(maxlen=3)  # whoever makes a task anew in a later cell has them still
REFUSED: deque[GivenTable] = deque(maxlen=1)  # an earlier version may have accepted it, and trained on it


def given_tables() -> list[GivenTable]:
    """The tables from which stored runs may get their samples."""
    return [*filter(None, (rows.table for rows in [*ROWS.values()])), *REFUSED]


@contextmanager
def keeping_the_last() -> Iterator[None]:
    """A search for a stored run's rows reads every table again; the results must not displace the user's last rows."""
    last = [*_LAST]
    try:
        yield
    finally:
        _LAST.extend(last)


def kept(rows: dict[str, np.ndarray], names: Mapping[str, tuple[str, ...]], title: str) -> str:
    """Register rows for the task that is about to be made of them, and return their fingerprint."""
    fingerprint = _fingerprint(rows, names, title)
    held = keep(fingerprint, rows | names_as_arrays(names.get("client", ())))
    held.title, held.hashed = title, ((tuple(rows), copy(names)),)
    return fingerprint


def extended(fingerprint: str, more: dict[str, np.ndarray], names: Mapping[str, tuple[str, ...]]) -> str:
    """Register the rows with this fingerprint together with further arrays, and return the fingerprint of all."""
    rows, both = ROWS[fingerprint], _fingerprint(more, names, fingerprint)
    if _LAST and _LAST[-1] is rows:  # one call of a reader takes one place
        _LAST.pop()
    held = keep(both, rows | more)
    held.title, held.hashed = rows.title, (*rows.hashed, (tuple(more), copy(names)))
    return both


def keep(fingerprint: str, rows: dict[str, np.ndarray]) -> Rows:
    """Register rows. If they are known, only the arrays that their fingerprint leaves out are taken."""
    held = ROWS.get(fingerprint)
    if held is None:
        ROWS[fingerprint] = held = Rows(rows)
    elif TEST_CLIENT in rows and (rows[TEST_CLIENT] >= 0).any():  # the user may have corrected a client's name
        held[TEST_CLIENT] = rows[TEST_CLIENT]
    for name in rows.keys() & {CLIENT_NAMES, HASHES}:  # the copy in an earlier release's run folder lacks them
        held[name] = rows[name]
    if DIGESTS in rows and held.photos is None:
        held[DIGESTS] = rows[DIGESTS]
    _LAST.append(held)
    return held


def is_known(fingerprint: str, title: str) -> bool:
    """Whether this process has the rows, or the input of which an earlier version made them."""
    return fingerprint in ROWS or any(fingerprint in rows.earlier() for rows in [*ROWS.values()] if rows.title == title)


def _fingerprint(rows: dict[str, np.ndarray], names: Mapping[str, tuple[str, ...]], title: str) -> str:
    digest = hashlib.sha256(repr((names, title)).encode())
    for name, values in sorted(rows.items()):
        if name not in (TEST_CLIENT, HASHES):
            digest.update(f"{name}{values.shape}".encode())
            digest.update(values.reshape(-1).data)
    return digest.hexdigest()
