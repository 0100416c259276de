"""Who knows whom where there is no server: an address book for each client, and what becomes of them as they meet."""

from __future__ import annotations

from typing import NamedTuple

import torch
from torch import Tensor

from ...core.random import seeds
from ...core.types import PartState
from ...core.world import World

ENTRY = 12   # bytes of an entry of a book: who, in which round it was last heard of, how often it has come or gone
PING = 8     # bytes of a question whether somebody is there, and of an answer: who, and which round it is there


class Books(NamedTuple):
    """What each of N clients (a row) knows of each (a column): the round in which it was last heard of [N, N], and how
    often it has come or gone [N, N], so that it is there where that is odd. 0 for somebody never heard of."""

    heard: Tensor
    moves: Tensor

    @classmethod
    def first(cls, there: Tensor) -> Books:
        """Before the first round everybody knows those who are there [N]."""
        moves = there.to(torch.int32).expand(len(there), -1).clone()
        return cls(torch.zeros_like(moves), moves)

    @classmethod
    def of(cls, shared: dict[str, Tensor]) -> Books:
        return cls(shared["server heard"].cpu(), shared["server moves"].cpu())

    @property
    def memory(self) -> PartState:
        return PartState(shared={"server heard": self.heard, "server moves": self.moves})

    def believed(self, round: int, window: int) -> Tensor:
        """Whom each takes to be there [N, N]."""
        return (self.moves % 2 == 1) & (self.heard >= round - window)

    def length(self, client: int) -> int:
        """Entries of a client's book."""
        return int((self.moves[client] > 0).sum())

    def greeted(self, world: World, round: int, before: Tensor, there: Tensor, many: int, goodbye: bool,
                window: int) -> tuple[Books, int]:
        """The books after those who came or went [N] since the last round, and each of the others twice in a `window`,
        have told up to `many` of the clients they know; and how many were told."""
        heard, moves = self.heard.clone(), self.moves.clone()
        mine = moves.diagonal()   # a view: what each says of itself
        gone = before & ~there if goodbye else torch.zeros_like(there)
        mine += ((there & (mine % 2 == 0)) | gone).to(mine)
        due = (round + torch.arange(len(there))) % (window // 2) == 0   # not all in the same round
        who = (gone | there & (due | ~before)).nonzero()[:, 0]
        if not len(who):
            return Books(heard, moves), 0
        heard[who, who] = round
        luck = seeds.uniforms(world.keys("greeting", round, who), len(there), torch.float64)
        known = self.moves[who] % 2 == 1
        known[torch.arange(len(who)), who] = False
        luck, whom = luck.masked_fill(~known, 2.0).sort(dim=1)
        told = luck[:, :many] < 2
        a, b = who[:, None].expand_as(whom)[:, :many][told], whom[:, :many][told]
        some = there[b]
        a, b = a[some], b[some]
        heard[b, a], moves[b, a] = heard[a, a], moves[a, a]
        return Books(heard, moves), int(told.sum())

    def told(self, leader: int, sample: Tensor, round: int) -> Books:
        """The books after an aggregator has found the sample [C] there and sent its own along with the model."""
        heard, moves = self.heard.clone(), self.moves.clone()
        heard[leader, sample] = heard[sample, sample] = round
        heard[sample] = heard[sample].maximum(heard[leader])
        moves[sample] = moves[sample].maximum(moves[leader])
        return Books(heard, moves)

    def merged(self, leader: int, came: Tensor, round: int) -> Books:
        """The books after the next aggregator has got those of the clients [C] whose models came."""
        heard, moves = self.heard.clone(), self.moves.clone()
        rows = torch.cat([came, torch.tensor([leader])])
        heard[leader], moves[leader] = heard[rows].amax(0), moves[rows].amax(0)
        heard[leader, rows] = heard[leader, leader] = round
        return Books(heard, moves)

    def first_there(self, ids: Tensor, order: Tensor, there: Tensor, round: int, window: int) -> tuple[Tensor, Tensor]:
        """Whom each of ids [C] reaches first of those it takes to be there, in this order [N]; itself, where nobody
        answers. And how many each has asked [C]."""
        believed = self.believed(round, window)[ids][:, order]
        answers = believed & there[order]
        first = answers.long().argmax(1)
        found = answers.any(1)
        tries = believed.cumsum(1).gather(1, torch.where(found, first, len(order) - 1)[:, None])
        return torch.where(found, order[first], ids), tries[:, 0]


def sampled(queue: Tensor, there: Tensor, many: int) -> tuple[Tensor, int, int]:
    """The first clients of a queue that answer, ascending [C]; how many were asked, and how often somebody did not.

    As many are asked at a time as are still missing.

    >>> sampled(torch.tensor([4, 1, 3, 0, 2]), torch.tensor([True, False, True, True, True]), 2)
    (tensor([3, 4]), 3, 1)
    """
    answered, at, found, waits = there[queue], 0, 0, 0
    while found < many and at < len(queue):
        some = answered[at:at + many - found]
        at, found, waits = at + len(some), found + int(some.sum()), waits + int(not some.all())
    return queue[:at][answered[:at]].sort().values, at, waits
