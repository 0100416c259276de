from pydantic import Field
from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import part
from .base import Net


@part
class CNN(Net):
    """A CNN with two 5x5 convolutions, each followed by max pooling, and one hidden layer.

    Maps images [B, channels, H, W] of at least 8 x 8 to logits [B, K]. With `groups`, each convolution is followed by
    GroupNorm (Wu and He, 2018), as layers 1 and 5. GroupNorm normalises each image separately and keeps no running
    statistics.

    Raises BadInput if the inputs are not images, or if `groups` does not divide `channels`. Source:
    McMahan et al. (2017). Their MNIST CNN has 32 and 64 channels and 512 hidden units (1,663,370 parameters with same
    padding); the defaults here are smaller, to suit a laptop.
    """

    label = "CNN"
    only_with = {"batch_norm": ("groups", False)}

    channels: int = Field(8, ge=1, le=256, description="channels of the first convolution; the second has twice that")
    hidden: int = Field(64, ge=1, le=4096, description="width of the hidden layer")
    groups: int | None = Field(None, ge=1, le=256,
                               description="number of GroupNorm groups after each convolution; empty means no "
                                           "GroupNorm")
    batch_norm: bool = Field(False, description="BatchNorm after each convolution, unless groups is set")

    def build(self, inputs, outputs):
        if len(inputs) != 3 or min(inputs[1:]) < 8:
            raise BadInput("net = CNN needs images [channels, height, width] of at least 8 x 8, but samples have shape "
                           f"{list(inputs)}; choose net=mlp, or task=mnist or digits")
        if self.groups and self.channels % self.groups:
            raise BadInput(f"net.groups = {self.groups} does not divide net.channels = {self.channels}; choose a "
                           "divisor of it")
        c, height, width = inputs
        norms = [[nn.GroupNorm(self.groups, n)] if self.groups else [nn.BatchNorm2d(n)] if self.batch_norm else []
                 for n in (self.channels, 2 * self.channels)]
        return nn.Sequential(
            nn.Conv2d(c, self.channels, 5, padding=2), *norms[0], nn.ReLU(), nn.MaxPool2d(2),
            nn.Conv2d(self.channels, 2 * self.channels, 5, padding=2), *norms[1], nn.ReLU(), nn.MaxPool2d(2),
            nn.Flatten(), nn.Linear(2 * self.channels * (height // 4) * (width // 4), self.hidden), nn.ReLU(),
            nn.Linear(self.hidden, outputs))

    def phrase(self):
        return (f"a CNN (5 × 5 convolutions with {self.channels} and {2 * self.channels} channels, "
                 + (f"each with GroupNorm of {self.groups} groups and " if self.groups else
                    "each with BatchNorm and " if self.batch_norm else "each with ")
                 + f"2 × 2 max pooling, and a hidden layer of {self.hidden} units)")
