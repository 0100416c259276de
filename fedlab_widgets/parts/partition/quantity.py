import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount


@part
class Quantity(FixedCount):
    """Quantity skew: clients differ only in their number of samples, with a few large and many small clients.

    With `power`, the proportion of client k = 1 .. N follows k^-power, so client 0 is the largest. With `beta`, the
    proportions are drawn from Dirichlet(beta, ..., beta). Each client first gets `min_rows` samples, and the rest are
    assigned at random in these proportions. `assign` returns client indices [n].

    Raises BadInput for fields out of range. Source: `beta` is the quantity skew of Li et al. (2022a). Power-law sizes
    are common since Li et al. (2020b); the Zipf form is this package's choice.
    """

    in_menu = "first"
    label = "Quantity skew"
    tag = "other sizes"
    alternatives = (("power", "beta"),)

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    power: float | None = Field(1.0, ge=0, le=10,
                                description="power-law exponent of the client sizes; 0 means equal sizes")
    beta: float | None = Field(None, gt=0, le=1000,
                               description="or: Dirichlet concentration of the client sizes; 0.1 is very unequal, 100 "
                                           "nearly equal")
    min_rows: int = Field(2, ge=0, le=1000, description="minimum number of samples per client")

    def assign(self, data, key):
        rows, N = len(data.y), self.clients
        floor = min(self.min_rows, rows // N)
        cut = (self._shares(key).cumsum(0) * (rows - N * floor)).round().long()
        cut[-1] = rows - N * floor
        sizes = cut.diff(prepend=cut.new_zeros(1)) + floor
        owner = torch.empty(rows, dtype=torch.int64)
        owner[seeds.permutations(seeds.fold(key, 0), rows)] = torch.arange(N).repeat_interleave(sizes)
        return owner

    def _shares(self, key):
        if self.beta is None:
            share = torch.arange(1, self.clients + 1, dtype=torch.float64) ** -self.power
        else:
            from scipy.special import gammaincinv  # what scipy.stats calls, without half a second of import

            u = seeds.uniforms(seeds.fold(key, 1), self.clients, torch.float64)
            share = torch.from_numpy(gammaincinv(self.beta, u.numpy())).clamp(min=1e-300)
        return share / share.sum()

    def phrase(self):
        return ("at random, with sizes "
                + (f"proportional to k to the power of −{self.power:g}" if self.beta is None else
                   f"drawn from a Dirichlet distribution with beta = {self.beta:g} (following Li et al., 2022a)"))
