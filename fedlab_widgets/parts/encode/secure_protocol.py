"""Secure aggregation at work: what clients do to their rows, and how the server opens the sum.

A round has four messages (Bonawitz et al., 2017):
  1. a client sends two public keys; the server hands them to its neighbours
  2. it sends each neighbour, under a key of the two, a share of its mask key and one of its own mask's seed
  3. it sends its row plus its own mask, plus a mask with each neighbour that has a higher id, minus with each lower
  4. it gives the server a share of each neighbour: of the own mask's seed where that one came, else of its mask key
Both shares of one client never reach the server, or it could take all masks off a row that came.

All secrets follow from the run's seed, so that any chunk of clients on any machine makes the same.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property, lru_cache
from hashlib import blake2b
from typing import TYPE_CHECKING

import numpy as np
import torch
from torch import Tensor

from ...core.random import seeds
from ...core.secret_sharing import PRIME, SIZE, join, split
from ...core.world import World

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey


@dataclass(frozen=True)
class Session:
    """What the clients of one round agree on: `asked` [I] ids, ascending, each with `most` neighbours at most."""

    world: World
    round: int
    asked: Tensor
    most: int
    purpose: str = "secure sum"   # each sum of a round needs secrets of its own

    @cached_property
    def neighbours(self) -> dict[int, list[int]]:
        """id -> ids: all others, or the nearest in a circle in which the clients stand in a random order."""
        ids, n = self.asked.tolist(), len(self.asked)
        if n - 1 <= self.most:
            return {i: [j for j in ids if j != i] for i in ids}
        order = seeds.permutations(self.world.keys("circle", self.round, 0)[None], n)[0].tolist()
        ways = [d for k in range(1, self.most // 2 + 1) for d in (k, -k)]
        return {ids[who]: sorted(ids[order[(at + d) % n]] for d in ways) for at, who in enumerate(order)}

    @property
    def enough(self) -> int:
        """Shares that open a secret: more than half, or a server could ask for one secret here and the other there."""
        return degree(len(self.asked), self.most) // 2 + 1

    @cached_property
    def secrets(self) -> dict[int, tuple[int, int]]:
        """id -> (mask key, seed of its own mask), numbers below PRIME."""
        keys = self.world.keys(self.purpose, self.round, self.asked).tolist()
        return {i: (_number(key, "mask key"), _number(key, "own mask"))
                for i, key in zip(self.asked.tolist(), keys, strict=True)}

    def shares(self, client: int, own: bool, holders: list[int]) -> dict[int, int]:
        """What some neighbours hold of its own mask's seed, or else of its mask key: id -> share."""
        secret = self.secrets[client][own]
        coins = [_number(secret, f"coin {i}") for i in range(self.enough - 1)]
        shares = split(secret, self.enough, [j + 1 for j in holders], coins)   # at zero stands the secret
        return {x - 1: share for x, share in shares.items()}

    def masked(self, rows: Tensor, ids: Tensor) -> Tensor:
        """Rows [C, D] of whole numbers as they travel. Masks between two of these clients are made once."""
        hidden, place = unsigned(rows), {i: at for at, i in enumerate(ids.tolist())}
        masks = _Masks(hidden[0])
        for i, at in place.items():
            key, own = self.secrets[i]
            hidden[at] += masks(own)
            for j in self.neighbours[i]:
                if j in place and j < i:
                    continue
                mask = masks(_agreed(key, self.secrets[j][0]))
                if i < j:
                    hidden[at] += mask
                else:
                    hidden[at] -= mask
                if j in place:
                    hidden[place[j]] -= mask
        return torch.from_numpy(hidden.view(_signed(hidden))).to(rows.device)

    def opened(self, total: np.ndarray, came: Tensor) -> Tensor | None:
        """The sum [D] of the rows without masks, from the sum as it came; None where too few are left to open it."""
        there, total, masks = set(came.tolist()), total.copy(), _Masks(total)
        if len(there) < 2:   # the sum of one client is its row
            return None
        for i in self.asked.tolist():
            left = [j for j in self.neighbours[i] if j in there]
            if i not in there and not left:
                continue
            if len(left) < self.enough:
                return None
            given = self.shares(i, i in there, left[:self.enough])
            secret = join({j + 1: share for j, share in given.items()})
            if i in there:
                total -= masks(secret)
                continue
            for j in left:   # what they share with one who never came has nothing to cancel it
                mask = masks(_agreed(secret, self.secrets[j][0]))
                total = total + mask if i < j else total - mask
        return torch.from_numpy(total.view(_signed(total)))


def degree(clients: int, most: int) -> int:
    """How many neighbours each of some clients has."""
    return min(clients - 1, 2 * (most // 2))


def _number(key: int, purpose: str) -> int:
    return int.from_bytes(blake2b(f"{key} {purpose}".encode(), digest_size=SIZE).digest()) % PRIME


@lru_cache(10_000)
def _pair(secret: int) -> tuple[X25519PrivateKey, X25519PublicKey]:
    from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

    private = X25519PrivateKey.from_private_bytes(secret.to_bytes(SIZE))
    return private, private.public_key()


@lru_cache(100_000)   # both clients and the server ask for it
def _agreed(one: int, other: int) -> int:
    """The seed that two clients agree on, from the mask key of one and the public key of the other."""
    low, high = sorted((one, other))
    return int.from_bytes(_pair(low)[0].exchange(_pair(high)[1]))


class _Masks:
    """Random whole numbers in the shape and type of a row, from seeds; each stands until the next is asked for: fresh
    memory for every mask would take longer than the masks."""

    def __init__(self, like: np.ndarray):
        self._zeros, self._out = bytes(like.nbytes), bytearray(like.nbytes + 15)
        self._shown = np.frombuffer(self._out, like.dtype, like.size)

    def __call__(self, seed: int) -> np.ndarray:
        from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes

        stream = Cipher(algorithms.AES(seed.to_bytes(SIZE)), modes.CTR(bytes(16))).encryptor()
        stream.update_into(self._zeros, self._out)
        return self._shown


def unsigned(rows: Tensor) -> np.ndarray:
    """A copy whose sums wrap around."""
    numbers = rows.cpu().numpy()
    return numbers.view(f"u{numbers.dtype.itemsize}").copy()


def _signed(numbers: np.ndarray) -> np.dtype:
    return np.dtype(f"i{numbers.dtype.itemsize}")
