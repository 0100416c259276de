"""Short signatures of what clients hold, from which a server tells who is like whom.

After Chamberlain et al. (2016), who sign sets. A large client has nearly every token, so here a token counts by its
share (Moulton and Jiang, 2018); for sets that is plain minhash.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

import numpy as np
import torch
from torch import Tensor

from ...core.random import seeds
from ...core.types import chunks_of

GRIDS, PLANES = 16, 4   # a row lies in one cell of each grid, which so many random planes cut
NOTHING = -1            # the signature of a client without tokens
AT_ONCE = 2**21         # numbers in a temporary


def cells(x: Tensor, key: Tensor) -> Tensor:
    """Rows x [R, ...] -> the cell [R, GRIDS] that each lies in, of each grid. The planes follow from the key alone, so
    that nobody's rows have a part in another's signature."""
    x = x.reshape(len(x), -1)
    sides = (x @ seeds.normals(key, x.shape[1] * GRIDS * PLANES, x.dtype).view(x.shape[1], -1)) > 0
    found = torch.arange(GRIDS).expand(len(x), -1)
    for side in sides.split(GRIDS, dim=1):
        found = 2 * found + side
    return found


def minhash(owner: Tensor, tokens: Tensor, clients: int, hashes: int, key: Tensor) -> Tensor:
    """Tokens [T], from 0, and whose each is [T] -> [clients, hashes]: the token that wins each race.

    A token's time is exponential, the same for everybody, and divided by how often the client has it. So it wins as
    often as its share, and clients with shares p and q agree with chance sum_t 1 / sum_u max(p_u / p_t, q_u / q_t).
    """
    kinds, which = tokens.unique(return_inverse=True)
    pairs, counts = (owner * len(kinds) + which).unique(return_counts=True)
    owner, which = pairs // len(kinds), pairs % len(kinds)
    holders, first = np.unique(owner.numpy(), return_index=True)
    times = -torch.log1p(-seeds.uniforms(seeds.fold(key, kinds), hashes)).T.contiguous()
    found = torch.full((clients, hashes), NOTHING)
    for some in chunks_of(hashes, max(1, AT_ONCE // len(pairs))):
        # Positive floats are ordered as their bits are: with the token beneath them, the least names the winner.
        tickets = (times[some].index_select(1, which) / counts).view(torch.int32).long() << 32 | which
        winners = np.minimum.reduceat(tickets.numpy(), first, axis=1).T & 0xFFFFFFFF
        found[torch.as_tensor(holders), some] = kinds[torch.as_tensor(winners)]
    return found


@dataclass(frozen=True)
class Signatures:
    """What the server holds: values [N, H], tokens as int32; or, with epsilon, bits after randomised response."""

    values: np.ndarray
    epsilon: float | None = None   # of a client's whole signature

    @classmethod
    def private(cls, tokens: Tensor, epsilon: float, key: Tensor, own: Tensor) -> Signatures:
        """One bit of each of tokens [N, H], by the common key; each client turns it by its `own` key [N] with chance
        1 / (1 + exp(epsilon / H)). No signature is then more than exp(epsilon) times as likely with other rows."""
        hashes = tokens.shape[1]
        turn, bits = float(torch.tensor(-epsilon / hashes, dtype=torch.float64).sigmoid()), []
        for some in chunks_of(len(tokens), max(1, AT_ONCE // 8 // hashes)):
            true = seeds.fold(key, tokens[some] * hashes + torch.arange(hashes)) & 1 == 1
            bits.append(true ^ (seeds.uniforms(own[some], hashes, torch.float64) <= turn))
        return cls(torch.cat(bits).numpy(), epsilon)

    @property
    def hashes(self) -> int:
        return self.values.shape[1]

    def pack(self, client: int) -> bytes:
        """What a client sends."""
        return (self.values[client] if self.epsilon is None else np.packbits(self.values[client])).tobytes()

    def agreement(self, some: np.ndarray, others: np.ndarray | slice = slice(None)) -> np.ndarray:
        """The share of entries that are equal [some, others]. All are compared: an index would miss neighbours."""
        theirs = self.values[others]
        return np.stack([(theirs == mine).sum(1, dtype=np.uint16) for mine in self.values[some]]) / self.hashes

    def similarity(self, agreement: np.ndarray) -> np.ndarray:
        """The Jaccard index that makes entries agree so often; unbiased, and so with noise not always in 0 to 1.

        Bits kept with chance 3/4 agree with 1/2 + J (2 * 3/4 - 1)^2 / 2:

        >>> Signatures(np.zeros((2, 1), bool), math.log(3)).similarity(np.array([0.5, 0.625])).round(9).tolist()
        [0.0, 1.0]
        """
        if self.epsilon is None:
            return agreement
        return (2 * agreement - 1) / math.tanh(self.epsilon / self.hashes / 2) ** 2

    def interval(self, agreement: np.ndarray, among: int) -> tuple[np.ndarray, np.ndarray]:
        """Bounds of the similarity (Clopper-Pearson) that hold with 95 % for `among` pairs at once: the nearest of
        many are also the luckiest."""
        from scipy.special import betaincinv

        def least(share: np.ndarray) -> np.ndarray:
            hits = (share * self.hashes).clip(1e-9)
            return betaincinv(hits, self.hashes - hits + 1, 0.025 / among)

        return self.similarity(least(agreement)).clip(0, 1), self.similarity(1 - least(1 - agreement)).clip(0, 1)
