import math

import torch

from ...core.random import seeds
from ...core.spec.part import part
from .base import Oracle, slabs


@part
class OUE(Oracle):
    """Optimised unary encoding: each user sends a one-hot vector with randomly flipped bits.

    Maps values [C, m] to counts [C, width]. The true bit stays 1 with probability p = 1/2, and each other bit becomes 1
    with probability q = 1 / (e^eps + 1). For a value that no user holds, the variance is 4 n e^eps / (e^eps - 1)^2, for
    any domain size d. A report takes d bits, and the simulation draws m x width random numbers.

    Raises nothing. Source: Wang et al. (2017).
    """

    label = "Unary encoding (OUE)"
    when = "for large domains when users can send one bit per value"

    def chances(self, d, epsilon):
        p = torch.full_like(d, 0.5, dtype=torch.float64)
        return p, p * 0 + 1 / (math.exp(epsilon) + 1)

    def ask(self, values, there, d, epsilon, keys, width):
        value, q = torch.arange(width, device=values.device), 1 / (math.exp(epsilon) + 1)
        counts = 0
        for some in slabs(values, width):
            u = seeds.uniforms(keys[:, some], width, torch.float64).to(values.device)
            yes = u < torch.where(value == values[:, some, None], 0.5, q)
            counts = counts + (yes & there[:, some, None]).sum(1)
        return torch.where(value < d[:, None], counts, 0)

    def bits(self, d, epsilon):
        return d.cpu()

    def phrase(self):
        return "optimised unary encoding (Wang et al., 2017)"
