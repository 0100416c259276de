import math
from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn
from torch.nn.functional import linear

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import RunState, View
from .base import Adapter, AtLayers, Layers, Shapes, by_client, kaiming, layers_phrase, linear_layers

ROUTING = "adapter.routing"


class Routed(AtLayers):
    """B A x at each layer, with each head's piece of A and B a mixture of those of the skills."""

    def __init__(self, shapes: Shapes, skills: int, heads: int, rank: int, gain: float):
        super().__init__(shapes)
        self.gain = gain
        self.a = nn.ParameterList(kaiming(skills, rank, n, inputs=n) for n, _ in shapes.values())
        self.b = nn.ParameterList(torch.zeros(skills, rank, m) for _, m in shapes.values())
        self.routing = nn.Parameter(torch.empty(len(shapes), heads, skills).uniform_(-1e-3, 1e-3) / gain)

    def forward(self, i: int, x: Tensor, out: Tensor) -> Tensor:
        a, b = self.factors(i)
        return linear(x, a) @ b.T

    def factors(self, i: int) -> tuple[Tensor, Tensor]:
        use = shares(self.gain * self.routing[i])
        return mixed(self.a[i], use), mixed(self.b[i], use).T


def shares(logits: Tensor) -> Tensor:
    """sigmoid(z) / sum of sigmoid(z) over skills [..., S], in a form that never divides by zero."""
    return (-nn.functional.softplus(-logits)).softmax(-1)


def mixed(skills: Tensor, use: Tensor) -> Tensor:
    """skills [S, rank, width] -> [rank, width], each head's columns by its row of use [heads, S]."""
    width = skills.shape[-1]
    by_column = use.T[:, :, None].expand(-1, -1, math.ceil(width / len(use))).flatten(1)[:, :width]
    return (skills * by_column[:, None]).sum(0)


@part
class MultiHeadRouting(Adapter):
    """Multi-head routing (MHR, Poly): shared LoRA modules, of which each client learns its own mixture.

    Maps inputs [B, *inputs] to outputs [B, K]. The columns of A and the rows of B are split into `heads` blocks. Each
    block is a mixture over the `skills`, with weights sigmoid(z) / sum sigmoid(z); a single head is Polytropon. The
    routing logits z [layers, heads, skills] are `gain` times the tensor "adapter.routing", which clients keep local
    with `LocalLayers`. Under AdamW this multiplies their learning rate by `gain`.

    Raises BadInput for names that match no linear layer. Source: Caccia et al. (2023), from a summary of its abstract
    and code; their tasks are clients here.
    """

    label = "Multi-head routing (MHR)"

    skills: int = Field(4, ge=2, le=64, description="number of LoRA modules that clients mix")
    heads: int = Field(4, ge=1, le=64, description="number of separately routed blocks per layer; 1 is Poly")
    rank: int = Field(4, ge=1, le=256, description="rank of each LoRA")
    gain: float = Field(10.0, ge=1, le=1000, description="learning rate multiplier of the routing under AdamW")
    layers: Layers = ("*",)

    def adapter(self, net: nn.Module) -> Routed:
        return Routed(linear_layers(net, self.layers), self.skills, self.heads, self.rank, self.gain)

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from super().remarks(plan)
        if not plan.experiment.own_models and plan.experiment.personalise is None:
            yield Problem(f"net = {self._title}: all clients use one mixture, which is equivalent to a single LoRA",
                          f'set distribute to LocalLayers(layers=("{ROUTING}",))')

    def pictures(self, plan: Any, state: RunState) -> dict[str, View]:
        if ROUTING not in plan.world.layout.names:
            return {}
        names, routing = by_client(plan, state, ROUTING)
        use = shares(self.gain * routing)
        common = torch.minimum(use[:, None], use[None]).sum(-1).mean((-1, -2))
        return {"shared skills": View("matrix", "Shared skills",
                                      "overlap between the skills that two clients use: 1 identical, 0 disjoint",
                                      names, tuple(map(tuple, common.tolist())))}

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, frozen, with {self.skills} LoRAs of rank {self.rank} at "
                f"{layers_phrase(self.layers)}, mixed by a learned routing (gain {self.gain:g}) "
                + ("with a single head (Polytropon)" if self.heads == 1 else f"in {self.heads} heads (MHR)"))
