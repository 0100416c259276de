from __future__ import annotations

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import OMIT_DEFAULT, part
from ...parts.aggregate import row_math
from ...parts.aggregate.base import Aggregate

NEAR = 1e-7   # added to what a subspace leaves of a row, so that a row inside it counts much and not for ever


@part
class Flag(Aggregate):
    """Project the updates onto the subspace that most of them share, then average them (Flag Aggregator).

    Maps updates [C, D] to [D]. For normalised updates u_i and an m-dimensional subspace Y, let `c_i = |Y' u_i|^2`. Y is
    found by iterative reweighting: take the first m left singular vectors of the `a_i u_i`, set `a_i = (1 - c_i +
    1e-7)^(-1/4)`, and repeat until the sum of `sqrt(1 - c_i)` stops decreasing. The result is the mean of `Y Y' u_i`
    times the median update norm. Individual norms are ignored, because a large poisoned update would otherwise get its
    own direction. It works on the Gram matrix: O(C²D) time and C × D values.

    With `pairwise` = lambda, the objective also sums `lambda / (C - 1) sqrt(1 - c)` over the normalised differences
    u_i - u_j of all ordered pairs, so that the subspace also keeps the directions in which clients differ.

    It tolerates faulty clients with unrelated updates. It has no breakdown point: colluding clients share a direction,
    which the subspace keeps.

    Raises no errors of its own.

    Source: Almasi et al. (2024).
    """

    label = "Flag Aggregator"
    tag = "robust to liars"
    heeds_weights = False

    directions: int | None = Field(
        None, ge=1, le=10_000, description="dimension m of the subspace; if empty, half the number of updates plus one")
    turns: int = Field(10, ge=1, le=1000, description="maximum number of reweighting iterations")
    pairwise: float = Field(0.0, ge=0, le=1000, title="pairwise weight λ", json_schema_extra=OMIT_DEFAULT,
                            description="weight of the differences between updates in the subspace's objective")

    def finish(self, total: list[Tensor], weights: Tensor, expected: float) -> Tensor:
        rows = row_math.gathered(total)
        lengths = row_math.norms(rows)
        there = lengths > 0   # a row of zeros has no direction
        if not (there.any() and lengths.isfinite().all()):   # nothing has moved, or training has diverged
            return rows.mean(0)
        units = there / lengths.clamp(min=1e-300)
        alike = row_math.products(rows) * units * units[:, None]
        mix = shared(alike, self.directions or len(rows) // 2 + 1, self.turns, self.pairwise)
        return (mix * units * row_math.middle(lengths[there])).to(rows) @ rows

    def warning(self, count: int) -> str | None:
        if count < 3:
            return f"the Flag Aggregator is not robust with fewer than 3 updates, and received {count}"
        return None if self.directions is None or self.directions < count else (
            f"{count} updates span at most {count} dimensions, and aggregate.directions = {self.directions} keeps them "
            "all, so this round computes a mean")

    def phrase(self) -> str:
        kept = "dimension ⌊C/2⌋ + 1 for C updates" if self.directions is None else (
            f"{self.directions:,} direction" + "s" * (self.directions > 1))
        if self.pairwise:
            kept += f", pairwise weight {self.pairwise:g}"
        return (f"the server averaged the projections of the normalised updates onto their shared subspace ({kept}; "
                "Flag Aggregator, Almasi et al., 2024)")


def shared(alike: Tensor, directions: int, turns: int, pairwise: float = 0.0) -> Tensor:
    """The weights [C] of unit rows in the mean of what `directions` shared directions keep of each.

    alike [C, C] are the inner products of the rows. Directions are mixes of rows, so that no row is needed.
    """
    pull, least, best = torch.ones_like(alike[0]), torch.inf, torch.zeros_like(alike[0])
    gaps, there = _squared_distances(alike), alike.diagonal() > 0
    pairs = ((gaps > NEAR) & there & there[:, None]).to(alike) * pairwise / max(len(alike) - 1, 1)
    gaps, pairs_left = gaps.clamp(min=NEAR), torch.ones_like(alike)
    for _ in range(turns):
        # Weighted differences add a graph Laplacian to the squared weights, so the problem stays C × C.
        links = pairs / gaps / (pairs_left + NEAR).sqrt()
        links = links + links.T   # exactly symmetric: rounding in huge links would make the matrix indefinite
        root = torch.linalg.cholesky(torch.diag(pull * pull + links.sum(1)) - links) if pairwise else torch.diag(pull)
        sizes, turned = torch.linalg.eigh(root.T @ (alike @ root))        # of the weighted rows
        sizes, turned = sizes[-directions:], turned[:, -directions:]
        real = sizes > 1e-12 * sizes[-1]                                  # fewer rows than directions, or equal ones
        basis = (root @ turned)[:, real] / sizes[real].sqrt()             # each a mix [C] of unit rows
        inside = alike @ basis                                            # Y' u_i, a row each
        left = (1 - inside.square().sum(1)).clamp(min=0)
        pairs_left = (1 - _squared_distances(inside @ inside.T) / gaps).clamp(min=0)
        if (now := float(left.sqrt().sum() + (pairs * pairs_left.sqrt()).sum())) >= least - 1e-10:
            break
        least, best = now, basis @ inside.mean(0)
        pull = (left + NEAR) ** -0.25
    return best


def _squared_distances(gram: Tensor) -> Tensor:
    return gram.diagonal() + gram.diagonal()[:, None] - 2 * gram
