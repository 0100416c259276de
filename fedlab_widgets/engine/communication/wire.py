"""What clients put on the wire: values by the codec of the slot encode, rankings and masks as they are.

A codec makes numbers shorter that may be rounded. A place in an order and a yes or no may not, and have one best
packing: ceil(log2 n) bits a place in an order of n, one bit an answer. So these blocks never reach the codec.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

import numpy as np
import torch
from torch import Tensor

from ...core.layout import Coordinates
from ...core.payload_bytes import bits, native_price
from ...core.types import Block, Kind, PartState, Payload, UpdateLayout
from ...core.user_code.user_objects import user_defines
from ...parts.encode.base import Encode, encoded_bytes

NATIVE = frozenset({Kind.BITS, Kind.RANKS})


def cut(space: UpdateLayout, columns: Coordinates | None) -> UpdateLayout:
    """The blocks of a row of which only these columns travel; tensors are named where they lie in them whole.

    >>> layout = UpdateLayout((Block("update", 6, shapes=((2, 2), (2,))), Block("more", 1)))
    >>> cut(layout, Coordinates(((4, 7),), 7)).blocks[0]
    Block(name='update', width=2, kind=<Kind.VALUES: 'values'>, shapes=((2,),), weighted=False)
    """
    if columns is None:
        return space
    found, at = [], 0
    for block in space.blocks:
        inside = [(max(a, at), min(b, at + block.width)) for a, b in columns.ranges]
        inside, ends = [(a, b) for a, b in inside if a < b], np.cumsum([at, *block.sizes])
        whole = [i for i, (a, b) in enumerate(pairwise(ends)) if any(x <= a and b <= y for x, y in inside)]
        width = sum(b - a for a, b in inside)
        known = block.shapes and sum(block.sizes[i] for i in whole) == width
        if width:
            found.append(replace(block, width=width, shapes=tuple(block.shapes[i] for i in whole) if known else ()))
        at += block.width
    return UpdateLayout(tuple(found))


def coded(space: UpdateLayout) -> UpdateLayout:
    """The blocks that the codec is given."""
    return UpdateLayout(tuple(b for b in space.blocks if b.kind not in NATIVE and (b.width or not space.width)))


def native(space: UpdateLayout) -> tuple[Block, ...]:
    return tuple(b for b in space.blocks if b.kind in NATIVE)


def price(encode: Encode, space: UpdateLayout, dtype: torch.dtype) -> int:
    """Bytes that one client sends a round; exact."""
    values = coded(space)
    return (encoded_bytes(encode, values, dtype) if values.width else 0) + sum(map(native_price, native(space)))


def encoded(encode: Encode, rows: Tensor, space: UpdateLayout, keys: Tensor, mine: PartState,
            columns: Coordinates | None = None) -> tuple[Payload, PartState]:
    """rows [C, D] as they go out, of which only some columns may travel, and what the clients' codec remembers."""
    if columns is not None:   # what a codec remembers of each column is cut alike, and put back
        wide = {name: own for name, own in mine.own.items() if own.shape[1:] == (space.width,)}
        few = replace(mine, own=mine.own | {name: columns.take(own) for name, own in wide.items()})
        payload, few = encoded(encode, columns.take(rows), cut(space, columns), keys, few)
        return payload, replace(few, own=few.own | {n: columns.put(few.own[n], into=own) for n, own in wide.items()})
    plain = native(space)
    if not space.width:   # everything stays at home
        return Payload({"nothing": rows}, torch.zeros(len(rows), dtype=torch.int64)), mine
    if not plain:
        arrays, mine = encode.encode(rows, coded(space), keys, mine)
        return encode.payload(arrays, coded(space), rows.dtype), mine
    values, pieces = coded(space), space.split(rows)
    payload = Payload({}, torch.zeros(len(rows), dtype=torch.int64))
    if values.width:
        joined = torch.cat([pieces[b.name] for b in values.blocks], dim=1)
        arrays, mine = encode.encode(joined, values, keys, mine)
        payload = encode.payload(arrays, values, rows.dtype)
    whole = {b.name: pieces[b.name].to(torch.uint8 if b.kind is Kind.BITS else torch.int32) for b in plain}
    return Payload(payload.tensors | {_key(name): t for name, t in whole.items()},
                   payload.bytes + sum(map(native_price, plain))), mine


def decoded(encode: Encode, tensors: dict[str, Tensor], space: UpdateLayout, dtype: torch.dtype,
            columns: Coordinates | None = None) -> Tensor:
    """What was on the wire -> rows [C, D], with zeros where nothing travelled."""
    if columns is not None:
        return columns.put(decoded(encode, tensors, cut(space, columns), dtype))
    plain = native(space)
    if not space.width:
        return tensors["nothing"]
    if not plain:
        updates = encode.decode(tensors, coded(space))
        return updates.to(dtype) if user_defines(encode, "encode", "decode") else updates
    values = coded(space)
    pieces = {b.name: tensors[_key(b.name)].to(dtype) for b in plain}
    if values.width:
        rest = encode.decode({k: t for k, t in tensors.items() if k not in set(map(_key, pieces))}, values)
        pieces |= values.split(rest)
    return torch.cat([pieces[b.name] for b in space.blocks], dim=1)


def packed(encode: Encode, payload: Payload, space: UpdateLayout, i: int) -> bytes:
    """The bytes of client number i of a payload: the codec's, then each native block, bit by bit."""
    plain = native(space)
    if not space.width:
        return b""
    names = {_key(b.name) for b in plain}
    rest = Payload({k: t for k, t in payload.tensors.items() if k not in names}, payload.bytes)
    return b"".join([encode.pack(rest, i) if rest.tensors else b"",
                     *(_stream(b, payload.tensors[_key(b.name)][i].cpu().numpy()) for b in plain)])


def _key(name: str) -> str:
    return f"native {name}"


def _stream(block: Block, codes: np.ndarray) -> bytes:
    at, found = 0, []
    for n, each in bits(block):
        found.append((codes[at:at + n, None] >> np.arange(each) & 1).astype(np.uint8).ravel())
        at += n
    return np.packbits(np.concatenate(found), bitorder="little").tobytes()
