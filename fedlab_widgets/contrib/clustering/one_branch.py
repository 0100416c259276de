import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import VALUES
from ...parts.encode.base import Encode
from .branches import count, most_moved, unfit


@part
class OneBranch(Encode):
    """Send only the branch (cluster model) that was trained, and its index.

    Of the update [D], the branch that changed most is sent: 4D / `branches` + 4 bytes in float32 instead of 4D. It is
    lossless with `LeastLoss`, which leaves the other branches unchanged. With one branch it sends the whole update.

    Raises BadInput if `branches` differs from the model's number of branches.

    Source: Ghosh et al. (2020): clients send their model and their choice.
    """

    in_menu = "no"
    label = "One cluster model"
    tag = "fewer entries"

    takes, smooth = VALUES, False   # of two branches that moved as far, rounding says which goes

    branches: int = Field(1, ge=1, le=16, description="number of branches of the model")

    def problems_with_data(self, plan):
        yield from unfit(self, plan)
        k = count(plan.world)
        if self.branches != k:
            fix = f"set encode.branches to {k}" if k > 1 else "set encode to 'Uncompressed', or net to 'branches'"
            yield Problem(f"encode.branches = {self.branches}, but the model has {k if k > 1 else 'no branches'}", fix,
                          "encode.branches net")

    def wire(self, space, dtype):
        return {"branch": (1, torch.int32), "values": (-(-space.width // self.branches), dtype)}

    def encode(self, rows, space, keys, mine):
        pieces = self._pieces(rows)
        which = most_moved(pieces)[0]
        return {"branch": which[:, None].to(torch.int32),
                "values": pieces[torch.arange(len(rows), device=rows.device), which]}, mine

    def decode(self, arrays, space):
        values, which = arrays["values"], arrays["branch"].long()
        pieces = nn.functional.one_hot(which, self.branches).to(values).transpose(1, 2) * values[:, None]
        return pieces.flatten(1)[:, :space.width]

    def _pieces(self, rows: Tensor) -> Tensor:
        """rows [C, D] -> [C, branches, W]; zeros fill up the last piece where D is no multiple."""
        return nn.functional.pad(rows, (0, -rows.shape[1] % self.branches)).unflatten(1, (self.branches, -1))

    def phrase(self):
        return "only the trained branch of each update and its index were sent"
