import math

import torch
from pydantic import Field
from torch import Tensor

from ...core import large_tensors
from ...core.activity import track
from ...core.float64 import double
from ...core.random import bulk, seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import VALUES
from ...parts.encode.base import Encode
from ...parts.no_effect import no_saving

TILE = 1 << 20   # numbers of directions drawn at once


@part
class SeededProjection(Encode):
    """Send the update's coefficients along random directions, and the seed that generates them (Ferret).

    The K = `count` directions are divided among the L tensors of the update [D]: two each, and the rest in proportion
    to their norms. For a tensor x with d entries and K_l directions, a direction v has normal entries truncated at 1 /
    sqrt(d), with variance rho ≈ 1 / (3d), and its coefficient is `v · x / (rho K_l)`. The server decodes `sum_k
    coefficient_k v_k`, without a matrix inversion. This is unbiased, with an error of about `sqrt(d / K_l) |x|`, so one
    client's decoded update is mostly noise that averages out over many rounds. Each client draws new directions in
    every round, a few at a time. Cost in float32: 4K + 4L + 8 bytes, regardless of D.

    Raises BadInput for fewer than two directions per tensor.

    Source: Shu et al. (2025), based on its abstract, summaries and released code, not the full text. Differs: there
    proportional budgets are raised to a minimum of two; their code also omits the factor 3 in 1 / rho and shares one
    pool of directions among all clients.
    """

    label = "Random projection (Ferret)"
    tag = "fewer entries"

    takes, smooth = VALUES, False   # a rounding error may move a direction from one tensor to another

    count: int = Field(256, ge=2, le=1_000_000, description="total number of directions, and so of coefficients sent")

    def problems_with_data(self, plan):
        tensors = len(_sizes(plan.space))
        if self.count < 2 * tensors:
            yield Problem(f"encode.count = {self.count} is fewer than two directions for each of the {tensors} "
                          "tensors that are sent", f"give at least {2 * tensors}", "encode.count")

    def remarks(self, plan):
        """Warn if the coefficients are no smaller than the update."""
        return no_saving(self, plan, "count")

    def wire(self, space, dtype):
        return {"seed": (1, torch.int64), "budgets": (len(_sizes(space)), torch.int32),
                "coefficients": (self.count, dtype)}

    def encode(self, rows, space, keys, mine):
        pieces = rows.split(_sizes(space), 1)
        budgets = self.budgets(torch.stack([x.norm(dim=1) for x in pieces], 1))
        coefficients, first = rows.new_zeros(len(rows), self.count), budgets.cumsum(1) - budgets
        for l, x in enumerate(track(pieces, "aggregating")):
            scale = 1 / (variance(x.shape[1]) * budgets[:, l].clamp(min=1))
            for k, v in directions(keys, l, budgets[:, l], x):
                number = k + torch.arange(len(v), device=v.device)[:, None]
                place, there = (first[:, l] + number).clamp(max=self.count - 1), number < budgets[:, l]
                found = (v * x).sum(2) * scale.to(x)
                coefficients.scatter_add_(1, place.T, torch.where(there, found, 0).T)
        return {"seed": keys[:, None], "budgets": budgets.to(torch.int32), "coefficients": coefficients}, mine

    def decode(self, arrays, space):
        keys, coefficients, budgets = arrays["seed"][:, 0], arrays["coefficients"], arrays["budgets"].long()
        rows = large_tensors.empty((len(keys), space.width), coefficients.dtype, coefficients.device)
        first = budgets.cumsum(1) - budgets
        for l, x in enumerate(track(rows.split(_sizes(space), 1), "aggregating")):   # views of rows
            x.zero_()
            for k, v in directions(keys, l, budgets[:, l], x):
                for i, each in enumerate(v, start=k):   # one after another, so that bits depend on no tile or chunk
                    place = (first[:, l] + i).clamp(max=self.count - 1)[:, None]
                    c = torch.where((i < budgets[:, l])[:, None], coefficients.gather(1, place), 0)
                    x.addcmul_(each, c)
        return rows

    def budgets(self, norms: Tensor) -> Tensor:
        """Allocate each client's K directions to its L tensors by their `norms` [C, L], by largest remainder.

        >>> SeededProjection(count=10).budgets(torch.tensor([[3.0, 1.0, 0.0]])).tolist()
        [[5, 3, 2]]
        """
        tensors = norms.shape[1]
        least = min(2, self.count // tensors)
        device, norms = norms.device, double(norms)
        total = norms.sum(1, keepdim=True)
        usable = (total > 0) & total.isfinite()
        shares = torch.where(usable, norms / total, 1 / tensors) * (self.count - least * tensors)
        whole = shares.floor()
        left = self.count - least * tensors - whole.sum(1, keepdim=True)
        rank = (whole - shares).argsort(dim=1, stable=True).argsort(1)
        return (least + whole.long() + (rank < left).long()).to(device)

    def phrase(self):
        return (f"updates were sent as {self.count:,} coefficients of seeded random directions (Ferret, "
                "Shu et al., 2025)")


def _sizes(space) -> list[int]:
    return [size for block in space.blocks for size in block.sizes]


def _edge(d: int) -> float:
    """The probability that a standard normal number is within 1 / sqrt(d) of zero."""
    return math.erf(1 / math.sqrt(2 * d))


def directions(keys: Tensor, l: int, budgets: Tensor, x: Tensor):
    """(k, v [T, C, d]): the directions k, k + 1, … of clients' keys [C] in tensor number l, as many as the largest of
    their budgets [C], a tile at a time; in the type of x [C, d]."""
    most, (clients, d) = int(budgets.max()) if len(budgets) else 0, x.shape
    tile = max(1, TILE // max(1, clients * d))
    keys, edge = seeds.fold(keys, l), _edge(d)
    for k in track(range(0, most, tile), "aggregating"):
        some = torch.arange(k, min(k + tile, most), device=keys.device)[:, None]
        u = bulk.uniforms(seeds.fold(keys, some), d)   # the same in every precision
        yield k, u.to(x).mul_(2).sub_(1).mul_(edge).erfinv_().mul_(math.sqrt(2))


def variance(d: int) -> float:
    """rho, of a normal number cut off at b = 1 / sqrt(d): 1 - 2 b phi(b) / (2 Phi(b) - 1), close to 1 / (3 d).

    >>> round(4096 * variance(4096), 5)
    0.33332
    """
    b = d**-0.5
    return 1 - math.sqrt(2 / math.pi) * b * math.exp(-b * b / 2) / math.erf(b / math.sqrt(2))
