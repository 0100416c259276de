"""Points in the plane that are drawn, not collected: their border can be seen while it is learnt."""

from __future__ import annotations

import math
from typing import Any, Literal

import torch
from pydantic import Field
from torch import Tensor

from ....core.data.client_data import Data
from ....core.data.public_sizes import Sizes, training_size
from ....core.random import seeds
from ....core.spec.part import part
from .named_dataset import NamedDataset

TEST_SHARE = 0.3
WINDOW = 2.6     # of standardised points nearly all lie within


@part
class Points(NamedDataset):
    """Two classes of points in the plane (moons, circles or Gaussians), for visualising the decision boundary.

    Features are standardised float32 [n, 2]. The classes, 0 (blue) and 1 (orange), are balanced, and there is no
    sensitive attribute. The shapes are those of scikit-learn's make_moons, make_circles (factor 0.5) and make_blobs,
    sampled with this package's random generator. A random 30% of the samples is the test set. The lab plots the models'
    predictions during training.

    Raises BadInput for fields out of range. Source: scikit-learn, sklearn.datasets.
    """

    in_menu = "first"
    label = "2D points"

    shape: Literal["moons", "circles", "gaussians"] = Field("moons", description="shape of the two classes")
    noise: float = Field(0.15, ge=0, le=2, description="standard deviation of the noise added to the points")
    rows: int = Field(1000, ge=40, le=1_000_000, description="total number of samples, half of them in each class")
    seed: int = Field(0, ge=0, le=2**53 - 1,
                      description="seed of the generated data, independent of the experiment's seed")

    @property
    def suggested_settings(self) -> dict[str, Any]:
        # With the defaults, the boundary stays straight, and a small client has a single validation sample.
        return {"task.rows": 10_000, "local.lr": 0.5}

    def _sizes(self, in_persons: bool = False) -> Sizes:
        return Sizes(training_size(self.rows), shape=(2,))

    def load(self) -> Data:
        key = seeds.keys(self.seed, "points", 0, 0)
        y = torch.arange(self.rows) % 2
        stray = seeds.normals(seeds.fold(key, 0), 2 * self.rows, torch.float64).view(-1, 2)
        x = self._shape(y, seeds.fold(key, 1)) + self.noise * stray
        x = ((x - x.mean(0)) / x.std(0)).float()
        order = seeds.permutations(seeds.fold(key, 2), self.rows)
        held = round(TEST_SHARE * self.rows)
        test, train = order[:held], order[held:]
        return Data(x[train], y[train], y[train] * 0, x[test], y[test], y[test] * 0, labels=("blue", "orange"),
                    groups=("all",), features=("x1", "x2"), window=WINDOW)

    def _shape(self, y: Tensor, key: Tensor) -> Tensor:
        """Points [rows, 2] of labels y [rows], without noise."""
        if self.shape == "gaussians":
            return 2.0 * y[:, None] - 1 + 0.6 * seeds.normals(key, 2 * len(y), torch.float64).view(-1, 2)
        angle = seeds.uniforms(key, len(y), torch.float64) * math.pi
        if self.shape == "circles":
            return (1 - 0.5 * y[:, None]) * torch.stack([(2 * angle).cos(), (2 * angle).sin()], 1)
        turn = 1.0 - 2 * y   # the orange moon is the blue one turned round, and moved
        return torch.stack([y + turn * angle.cos(), y / 2 + turn * angle.sin()], 1)

    def phrase(self) -> str:
        shape = {"moons": "two interleaving half circles", "circles": "two circles, one inside the other",
                 "gaussians": "two Gaussians"}[self.shape]
        return f"{self.rows:,} points in the plane sampled from {shape}, with one class for each"
