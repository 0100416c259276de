from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.spec.part import part
from ...parts.net.base import Net


def places(d: int) -> Tensor:
    """Where entry (i, j) of a symmetric matrix lies in its upper triangle, row by row: [d, d] int64.

    >>> places(2).tolist()
    [[0, 1], [1, 2]]
    """
    i, j = torch.triu_indices(d, d)
    found = torch.zeros(d, d, dtype=torch.int64)
    found[i, j] = found[j, i] = torch.arange(len(i))
    return found


class Statistics(nn.Module):
    """The statistics of least squares; the answer to a user is the mean reward of each arm that they estimate."""

    def __init__(self, d: int, ridge: float):
        super().__init__()
        self.gram, self.bias = nn.Parameter(torch.zeros(d * (d + 1) // 2)), nn.Parameter(torch.zeros(d))
        self.ridge = ridge
        self.register_buffer("places", places(d))

    @property
    def dimension(self) -> int:
        return len(self.bias)

    def theta(self) -> Tensor:
        """(gram + ridge I)^-1 bias [d]."""
        matrix = self.gram[self.places]
        matrix = matrix + self.ridge * torch.eye(self.dimension, dtype=matrix.dtype, device=matrix.device)
        return torch.linalg.solve_ex(matrix, self.bias[:, None])[0][:, 0]   # which does not raise where it is singular

    def forward(self, x: Tensor) -> Tensor:
        return x @ self.theta()


@part
class LinearStatistics(Net):
    """The sufficient statistics of a linear bandit: a Gram matrix and a reward vector.

    Maps the features x [B, K, d] of K arms to x . theta [B, K], with theta = (gram + ridge I)^-1 bias. `gram` is the
    upper triangle [d (d + 1) / 2] of the sum of x x^T over chosen arms, and `bias` [d] is the sum of x times its
    reward; both start at zero. Accuracy is how often the greedy choice is the best arm. Use it with `LinUCB`, which
    adds its own regulariser at the first synchronisation.

    Raises BadInput if `ridge` is out of range, or if the samples are not arm features. Source: ridge regression as in
    LinUCB (Abbasi-Yadkori et al., 2011).
    """

    from_setting = ()
    label = "Linear bandit statistics"

    ridge: float = Field(0.001, gt=0, le=1000,
                         description="added to the diagonal, so that the Gram matrix is always invertible")

    def build(self, inputs, outputs):
        if len(inputs) != 2 or inputs[0] != outputs:
            raise BadInput("net = LinearStatistics needs arm features [arms, dimension] with one arm per class "
                           f"({outputs}), but samples have shape {list(inputs)}; set task to 'linear_bandit', or "
                           "choose another model")
        return Statistics(inputs[1], self.ridge)

    def example(self) -> dict[str, Any]:
        return {"task": {"part": "linear_bandit", "silos": 10, "users": 22, "arms": 3, "dimension": 2}}

    def phrase(self):
        return "a least-squares estimate of each arm's mean reward, stored as sufficient statistics"
