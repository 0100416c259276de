"""The dropout masks of a chain, exactly as each client's module would draw them on a CPU.

A GPU's fused dropout draws other masks from the same distribution.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache

import torch
from torch import Tensor

from ..data.device_copies import upload
from .chain import Chain

AT_ONCE = 2**20  # values that are drawn for several steps together
Generators = Sequence[torch.Generator]  # one for each client, or none for the default generator


def masks_of_steps(
    chain: Chain, sizes: list[list[int]], width: int, like: Tensor, generators: Generators
) -> Iterator[list[Tensor]]:
    """For each step, the masks [C, width, ...] of every dropout layer. `sizes` [T, C] are those of the batches."""
    layers, clients = chain.dropouts.values(), len(sizes[0])
    lengths = [torch.Size(layer.shape).numel() for layer in layers]
    is_small = len(sizes) * clients * width * sum(lengths) <= AT_ONCE
    if not (generators and like.is_cpu and is_small and _compares_uniform_numbers()):
        yield from (_masks(chain, step, width, like, generators) for step in sizes)
        return
    # One call for each client: after every call, a thread has to wait for the interpreter's lock.
    numbers = torch.zeros(clients, len(sizes), width * sum(lengths), dtype=torch.float64)
    parts = numbers.split([width * length for length in lengths], 2)
    for client, own in enumerate(zip(*sizes, strict=True)):
        full = next((step for step, size in enumerate(own) if size < width), len(own))
        numbers[client, :full].uniform_(generator=generators[client])
        for step in range(full, len(own)):
            for part, length in zip(parts, lengths, strict=True):
                part[client, step, : own[step] * length].uniform_(generator=generators[client])
    masks = [
        (part < 1 - layer.rate).to(like.dtype).div_(1 - layer.rate).unflatten(2, (width, *layer.shape)).unbind(1)
        for part, layer in zip(parts, layers, strict=True)
    ]
    yield from map(list, zip(*masks, strict=True))


def masks_of_samples(chain: Chain, share: Tensor) -> list[Tensor]:
    """The masks for the samples whose `share` [C, B] is not 0. As on the plain path, the others draw none."""
    if not chain.dropouts:
        return []
    ranks = (share != 0).cumsum(1)
    masks = _masks(chain, ranks[:, -1].tolist(), share.shape[1], share, ())
    return [mask[torch.arange(len(share), device=share.device)[:, None], ranks - 1] for mask in masks]


def _masks(chain: Chain, sizes: list[int], width: int, like: Tensor, generators: Generators) -> list[Tensor]:
    layers, device = chain.dropouts.values(), generators[0].device if generators else like.device
    masks = [like.new_zeros(len(sizes), width, *layer.shape, device=device) for layer in layers]
    for client, size in enumerate(sizes):
        generator = generators[client] if generators else None
        for mask, layer in zip(masks, layers, strict=True):
            mask[client, :size].bernoulli_(1 - layer.rate, generator=generator)
    return [upload(mask, like.device).div_(1 - layer.rate) for mask, layer in zip(masks, layers, strict=True)]


@cache
def _compares_uniform_numbers() -> bool:
    """Whether `bernoulli_` compares one stream of float64 numbers with p. It does not where PyTorch draws with MKL."""
    first, second = torch.Generator().manual_seed(0), torch.Generator().manual_seed(0)
    pieces = [torch.empty(size, device="cpu").bernoulli_(0.3, generator=first) for size in (3, 1000, 17)]
    numbers = torch.rand(1020, dtype=torch.float64, device="cpu", generator=second)
    return torch.equal(torch.cat(pieces).bool(), numbers < 0.3)
