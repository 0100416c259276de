from itertools import pairwise
from typing import Annotated, ClassVar

from pydantic import Field
from torch import nn

from ...core.spec.part import part
from ...core.text import listed
from .base import Net


@part
class MLP(Net):
    """A multilayer perceptron with ReLU activations, the usual choice for tabular data.

    Flattens inputs of any shape and returns outputs [B, K].

    Raises BadInput for more than 8 hidden layers or a width outside 1 to 8192. Source: textbook.
    """

    label = "MLP"
    _is_dense: ClassVar[bool] = True

    hidden: tuple[Annotated[int, Field(ge=1, le=8192)], ...] = Field(
        (64,), min_length=1, max_length=8, description="width of each hidden layer")

    def build(self, inputs, outputs):
        widths = (inputs.numel(), *self.hidden)
        layers = [layer for a, b in pairwise(widths) for layer in (nn.Linear(a, b), nn.ReLU())]
        return nn.Sequential(nn.Flatten(), *layers, nn.Linear(widths[-1], outputs))

    def phrase(self):
        layers = "a hidden layer" if len(self.hidden) == 1 else "hidden layers"
        return f"a multilayer perceptron with {layers} of {listed(map(str, self.hidden))} units and ReLU"
