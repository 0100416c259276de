"""Multiwinner voting: from many rankings of the same clients to a few of them, and how good these are by a score.

places [V, M] int64: where each of V voters puts each of M clients, from 0, the best, to M - 1. Source:
Boehmer et al. (2023); the scores are the usual ones of multiwinner voting.
"""

from __future__ import annotations

from typing import Literal

import torch
from torch import Tensor

from ...core.errors import BadInput

Score = Literal["borda", "chamberlin_courant", "bloc", "sntv"]


def ranked(merit: Tensor, ties: Tensor) -> Tensor:
    """The places [V, M] of clients by what each voter thinks of them [V, M], more is better; `ties` [V, M] decide where
    that is the same.

    >>> ranked(torch.tensor([[0.1, 0.9, 0.5]]), torch.zeros(1, 3)).tolist()
    [[2, 0, 1]]
    """
    order = ties.argsort(stable=True)
    return order.gather(1, merit.gather(1, order).argsort(descending=True, stable=True)).argsort()


def points(places: Tensor, size: int, score: Score) -> Tensor:
    """What each client is worth to each voter [V, M], where `size` are chosen."""
    if score == "sntv":
        return (places == 0).long()
    return (places < size).long() if score == "bloc" else places.shape[1] - 1 - places


def quality(places: Tensor, chosen: Tensor, score: Score) -> int:
    """The score of the clients `chosen` [m] by these rankings: each voter adds up what they are worth to it; in
    Chamberlin-Courant only the best one counts."""
    worth = points(places, len(chosen), score)[:, chosen]
    return int((worth.amax(1) if score == "chamberlin_courant" else worth).sum())


def elected(places: Tensor, size: int, score: Score, ties: Tensor, group: Tensor, quotas: Tensor) -> Tensor:
    """The `size` clients, ascending, that do best by these rankings, with at least quotas [G] of each group [M].

    Clients are taken one by one, the one that adds most first, and of equal ones that with the larger of `ties` [M], in
    [0, 1). Once the places left are just enough for the quotas, only groups that still lack somebody are looked at.
    Choices that can be completed so form a matroid: where the score is a sum over clients, the best choice comes out,
    and in Chamberlin-Courant one that is at least half as good.
    Raises BadInput for a size out of range, and quotas that cannot be met.
    """
    check(size, group, quotas)
    worth, left = points(places, size, score), quotas.clone()
    open, best = torch.ones(len(group), dtype=torch.bool), worth.new_zeros(len(worth), 1)
    gain = worth.sum(0)
    for free in range(size, 0, -1):
        able = open & (left > 0)[group] if int(left.clamp(min=0).sum()) == free else open
        new = int((gain + ties.double()).masked_fill(~able, -1).argmax())
        open[new] = False
        left[group[new]] -= 1
        if score == "chamberlin_courant":
            best = best.maximum(worth[:, new, None])
            gain = (worth - best).clamp(min=0).sum(0)
    return (~open).nonzero()[:, 0]


def check(size: int, group: Tensor, quotas: Tensor) -> None:
    """Raises BadInput where `size` clients with quotas [G] by group [M] are not to be had."""
    there, asked = tuple(group.bincount(minlength=len(quotas)).tolist()), tuple(quotas.tolist())
    if not 1 <= size <= len(group):
        raise BadInput(f"size = {size} is out of range: choose from 1 to {len(group)}, the number of clients")
    if len(there) > len(quotas) or min(asked) < 0:
        raise BadInput(f"quotas = {asked} must be one non-negative integer for each of {len(there)} groups")
    if any(least > some for least, some in zip(asked, there, strict=True)):
        raise BadInput(f"quotas = {asked} exceed the groups' numbers of clients, which are {there}; reduce them")
    if sum(asked) > size:
        raise BadInput(f"quotas = {asked} require {sum(asked)} clients, but only {size} are selected; reduce them, or "
                       "select more clients")


def proportional(group: Tensor, groups: int, size: int, share: float = 1.0) -> Tensor:
    """Quotas [G] that make each group sure of a share of its places by number, rounded down.

    >>> proportional(torch.tensor([0, 0, 0, 1, 1]), 2, 3).tolist()
    [1, 1]
    """
    return (group.bincount(minlength=groups) * (share * size / len(group)) + 1e-9).long()   # whole numbers stay whole
