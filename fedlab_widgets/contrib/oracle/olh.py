import math

import torch
from torch import Tensor

from ...core.random import seeds
from ...core.spec.part import part
from .base import Oracle, randomised, slabs


@part
class OLH(Oracle):
    """Optimised local hashing: each user hashes their value to a small range and applies randomised response.

    Maps values [C, m] to counts [C, width]. There are g = round(e^eps) + 1 hash values, with p = e^eps / (e^eps + g -
    1) and q = 1 / g. For a value that no user holds, the variance is n q (1 - q) / (p - q)^2, about 4 n e^eps / (e^eps
    - 1)^2, for any domain size. A report is a 32-bit seed of the user's hash function and ceil(log2 g) bits. It
    supports all values with the same hash, so counting takes m x width hash evaluations.

    Raises nothing. Source: Wang et al. (2017). The hash is multiply-shift (Dietzfelbinger, 1996): the upper half of a v
    + b mod 2^64, scaled to 0 .. g - 1, which is pairwise independent up to g / 2^32.
    """

    label = "Local hashing (OLH)"
    when = "for large domains when reports must be short"

    def buckets(self, epsilon: float) -> int:
        """Return the number of hash values g, which stays below 2^30 even for a very large epsilon."""
        return round(math.exp(min(epsilon, 20.0))) + 1

    def chances(self, d, epsilon):
        g, keep = self.buckets(epsilon), math.exp(min(epsilon, 300.0))
        p = torch.full_like(d, keep / (keep + g - 1), dtype=torch.float64)
        return p, p * 0 + 1 / g

    def ask(self, values, there, d, epsilon, keys, width):
        g, (p, _) = self.buckets(epsilon), self.chances(d, epsilon)
        value, counts = torch.arange(width, device=values.device), 0
        seed = seeds.bits(seeds.fold(keys, 0), 1)[..., 0]             # the 32 bits that are sent
        a, b = (seeds.fold(seed, i).to(values.device) for i in range(2))
        told = randomised(_hash(a, b, values, g), torch.tensor(g), p[:, None], seeds.fold(keys, 1))
        told = torch.where(there, told, -1)                           # which is no hash
        for some in slabs(values, width):
            hashes = _hash(a[:, some, None], b[:, some, None], value, g)
            counts = counts + (hashes == told[:, some, None]).sum(1)
        return torch.where(value < d[:, None], counts, 0)

    def bits(self, d, epsilon):
        return torch.full((len(d),), 32 + (self.buckets(epsilon) - 1).bit_length())

    def phrase(self):
        return "optimised local hashing (Wang et al., 2017)"


def _hash(a: Tensor, b: Tensor, value: Tensor, g: int) -> Tensor:
    return ((a * value + b >> 32 & 2**32 - 1) * g) >> 32
