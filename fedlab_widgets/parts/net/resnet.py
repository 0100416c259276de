"""ResNet-18."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Literal

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net

SMALL_IMAGE = 64   # up to this side length the stem does not downsample


class BasicBlock(nn.Module):
    """Two 3x3 convolutions with a skip connection."""

    def __init__(self, inputs: int, outputs: int, norm: Callable[[int], nn.Module]):
        super().__init__()
        stride = outputs // inputs
        self.conv1, self.bn1 = nn.Conv2d(inputs, outputs, 3, stride, 1, bias=False), norm(outputs)
        self.conv2, self.bn2 = nn.Conv2d(outputs, outputs, 3, 1, 1, bias=False), norm(outputs)
        self.downsample = nn.Identity() if stride == 1 else nn.Sequential(
            nn.Conv2d(inputs, outputs, 1, stride, bias=False), norm(outputs))

    def forward(self, x: Tensor) -> Tensor:
        return (self.bn2(self.conv2(self.bn1(self.conv1(x)).relu())) + self.downsample(x)).relu()


@part
class ResNet18(Net):
    """ResNet-18: eight residual blocks with BatchNorm or GroupNorm, the standard model for CIFAR.

    Maps images [B, channels, H, W] to logits [B, K]. Images up to 64 x 64 get the CIFAR stem (3x3, no pooling), larger
    ones the ImageNet stem. It has about 11.2 million parameters.

    Raises BadInput for inputs that are not images. Source: He et al. (2016).
    """

    label = "ResNet-18"
    catalogue_name = "resnet18"

    width: int = Field(64, ge=1, le=256, description="channels of the first stage; each later stage doubles them")
    norm: Literal["batch", "group"] = Field(
        "batch", description="BatchNorm, or GroupNorm with two groups, which works with differential privacy")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        if len(inputs) != 3:
            raise BadInput(f"net = ResNet18 needs images [channels, height, width], but samples have shape "
                           f"{list(inputs)}; choose net=mlp, or task=mnist or digits")
        small, width = max(inputs[1:]) <= SMALL_IMAGE, self.width
        size, stride = (3, 1) if small else (7, 2)
        layers: OrderedDict[str, nn.Module] = OrderedDict(
            conv1=nn.Conv2d(inputs[0], width, size, stride, size // 2, bias=False), bn1=self._norm(width),
            relu=nn.ReLU(), maxpool=nn.Identity() if small else nn.MaxPool2d(3, 2, 1))
        for stage in range(4):
            before, width = width, self.width * 2**stage
            layers[f"layer{stage + 1}"] = nn.Sequential(BasicBlock(before, width, self._norm),
                                                        BasicBlock(width, width, self._norm))
        layers.update(avgpool=nn.AdaptiveAvgPool2d(1), flatten=nn.Flatten(), fc=nn.Linear(width, outputs))
        return nn.Sequential(layers)

    def _norm(self, channels: int) -> nn.Module:
        return nn.BatchNorm2d(channels) if self.norm == "batch" else nn.GroupNorm(2 - channels % 2, channels)

    def phrase(self) -> str:
        return f"ResNet-18 (He et al., 2016) with {self.width} base channels and {self.norm.title()}Norm"
