"""How much drawn rows are like real ones."""

import torch
from torch import Tensor

from ...core.random import seeds

DIRECTIONS = 64
NEIGHBOURS = 3


def sliced_wasserstein(a: Tensor, b: Tensor) -> float:
    """How far rows a [A, F] must move to lie like rows b [B, F]: the Wasserstein-2 distance of their shadows on a
    line, as the root mean square over lines that are always the same (Bonneel et al., 2015).

    >>> sliced_wasserstein(torch.tensor([[0.0], [4.0]]), torch.tensor([[2.0]]))
    2.0
    """
    lines = seeds.normals(seeds.keys(0, "directions", 0, torch.arange(DIRECTIONS)), a.shape[1], torch.float64)
    first, second = ((lines / lines.norm(dim=1, keepdim=True) @ rows.double().T).sort().values for rows in (a, b))
    # Where either quantile function jumps, in units of 1 / (A B).
    ends = torch.cat([torch.arange(len(a) + 1) * len(b), torch.arange(len(b)) * len(a)]).unique()
    gaps = first[:, ends[:-1] // len(b)] - second[:, ends[:-1] // len(a)]
    return float((gaps.square().mean(0) @ ends.diff().double() / ends[-1]).sqrt())


def precision(rows: Tensor, real: Tensor) -> float:
    """The share of rows [A, F] that are as near to some real row [B, F] as its third neighbour is
    (Kynkäänniemi et al., 2019).

    >>> precision(torch.tensor([[5.9], [6.1]]), torch.arange(4.0)[:, None])   # from 3 the third neighbour is 3 away
    0.5
    """
    reach = torch.cdist(real, real).topk(min(NEIGHBOURS + 1, len(real)), largest=False).values[:, -1]
    return float(torch.cat([(torch.cdist(some, real) <= reach).any(1) for some in rows.split(1024)]).double().mean())
