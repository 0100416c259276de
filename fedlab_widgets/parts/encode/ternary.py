from typing import ClassVar

import torch
from pydantic import Field
from torch import Tensor

from ...core.random import noise
from ...core.spec.part import part
from ...core.types import VALUES, PartState, UpdateLayout
from ..shared_scenarios import compression
from .base import Encode, spread

PLACES = (1, 3, 9, 27, 81)   # five digits of base 3 fill a byte


@part
class Ternary(Encode):
    """Quantise stochastically and without bias to -1, 0 or 1, with one scale per layer (TernGrad).

    A coordinate x of the update [D], in a layer with largest magnitude s, is decoded as `s sign(x)` with probability
    `|x| / s`, and otherwise as 0. Cost: 1.6 bits per coordinate (five per byte) and one scale per layer. `clip` first
    clamps coordinates to that multiple of the layer's root mean square. This is biased, but keeps a few outliers from
    turning nearly all other coordinates into zeros.

    Raises BadInput if `clip` is out of range.

    Source: Wen et al. (2017). Differs: the paper clips gradients at 2.5 standard deviations; this encodes updates and
    does not clip by default.
    """

    label = "Ternary (TernGrad)"
    tag: ClassVar = "fewer bits"
    takes: ClassVar = VALUES
    smooth: ClassVar = False   # a rounding error may turn a zero into a one
    scenario = compression(
        "Clients send one of three values per coordinate: the upload shrinks, and the accuracy stays about the same.")

    clip: float | None = Field(
        None, gt=0, le=1000,
        description="clip coordinates at this multiple of their layer's root mean square; no clipping if empty")

    def wire(self, space: UpdateLayout, dtype: torch.dtype) -> dict[str, tuple[int, torch.dtype]]:
        return {"codes": (-(-space.width // len(PLACES)), torch.uint8), "scale": (len(_layers(space)), dtype)}

    def encode(self, rows: Tensor, space: UpdateLayout, keys: Tensor,
               mine: PartState) -> tuple[dict[str, Tensor], PartState]:
        layers = rows.split(_layers(space), dim=1)
        if self.clip is not None:
            bounds = [self.clip * layer.square().mean(1, keepdim=True).sqrt() for layer in layers]
            layers = [layer.clamp(-bound, bound) for layer, bound in zip(layers, bounds, strict=True)]
        scale = torch.stack([layer.abs().amax(1) for layer in layers], dim=1)
        size = torch.cat([*layers], dim=1).abs()
        one = noise.uniforms(keys, space.width, rows) * spread(scale, _layers(space)) < size
        codes = torch.where(one, torch.where(rows < 0, 2, 1), 0)
        digits = torch.nn.functional.pad(codes, (0, -space.width % len(PLACES))).unflatten(1, (-1, len(PLACES)))
        return {"codes": (digits * digits.new_tensor(PLACES)).sum(2).to(torch.uint8), "scale": scale}, mine

    def decode(self, arrays: dict[str, Tensor], space: UpdateLayout) -> Tensor:
        raw, scale = arrays["codes"].to(torch.int32), arrays["scale"]
        digits = (raw[:, :, None] // raw.new_tensor(PLACES) % 3).flatten(1)[:, :space.width]
        return torch.where(digits == 2, -1, digits).to(scale.dtype) * spread(scale, _layers(space))

    def phrase(self) -> str:
        cut = "" if self.clip is None else f", after clipping at {self.clip:g} times the root mean square"
        return (f"updates were stochastically quantised to −1, 0 or 1, scaled by each layer's largest magnitude{cut} "
                "(after TernGrad, Wen et al., 2017)")


def _layers(space: UpdateLayout) -> list[int]:
    """How many columns each layer takes."""
    return [width for block in space.blocks for width in block.sizes]
