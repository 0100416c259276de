from __future__ import annotations

import math
from dataclasses import replace
from typing import Any, ClassVar, Literal

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.data.lazy_inputs import transformed
from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from .base import Inner, OtherFeatures
from .iid import IID

LOOKS = ("plain", "inverted", "turned", "blurred", "noisy")
ANGLE = math.radians(20)   # of what is turned


@part
class Domains(OtherFeatures):
    """Domain shift: give each client images of one domain: plain, inverted, turned, blurred or noisy.

    The inner partition assigns the images [n, channels, H, H]. Only client 0 and the test set have the domain `target`;
    the other clients cycle through the other four. To evaluate on an unseen domain, exclude client 0 with
    `schedule.clients`. "inverted" swaps dark and light, "turned" rotates by 20 degrees anticlockwise, "blurred" is a 3
    x 3 mean filter, and "noisy" adds Gaussian noise with standard deviation 1 in the task's pixel units.

    Raises BadInput unless the inputs are square images. Source: original, a small substitute for multi-source domain
    adaptation benchmarks such as Digit-Five, whose domains are separate datasets.
    """

    needs_raw_inputs = True
    target: Literal["plain", "inverted", "turned", "blurred", "noisy"] = Field(
        "turned", description="the domain of client 0 and of the test set")
    of: Inner = auto_field(IID(clients=5))
    pixel_range: Literal["test", "training"] = Field(
        "test", description="the images whose darkest and lightest pixel define inversion")
    earlier_defaults: ClassVar[dict[str, Any]] = {"pixel_range": "training"}

    def seen(self, data: Data, owner: Tensor, key: Tensor) -> Data:
        data = self.of.seen(data, owner, key)
        self.need_square_images(data, dims=4)
        count, key, ends = len(data.x), seeds.fold(key, -1), self.darkest_plus_lightest(data, self.pixel_range)
        others = [look for look in LOOKS if look != self.target]
        which = torch.where(owner == 0, 0, 1 + (owner - 1) % len(others))   # of the target's look and the others

        def styled(images: Tensor, rows: Tensor) -> Tensor:
            x = images.clone()
            for i, look in enumerate((self.target, *others)):
                chosen = (which[rows] == i).nonzero().flatten()
                x[chosen] = _looking(look, images[chosen], ends, seeds.fold(key, rows[chosen]))
            return x

        return replace(data, x=transformed(data.x, styled), test_x=transformed(
            data.test_x, lambda x, rows: _looking(self.target, x, ends, seeds.fold(key, count + rows))))

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, and each client had images of one of five domains ({', '.join(LOOKS)}); client 0 "
                f"and the test images were {self.target}")


def _looking(look: str, x: Tensor, ends: Tensor, keys: Tensor) -> Tensor:
    """Images x [rows, channels, H, H] in a look; `ends` is the sum of the darkest and lightest pixel, and keys [rows]
    are for noise."""
    if not len(x):   # few clients, or some without rows: torch cannot turn no images
        return x
    if look == "inverted":
        return ends - x
    if look == "turned":
        cos, sin = math.cos(ANGLE), math.sin(ANGLE)
        way = torch.tensor([[cos, -sin, 0], [sin, cos, 0]]).to(x).expand(len(x), 2, 3)
        grid = nn.functional.affine_grid(way, list(x.shape), align_corners=False)
        return nn.functional.grid_sample(x, grid, padding_mode="border", align_corners=False)
    if look == "blurred":
        return nn.functional.avg_pool2d(nn.functional.pad(x, (1, 1, 1, 1), mode="replicate"), 3, stride=1)
    if look == "noisy":
        return x + seeds.normals(keys, x[0].numel()).view_as(x).to(x)
    return x
