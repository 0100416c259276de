import numpy as np
import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.plain_version import plain_version
from ...core.types import VALUES, PartState
from ..no_effect import no_saving
from ..shared_scenarios import compression
from .base import Encode
from .error_feedback import residual


@plain_version("top_k")
@part
class TopK(Encode):
    """Top-k sparsification: send the largest coordinates with their indices, with error feedback.

    From each block of W coordinates of the update [D], the `k = max(1, round(fraction W))` of largest magnitude are
    sent, at 8 bytes each in float32. Blocks are sparsified separately, so that small ones are not dropped. With
    `feedback`, the client sends `top_k(update + e)` and keeps the rest as its residual e [D].

    Raises BadInput if `fraction` is outside (0, 1].

    Source: Stich et al. (2018). Differs: the paper sparsifies a single vector.
    """

    label = "Top-k"
    tag = "fewer entries"
    scenario = compression(
        "Clients send only their largest coordinates: the upload shrinks, and the accuracy stays about the same.")

    takes, smooth = VALUES, False   # of two entries of one size, rounding says which goes

    fraction: float = Field(0.1, gt=0, le=1, description="fraction of the coordinates that are sent")
    feedback: bool = Field(True, description="error feedback: add unsent coordinates to the client's next update")

    def kept(self, width: int) -> int:
        """Return the number of coordinates sent for a block of length `width`.

        >>> TopK(fraction=0.25).kept(10)
        2
        """
        return min(width, max(1, round(self.fraction * width)))

    def init(self, world, space):
        return residual(world, space) if self.feedback else PartState()

    def wire(self, space, dtype):
        k = sum(self.kept(b.width) for b in space.blocks)
        return {"places": (k, torch.int32), "values": (k, dtype)}

    def encode(self, rows, space, keys, mine):
        if self.feedback:
            rows = rows + mine.own["residual"]
        places, at = [], 0
        for block in space.blocks:
            part = rows[:, at:at + block.width]
            places.append(largest(part, self.kept(block.width)) + at)
            at += block.width
        places = torch.cat(places, dim=1)
        arrays = {"places": places.to(torch.int32), "values": rows.gather(1, places)}
        if self.feedback:
            mine = PartState({"residual": rows.scatter_(1, places, 0.0)}, mine.shared)
        return arrays, mine

    def decode(self, arrays, space):
        rows = arrays["values"].new_zeros(len(arrays["values"]), space.width)
        return rows.scatter_(1, arrays["places"].long(), arrays["values"])

    def remarks(self, plan):
        return no_saving(self, plan, "fraction")

    def phrase(self):
        return (f"the largest {100 * self.fraction:g}% of each update's coordinates were sent"
                + (", with error feedback" if self.feedback else "") + " (after Stich et al., 2018)")


def largest(rows: Tensor, k: int) -> Tensor:
    """The places [C, k], ascending, of the k entries of largest size in each of rows [C, W].

    >>> largest(torch.tensor([[1.0, -3.0, 2.0, 0.5]]), 2).tolist()
    [[1, 2]]
    """
    size = rows.abs()
    if rows.device.type == "cpu":   # NumPy finds the k-th largest in a third of the time that torch's topk takes
        count, width = size.shape
        chosen = size >= torch.from_numpy(np.partition(size.numpy(), width - k, axis=1)[:, width - k, None])
        places = chosen.numpy().ravel().nonzero()[0]
        if len(places) == count * k and count:
            return torch.from_numpy(places).view(count, k) % width
    return size.topk(k, dim=1, sorted=False).indices.sort(dim=1).values   # a GPU, equal sizes, or no number
