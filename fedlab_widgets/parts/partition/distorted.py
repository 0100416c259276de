from dataclasses import replace
from typing import Any, ClassVar, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import transformed
from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID

WAYS = ("upright", "quarter turn", "half turn", "inverted")


@part
class Distorted(OtherFeatures):
    """Feature skew: give each client its own mixture of upright, rotated and inverted images.

    The inner partition assigns the samples. There are four transformations: none, a quarter turn anticlockwise, a half
    turn and inversion. Client i applies one of `kinds` consecutive transformations, starting at i mod 4, to each of its
    images [n, channels, H, H], chosen at random. The test set uses all four equally. If the data have no sensitive
    attribute, the transformations become the groups, so that evaluation reports each separately.

    Raises BadInput unless the inputs are square images. Source: original; it simulates the intra-client heterogeneity
    of Feng et al. (2023).
    """

    relabels = True
    label = "Mixed distortions"
    needs_raw_inputs = True

    kinds: int = Field(3, ge=1, le=4, description="number of transformations per client, out of four")
    of: Inner = auto_field(IID(clients=10))
    pixel_range: Literal["test", "training"] = Field(
        "test", description="the images whose darkest and lightest pixel define inversion")
    earlier_defaults: ClassVar[dict[str, Any]] = {"pixel_range": "training"}

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        data = self.of.seen(data, owner, key)
        self.need_square_images(data)
        way = (owner + seeds.integers(seeds.fold(key, -1), len(owner), self.kinds)) % len(WAYS)
        test = seeds.integers(seeds.fold(key, -2), len(data.test_x), len(WAYS))
        ends = self.darkest_plus_lightest(data, self.pixel_range)
        data = replace(data, x=transformed(data.x, lambda x, rows: distorted(x, way[rows], ends)),
                       test_x=transformed(data.test_x, lambda x, rows: distorted(x, test[rows], ends)))
        return data if len(data.groups) > 1 else replace(data, group=way, test_group=test, groups=WAYS)

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, and each client's images had {self.kinds} of four transformations: none, a "
                "quarter turn, a half turn and inversion")


def distorted(x: Tensor, way: Tensor, ends: Tensor) -> Tensor:
    """Images x [n, channels, H, H], each in its way [n]; `ends` is the sum of the darkest and the lightest value."""
    x = x.clone()
    for turns in (1, 2):
        x[way == turns] = torch.rot90(x[way == turns], turns, (-2, -1))
    x[way == 3] = ends - x[way == 3]
    return x
