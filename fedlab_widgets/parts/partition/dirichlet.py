from heapq import heapify, heapreplace

import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part
from .base import FixedCount
from .strata import strata


@part
class Dirichlet(FixedCount):
    """Label skew: draw the clients' label proportions from a Dirichlet distribution; smaller alpha is more non-IID.

    For each class, the proportions of the N clients are drawn from Dirichlet(alpha, …, alpha), and the class's shuffled
    samples are split accordingly. A client with fewer than `min_rows` samples takes some from the largest client. With
    alike = m, proportions are drawn for N / m groups of consecutive clients (the last may be smaller), and each group
    divides every class evenly among its clients, to within one sample. Gamma variates come from the inverse CDF of
    counter-based uniforms, so the split is the same on every machine. With `balance`, a client that already has
    its even share of all samples gets none of the later classes. `assign` returns client indices [n].

    Raises BadInput for fields out of range. Source: Hsu et al. (2019), in the per-label form of
    Yurochkin et al. (2019); `balance` is the variant of NIID-Bench (Li et al., 2022a).
    """

    in_menu = "first"
    tag = "other labels"
    skews = "labels"

    clients: int = Field(10, ge=1, le=1_000_000, description="number of clients")
    alpha: float = Field(0.5, gt=0, le=1000, description="concentration: 0.1 is strongly non-IID, 100 is nearly IID")
    min_rows: int = Field(2, ge=0, le=1000, description="minimum number of samples per client")
    alike: int = Field(1, ge=1, le=1000,
                       description="number of clients that share a label distribution: 1 for none, 2 for pairs")
    balance: bool = Field(False, description="give no further classes to a client that has its even share of samples")

    @property
    def groups(self):
        """The number of label distributions that are drawn."""
        return -(-self.clients // self.alike)

    def assign(self, data, key):
        from scipy.special import gammaincinv  # what scipy.stats calls, without half a second of import

        order = seeds.permutations(key, len(data.y))
        owner = torch.zeros_like(order)
        y, classes = strata(data, self.name)
        held = torch.zeros(self.groups, dtype=torch.int64)
        for label in range(classes):
            rows = order[y[order] == label]
            u = seeds.uniforms(seeds.fold(key, label + 1), self.groups, torch.float64)
            # Shares below 1e-300 of a row are zero; the largest draw is kept so that the sum is never zero.
            share = torch.from_numpy(gammaincinv(self.alpha, u.numpy())).clamp(min=1e-300)
            if self.balance:
                share = torch.where(held * self.groups < len(y), share, 0) if len(rows) else share
            cut = (share.cumsum(0) / share.sum() * len(rows)).round().long()
            owner[rows] = torch.searchsorted(cut, torch.arange(len(rows)), right=True).clamp(max=self.groups - 1)
            held += cut.diff(prepend=cut.new_zeros(1))
        owner = self._fill_up(owner, order)
        return owner if self.alike == 1 else self._divide(owner, y, order)

    def _fill_up(self, owner, order):
        """Each group with too few rows takes the first of whoever holds most by then: O(rows log groups) in all."""
        count = torch.bincount(owner, minlength=self.groups)
        floor = min(self.min_rows * self.alike, len(owner) // self.groups)
        lack = (floor - count).clamp(min=0)
        if not lack.any():
            return owner
        held = order[owner[order].argsort(stable=True)]   # client by client, in the shuffled order
        first = (count.cumsum(0) - count).tolist()        # where those of each client begin
        rich, moved = [(-n, i) for i, n in enumerate(count.tolist())], []
        heapify(rich)
        for wants in lack[lack > 0].tolist():
            while wants:
                n, i = rich[0]                            # of equals the first one
                k = min(wants, -n - floor)
                moved += range(first[i], first[i] + k)
                first[i], wants = first[i] + k, wants - k
                heapreplace(rich, (n + k, i))
        owner[held[moved]] = torch.arange(self.groups).repeat_interleave(lack)
        return owner

    def _divide(self, group, y, order):
        """The client [rows] of rows with group [rows] and label y [rows]: label by label, in turn."""
        held = order[(group * (int(y.max()) + 1) + y)[order].argsort(stable=True)]
        count = torch.bincount(group)
        turn = torch.arange(len(held)) - (count.cumsum(0) - count)[group[held]]
        first, owner = group[held] * self.alike, torch.empty_like(group)
        owner[held] = first + turn % (self.clients - first).clamp(max=self.alike)
        return owner

    def phrase(self):
        return (f"with label proportions drawn from a Dirichlet distribution with alpha = {self.alpha:g} "
                "(Hsu et al., 2019, in the per-class form of Yurochkin et al., 2019)"
                + ", balanced as in NIID-Bench" * self.balance
                + (f", shared by groups of {self.alike:,} clients" if self.alike > 1 else ""))
