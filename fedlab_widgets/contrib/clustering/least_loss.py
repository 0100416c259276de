from dataclasses import replace
from typing import Annotated, ClassVar

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.notes import Note
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.world import World
from ...parts.fairness.forward_pass import looks
from ...parts.local.holds_optimiser import HoldsOptimiser
from . import branches


@part
class LeastLoss(HoldsOptimiser):
    """Choose the branch (cluster model) with the lowest loss on the client's samples, and train it (IFCA).

    Each client evaluates all k branches on its training samples, which takes k forward passes, and trains the best.
    `choice` [k] of the `Branches` model becomes one-hot for that branch. Malicious clients choose on clean data. For a
    model without branches this is plain training, and the run warns. The steps are those of the setting's optimiser.
    Momentum or moments that it keeps between rounds are reset when the client changes its branch.

    With `clusters`, as suggested by `fl.ClientExplorer`, a client trains its given branch the first time. This is our
    addition: the choice among untrained branches is arbitrary, and two clusters that start on the same branch rarely
    separate.

    Raises BadInput if the choice of branch does not stay local.

    Source: Ghosh et al. (2020). Differs: a client that is not sampled keeps its last choice, also for evaluation.
    """

    from_setting = ("lr", "epochs", "batch", "momentum")
    label = "Lowest-loss cluster (IFCA)"
    updates_buffers = False
    when = "when clients form a few unknown clusters"
    heeds_fairness = True
    chooses: ClassVar = True   # one of the branches

    lr: float = auto_field(0.1, gt=0, le=100, description="learning rate")
    epochs: int = auto_field(1, ge=1, le=1000, description="local epochs per round")
    batch: int | None = auto_field(32, ge=1, le=1_000_000,
                                   description="batch size; if empty, all of the client's samples")
    momentum: float = Field(0.0, ge=0, lt=1, description="momentum factor")
    clusters: tuple[Annotated[int, Field(ge=0, le=15)], ...] | None = Field(
        None, min_length=1, description="branch that each client trains first; if empty, chosen by loss")

    def init(self, world):
        return self.optimiser_in_force.init(_inner(world) if branches.count(world) > 1 else world)

    def problems_with_data(self, plan):
        yield from branches.unfit(self, plan)
        clients, k = plan.world.clients, branches.count(plan.world)
        if self.clusters and (len(self.clusters) != clients or max(self.clusters) >= k):
            yield Problem(f"local.clusters assigns {len(self.clusters):,} clients to branches up to "
                          f"{max(self.clusters)}, but there are {clients:,} clients and branches 0 to {k - 1}",
                          "leave it empty, or recompute the clusters in the client explorer", "local.clusters")

    def remarks(self, plan):
        """Warn if there are no branches, or if `clusters` has costs that the run does not count."""
        if branches.count(plan.world) == 1:
            yield Problem("local = LeastLoss has no branches to choose from: it is plain SGD", "set net to 'branches'")
        if self.clusters:
            yield Note("local.clusters were computed before the run: what clients sent for that is not included in its "
                       "communication cost or epsilon")

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        k = branches.count(world)
        if k == 1:
            return self.optimiser_in_force.train(world, start, cohort, mine, keys, tamper, stop)
        one, end = _inner(world), start.clone(memory_format=torch.contiguous_format)
        each = end[:, world.layout.offsets[1]:].unflatten(1, (k, -1))   # a view: what is written there is in `end`
        found = torch.stack([_losses(one, each[:, j], cohort.ids) for j in range(k)], 1).argmin(1)
        if self.clusters:
            first = torch.tensor([self.clusters[i] for i in cohort.ids.tolist()]).to(found.device)
            found = torch.where(world.layout.views(start)["choice"].any(1), found, first)
        who = torch.arange(len(end), device=end.device)
        if mine.own:
            stays = world.layout.views(start)["choice"].gather(1, found[:, None]) > 0
            mine = replace(mine, own={name: rows.where(stays, 0) for name, rows in mine.own.items()})
        trained = self.optimiser_in_force.train(one, each[who, found], cohort, mine, keys, tamper, stop)
        each[who, found] = trained.end
        world.layout.views(end)["choice"].copy_(nn.functional.one_hot(found, k))
        return replace(trained, end=end)

    def phrase(self):
        return (
            f"{self.optimiser_in_force.phrase()}, on the branch with the lowest loss on the client's samples (IFCA, "
            "Ghosh et al., 2020)"
            + (", each client starting on a preassigned branch" if self.clusters else "")
        )


def _inner(world: World) -> World:
    """The world of a single branch."""
    branch = world.with_net(world.net.branches[0]).fused()
    return replace(branch, sent=branch.layout.real)


def _losses(world: World, w: Tensor, ids: Tensor) -> Tensor:
    """The summed losses [C] of weights w [C, p] on the training rows of clients ids [C]."""
    total = w.new_zeros(len(w))
    for look in looks(world, w, ids):
        total[look.who] += (world.losses(look.outputs, look.y) * look.there).sum(1)
    return total
