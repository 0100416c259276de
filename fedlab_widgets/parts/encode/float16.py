from typing import Literal

import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.types import VALUES
from ..shared_scenarios import compression
from .base import Encode, spread

TYPES = {"float16": torch.float16, "bfloat16": torch.bfloat16}


@part
class Float16(Encode):
    """Send updates in half precision: 2 bytes per coordinate instead of 4.

    Each block of the update [D] is divided by its largest magnitude and rounded to the nearest 16-bit value, so very
    large and very small updates stay in range. Cost in float32: 2D bytes, plus 4 per block for the scale. A
    coordinate's error is at most 2^-11 of its magnitude in float16 (2^-9 in bfloat16), or 2^-25 of the scale if that is
    larger.

    Raises BadInput for an unknown format.

    Source: IEEE 754 binary16. The per-block scale is our addition.
    """

    label = "Half precision"
    tag = "fewer bits"
    scenario = compression(
        "Clients send their updates in half precision: the upload shrinks, and the accuracy stays about the same.")

    takes, smooth = VALUES, False   # a rounding error may round the other way

    format: Literal["float16", "bfloat16"] = Field(
        "float16", description="float16 has 11 bits of precision; bfloat16 has 8 and a wider range")

    def wire(self, space, dtype):
        return {"values": (space.width, torch.int16), "scale": (len(space.blocks), dtype)}

    def encode(self, rows, space, keys, mine):
        scale = torch.stack([part.abs().amax(1) for part in space.split(rows).values()], 1)
        tiny = torch.finfo(rows.dtype).tiny
        shares = rows / spread(scale, [block.width for block in space.blocks]).clamp(min=tiny)
        # As whole numbers of 16 bits: packing knows no bfloat16.
        return {"values": shares.to(TYPES[self.format]).view(torch.int16), "scale": scale}, mine

    def decode(self, arrays, space):
        scale = arrays["scale"]
        shares = arrays["values"].contiguous().view(TYPES[self.format]).to(scale.dtype)
        return shares * spread(scale, [block.width for block in space.blocks])

    def phrase(self):
        return f"updates were sent in {self.format}"
