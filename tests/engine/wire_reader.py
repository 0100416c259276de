"""Reads what `wire.packed` wrote, to show that those bytes hold the whole message."""

from itertools import pairwise

import numpy as np
import torch
from torch import Tensor

from fedlab_widgets.core.payload_bytes import bits, native_price
from fedlab_widgets.core.types import Block, Kind, Payload, UpdateLayout
from fedlab_widgets.engine.communication.wire import _key, coded, native, price
from fedlab_widgets.parts.encode.base import Encode


def unpacked(encode: Encode, messages: list[bytes], space: UpdateLayout, dtype: torch.dtype) -> Payload:
    """The inverse of `packed` for C clients. Raises ValueError when a length is wrong."""
    plain = native(space)
    if not plain:
        return encode.unpack(messages, coded(space), dtype)
    tail, values = sum(map(native_price, plain)), coded(space)
    heads = [m[: len(m) - tail] for m in messages]
    if any(len(m) < tail for m in messages) or not values.width and any(heads):
        raise ValueError(f"a message has {min(map(len, messages))} bytes, expected {price(encode, space, dtype)}")
    payload = (
        encode.unpack(heads, values, dtype)
        if values.width
        else Payload({}, torch.zeros(len(messages), dtype=torch.int64))
    )
    ends = np.cumsum([0, *map(native_price, plain)])
    found = {
        _key(b.name): torch.stack([_codes(b, m[len(m) - tail :][a:z]) for m in messages])
        for b, (a, z) in zip(plain, pairwise(ends.tolist()), strict=True)
    }
    return Payload(payload.tensors | found, payload.bytes + tail)


def _codes(block: Block, raw: bytes) -> Tensor:
    stream, at, found = np.unpackbits(np.frombuffer(raw, np.uint8), bitorder="little"), 0, []
    for n, each in bits(block):
        piece = stream[at : at + n * each].reshape(n, each).astype(np.int32)
        found.append(piece @ (1 << np.arange(each, dtype=np.int32)) if each else np.zeros(n, np.int32))
        at += n * each
    return torch.from_numpy(np.concatenate(found)).to(torch.uint8 if block.kind is Kind.BITS else torch.int32)
