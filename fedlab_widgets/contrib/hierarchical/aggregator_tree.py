from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, PartState, RunState, View
from ...parts.network.access_lines import MEGABIT, AccessLines
from ...parts.network.shared_line import in_turn
from .leaf_spine import loads

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

SHOWN = 64   # boxes of a level in a picture; a level with more is left out


@part
class AggregatorTree(AccessLines):
    """Hierarchical aggregation: several nodes sum their clients' updates and forward only the sums.

    The clients [C] fill the nodes one after another, so that few sums are transmitted (best fit, for equal nodes). On a
    node, each leaf aggregator sums `fan_in` updates and one more sums their results; an aggregator on the first node
    sums the nodes' results. Within a node sums stay in memory; between nodes they cross a leaf-spine fabric. A finished
    aggregator is reused for the next level, and one that ran in the previous round starts warm. Each node has its own
    server link. Times are in seconds. The model equals that of a flat server, up to the order of summation.

    Raises BadInput for an aggregator that is not a sum, more clients than the nodes accept, or an asynchronous
    schedule.

    Source: Qi et al. (2024), based on its abstract and the documentation of the released code. The time model is ours
    and needs no load estimate, since each round's clients are known.
    """

    label = "Aggregation tree"
    when = "when so many clients report at once that a single server is the bottleneck"

    nodes: int = Field(5, ge=1, le=10_000, description="machines that aggregate updates; 1 is a flat server")
    capacity: int = Field(12, ge=1, le=1_000_000, description="maximum number of clients per node and round")
    fan_in: int = Field(4, ge=2, le=1_000_000, description="updates summed by each aggregator, at least 2")
    eager: bool = Field(True, description="add each update on arrival instead of waiting for all")
    speed: float = Field(1.0, ge=1e-6, le=1e6, description="throughput of an aggregator, in GB/s")
    cold: float = Field(0.5, ge=0, le=1e4, description="cold-start time of an aggregator, in seconds")
    link: float = Field(10_000.0, gt=0, le=1e9, description="bandwidth of each link between nodes, in Mbit/s")
    spines: int = Field(2, ge=1, le=1000,
                        description="number of spine switches, and so of disjoint paths between two nodes")
    routing: Literal["split", "spray", "hash"] = Field("split", description=(
        "split only a few flows, spray packets over all paths, or hash each flow to one path"))

    def init(self) -> PartState:
        return PartState(shared={"server warm": torch.zeros(self.nodes, dtype=torch.int64),
                              "server started": torch.zeros((), dtype=torch.int64),
                              "server between nodes": torch.zeros((), dtype=torch.float64)})

    def shares(self, clients: int) -> Tensor:
        return (torch.arange(clients) // self.capacity).clamp(max=self.nodes - 1)   # where more come than were expected

    def leaves(self, clients: int) -> Tensor:
        place = torch.arange(clients) - self.capacity * self.shares(clients)   # on its node, which begins a new one
        return (place % self.fan_in == 0).cumsum(0) - 1

    def crossing(self, nodes: int, bytes: float, key: Tensor) -> float:
        """Return the seconds needed to send `bytes` from the first node to every other, or the reverse."""
        if nodes < 2:
            return 0.0
        return float(loads(nodes - 1, self.spines, self.routing, key).max()) * bytes / (self.link * MEGABIT)

    def handed_out(self, clients: int, bytes: float, key: Tensor) -> Tensor:
        node = self.shares(clients)
        return (node > 0).double() * self.crossing(int(node[-1]) + 1, bytes, key)

    def summed(self, arrived: Tensor, bytes: float, key: Tensor, mine: PartState) -> tuple[float, PartState]:
        leaf, one = self.leaves(len(arrived)), bytes / (1e9 * self.speed)
        node = _of(self.shares(len(arrived)), leaf, "amin")         # of each aggregator …
        place = torch.arange(len(node))
        place = place - _of(place, node, "amin")[node]              # … and which it is there
        cold = place >= mine.shared["server warm"].cpu()[node]
        begun = _of(arrived, leaf, "amin") + torch.where(cold, self.cold, 0.0)
        ready = arrived if self.eager else _of(arrived, leaf, "amax")[leaf]
        sums = _of(in_turn(ready.maximum(begun[leaf]), one + 0 * arrived, leaf), leaf, "amax")

        several = node.bincount()[node] > 1                         # whose sums are added up on their node
        done = _of(in_turn(sums, torch.where(several, one, 0.0), node), node, "amax")
        if len(done) > 1:
            done = done + (torch.arange(len(done)) > 0) * self.crossing(len(done), bytes, key)
            done = in_turn(done, one + 0 * done, torch.zeros(len(done), dtype=torch.int64))
        return float(done.max()), PartState(shared={
            "server warm": node.bincount(minlength=self.nodes), "server started": cold.sum(),
            "server between nodes": torch.tensor((len(done) - 1) * bytes, dtype=torch.float64)})

    def misfits(self, e: Experiment) -> Iterator[str]:
        yield from super().misfits(e)
        if not e.aggregate.folds:
            yield Problem(f"network = {self._title} sums updates on several machines, but aggregate = "
                          f"{e.aggregate._title} needs all of them in one place",
                          "set aggregate to 'mean', or network to 'access_lines'", "aggregate")
        if not e.schedule.in_step:
            yield Problem(f"network = {self._title} needs synchronous rounds, but schedule = {e.schedule._title} is "
                          "asynchronous", "set schedule to 'Synchronous', or network to 'access_lines'", "schedule")

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        asked = plan.participation.sampled
        if asked > self.nodes * self.capacity:
            yield Problem(f"network.nodes = {self.nodes} machines accept {self.capacity} clients each, but "
                          f"{asked:,.0f} are sampled per round",
                          f"set network.nodes to {math.ceil(asked / self.capacity)} or more", "network.nodes")

    def figures(self, plan: Plan, state: RunState) -> dict[str, float]:
        mine = state.memory["network"].shared
        return {"MB_between_nodes": float(mine["server between nodes"]) / 1e6,
                "aggregators_started": float(mine["server started"])}

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        found, clients = super().views(plan, state, cohort), len(cohort)
        if clients:
            levels = (self.leaves(clients), self.shares(clients), torch.zeros(clients, dtype=torch.int64))
            boxes = [(level, int(some[0]) + 1, int(some[-1]) + 1, len(some))
                     for level, who in enumerate(levels) if int(who[-1]) < SHOWN
                     for some in torch.arange(clients).split(who.unique_consecutive(return_counts=True)[1].tolist())]
            found["tree of aggregators"] = View(
                "tree", "Aggregation tree",
                "Each box sums what is below it: aggregators, machines, the server. Only sums are transmitted between "
                "machines.", ("clients",), tuple(boxes))
        return found

    def phrase(self) -> str:
        when = "on arrival" if self.eager else "once all had arrived"
        return (f"{super().phrase()}; {self.nodes:,} nodes, each with its own link and at most {self.capacity:,} "
                f"clients, summed {self.fan_in:,} updates per aggregator, {when}, and forwarded only their sums")


def _of(values: Tensor, group: Tensor, which: str) -> Tensor:
    """The first ("amin") or last ("amax") of the values [C] of each group."""
    return torch.zeros(int(group.max()) + 1, dtype=values.dtype).scatter_reduce(0, group, values, which,
                                                                                include_self=False)
