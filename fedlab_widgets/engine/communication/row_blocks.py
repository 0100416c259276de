"""Rows come from clients in chunks of any size, and are folded in blocks of one: sums come out the same bit for bit."""

from __future__ import annotations

from collections.abc import Iterator

import torch
from torch import Tensor

BLOCK = 16   # clients folded at a time, whatever the chunk
BLOCK_BYTES = 1 << 24   # fewer are folded if they would take more


def block_size(update_bytes: int) -> int:
    """How many updates of this size are folded at a time."""
    return min(max(BLOCK_BYTES // max(update_bytes, 1), 1), BLOCK)


def blocks(rows: Iterator[Tensor], size: int = BLOCK) -> Iterator[Tensor]:
    """The same rows in blocks of `size`, however they come; only what crosses two chunks is copied.

    >>> [len(block) for block in blocks(iter([torch.ones(3, 1), torch.ones(6, 1)]), size=4)]
    [4, 4, 1]
    """
    held: list[Tensor] = []
    for some in rows:
        if held:
            need = size - sum(map(len, held))
            held.append(some[:need].clone())
            if len(some) < need:
                continue
            block, held, some = torch.cat(held), [], some[need:]
            yield block
        whole = len(some) // size * size
        yield from some[:whole].split(size) if whole else ()
        if len(some) > whole:
            held = [some[whole:].clone()]   # a view would keep the whole chunk
    if held:
        yield torch.cat(held)


def one_matrix(placed: Iterator[tuple[slice, Tensor]], rows: int) -> Iterator[tuple[slice, Tensor]]:
    """Blocks with their places as one block of so many rows. Unlike `torch.cat`, it never holds them twice."""
    matrix = None
    for span, block in placed:
        matrix = block.new_empty(rows, *block.shape[1:]) if matrix is None else matrix
        matrix[span] = block
    if matrix is not None:
        yield slice(0, rows), matrix
