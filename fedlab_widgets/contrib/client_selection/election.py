from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Annotated, Any, ClassVar

import torch
from pydantic import Field
from torch import Tensor

from ...core.errors import BadInput
from ...core.messages import SELECTION, Message
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import Cohort, PartState, RunState, View
from ...core.world import World
from ...parts.no_effect import no_effect
from ...parts.schedule.base import Schedule
from ...parts.schedule.participation import Participation, Unseen, may_train, training_clients
from ...parts.schedule.virtual_clock import Spread, longest, work
from ..decentralised.address_books import PING
from .majority_group import GROUP, majority_group
from .multiwinner import Score, check, elected, proportional, quality, ranked

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

PLACE = 2      # bytes of a place in a ranking
MOST = 5000    # clients: each voter ranks them all


@part
class Election(Schedule):
    """Clients elect the participants by ranking each other by speed; quotas protect a group that voters underrate.

    In each round, `voters` randomly drawn clients time every other client on a small task. Each timing has its own
    multiplicative error, and all voters systematically underestimate the speed of one group; this bias is the object of
    study. The server selects `size` clients by a multiwinner voting rule, with a minimum from each group. A client
    belongs to the majority group of its training samples.

    - "borda": each higher rank is worth one more point.
    - "bloc": each of the first `size` ranks is worth one point.
    - "sntv": only the first rank is worth a point.
    - "chamberlin_courant": Borda points, but only each voter's best selected client counts.

    Selecting the cohort [C] takes O(voters × N) time for N clients. Each timing costs 16 bytes and each ranking entry 2
    bytes. The server learns the rankings and each client's group.

    Raises BadInput for infeasible quotas, an underrated group without clients, or more than 5,000 clients.

    Source: Boehmer et al. (2023). Having clients rank each other by speed is our adaptation.
    """

    from_setting = ("spread", "unseen")
    label = "Multiwinner election"
    when = "when clients rank each other and may be biased against a group"
    fair_between: ClassVar = "groups"
    in_step: ClassVar = True
    heeds_network: ClassVar = True
    slow: ClassVar = 0.0
    slow_factor: ClassVar = 1.0

    size: int = Field(10, ge=1, le=1000, description="clients selected per round; all if there are fewer")
    voters: int = Field(10, ge=1, le=1000, description="clients that rank all others in each round")
    score: Score = Field("borda", description="multiwinner voting rule")
    quotas: Annotated[float, Field(ge=0, le=1)] | tuple[Annotated[int, Field(ge=0)], ...] = Field(
        1.0,
        description="minimum number of clients from each group, in the data's group order; or the guaranteed fraction "
                    "of each group's proportional share (0: no quotas)")
    underrated: str | None = Field(
        None, description="group whose speed voters underestimate; if empty, the one with the fewest clients")
    bias: float = Field(0.5, ge=0, lt=1, description="size of the underestimate (0.5: half as fast; 0: no bias)")
    error: float = Field(0.3, ge=0, le=10, description="relative error of a voter's timing")
    spread: Spread = 0.5
    unseen: Unseen = 0.0

    def participation(self, clients: int) -> Participation:
        eligible = training_clients(clients, self.unseen)
        size = min(self.size, len(eligible))
        return Participation(eligible, size / len(eligible), exact=True, invited=size)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(SELECTION, content="timings and rankings of other clients",
                      expected=lambda run: self._selection_bytes(run.plan.world.clients))
        yield GROUP

    def _selection_bytes(self, clients: int) -> int:
        clients = len(training_clients(clients, self.unseen))
        return min(self.voters, clients) * (2 * PING * (clients - 1) + PLACE * clients)

    def _candidates(self, world: World) -> Tensor:
        return may_train(world.clients, self.unseen).nonzero()[:, 0]

    def init(self, world: World) -> PartState:
        return PartState(shared={"server group": majority_group(world)[self._candidates(world)]})

    def next(self, world: World, state: RunState) -> tuple[Cohort, PartState]:
        round, mine = state.round + 1, state.memory["schedule"]
        ids = self._candidates(world)[self._vote(world, round, mine, self.bias, self.quotas)[1]]
        cohort = Cohort(round, ids, world.shards.train[ids], torch.ones(len(ids), dtype=torch.float64),
                        torch.full_like(ids, state.round), len(ids), state.time + longest(world, self, ids),
                        asked=ids, overhead=self._selection_bytes(world.clients), work=work(world, self, ids))
        return cohort, mine

    def _vote(self, world: World, round: int, mine: PartState, bias: float, quotas: Any) -> tuple[Tensor, Tensor]:
        """The places [V, N] that the voters of a round give all candidates, and the positions of those chosen."""
        N, group = len(ids := self._candidates(world)), mine.shared["server group"]
        voters = world.keys("timing", round, seeds.subset(world.keys("voters", round, 0), N, min(self.voters, N)))
        off = (self.error * seeds.normals(voters, N, torch.float64)).exp()
        fair = 1 - bias * (group == self._underrated(world, group))
        places = ranked(fair * off / work(world, self, ids), seeds.uniforms(seeds.fold(voters, 1), N))
        ties = seeds.uniforms(world.keys("ties", round, 0), N)
        return places, elected(places, min(self.size, N), self.score, ties, group, self._least(world, group, quotas))

    def _least(self, world: World, group: Tensor, quotas: Any) -> Tensor:
        """Quotas [G] in clients."""
        return torch.tensor(quotas) if isinstance(quotas, tuple) else proportional(
            group, len(world.data.groups), min(self.size, len(group)), quotas)

    def _underrated(self, world: World, group: Tensor) -> int:
        if self.underrated is not None:
            return world.data.groups.index(self.underrated)
        there = group.bincount()
        return int(there.masked_fill(there == 0, len(group)).argmin())

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        world = plan.world
        if world.clients > MOST:
            yield Problem(f"schedule = Election has voters rank all clients, and {world.clients:,} are too many",
                          f"use at most {MOST:,}")
            return
        group = majority_group(world)[self._candidates(world)]
        there = [world.data.groups[i] for i in group.unique().tolist()]
        if self.underrated not in (None, *there):
            yield Problem(f"schedule.underrated = {self.underrated!r} is not the group of any client",
                          f"choose from {', '.join(there)}, or leave it empty", "schedule.underrated")
        if isinstance(self.quotas, tuple) and len(self.quotas) != len(world.data.groups):
            yield Problem(f"schedule.quotas = {self.quotas} does not match the {len(world.data.groups)} groups",
                          f"give a number for each of {', '.join(world.data.groups)}", "schedule.quotas")
        try:
            check(min(self.size, len(group)), group, self._least(world, group, self.quotas))
        except BadInput as error:
            yield Problem(f"schedule.{error}", paths="schedule.size schedule.quotas")

    def remarks(self, plan: Plan) -> Iterator[str]:
        if self.size >= plan.world.clients:
            yield no_effect(self, f"with size = {self.size}, which elects every client",
                            "lower schedule.size, or use more clients", {".size": (plan.world.clients + 1) // 2})
        if len(majority_group(plan.world).unique()) == 1:
            yield Problem("schedule = Election: all clients belong to one group, so bias and quotas have no effect",
                          "to study them, partition the samples by group (partition = ByGroup)")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        world, mine = plan.world, state.memory["schedule"]
        fair, best = self._vote(world, cohort.round, mine, 0.0, 0.0)
        low = self._underrated(world, mine.shared["server group"])
        chosen = torch.searchsorted(self._candidates(world), cohort.ids)
        good = quality(fair, chosen, self.score) / max(quality(fair, best, self.score), 1) if len(cohort) else 0.0
        share = float((mine.shared["server group"][chosen] == low).sum()) / max(len(cohort), 1)
        return {"election": View(
            "lines", "Election outcome",
            "Score of the selected clients under unbiased rankings, relative to what unbiased voters would have "
            f"selected; and the fraction of them from the underrated group, {world.data.groups[low]}",
            ("quality", "underrated"), (good, share))}

    def phrase(self) -> str:
        least = (f", with at least {listed(map(str, self.quotas))} from the respective "
                 "groups" if isinstance(self.quotas, tuple) else
                 f"; each group was guaranteed {self.quotas:.0%} of its proportional share" if self.quotas else "")
        bias = (f"; voters perceived clients of {self.underrated or 'the smallest group'} as {1 - self.bias:.0%} as "
                "fast as they were" if self.bias else "")
        return (f"{self.size:,} clients participated, elected by {self.voters:,} voters who ranked all clients by "
                f"speed (multiwinner voting with the {self.score} rule, after Boehmer et al., 2023){least}{bias}")
