"""A graph convolutional network whose samples are nodes, so that clients can batch and hold them out like any other."""

from collections.abc import Iterator

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

from ...core.random import seeds
from ..task.graph import neighbourhoods

LINK = 0.1   # the probability of an edge in the random graph, which consists of separate blocks
BLOCKS = 5


class GraphNetwork(nn.Module):
    """Two graph convolutions and a linear classifier."""

    def __init__(self, inputs: torch.Size, hidden: int, outputs: int):
        super().__init__()
        self.has_edges = len(inputs) == 2
        self.conv1 = nn.Linear(inputs[1] - 1 if self.has_edges else inputs.numel(), hidden)
        self.conv2, self.head = nn.Linear(hidden, hidden), nn.Linear(hidden, outputs)

    def embed(self, x: Tensor) -> Tensor:
        if not self.has_edges:
            return self.conv2(self.conv1(x.flatten(1)).relu())
        return self.conv2((x[..., :1] * self.conv1(x[..., 1:]).relu()).sum(1))

    def forward(self, x: Tensor) -> Tensor:
        return self.head(self.embed(x).relu())


def graph_network(net: nn.Module) -> GraphNetwork | None:
    """The network in a model that reads neighbourhoods, whatever is built around it."""
    return next((module for module in net.modules() if isinstance(module, GraphNetwork) and module.has_edges), None)


def random_graph(world: fl.World, nodes: int) -> Tensor:
    """The neighbourhoods of a stochastic block model with standard normal features, the same in every round."""
    key, features = world.keys("random graph", 0, 0), world.data.x.shape[2] - 1
    pairs = torch.cat([torch.triu_indices(nodes, nodes, 1).T + block * nodes for block in range(BLOCKS)])
    edges = pairs[seeds.uniforms(seeds.fold(key, 0), len(pairs), torch.float64) < LINK]
    x = seeds.normals(seeds.fold(key, 1), BLOCKS * nodes * features, world.dtype).view(-1, features)
    return neighbourhoods(x, edges, int(edges.flatten().bincount(minlength=1).max()) or 1).to(world.device)


@fl.part
class GCN(fl.Net):
    """A graph convolutional network for node classification: two convolutions with ReLU, and a linear classifier.

    Maps the neighbourhoods [B, 1 + neighbours, 1 + F] of `fl.from_graph(..., neighbours=...)` to outputs [B, K]. They
    equal those on the whole subgraph if no node has more neighbours. Inputs with other axes are nodes without edges.

    Raises BadInput if `hidden` is out of range. Source: Kipf and Welling (2017), with the layers of FED-PUB's released
    code, without dropout.
    """

    label = "GCN"

    hidden: int = Field(32, ge=1, le=8192, title="hidden units", description="width of both graph convolutions")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        return GraphNetwork(inputs, self.hidden, outputs)

    def remarks(self, plan: fl.Plan) -> Iterator[str]:
        if graph_network(plan.world.net) is None:
            yield fl.Problem("net = GCN sees no edges in these samples, so it is an MLP",
                             "pass neighbours=16 to fl.from_graph")

    def phrase(self) -> str:
        return f"a graph convolutional network with two layers of {self.hidden} units"
