import math

import torch

from ...core.spec.part import part
from .base import Oracle, randomised, tally


@part
class GRR(Oracle):
    """Generalised randomised response (k-RR): report the true value with probability p, otherwise another value.

    Maps values [C, m] to counts [C, width], with p = e^eps / (e^eps + d - 1) and q = 1 / (e^eps + d - 1). For a value
    that no user holds, the variance is n (d - 2 + e^eps) / (e^eps - 1)^2, which grows with the domain size d. A report
    takes ceil(log2 d) bits.

    Raises nothing. Source: Wang et al. (2017) (direct encoding).
    """

    label = "Randomised response (GRR)"
    when = "for small domains"

    def chances(self, d, epsilon):
        q = 1 / (math.exp(epsilon) + d.double() - 1)
        return math.exp(epsilon) * q, q

    def ask(self, values, there, d, epsilon, keys, width):
        p, _ = self.chances(d, epsilon)
        return tally(randomised(values, d[:, None], p[:, None], keys), there, width)

    def bits(self, d, epsilon):
        return torch.tensor([(int(n) - 1).bit_length() for n in d])

    def phrase(self):
        return "generalised randomised response"
