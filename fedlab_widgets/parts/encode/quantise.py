import torch
from pydantic import Field

from ...core.errors import BadInput
from ...core.random import noise
from ...core.spec.aliases import renamed
from ...core.spec.part import part
from ...core.types import VALUES
from ..shared_scenarios import compression
from .base import Encode, spread
from .bit_packing import bytes_for, packed, unpacked


def levels_for(bits: int, name: str = "bits") -> int:
    """The most levels that fit beside the sign. `name` is the argument's, for the error."""
    if type(bits) is not int or not 2 <= bits <= 16:
        raise BadInput(f"{name} = {bits!r:.40} must be an integer from 2 to 16; for one bit, use fl.Sign()")
    return 2 ** (bits - 1) - 1


@part
class Quantise(Encode):
    """Quantise stochastically and without bias to a few levels per bucket (QSGD).

    The update [D] is split into buckets of consecutive coordinates. A coordinate x in a bucket of Euclidean norm n is
    decoded as `sign(x) l n / levels`, where `l = floor(levels |x| / n + u)` and u is uniform in [0, 1). Cost: `1 +
    ceil(log2(levels + 1))` bits per coordinate and one norm per bucket. Smaller buckets need more norms but reduce the
    variance, which grows with the square root of the bucket size.

    Raises BadInput if a field is out of range.

    Source: Alistarh et al. (2017); codes have a fixed length here, without the paper's Elias coding.
    """

    label = "Quantisation (QSGD)"
    tag = "fewer bits"
    scenario = compression(
        "Clients round their updates to a few levels: the upload shrinks, and the accuracy stays about the same.")

    takes, smooth = VALUES, False   # a rounding error may reach another level

    levels: int = Field(16, ge=1, le=32_767, description="quantisation levels above zero; 1 sends only a sign or zero")
    bucket: int = Field(512, ge=1, le=1_000_000_000, description="maximum number of coordinates that share a norm")

    @classmethod
    def _by_field(cls, positional, keywords):
        for name in keywords.keys() & {"bits", "num_bits"} - cls.model_fields.keys():
            keywords = renamed(keywords | {name: levels_for(keywords[name], name)}, {name: "levels"})
        return super()._by_field(positional, keywords)

    @property
    def bits(self) -> int:
        """The number of bits per coordinate.

        >>> [Quantise(levels=s).bits for s in (1, 3, 16)]
        [2, 3, 6]
        """
        return 1 + self.levels.bit_length()   # ceil(log2(s + 1)) is the bit length of s

    def wire(self, space, dtype):
        norms = sum(-(-b.width // self.bucket) for b in space.blocks)
        return {"codes": (bytes_for(space.width, self.bits), torch.uint8), "norms": (norms, dtype)}

    def encode(self, rows, space, keys, mine):
        norms = [part.norm(dim=1) for block in space.split(rows).values() for part in block.split(self.bucket, 1)]
        norms = torch.stack(norms, 1)
        steps = self.levels / norms.clamp(min=torch.finfo(rows.dtype).tiny)
        draw = noise.uniforms(keys, space.width, rows)
        level = draw.addcmul_(rows.abs(), self._spread(steps, space)).to(torch.int32).clamp_(max=self.levels)
        return {"codes": packed(level | (rows < 0).int() << self.bits - 1, self.bits), "norms": norms}, mine

    def decode(self, arrays, space):
        codes, norms = unpacked(arrays["codes"], self.bits, space.width), arrays["norms"]
        top = 1 << self.bits - 1
        level, sign = codes & top - 1, 1 - 2 * (codes // top)
        return (level * sign).to(norms.dtype) * self._spread(norms / self.levels, space)

    def _spread(self, numbers, space):
        """One number a bucket -> beside every column [C, D]."""
        widths = [min(self.bucket, b.width - at) for b in space.blocks for at in range(0, b.width, self.bucket)]
        return spread(numbers, widths)

    def phrase(self):
        return (f"updates were stochastically quantised to {2 * self.levels + 1:,} levels, scaled by the norm of each "
                f"bucket of {self.bucket:,} coordinates (QSGD, Alistarh et al., 2017)")
