from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...parts.net.base import Net
from ..oracle.base import EXAMPLE

SURE = 4.0   # how far the two outputs lie apart


class Tree(nn.Module):
    """A list of prefixes: their bits [W, M], how many of them are known [W] (0: no prefix), estimated users [W]."""

    def __init__(self, width: int, bits: int):
        super().__init__()
        self.bits = nn.Parameter(torch.zeros(width, bits))
        self.length = nn.Parameter(torch.zeros(width))
        self.estimate = nn.Parameter(torch.zeros(width))

    def forward(self, x: Tensor) -> Tensor:
        x = x.flatten(1)[:, None]
        known = torch.arange(x.shape[-1], device=x.device) < self.length[:, None] - 0.5
        apart = ((x - self.bits).abs() * known).sum(-1)                                     # [B, W] bits that differ
        listed = ((apart < 0.5) & (self.length > 0.5)).any(-1).to(x)
        return torch.stack([torch.zeros_like(listed), SURE * (2 * listed - 1)], dim=-1)


@part
class PrefixTree(Net):
    """The candidate prefixes of frequent items: the deepest leaves of a prefix tree that grows in every round.

    Maps bit strings [B, M] to logits [B, 2] for "other" and "heavy hitter". The second is +4 if the sample starts with
    a listed prefix and -4 otherwise. The parameters are bits [W, M], length [W] and estimate [W], initially zero (an
    empty list). There are no gradients: `PrefixExtension` fills the list.

    Raises BadInput with any other local training. Source: the prefix tree of Zhang et al. (2025), as a table.
    """

    from_setting = ()

    width: int = Field(40, ge=1, le=4096, description="maximum number of prefixes that are kept, W")

    def build(self, inputs, outputs):
        return Tree(self.width, inputs.numel())

    def misfits(self, e):
        if e.local.name != "prefix_extension":
            yield Problem(f"net = PrefixTree has no gradient, but local = {e.local._title} needs one",
                          "set local to 'prefix_extension', or net to 'mlp'", "local")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return f"a list of at most {self.width:,} prefixes"
