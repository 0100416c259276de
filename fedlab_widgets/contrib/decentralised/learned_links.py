from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor
from torch.nn.functional import normalize

from ...core.data.headline import PERSONALISED_ACCURACY, Headline
from ...core.float64 import double
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, RunState, View
from ...parts.topology.base import Topology

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

SHOWN = 64


@part
class LearnedLinks(Topology):
    """Each client samples a few neighbours per round and learns to prefer similar ones.

    Client i has a score s_ij for every other client, initially 0. In each round it receives the models of the
    `neighbours` participants with the largest s_ij plus Gumbel noise. For each it computes c_ij, the cosine similarity
    of their displacements from the initial model, and adds `rate (c_ij - mean_j c_ij)` to s_ij; other scores are
    unchanged. Links are thus random at first and settle as scores separate, with the least similar neighbour replaced.

    The edges [2, neighbours × N] are directed, so mixing does not preserve the mean of the models. State: 9N bytes per
    client.

    Raises BadInput unless more than `neighbours` clients participate and the aggregator is `Gossip`.

    Source: after CommFormer (Hu et al., 2024a), whose agents choose by scores with Gumbel noise and learn them from
    rewards by gradient descent. Scores from model similarity are ours, since gossip clients see only each other's
    models.
    """

    label = "Learned topology"
    when = "when unknown groups of clients need different models"
    changes = learns = True

    neighbours: int = Field(4, ge=1, le=1000, description="models that each client receives per round")
    rate: float = Field(100.0, gt=0, le=10_000,
                        description="learning rate of the scores; larger values make links settle sooner")

    def headline(self) -> Headline:
        return PERSONALISED_ACCURACY

    def edges(self, clients: int, round: int, key: Tensor) -> Tensor:
        keys = seeds.fold(seeds.fold(key, round), torch.arange(clients))
        return self.choose(torch.zeros(clients, clients, dtype=torch.float64), keys)

    def choose(self, scores: Tensor, keys: Tensor) -> Tensor:
        count = len(scores)
        waits = (-torch.log1p(-seeds.uniforms(keys, count, torch.float64))).clamp(min=1e-300)
        drawn = (scores - waits.log()).fill_diagonal_(-torch.inf)   # minus the logarithm of a waiting time is Gumbel's
        heard = drawn.topk(min(self.neighbours, max(count - 1, 0)), dim=1).indices
        return torch.stack([heard.flatten(), torch.arange(count).repeat_interleave(heard.shape[1])])

    def judge(self, scores: Tensor, edges: Tensor, learnt: Tensor) -> Tensor:
        unit = normalize(double(learnt))
        heard = torch.zeros_like(scores).index_put((edges[1], edges[0]), scores.new_ones(()))
        alike = (unit @ unit.T).to(scores) * heard
        return scores + self.rate * (alike - heard * (alike.sum(1) / heard.sum(1).clamp(min=1))[:, None])

    def unfit(self, clients: int) -> Iterator[str]:
        if self.neighbours >= clients:
            fix = f"set it to {clients - 1} or less" if clients > 1 else "add clients"
            yield Problem(f"aggregate.topology.neighbours = {self.neighbours} is too many for {clients} clients, since "
                          f"each has only {clients - 1} others", fix, "aggregate.topology.neighbours")

    def misfits(self, e: Experiment) -> Iterator[str]:
        if not getattr(e.aggregate, "heeds_scores", False) or e.aggregate.topology != self:
            yield Problem("topology = LearnedLinks needs an aggregator that stores neighbour scores",
                          "set aggregate to 'gossip' and aggregate.topology to 'learned_links'", "aggregate")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        came = math.ceil(plan.participants - 1e-6)
        if came <= self.neighbours < len(plan.world.eligible):
            fix = f"set it to {came - 1} or less, or sample more clients" if came > 1 else "sample more clients"
            yield Problem(f"aggregate.topology.neighbours = {self.neighbours} is too many when only {came} of "
                          f"{len(plan.world.eligible)} clients participate per round", fix,
                          "aggregate.topology.neighbours schedule")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        count = min(plan.world.clients, SHOWN)
        heard = state.memory["aggregate"].own["heard"].gather(torch.arange(count))[:, :count]
        return {"heard": View(
            "matrix", "Chosen neighbours",
            "1 if a client (row) received another's model (column) when it last participated",
            tuple(map(str, range(count))), tuple(map(tuple, heard.double().tolist())))}

    def phrase(self) -> str:
        return (f"each client received the models of {self.neighbours:,} others per round and learned to prefer those "
                f"with similar updates (rate {self.rate:g}; after CommFormer, Hu et al., 2024a)")
