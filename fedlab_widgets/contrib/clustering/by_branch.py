import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.mean import Mean
from ...parts.aggregate.pre_aggregator import Delegating, knows_clients
from ...parts.aggregate.row_math import gathered
from .branches import count, most_moved, unfit


@part
class ByBranch(Delegating):
    """Aggregate each branch (cluster model) from the clients that trained it (IFCA).

    Maps updates [C, D] to [D]. An update is assigned to the branch that it changes most, whatever the client claims, so
    a malicious client affects at most one branch. The aggregator `then` combines each branch's updates with their
    weights; its f applies per branch. An untrained branch stays unchanged, and a zero update is ignored. For a model
    without branches this equals `then`. Memory: two copies of the updates.

    Raises BadInput if the choice of branch does not stay local, if `then` keeps state or must know which client sent
    each update, or if the codec obscures which branch was trained.

    Source: Ghosh et al. (2020), with model averaging. Their gradient averaging, which divides by all of the round's
    clients, is the plain mean. Other aggregators are our addition.
    """

    in_menu = "no"
    label = "Per cluster (IFCA)"
    tag = "before another rule"

    then: slot(Aggregate) = Field(Mean(), description="aggregator applied within each branch")

    def combine(self, world, total, weights, expected, cohort, mine):
        pieces = gathered(total).unflatten(1, (count(world), -1))
        which, moves = (t.to(weights.device) for t in most_moved(pieces))
        combined = torch.zeros_like(pieces[0])
        for j in range(len(combined)):   # branches are few; clients stay a dimension
            who = (which == j) & moves
            if who.any():
                rows, w = pieces[who.to(pieces.device), j], weights[who]
                total = self.then.fold(None, rows, w)
                combined[j] = self.then.combine(world, total, w, expected, cohort[who], mine)[0]
        return combined.flatten(), mine

    def problems_with_data(self, plan):
        yield from unfit(self, plan)
        world, space, k = plan.world, plan.space, count(plan.world)
        memory = self.then.init(world, space)
        if (memory.own or memory.shared) and k > 1 or knows_clients(self.then):
            yield Problem(f"aggregate: by_branch applies {self.then._title} to each branch separately, but it keeps "
                          "state or must know which client sent each update", "choose another aggregator for then")
        if k > 1 and space.width and not self._told_apart(plan, k):
            yield Problem(f"encode = {plan.experiment.encode._title} spreads one branch's update over all branches, so "
                          "aggregate = ByBranch cannot tell which was trained",
                          f"set encode to OneBranch(branches={k})", "encode")

    def _told_apart(self, plan, k: int) -> bool:
        """Whether rows that each move another branch do so after encoding too."""
        encode, keys = plan.experiment.encode, plan.world.keys("encode", 1, torch.arange(k))
        values = seeds.normals(keys, plan.space.width // k, plan.world.dtype)
        rows = torch.einsum("jw,ji->jiw", values, torch.eye(k).to(values)).flatten(1).to(plan.world.device)
        mine = encode.init(plan.world, plan.space).at_clients(torch.zeros(k, dtype=torch.int64))
        arrived = encode.decode(encode.encode(rows, plan.space, keys, mine)[0], plan.space)
        return most_moved(arrived.unflatten(1, (k, -1)))[0].tolist() == list(range(k))

    def phrase(self):
        return f"for each branch, over the clients that trained it, {self.then.phrase()}"
