"""A fabric of two layers: machines stand under leaf switches, and every leaf has one link to each of some spines.

Flows of equal size that leave one leaf, or reach one, together: the one on the fullest link ends last, and that is what
all wait for. Source: Addanki et al. (2024), whose abstract says that splitting few flows is as good as spraying; how to
split so that it is exact is worked out here.
"""

from __future__ import annotations

import math

import torch
from torch import Tensor

from ...core.random import seeds


def loads(flows: int, spines: int, routing: str, key: Tensor | None = None) -> Tensor:
    """How many flows' worth of bytes the link of each spine carries [spines] (float64).

    "spray" cuts every flow into packets and gives each spine as many; "hash" sends each flow whole over a spine drawn
    with the key; "split" deals whole flows out evenly, and cuts only those that are left, each into as few equal pieces
    as make that even too.

    >>> loads(5, 4, "split").tolist(), loads(2, 4, "spray").tolist()
    ([1.25, 1.25, 1.25, 1.25], [0.5, 0.5, 0.5, 0.5])
    """
    if routing == "spray":
        return torch.full((spines,), flows / spines, dtype=torch.float64)
    if routing == "hash":
        assert key is not None
        return seeds.integers(key, flows, spines).bincount(minlength=spines).double()
    whole, left = divmod(flows, spines)
    common = math.gcd(left, spines)
    pieces = torch.arange(left * spines // common) % spines   # left flows in spines / common pieces each
    return whole + pieces.bincount(minlength=spines).double() * common / spines
