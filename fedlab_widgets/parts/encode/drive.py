import torch
from pydantic import Field
from torch import Tensor

from ...core.random import seeds
from ...core.spec.part import part
from ...core.types import VALUES
from .base import Encode
from .bit_packing import bytes_for, packed, unpacked


@part
class DRIVE(Encode):
    """Quantise to one bit per coordinate after a random rotation (DRIVE).

    Each block of the update [D] is split into pieces of p coordinates, where p is a power of two; zero padding gives D'
    coordinates in total. A piece x is rotated to `y = H S x`, with seeded random signs S and the normalised Hadamard
    matrix H. It is decoded by rotating `scale * sign(y)` back, where `scale = |y|_2^2 / |y|_1`. Cost in float32: D' / 8
    bytes, 4 bytes per piece and an 8-byte seed.

    The estimate is unbiased under a uniformly random rotation. With the Hadamard rotation it is nearly unbiased for
    long, dense updates (over 2,000 draws for 100 normal coordinates, the mean is off by 2% of the norm), but not for
    short or sparse ones: (3, 1) is always decoded as (10 / 3, 0).

    Raises BadInput if `log2_piece` is out of range.

    Source: Vargaftik et al. (2021). Differs: the paper rotates the whole update at once; pieces need less padding.
    """

    label = "DRIVE"
    tag = "fewer bits"

    takes, smooth = VALUES, False   # near zero a rounding error turns the sign

    log2_piece: int = Field(
        10, ge=3, le=24, description="base-2 logarithm of the most coordinates rotated together (10: 1,024)")

    def _pieces(self, width: int) -> tuple[int, int]:
        """How many pieces of a block, and their entries.

        >>> DRIVE()._pieces(1500), DRIVE()._pieces(3)
        ((2, 1024), (1, 8))
        """
        size = min(1 << self.log2_piece, max(8, 1 << (width - 1).bit_length()))   # at least a byte of bits
        return -(-width // size), size

    def wire(self, space, dtype):
        pieces = [self._pieces(b.width) for b in space.blocks]
        return {"signs": (bytes_for(sum(n * size for n, size in pieces), 1), torch.uint8),
                "scale": (sum(n for n, _ in pieces), dtype), "seed": (1, torch.int64)}

    def encode(self, rows, space, keys, mine):
        found = [self._turned(block, keys, i) for i, block in enumerate(space.split(rows).values())]
        sizes = [y.abs().sum(2) for y in found]
        tiny = torch.finfo(rows.dtype).tiny
        scale = [y.square().sum(2) / size.clamp(min=tiny) for y, size in zip(found, sizes, strict=True)]
        signs = torch.cat([(y < 0).flatten(1) for y in found], 1)
        return {"signs": packed(signs, 1), "scale": torch.cat(scale, 1), "seed": keys[:, None]}, mine

    def decode(self, arrays, space):
        scale, rows, at, first = arrays["scale"], [], 0, 0
        ones = 1 - 2 * unpacked(arrays["signs"], 1, 8 * arrays["signs"].shape[1])
        for i, block in enumerate(space.blocks):
            n, size = self._pieces(block.width)
            y = ones[:, first:first + n * size].view(len(ones), n, size).to(scale.dtype) * scale[:, at:at + n, None]
            flips = _flips(arrays["seed"][:, 0], i, y)
            rows.append(hadamard(y).mul_(flips).flatten(1)[:, :block.width])
            at, first = at + n, first + n * size
        return torch.cat(rows, 1)

    def _turned(self, block: Tensor, keys: Tensor, i: int) -> Tensor:
        """Block number i of the rows [C, W] -> its turned pieces [C, n, size]."""
        n, size = self._pieces(block.shape[1])
        x = torch.nn.functional.pad(block, (0, n * size - block.shape[1])).view(len(block), n, size)
        return hadamard(x * _flips(keys, i, x))

    def phrase(self):
        return (f"updates were transformed by random Hadamard rotations of at most {1 << self.log2_piece:,} "
                "coordinates and sent as one bit per coordinate and a scale (after DRIVE, Vargaftik et al., 2021)")


def _flips(keys: Tensor, i: int, x: Tensor) -> Tensor:
    """Random signs, one for every entry of the pieces x [C, n, size] of block number i."""
    words = seeds.bits(seeds.fold(keys, i), -(-x[0].numel() // 32) if len(x) else 0)
    bits = words[..., None] >> torch.arange(32, device=words.device) & 1
    return (1 - 2 * bits.flatten(1)[:, :x.shape[1] * x.shape[2]]).view(x.shape).to(x)


def hadamard(x: Tensor) -> Tensor:
    """x [..., p], p a power of two, times the Hadamard matrix over sqrt(p), which is its own inverse. O(p log p).

    >>> hadamard(torch.tensor([1.0, 0.0, 0.0, 1.0])).tolist()
    [1.0, 0.0, 0.0, 1.0]
    """
    p, half = x.shape[-1], 1
    while half < p:
        a, b = x.unflatten(-1, (-1, 2, half)).unbind(-2)
        x = torch.stack((a + b, a - b), -2).flatten(-3)
        half *= 2
    return x * p**-0.5
