"""The compact JSON in which events hold a `Federation` and an `Exchange`."""

from __future__ import annotations

import base64
import zlib
from collections.abc import Sequence
from itertools import chain, islice
from typing import Any

import numpy as np

from .federation import Federation, Mix, described

LONGEST = 2**26   # integers that are unpacked at most, since a log may come from anybody
DAMAGED = (ValueError, TypeError, LookupError, OverflowError, zlib.error)   # what reading a malformed record raises


def pack(values: Any) -> list:
    """Integers as their count and either their common value or their compressed differences.

    >>> pack([7, 7, 7]), unpack(pack([3, 1, 4]))
    ([3, 7], [3, 1, 4])
    """
    array = np.asarray(values, np.int64)
    if (array == array[:1]).all():
        return [len(array), int(array[:1].sum())]
    planes = np.diff(array, prepend=0).astype("<i8").view(np.uint8).reshape(-1, 8).T   # high bytes repeat
    return [len(array), base64.b64encode(zlib.compress(planes.tobytes())).decode()]


def unpack(packed: Sequence) -> list[int]:
    """The inverse of `pack`."""
    count, value = packed
    if not 0 <= count <= LONGEST:
        raise ValueError(f"{count} integers")
    if not isinstance(value, str):
        return [int(value)] * count
    raw = zlib.decompressobj().decompress(base64.b64decode(value), 8 * count + 1)
    return np.frombuffer(raw, np.uint8).reshape(8, count).T.copy().view("<i8").cumsum().tolist()


def pack_lists(lists: Sequence[Sequence[int]]) -> list:
    """Lists of integers, as their lengths and their values."""
    return [pack([*map(len, lists)]), pack([*chain.from_iterable(lists)])]


def unpack_lists(packed: Sequence) -> list[list[int]]:
    """The inverse of `pack_lists`."""
    values = iter(unpack(packed[1]))
    return [[*islice(values, length)] for length in unpack(packed[0])]


def to_record(f: Federation) -> dict[str, Any]:
    """A federation as JSON."""
    mixes = {name: mix and [mix.names, pack_lists(mix.counts)]
             for name, mix in (("labels", f.labels), ("groups", f.groups))}
    return {"count": f.count, "sizes": pack(f.sizes), "names": [*f.names], **mixes, "form": f.form,
            "excluded": pack(sorted(f.excluded)), "malicious": pack(sorted(f.malicious)),
            "edges": pack_lists([*zip(*f.edges, strict=True)]), "tree": [*map(pack_lists, f.tree)],
            "columns": [*f.columns], "noise": sorted(f.noise), "masked": f.masked}


def from_record(record: dict[str, Any]) -> Federation:
    """The inverse of `to_record`. Only names can hold free text."""
    ids, sizes = described(record["count"]), unpack(record["sizes"])
    if record["form"] not in ("star", "peers", "tree", "vertical") or len(sizes) != len(ids):
        raise ValueError("not a federation")
    labels, groups = (Mix([*map(str, mix[0])], unpack_lists(mix[1])) if mix else None
                      for mix in (record["labels"], record["groups"]))
    return Federation(
        ids.stop, ids, sizes, [*map(str, record["names"])] or (), labels, groups, frozenset(unpack(record["excluded"])),
        frozenset(unpack(record["malicious"])), record["form"],
        [*zip(*unpack_lists(record["edges"]), strict=True)] or (), [*map(unpack_lists, record["tree"])] or (),
        [[*map(str, some)] for some in record["columns"]] or (),
        frozenset(record["noise"]) & {"clients", "server"}, bool(record["masked"]))
