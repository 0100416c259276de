import math

import torch
from pydantic import Field

from ...core.spec.part import part, slot
from .base import Oracle
from .grr import GRR
from .olh import OLH


@part
class LeastVariance(Oracle):
    """Use randomised response for small domains and another oracle for large ones, whichever has lower variance.

    Maps values [C, m] to counts [C, width]. A party uses GRR if its domain size d is below 3 e^eps + 2, and `wide`
    otherwise, where the variance of OUE and OLH, 4 n e^eps / (e^eps - 1)^2, is smaller.

    Raises BadInput for an invalid `wide`. Source: Wang et al. (2017).
    """

    label = "Lowest variance"
    when = "by default"

    wide: slot(Oracle) = Field(OLH(), description="the oracle for large domains")

    def few(self, d, epsilon):
        return d < 3 * math.exp(epsilon) + 2

    def chances(self, d, epsilon):
        pairs = zip(GRR().chances(d, epsilon), self.wide.chances(d, epsilon), strict=True)
        return tuple(torch.where(self.few(d, epsilon), a, b) for a, b in pairs)

    def ask(self, values, there, d, epsilon, keys, width):
        few = self.few(d, epsilon)
        counts = torch.zeros(len(d), width, dtype=torch.int64, device=values.device)
        for oracle, who in ((GRR(), few), (self.wide, ~few)):
            if who.any():
                counts[who] = oracle.ask(values[who], there[who], d[who], epsilon, keys[who.to(keys.device)], width)
        return counts

    def bits(self, d, epsilon):
        return torch.where(self.few(d, epsilon).cpu(), GRR().bits(d, epsilon), self.wide.bits(d, epsilon))

    def phrase(self):
        return f"randomised response for few candidates and otherwise {self.wide.phrase()}"
