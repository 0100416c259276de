from typing import Annotated

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.part import part
from ...parts.task.base import Classification
from .prefixes import as_bits

TEST_SHARE = 0.2


@part
class Items(Classification):
    """Synthetic data for heavy-hitter discovery: each user of several parties holds one item.

    Inputs are bit strings [users, bits], and each party is a client. The label is 1 if the item is among the k most
    frequent over all parties (a heavy hitter; ties go to the smaller item). A user holds one of the `common` items
    (Zipf exponent 0.5, ranked differently in each party), one of the party's `local` items (Zipf exponent 1), or one of
    the `rare` items (uniform). Bit strings are assigned to items at random.

    Heavy hitters are counted over all users of the parties, and a fifth as many further users are the test set. A fifth
    of each party's users is held out for validation, so 40,000 of 50,000 users report.

    Raises BadInput if there are more items than bit strings, or more heavy hitters than items. Source: original,
    modelled on the settings of Zhang et al. (2025), with parties of different sizes and distributions.
    """

    in_menu = "no"
    label = "Frequent items"
    apart = True

    users: tuple[Annotated[int, Field(ge=5, le=5_000_000)], ...] = Field(
        (50_000, 37_500, 25_000, 12_500), min_length=1, max_length=64, description="number of users of each party")
    bits: int = Field(16, ge=4, le=30, description="length of an item in bits")
    k: int = Field(10, ge=1, le=1000, description="number of heavy hitters")
    common: int = Field(10, ge=1, le=1000, description="number of items that are frequent in every party")
    common_share: float = Field(0.35, ge=0, le=1, description="fraction of users who hold a common item")
    local: int = Field(60, ge=1, le=1000, description="number of items specific to each party")
    local_share: float = Field(0.4, ge=0, le=1,
                               description="fraction of users who hold an item specific to their party")
    rare: int = Field(4000, ge=1, le=1_000_000, description="number of rare items, held by the remaining users")
    seed: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the generated data, independent of the experiment's seed")

    def headline(self) -> Headline:
        return Headline("f1", "F1", "The items found, against the true heavy hitters.",
                        beside=Headline("ncr", "Normalised cumulative rank"), view="tree", predicts=False)

    def load(self):
        parties = len(self.users)
        count = self.common + parties * self.local + self.rare
        if count > 2**self.bits:
            raise BadInput(f"task.bits = {self.bits} allows {2 ** self.bits:,} items, but {count:,} are needed; "
                           "increase task.bits, or lower task.rare")
        if self.k > count or self.common_share + self.local_share > 1:
            raise BadInput(f"task.k = {self.k} must not exceed the {count:,} items, and the two fractions "
                           f"({self.common_share:g} and {self.local_share:g}) must sum to at most 1; lower them")
        key = seeds.keys(self.seed, "items", 0, 0)
        item = seeds.subset(seeds.fold(key, 0), 2**self.bits, count)
        item = item[seeds.permutations(seeds.fold(key, 1), count)]
        party = torch.arange(parties).repeat_interleave(torch.tensor(self.users))
        tests = torch.arange(parties).repeat_interleave((torch.tensor(self.users) * TEST_SHARE).long())
        own = item[self._chosen(party, seeds.fold(key, 2))]
        other = item[self._chosen(tests, seeds.fold(key, 3))]
        found, times = own.unique(return_counts=True)
        heavy = found[times.argsort(descending=True, stable=True)[:self.k]]
        mixed = seeds.permutations(seeds.fold(key, 4), len(party))   # so that the first rows are of all parties
        own, party = own[mixed], party[mixed]
        x, test = (as_bits(i, self.bits, torch.empty(0, dtype=torch.float32)) for i in (own, other))
        y, test_y = (torch.isin(i, heavy).long() for i in (own, other))
        return Data(x, y, 0 * y, test, test_y, 0 * test_y, labels=("other", "heavy hitter"), groups=("all",),
                    features=tuple(f"bit {i + 1}" for i in range(self.bits)), client=party,
                    client_names=tuple(f"party {i + 1}" for i in range(parties)))

    def _chosen(self, party: Tensor, key: Tensor) -> Tensor:
        """The item [users], by number, that each user of a party [users] has: common ones come first, then those of
        each party in turn, then the rare."""
        n, parties = len(party), len(self.users)
        kind, where = (seeds.uniforms(seeds.fold(key, i), n, torch.float64) for i in range(2))
        orders = seeds.permutations(seeds.fold(seeds.keys(self.seed, "taste", 0, 0), torch.arange(parties)),
                                    self.common)
        common = orders[party, torch.searchsorted(_zipf(self.common, 0.5), where).clamp(max=self.common - 1)]
        local = torch.searchsorted(_zipf(self.local, 1.0), where).clamp(max=self.local - 1)
        rare = (where * self.rare).long() + self.common + parties * self.local
        return torch.where(kind < self.common_share, common, torch.where(
            kind < self.common_share + self.local_share, self.common + party * self.local + local, rare))

    def phrase(self):
        return (
            f"synthetic items of {self.bits} bits, held by {sum(self.users):,} users of {len(self.users)} parties: "
            f"{self.common:,} common to all ({100 * self.common_share:g}% of users), {self.local:,} specific to each "
            f"party ({100 * self.local_share:g}%) and {self.rare:,} rare ones"
        )


def _zipf(n: int, power: float) -> Tensor:
    """The distribution function [n] of ranks whose chances fall as 1 / rank^power."""
    chances = torch.arange(1, n + 1, dtype=torch.float64)**-power
    return chances.cumsum(0) / chances.sum()
