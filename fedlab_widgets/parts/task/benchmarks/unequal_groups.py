"""Data that are drawn: three groups of people, and the smaller a group, the more there is to learn about it."""

from typing import Any, ClassVar

import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import KEPT, Sizes
from ....core.random import seeds
from ....core.spec.part import part
from .named_dataset import NamedDataset

SHARES = (0.7, 0.2, 0.1)    # of the clients, by group
QUESTIONS = (5, 20, 80)     # features that a group's label depends on
STRENGTH = 6.0              # standard deviation of the logit: a perfect model is wrong for one in eleven
TEST_ROWS = 1000            # of each group


@part
class UnequalGroups(NamedDataset):
    """Synthetic data with three groups (70, 20 and 10% of the clients), where smaller groups are harder to learn.

    Features are float32 [n, 105]. Each group has its own standard normal features (5, 20 and 80) and zeros for those of
    the other groups. The probability of label 1 is a logistic function of their weighted sum, whose standard deviation
    is 6. Each client has samples of one group, and the test set has 1,000 samples of each group.

    Raises BadInput for fields out of range. Source: original, for the question of Cai et al. (2022): which group to
    collect data from when some groups need more.
    """

    names_clients: ClassVar[bool] = True

    clients: int = Field(1500, ge=10, le=100_000, description="number of clients")
    rows: int = Field(10, ge=2, le=1000, description="number of samples per client")
    seed: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the generated data, independent of the experiment's seed")

    @property
    def suggested_settings(self) -> dict[str, Any]:
        return {"local.lr": 1.0}   # a client's few samples make only one step per round

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(round(KEPT * self.clients * self.rows), shape=(105,), clients=self.clients)

    def load(self) -> Data:
        key, first = seeds.keys(self.seed, "unequal groups", 0, 0), 0
        ends = [round(self.clients * sum(SHARES[:g + 1])) for g in range(len(SHARES))]
        client = torch.arange(self.clients).repeat_interleave(self.rows)
        group = torch.bucketize(client, torch.tensor(ends), right=True)
        found = []
        for g, questions in enumerate(QUESTIONS):
            draw, n = seeds.fold(key, g), int((group == g).sum()) + TEST_ROWS
            weights = seeds.normals(seeds.fold(draw, 0), questions, torch.float64)
            answers = seeds.normals(seeds.fold(draw, 1), n * questions, torch.float64).view(n, questions)
            chance = (answers @ weights * STRENGTH / weights.norm()).sigmoid()
            x = torch.zeros(n, sum(QUESTIONS))
            x[:, first:first + questions] = answers.float()
            first += questions
            found.append((x, (seeds.uniforms(seeds.fold(draw, 2), n, torch.float64) < chance).long()))
        x, y = (torch.cat([some[i][TEST_ROWS:] for some in found]) for i in (0, 1))
        test_x, test_y = (torch.cat([some[i][:TEST_ROWS] for some in found]) for i in (0, 1))
        return Data(x, y, group, test_x, test_y, torch.arange(len(SHARES)).repeat_interleave(TEST_ROWS),
                    labels=("0", "1"), groups=("A", "B", "C"), client=client, favourable=1)

    def phrase(self) -> str:
        return (f"{self.clients * self.rows:,} synthetic samples from three groups, with 70, 20 and 10% of the "
                "clients, whose labels depend on 5, 20 and 80 features")
