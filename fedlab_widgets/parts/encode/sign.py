import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.types import VALUES, PartState
from ..shared_scenarios import compression
from .base import Encode, spread
from .bit_packing import bytes_for, packed, unpacked
from .error_feedback import kept, residual


@part
class Sign(Encode):
    """Quantise to one bit per coordinate with a common scale and error feedback (EF-signSGD).

    A client sends the signs of its update [D] and each block's mean magnitude. Zero counts as positive. Cost in
    float32: `ceil(D / 8)` bytes, plus 4 per block. With `feedback`, it encodes `update + e` and keeps the error as its
    new residual e [D].

    Raises BadInput if `feedback` is not a Boolean.

    Source: Karimireddy et al. (2019). The scaled signs are averaged; for a majority vote, use `MajoritySign`.
    """

    label = "Sign (signSGD)"
    tag = "fewer bits"
    scenario = compression(
        "Clients send one bit per coordinate, with error feedback: the upload shrinks, and the accuracy stays about "
        "the same.")

    takes, smooth = VALUES, False   # near zero a rounding error turns the sign

    feedback: bool = Field(True, description="error feedback: add the quantisation error to the client's next update")

    def init(self, world, space):
        return residual(world, space) if self.feedback else PartState()

    def wire(self, space, dtype):
        return {"signs": (bytes_for(space.width, 1), torch.uint8), "scale": (len(space.blocks), dtype)}

    def encode(self, rows, space, keys, mine):
        if self.feedback:
            rows = rows + mine.own["residual"]
        scale = torch.stack([part.abs().mean(1) for part in space.split(rows).values()], 1)
        arrays = {"signs": packed(rows < 0, 1), "scale": scale}
        return arrays, kept(rows, self.decode(arrays, space), mine) if self.feedback else mine

    def decode(self, arrays, space):
        scale = arrays["scale"]
        signs = (1 - 2 * unpacked(arrays["signs"], 1, space.width)).to(scale.dtype)
        return signs * spread(scale, [block.width for block in space.blocks])

    def phrase(self):
        return ("the signs and the mean magnitude of each update were sent"
                + (", with error feedback" if self.feedback else "")
                + " (after Karimireddy et al., 2019)")
