from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.float64 import device_for, double
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import AggregationResult, ClientTable, Cohort, PartState, RunState, UpdateLayout, View, chunks_of
from ...core.world import World
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.row_math import gathered
from ...parts.net.gcn import graph_network, random_graph
from ...parts.server.apply import ServerSGD

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

SHOWN = 64    # clients, the first of them, whose shares are remembered, to be seen
BLOCK = 16    # models that answer at a time


@part
class FunctionalSimilarity(Aggregate):
    """Give each client a mean of all models, weighted by how similar their outputs are to its own (FED-PUB).

    The input [C, D] holds whole models. The server evaluates them on the same B = `questions` random inputs, which are
    fixed by the run's seed: standard normal values, or random tokens for a model with embeddings. With e_i the
    flattened logits of model i, client i receives `sum_j S_ij w_j`, where S_i is the softmax of `tau cos(e_i, e_j)`
    over the participants j. The global model is the plain mean. Only models are transmitted, but the server learns
    which clients are similar. Memory: two copies of the models, all logits, and at most 512 bytes of plot data for each
    of the first 64 clients.

    For a `GCN`, the input is a random graph of five blocks of B nodes, and e_i is the functional embedding: the mean
    over its nodes of the second convolution's output.

    Raises BadInput unless clients keep their own models.

    Source: Baek et al. (2023), following their released code. Differs: the server computes e_i, so local masks do not
    enter it. Per-sample logits for other models are our addition.
    """

    in_menu = "no"
    label = "Functional similarity (FED-PUB)"
    tag = "models of their own"
    returns_rows = of_models = True

    tau: float = Field(10.0, ge=0, le=100,
                       description="inverse temperature of the similarity weights; 0 gives the plain mean")
    questions: int = Field(100, ge=1, le=10_000, description="number of random inputs on which models are compared")

    def init(self, world: World, space: UpdateLayout) -> PartState:
        none = torch.zeros(min(world.clients, SHOWN), dtype=torch.float64, device=device_for(world.device))
        return PartState({"share": ClientTable(world.clients, none)})

    def combine(self, world: World, total: Any, weights: Tensor, expected: float, cohort: Cohort,
                mine: PartState) -> tuple[AggregationResult, PartState]:
        models = gathered(total)
        share = shares(self._answers(world, models[:, :world.sent.width]), self.tau, weights)
        value = (weights / weights.sum()).to(models) @ models
        seen, shown = torch.zeros_like(mine.own["share"]), cohort.ids < SHOWN
        seen[:, cohort.ids[shown].to(seen.device)] = share[:, shown.to(share.device)]
        return AggregationResult(value, share.to(models) @ models), PartState({"share": seen}, mine.shared)

    def _answers(self, world: World, sent: Tensor) -> Tensor:
        """What models with weights `sent` [C, width] answer to the questions: [C, B K]. Layers that stay at home, which
        the server never sees, are as they first were."""
        first = world.layout.flatten(world.net, world.dtype, world.device)
        with torch.no_grad():
            if graph_network(world.net):
                x = random_graph(world, self.questions)
                nets: list[Any] = [graph_network(world.module(w)) for w in world.sent.put(sent, into=first)]
                return torch.stack([net.embed(x).mean(0) for net in nets])
            x = questions(world, self.questions)
            return torch.cat([world.forward(world.sent.put(sent[some], into=first), x.expand(len(sent[some]), *x.shape))
                              for some in chunks_of(len(sent), BLOCK)]).flatten(1)

    def misfits(self, e: Experiment) -> Iterator[str]:
        if not e.distribute.takes_rows:
            yield Problem("aggregate = FunctionalSimilarity returns a personalised model to each client, which "
                          f"distribute = {e.distribute._title} does not use", "set distribute to 'own_models'",
                          "distribute")
        if e.server != ServerSGD():
            yield Problem(f"server = {e.server._title} has no effect with aggregate = FunctionalSimilarity, because "
                          "clients start from their own models", "set server to 'ServerSGD' with lr = 1", "server")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if len(plan.world.data.x.shape) < 2:
            yield Problem("aggregate = FunctionalSimilarity draws random inputs, so samples must be one tensor of a "
                          "fixed shape", "choose another aggregator")

    def remarks(self, plan: Plan) -> Iterator[str]:
        """Warn if `tau` disables personalisation."""
        if self.tau == 0:
            yield Problem("aggregate.tau = 0 gives all clients the plain mean", "increase it for personalised models")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        seen = state.memory["aggregate"].of(torch.arange(min(plan.world.clients, SHOWN))).own["share"]
        return {"similarity": View(
            "matrix", "Similarity weights",
            "Weight of another client's model (column) in a client's new model (row), when it last participated. "
            "Models with similar outputs get more weight", tuple(map(str, range(len(seen)))),
            tuple(map(tuple, seen.cpu().tolist())))}

    def phrase(self) -> str:
        return ("the server gave each client a mean of the models, weighted by the similarity of their outputs on "
                f"{self.questions:,} random inputs (FED-PUB, Baek et al., 2023; tau = {self.tau:g})")


def questions(world: World, count: int) -> Tensor:
    """Random rows [count, *inputs] that the nets of a world can read, the same in every round."""
    shape, key = world.data.x.shape[1:], world.keys("questions", 0, 0).to(world.device)
    drawn = seeds.normals(key, count * shape.numel(), world.dtype)
    known = [module.num_embeddings for module in world.net.modules() if isinstance(module, nn.Embedding)]
    if known:   # tokens are numbers below the length of the table that they are looked up in
        drawn = seeds.uniforms(key.cpu(), count * shape.numel(), torch.float64) * min(known)
        drawn = drawn.floor().to(world.data.x.dtype).to(world.device)
    return drawn.view(count, *shape)


def shares(answers: Tensor, tau: float, weights: Tensor) -> Tensor:
    """What each of C models counts for each (row) of them: [C, C] float64, from answers [C, E] and weights [C].

    >>> shares(torch.tensor([[1.0, 0.0], [2.0, 0.0], [0.0, 1.0]]), 0.6931471805599453, torch.ones(3))[0].tolist()
    [0.4, 0.4, 0.2]
    """
    e = nn.functional.normalize(double(answers), dim=1)
    much = (tau * (e @ e.T)).exp() * weights.to(e)
    return much / much.sum(1, keepdim=True)
