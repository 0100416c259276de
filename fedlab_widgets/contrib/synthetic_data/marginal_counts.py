from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.client_table import ClientTable
from ...core.layout import Coordinates
from ...core.messages import Message
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Block, Cohort, Interrupted, Kind, PartState, RunState, Stop, Tamper, TrainResult, UpdateLayout
from ...core.world import World
from ...parts.local.base import Local
from . import EXAMPLE
from .synthetic_table import SyntheticTable, marginals_of


def codes_in(world: World, weights: Tensor) -> Tensor:
    """The table that weights [C, P] hold, as numbers of values [C, W, J]."""
    table = world.layout.views(weights)
    return marginals_of(world).codes(table["x"].flatten(2), table["y"].round(), table["group"].round())


@part
class MarginalCounts(Local):
    """Each silo sends the marginal counts of its data once; no sample leaves the silo.

    The weights [C, P] are not trained. In the first round only, each silo sends `counts` [cells], its number of samples
    in each cell of the marginals of net.marginals. The loss [C] is the mean difference between the marginals of the
    synthetic table and the silo's own. With `adaptive`, a silo sends in every round its counts minus those that the
    table predicts for its size.

    Raises BadInput for empty silos and partial participation. Source: Liu et al. (2023), extended here to several
    silos.
    """

    when = "to generate synthetic data, with net = SyntheticTable"
    kind = Kind.COUNTS

    adaptive: bool = Field(False,
                           description="send the errors of the synthetic marginals in every round, for "
                                       "privatise.select to choose from")

    def messages(self, e: Any) -> Iterator[Message]:
        yield Message("update", content="counts of the marginals")

    def gives(self, world: World) -> UpdateLayout:
        return UpdateLayout((Block("update", 0, Kind.COUNTS), Block("counts", marginals_of(world).cells, Kind.COUNTS)))

    def travels(self, world: World, state: RunState) -> Coordinates | None:
        return None if state.round == 0 or self.adaptive else Coordinates((), self.gives(world).width)

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        return (sizes > 0).long()

    def init(self, world: World) -> PartState:
        return PartState({"counts": ClientTable(world.clients, torch.zeros(marginals_of(world).cells, dtype=world.dtype,
                                                                  device=world.device))})

    def counted(self, world: World, cohort: Cohort, tamper: Tamper | None) -> Tensor:
        """Return each silo's number of training samples per cell, float64 [C, cells]."""
        shards, m, place = world.shards, marginals_of(world), torch.arange(max(int(cohort.sizes.max()), 1))
        at = (shards.offsets[cohort.ids][:, None] + place).clamp(max=len(shards.y) - 1).to(world.device)
        x, y = shards.gather(at)
        x, y = (x, y) if tamper is None else tamper(x, y, torch.arange(len(x), device=world.device))
        there = (place < cohort.sizes[:, None]).to(world.device)
        return m.counts(m.codes(x.flatten(2), y, shards.group[at]), there)

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        if stop():
            raise Interrupted
        counts = self.counted(world, cohort, tamper).to(start) if cohort.round == 1 else mine.own["counts"]
        made = codes_in(world, start if start.stride(0) else start[:1])   # one table, where all start from the same
        shares = counts / cohort.sizes[:, None].clamp(min=1).to(start)
        predicted = marginals_of(world).counts(made) / made.shape[1]
        loss = (shares - predicted).abs().mean(1)
        sent = (counts - cohort.sizes[:, None].to(predicted) * predicted).to(start) if self.adaptive else counts
        return TrainResult(start, loss.to(start), {"update": start[:, :0], "counts": sent}, {"counts": counts})

    def settle(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> dict[str, Tensor]:
        """Convert the silos' mean counts to fractions of the total number of samples, which is public."""
        each = share * world.clients / float(world.shards.train.sum())
        return {"update": value["counts"].new_zeros(world.sent.width),
                "errors" if self.adaptive else "counts": value["counts"] * each}

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.net, SyntheticTable):
            yield Problem(f"local = MarginalCounts computes marginals for a synthetic table, but net = {e.net._title} "
                          "is not one", "set net to 'synthetic_table'", "net")

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        world = plan.world
        if plan.participation.rate < 1 or len(world.eligible) < world.clients:
            yield Problem("local = MarginalCounts needs every silo in the first round, the only one in which they "
                          "send", "set schedule to Synchronous() with sampler 'AllClients' and no dropout", "schedule")
        if not int(world.shards.train.min()):
            empty = (world.shards.train == 0).nonzero()[:, 0].tolist()
            more = f" and {len(empty) - 1} more" if len(empty) > 1 else ""
            yield Problem(f"partition = {plan.experiment.partition._title} leaves client {empty[0]}{more} without "
                          "samples", "use fewer clients, or another partition", "partition")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        if self.adaptive:
            return "a comparison of each silo's marginal counts with those of the synthetic data"
        return "a single count of each silo's marginals"
