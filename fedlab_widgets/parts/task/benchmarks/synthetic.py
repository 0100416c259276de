"""Data that are drawn, not collected: two clouds of points whose label nearly tells the group."""

from typing import ClassVar

import torch
from pydantic import Field

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes, training_size
from ....core.random import seeds
from ....core.spec.part import part
from .named_dataset import NamedDataset

MEANS = ((-2.0, -2.0), (2.0, 2.0))                                          # of label 0, of label 1
COVARIANCES = (((10.0, 1.0), (1.0, 3.0)), ((5.0, 1.0), (1.0, 5.0)))
TEST_SHARE = 0.3
GROUPS = ("A", "B")


@part
class TwoGaussians(NamedDataset):
    """Two Gaussian classes in the plane, with a sensitive attribute that nearly always equals the label.

    Features are unscaled float32 [n, 2]. Labels 0 and 1 are balanced, and 1 is favourable. With probability `agree`, a
    sample with label 0 is in group A and one with label 1 in group B; otherwise it is in the other group. The group is
    not a feature. A random 30% of the samples is the test set.

    Raises BadInput for fields out of range. Source: the synthetic dataset in the released code of
    Hamman and Dutta (2024): label 1 from `N((2, 2), [[5, 1], [1, 5]])`, label 0 from `N((-2, -2), [[10, 1], [1, 3]])`,
    500 points each, group = label with probability 0.95, 30% for testing. A different (counter-based) random generator
    is used here, so the samples differ from theirs.
    """

    has_groups: ClassVar[bool] = True
    label = "Two Gaussians"

    rows: int = Field(1000, ge=40, le=1_000_000, description="total number of samples, half of them in each class")
    agree: float = Field(0.95, ge=0, le=1, description="probability that a sample's group equals its label")
    seed: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the generated data, independent of the experiment's seed")

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(training_size(self.rows), shape=(2,))

    def load(self):
        key = seeds.keys(self.seed, "two gaussians", 0, 0)
        y = torch.arange(self.rows) % 2
        roots = torch.linalg.cholesky(torch.tensor(COVARIANCES, dtype=torch.float64))
        noise = seeds.normals(seeds.fold(key, 0), 2 * self.rows, torch.float64).view(-1, 2)
        x = torch.tensor(MEANS, dtype=torch.float64)[y] + (roots[y] @ noise[:, :, None])[:, :, 0]
        flips = seeds.uniforms(seeds.fold(key, 1), self.rows, torch.float64) >= self.agree
        group = y ^ flips.long()
        order = seeds.permutations(seeds.fold(key, 2), self.rows)
        held = round(TEST_SHARE * self.rows)
        test, train, x = order[:held], order[held:], x.float()
        return Data(x[train], y[train], group[train], x[test], y[test], group[test], labels=("0", "1"),
                    groups=GROUPS, features=("x1", "x2"), favourable=1)

    def phrase(self):
        return (
            f"{self.rows:,} points sampled from two Gaussians, with one class for each (following the synthetic "
            "dataset of Hamman and Dutta, 2024); the sensitive attribute, equal to the label with probability "
            f"{self.agree:g}, was withheld from the model"
        )
