"""The slot of frequency oracles: what a user says, so that many answers tell how frequent each value is, and one tells
next to nothing."""

from __future__ import annotations

from abc import abstractmethod
from typing import Any

import torch
from torch import Tensor

from ...core.random import seeds
from ...core.spec.part import Part

SLAB = 1 << 18   # numbers at a time: 2 MB a temporary, which stay in the cache

# An oracle runs only inside the search for heavy hitters.
EXAMPLE = {"task": {"part": "items", "users": (22,) * 10, "bits": 8, "common": 4, "local": 2, "rare": 40, "k": 3},
           "net": {"part": "prefix_tree", "width": 12}, "local": {"part": "prefix_extension", "shared": 2, "k": 3},
           "aggregate": "sum_by_item"}


class Oracle(Part):
    """Base class of frequency oracles, which estimate counts from reports made under local differential privacy.

    Each of C parties has up to m users, and each user reports one of that party's d [C] values, numbered 0 .. d - 1.
    """

    slot = "oracle"

    @abstractmethod
    def chances(self, d: Tensor, epsilon: float) -> tuple[Tensor, Tensor]:
        """Return (p, q), float64 [C]: the probabilities that a report supports the true value and any one other value.
        """

    @abstractmethod
    def ask(self, values: Tensor, there: Tensor, d: Tensor, epsilon: float, keys: Tensor, width: int) -> Tensor:
        """Collect the users' randomised reports and count how many support each value.

        Args:
            values: The users' true values, int64 [C, m].
            there: Mask [C, m] of the users who report.
            d: The number of possible values at each party, [C].
            epsilon: The privacy parameter of one report.
            keys: One random key per user, [C, m].
            width: The width of the result.

        Returns:
            Counts, int64 [C, width], which are zero from index d on.
        """

    @abstractmethod
    def bits(self, d: Tensor, epsilon: float) -> Tensor:
        """Return the size of one user's report in bits, int64 [C]."""

    def estimate(self, counts: Tensor, users: Tensor, d: Tensor, epsilon: float) -> Tensor:
        """Estimate how many of `users` [C] hold each value, float64 [C, D].

        The estimate (count - n q) / (p - q) is unbiased, so it can be negative.
        """
        p, q = (chance[:, None] for chance in self.chances(d, epsilon))
        return (counts - users[:, None] * q) / (p - q)

    def variance(self, users: Tensor, d: Tensor, epsilon: float, share: float = 0.0) -> Tensor:
        """Return the variance [C] of the estimate for a value that the fraction `share` of users holds."""
        p, q = self.chances(d, epsilon)
        return users * (q * (1 - q) / (p - q)**2 + share * (1 - p - q) / (p - q))

    def example(self) -> dict[str, Any]:
        return EXAMPLE


def randomised(values: Tensor, d: Tensor, p: Tensor, keys: Tensor) -> Tensor:
    """values of 0 .. d - 1: kept with chance p, else any of the others; all of the same shape, as keys."""
    u, v = seeds.uniforms(keys, 2, torch.float64).to(values.device).unbind(-1)
    other = (v * (d - 1)).long()
    return torch.where(u < p, values, other + (other >= values))


def tally(reports: Tensor, there: Tensor, width: int) -> Tensor:
    """How often each of 0 .. width - 1 is among the reports [C, m] of those there: [C, width]."""
    counts = torch.zeros(len(reports), width, dtype=torch.int64, device=reports.device)
    return counts.scatter_add_(1, reports, there.long())


def slabs(values: Tensor, width: int) -> list[slice]:
    """Pieces of the m columns of values [C, m], small enough for `width` numbers of each user."""
    step = max(1, SLAB // max(len(values) * width, 1))
    return [slice(i, i + step) for i in range(0, values.shape[1], step)]
