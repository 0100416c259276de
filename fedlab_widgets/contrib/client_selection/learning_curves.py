"""Learning curves of groups, loss = a n^-b + e after n places, and how places are best split where these are known.

G = groups. Curves are fitted from sums, so that no reading need be kept: for each exponent b of a fixed list a and e of
every group are those of a weighted least-squares line, and the exponent with the least error over all groups wins. With
an exponent each, which few readings tell badly, plans jumped from round to round.
"""

from __future__ import annotations

import math
from typing import NamedTuple

import torch
from torch import Tensor

EXPONENTS = torch.linspace(0.1, 2.0, 20, dtype=torch.float64)
SUMS = 5       # of w, w x, w x^2, w y and w x y, with x = n^-b and y a loss that counts w
READINGS = 3   # that a curve needs: it has three numbers


class Curves(NamedTuple):
    """a and e [G], and b, one for all groups [] or one each [G]."""

    a: Tensor
    b: Tensor
    e: Tensor

    def loss(self, n: Tensor) -> Tensor:
        """The loss [G] after n places [G], at least 1."""
        return self.a * n.clamp(min=1) ** -self.b + self.e


def sums(n: Tensor, loss: Tensor, weight: Tensor) -> Tensor:
    """What a loss [G] after n places [G] adds to the sums [G, exponents, SUMS]: nothing where n or the weight is 0.

    It counts n^2 times its weight: how a curve goes on matters, and first losses seldom lie on one of this form.
    """
    x, w = n.clamp(min=1)[:, None] ** -EXPONENTS, (weight * n * n)[:, None].expand(-1, len(EXPONENTS))
    y = torch.where(weight > 0, loss, 0.0)[:, None]
    return torch.stack([w, w * x, w * x * x, w * y, w * x * y], -1)


def fitted(sums: Tensor) -> Curves:
    """The curves of sums [G, exponents, SUMS]. None rises, and none falls below 0.

    >>> n = torch.tensor([[1.0], [2.0], [4.0]])   # 4 / n + 1
    >>> a, b, e = fitted(sum(sums(m, 4 / m + 1, m * 0 + 1) for m in n))
    >>> round(float(a), 6), round(float(b), 6), round(float(e), 6)
    (4.0, 1.0, 1.0)
    """
    w, x, xx, y, xy = sums.unbind(-1)
    w, xx = w.clamp(min=1e-300), xx.clamp(min=1e-300)
    a = (xy - x * y / w) / (xx - x * x / w).clamp(min=1e-12)
    e = (y - a * x) / w
    a, e = torch.where(e < 0, xy / xx, a), e.clamp(min=0)
    a, e = a.clamp(min=0), torch.where(a < 0, y / w, e)
    error = a * a * xx + 2 * a * e * x + e * e * w - 2 * a * xy - 2 * e * y   # beside the sum of w y^2
    best = error.sum(0).argmin()
    return Curves(a[:, best], EXPONENTS[best], e[:, best])


def best_split(curves: Curves, had: Tensor, costs: Tensor, weights: Tensor | None, money: float,
               places: float) -> Tensor:
    """How many places each group should have in all [G], at least those that it had [G], for so much money in all and
    so many places: such that the loss of the worst group is least, or that of the sum with these weights [G].

    Where losses are a n^-b + e, those of groups that get more are the same at the end ("worst"), or n is (weight a b /
    (cost level))^(1 / (1 + b)) with one level for all ("sum"): it is found by halving.

    >>> one = torch.ones(3)
    >>> best_split(Curves(torch.tensor([1.0, 4, 16]), one, 0 * one), 0 * one, one, one, 300, 1e9)   # as sigma
    tensor([ 42.8571,  85.7143, 171.4286])
    """
    a, b, e = curves

    def wanted(level: float) -> Tensor:
        if weights is None:
            return (a / (level - e).clamp(min=1e-12)) ** (1 / b)
        return (weights * a * b / (costs * level)) ** (1 / (1 + b))

    low, high = -40.0, 40.0   # of the level's logarithm
    for _ in range(60):
        middle = (low + high) / 2
        n = had.maximum(wanted(math.exp(middle)))
        low, high = (low, middle) if n @ costs <= money and n.sum() <= places else (middle, high)
    return had.maximum(wanted(math.exp(high)))


def dealt(lacks: Tensor, costs: Tensor, members: Tensor, places: int, money: float, least: int = 0) -> Tensor:
    """How many of a round's places each group gets [G]: as they lack places [G] (by D'Hondt), and `least` first.

    costs [G] of a place; members [G], of whom each fills one. Nobody gets a place that there is no money for.

    >>> dealt(torch.tensor([30.0, 0, 60]), torch.ones(3), torch.tensor([9, 9, 9]), 10, 100.0, 1)
    tensor([3, 1, 6])
    """
    step, lacks = torch.arange(min(places, int(members.max()))), lacks.clamp(min=1e-9)
    can = (step < members[:, None]) & (costs <= money + 1e-9)[:, None]
    due = (lacks / lacks.sum())[:, None] / (step + 1) + 1.0 * (step < least)   # a share is below 1
    order = due.masked_fill(~can, -1.0).flatten().argsort(descending=True, stable=True)[:min(places, int(can.sum()))]
    group = order // len(step)
    return group[costs[group].cumsum(0) <= money + 1e-9].bincount(minlength=len(lacks))
