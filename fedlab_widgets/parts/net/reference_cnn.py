"""The small CNNs with which other libraries publish their MNIST results."""

from __future__ import annotations

from typing import Literal

import torch
from pydantic import Field
from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net

SMALLEST = 16   # side of an image that all three accept
HIDDEN = {"opacus": 32, "byzfl": 500, "bucketing": 128}
SOURCES = {"opacus": "Opacus's MNIST example", "byzfl": "ByzFL's MNIST example",
           "bucketing": "Karimireddy et al., 2022"}


@part
class ReferenceCNN(Net):
    """A CNN of a published MNIST result, with two convolutions and one hidden layer.

    Maps images [B, channels, H, W] to logits [B, K]; images under 16 x 16 are padded with zeros. On MNIST,
    "opacus" has strided convolutions and 26,010 parameters, "byzfl" 5 x 5 convolutions and 431,080, and "bucketing"
    3 x 3 convolutions, dropout and 1,199,882.

    Raises BadInput unless the inputs are images. Source: `examples/mnist.py` of Opacus, `cnn_mnist` of ByzFL, and
    the released code of Karimireddy et al. (2022), which has no ReLU after the second convolution.
    """

    label = "Reference CNN"

    architecture: Literal["opacus", "byzfl", "bucketing"] = Field("opacus", description="whose CNN is built")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        if len(inputs) != 3:
            raise BadInput("net = ReferenceCNN needs images [channels, height, width], but samples have shape "
                           f"{list(inputs)}; choose net=mlp, or task=mnist or digits")
        channels, (tall, wide) = inputs[0], (max(SMALLEST - side, 0) for side in inputs[1:])
        layers: list[nn.Module] = []
        if tall or wide:
            layers += [nn.ZeroPad2d((wide // 2, wide - wide // 2, tall // 2, tall - tall // 2))]
        if self.architecture == "opacus":
            layers += [nn.Conv2d(channels, 16, 8, 2, 3), nn.ReLU(), nn.MaxPool2d(2, 1),
                       nn.Conv2d(16, 32, 4, 2), nn.ReLU(), nn.MaxPool2d(2, 1)]
        elif self.architecture == "byzfl":
            layers += [nn.Conv2d(channels, 20, 5), nn.ReLU(), nn.MaxPool2d(2),
                       nn.Conv2d(20, 50, 5), nn.ReLU(), nn.MaxPool2d(2)]
        else:
            layers += [nn.Conv2d(channels, 32, 3), nn.ReLU(), nn.Conv2d(32, 64, 3), nn.MaxPool2d(2)]
        features, hidden = nn.Sequential(*layers)(torch.zeros(1, *inputs)).numel(), HIDDEN[self.architecture]
        head: list[nn.Module] = [nn.Flatten(), nn.Linear(features, hidden), nn.ReLU()]
        if self.architecture == "bucketing":
            head = [nn.Dropout2d(0.25), *head, nn.Dropout(0.5)]
        return nn.Sequential(*layers, *head, nn.Linear(hidden, outputs))

    def phrase(self) -> str:
        return f"the CNN of {SOURCES[self.architecture]}"
