from __future__ import annotations

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.spec.part import part
from ...parts.net.base import Net


class Forest(nn.Module):
    """T trees of J = 2^depth - 1 nodes, each a hyperplane in F columns, and L = J + 1 leaves. `node` holds the
    hyperplanes [T, J, F + 1], the last column their offsets, and `leaf` the logits [T, L, K]."""

    def __init__(self, inputs: int, outputs: int, trees: int, depth: int):
        super().__init__()
        nodes = 2**depth - 1
        self.node = nn.Parameter(torch.randn(trees, nodes, inputs + 1) / (inputs + 1)**0.5)
        self.leaf = nn.Parameter(torch.rand(trees, nodes + 1, outputs))

    def forward(self, x: Tensor) -> Tensor:
        return vote(gates(self.node, with_one(x.flatten(1))), self.leaf)


def with_one(x: Tensor) -> Tensor:
    """Rows [..., F] with a column of ones behind them, for the offsets."""
    return torch.cat([x, torch.ones_like(x[..., :1])], -1)


def gates(node: Tensor, x: Tensor) -> Tensor:
    """How far each node sends each row to its left: hyperplanes [..., T, J, F + 1], rows [..., B, F + 1] -> [..., B, T,
    J], in 0 to 1."""
    return (x @ node.flatten(-3, -2).transpose(-1, -2)).sigmoid().unflatten(-1, node.shape[-3:-1])


def vote(gate: Tensor, leaf: Tensor) -> Tensor:
    """The logarithm of the mean answer of the trees [..., B, K]. Nodes lie level by level: 1, 2, 4, …"""
    reach, at = torch.ones_like(gate[..., :1]), 0   # how much of a row comes to each node of a level
    while at < gate.shape[-1]:
        left = reach * gate[..., at:2 * at + 1]
        reach, at = torch.stack([left, reach - left], -1).flatten(-2), 2 * at + 1
    answers = reach.flatten(-2) @ leaf.softmax(-1).flatten(-3, -2) / leaf.shape[-3]
    return answers.clamp(min=torch.finfo(answers.dtype).tiny).log()


@part
class ObliqueForest(Net):
    """A forest of soft decision trees whose nodes split on a linear combination of all features.

    Flattens inputs of any shape to F features and returns the logarithm of the trees' mean class probabilities [B, K].
    A node routes a sample left with probability sigmoid(w x + b) and right otherwise, and a leaf predicts
    softmax(theta). It has trees ((2^depth - 1) (F + 1) + 2^depth K) parameters.

    Raises BadInput for more than 100 trees or 8 levels. Source: Basu Roy Chowdhury et al. (2024). Differs: the initial
    hyperplanes are divided by sqrt(F + 1), so that nodes start unsaturated for any number of features.
    """

    from_setting = ()

    trees: int = Field(3, ge=1, le=100, description="number of trees, whose predictions are averaged")
    depth: int = Field(4, ge=1, le=8, description="depth of each tree")

    def build(self, inputs: torch.Size, outputs: int) -> Forest:
        return Forest(inputs.numel(), outputs, self.trees, self.depth)

    def phrase(self) -> str:
        trees = "a soft oblique decision tree" if self.trees == 1 else f"a forest of {self.trees} soft oblique trees"
        return f"{trees} of depth {self.depth} (Basu Roy Chowdhury et al., 2024)"
