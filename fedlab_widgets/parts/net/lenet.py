"""LeNet-5."""

from __future__ import annotations

import torch
from pydantic import Field
from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net


@part
class LeNet(Net):
    """LeNet-5: two 5x5 convolutions and three linear layers, for small images.

    Maps images [B, channels, H, W] to logits [B, K]. As in the original, 28 x 28 images are padded to 32 x 32; images
    under 12 x 12 are padded in both convolutions. It has 61,706 parameters on MNIST, and 44,426 without `pad`.

    Raises BadInput for inputs that are not images. Source: LeCun et al. (1998). Differs: ReLU and max-pooling.
    """

    label = "LeNet-5"
    catalogue_name = "lenet"

    pad: bool = Field(True, description="pad images under 32 x 32 in the first convolution; NIID-Bench does not")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        if len(inputs) != 3 or min(inputs[1:]) < 4:
            raise BadInput(f"net = LeNet needs images [channels, height, width] of at least 4 x 4, but samples have "
                           f"shape {list(inputs)}; choose net=mlp, or task=mnist or digits")
        first, second = (2 * (min(inputs[1:]) < size) for size in (32 if self.pad else 16, 12))
        height, width = (((side + 2 * first - 4) // 2 + 2 * second - 4) // 2 for side in inputs[1:])
        return nn.Sequential(
            nn.Conv2d(inputs[0], 6, 5, padding=first), nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(6, 16, 5, padding=second), nn.ReLU(), nn.MaxPool2d(2), nn.Flatten(),
            nn.Linear(16 * height * width, 120), nn.ReLU(), nn.Linear(120, 84), nn.ReLU(), nn.Linear(84, outputs))

    def phrase(self) -> str:
        return "LeNet-5 with ReLU and max-pooling (LeCun et al., 1998)" + ", without padding" * (not self.pad)
