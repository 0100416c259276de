import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part
from ...core.types import VALUES, PartState
from ..no_effect import no_saving
from ..shared_scenarios import lossy_compression
from .base import Encode
from .error_feedback import kept, residual


@part
class RandomMask(Encode):
    """Random sparsification: send a random subset of the coordinates and the seed that selects them.

    In every round each client draws its own `k = max(1, round(fraction D))` coordinates of the update [D]. Cost in
    float32: 4k + 8 bytes. Without `feedback`, values are scaled by D / k, so the decoded update is unbiased. With it
    they are sent unscaled, and the client keeps the rest as a residual [D].

    Raises BadInput if `fraction` is outside (0, 1].

    Source: Konečný et al. (2016), random mask and subsampling. Fixing the number of coordinates is our choice.
    """

    tag = "fewer entries"
    takes = VALUES
    scenario = lossy_compression(
        "Clients send a random subset of their coordinates: the upload shrinks, and the accuracy is a little lower.")

    fraction: float = Field(0.1, gt=0, le=1, description="fraction of the coordinates that are sent")
    feedback: bool = Field(
        False, description="error feedback: add unsent coordinates to the client's next update instead of rescaling")

    def kept(self, width: int) -> int:
        """Return the number of coordinates sent for an update of length `width`.

        >>> RandomMask(fraction=0.25).kept(10)
        2
        """
        return min(width, max(1, round(self.fraction * width)))

    def init(self, world, space):
        return residual(world, space) if self.feedback else PartState()

    def wire(self, space, dtype):
        return {"seed": (1, torch.int64), "values": (self.kept(space.width), dtype)}

    def encode(self, rows, space, keys, mine):
        if self.feedback:
            rows = rows + mine.own["residual"]
        values = rows.gather(1, self._places(keys, rows))
        if not self.feedback:
            values *= space.width / values.shape[1]
        arrays = {"seed": keys[:, None], "values": values}
        return arrays, kept(rows, self.decode(arrays, space), mine) if self.feedback else mine

    def decode(self, arrays, space):
        values = arrays["values"]
        rows = values.new_zeros(len(values), space.width)
        return rows.scatter_(1, self._places(arrays["seed"][:, 0], rows), values)

    def _places(self, seed, rows):
        width = rows.shape[1]
        return seeds.permutations(seed, width)[:, :self.kept(width)].to(rows.device)

    def remarks(self, plan):
        return no_saving(self, plan, "fraction")

    def phrase(self):
        return (f"a random {100 * self.fraction:g}% of each update's coordinates were sent"
                + (", with error feedback" if self.feedback else ", rescaled to be unbiased")
                + " (after Konečný et al., 2016)")
