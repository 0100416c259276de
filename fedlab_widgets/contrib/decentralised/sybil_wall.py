from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar, NamedTuple

import torch
from pydantic import Field
from torch import Tensor

from ...core.machine import free
from ...core.messages import CLIENT_MODEL, Message
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.text import size
from ...core.types import AggregationResult, ClientTable, Cohort, PartState, RunState, UpdateLayout, View, payload_bytes
from ...core.world import World
from ...parts.aggregate.fools_gold import trust
from ...parts.aggregate.gossip import SHOWN, Gossip, begun
from ...parts.aggregate.row_math import gathered
from ...parts.topology.base import among

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment

COPIES = 3   # of all records, within a round
LABEL = 12   # bytes on a record that travels on: whose it is, of which round, and how many links away


class Records(NamedTuple):
    """What each of C clients knows of all N: `learnt` [C, N, D], what a model had learnt since the start; of which
    round [C, N], 0 for nothing known; how many links away its owner is [C, N]; and who told [C, N]."""

    learnt: Tensor
    round: Tensor
    links: Tensor
    told_by: Tensor


@part
class SybilWall(Gossip):
    """Decentralised Sybil defence: down-weight neighbours that resemble any other known client (SybilWall).

    Maps models [C, D] to mixed models [C, D] and their mean [D]. Each client stores a history `h_j = x_j - x^0` for
    every client it knows of: current ones for neighbours, older ones for distant clients. FoolsGold's trust is computed
    over all histories and then restricted to neighbours. The most trusted neighbour and the client's own model both get
    weight 1, unless `keep` sets the client's own fraction.

    After each round one history is forwarded over every link, never the receiver's own or one that came from it. A
    client d hops away is chosen with probability proportional to `exp(-decay (d - 1))`. The receiver keeps the history
    if it is newer than its own copy and not a neighbour's. Two Sybils can thus be detected even if no client is linked
    to both. Malicious clients forward histories honestly.

    Models are counted at the sender, as in `Gossip`; histories (D uncompressed values and 12 bytes) at the receiver.
    State: N × D values for each of the N clients.

    Raises BadInput as `Gossip` does, and if the histories do not fit in memory.

    Source: Werthenbach and Pouwelse (2023). Differs from the latest released code: trust is restricted to neighbours
    before it is normalised, so that a distant client cannot determine a neighbour's weight; and x^0 is the initial
    model instead of 0, with which a common initialisation makes all clients look similar.
    """

    label = "SybilWall"
    only_with = {"decay": ("pass_on", True)}
    heeds_lengths: ClassVar = True
    by_client: ClassVar = True
    heeds_scores: ClassVar = False
    _has_exact_forecast: ClassVar = False   # who knows nothing new passes nothing on

    pass_on: bool = Field(
        True,
        description="forward other clients' histories; if off, each client compares only its neighbours, as in "
                    "FoolsGold")
    decay: float = Field(0.8, ge=0, le=10,
                         description="rate at which the probability of forwarding a history decays with distance")

    def init(self, world: World, space: UpdateLayout) -> PartState:
        start = begun(world)
        nobody = torch.zeros(world.clients, dtype=torch.int64)
        tables = {"learnt": start.new_zeros(world.clients, len(start)), "round": nobody, "links": nobody,
                  "told_by": nobody, "trust": torch.zeros(min(world.clients, SHOWN), dtype=torch.float64)}
        return super().init(world, space) | PartState({name: ClientTable(world.clients, fill)
                                                       for name, fill in tables.items()})

    def combine(self, world: World, total: list[Tensor], weights: Tensor, expected: float, cohort: Cohort,
                mine: PartState) -> tuple[AggregationResult, PartState]:
        models, ids, N = gathered(total), cohort.ids, world.clients
        edges = among(self._edges(world, cohort.round), N, ids)
        near = torch.zeros(len(ids), N, dtype=torch.bool).index_put((edges[1], ids[edges[0]]), torch.tensor(True))
        known = heard(Records(*(mine.own[name] for name in Records._fields)), near, models - begun(world), cohort)
        trusted = trust(known.learnt, 1.0, near)
        mix, others = (shared_out(trusted[:, ids.to(trusted.device)], keep).to(models) for keep in (self.keep, 0.0))
        combined, memory = self._mixed(world, models, mine, mix, others)
        told = torch.zeros(len(ids), dtype=torch.int64)
        if self.pass_on:
            known, told = passed_on(known, edges, self.decay, cohort, world)
        own = known._asdict() | {"trust": trusted[:, :SHOWN].to(mine.own["trust"])}
        combined = replace(combined, down=told * record_bytes(world), edges=self._used(world, cohort, edges))
        return combined, memory | PartState(own)

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield from super().messages(e)
        yield Message(CLIENT_MODEL, "down", "other clients' models, forwarded by neighbours")

    def _forwarded_bytes(self, world: World) -> int:
        """Return the mean bytes of forwarded histories per client. A client with one neighbour forwards none."""
        links = torch.bincount(self._edges(world, 1)[0])
        return round(int(links[links > 1].sum()) / len(world.eligible) * record_bytes(world)) if self.pass_on else 0

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        yield from super().problems_with_data(plan)
        world = plan.world
        need, there = COPIES * world.clients**2 * payload_bytes(world.sent.width, world.dtype), free(world.device)
        if need > there:
            yield Problem(f"aggregate = SybilWall stores a model of every client at each of {world.clients:,} "
                          f"clients, which needs {size(need)} per round, but only {size(there)} of memory is free",
                          "use fewer clients or a smaller model")

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        rows = state.memory["aggregate"].own["trust"].gather(torch.arange(min(plan.world.clients, SHOWN)))
        return super().views(plan, state, cohort) | {"trust": View(
            "matrix", "Trust in neighbours",
            "Weight that a client (row) gave to another's model (column) when it last participated, relative to 1 for "
            "its own; 0 if they are not linked", tuple(map(str, range(len(rows)))), tuple(map(tuple, rows.tolist())))}

    def phrase(self) -> str:
        whom, how = (("any client whose history had been forwarded to it (decay "
                      f"{self.decay:g}", "") if self.pass_on else
                     ("other neighbours (", "without forwarded histories, "))
        return (f"{super().phrase()}; neighbours were down-weighted by the similarity of their models to those of "
                f"{whom}{'; ' if self.pass_on else how}SybilWall, Werthenbach and Pouwelse, 2023)")


def record_bytes(world: World) -> int:
    return payload_bytes(world.sent.width, world.dtype) + LABEL


def heard(known: Records, near: Tensor, learnt: Tensor, cohort: Cohort) -> Records:
    """The records after clients have heard their neighbours, near [C, N], of whom C came and have `learnt` [C, D]."""
    everybody = learnt.new_zeros(known.learnt.shape[1:]).index_copy(0, cohort.ids.to(learnt.device), learnt)
    return Records(torch.where(near[..., None].to(learnt.device), everybody, known.learnt),
                   known.round.masked_fill(near, cohort.round), known.links.masked_fill(near, 1),
                   torch.where(near, torch.arange(near.shape[1]), known.told_by))


def shared_out(trusted: Tensor, keep: float | None) -> Tensor:
    """What each client takes of each [C, C], from its trust in neighbours [C, C]: itself, where it trusts nobody.

    >>> shared_out(torch.tensor([[0.0, 1.0], [0.0, 0.0]]), None).tolist()
    [[0.5, 0.5], [0.0, 1.0]]
    """
    total = trusted.sum(1)
    own = 1 / (total + 1) if keep is None else torch.where(total > 0, keep, 1.0)
    return trusted * ((1 - own) / total.clamp(min=1e-30))[:, None] + own.diag()


def passed_on(known: Records, edges: Tensor, decay: float, cohort: Cohort, world: World) -> tuple[Records, Tensor]:
    """The records once one has gone over each of the links [2, E], and how many each client was told [C]."""
    (a, b), ids = edges, cohort.ids
    fit = (known.round[a] > 0) & (known.told_by[a] != ids[b][:, None])
    keys = seeds.fold(world.keys("record passed on", cohort.round, ids[a]), ids[b])
    wait = -torch.log1p(-seeds.uniforms(keys, world.clients, torch.float64)) * torch.exp(decay * (known.links[a] - 1.0))
    first, whose = wait.masked_fill(~fit, torch.inf).min(1)   # of clocks that ring at these rates
    a, b, whose = (t[first < torch.inf] for t in (a, b, whose))
    told = torch.bincount(b, minlength=len(ids))
    # Of several records of one client the newest is kept, and of equal ones that of the sender with the lowest id.
    rank = known.round[a, whose] * world.clients + world.clients - 1 - ids[a]
    best = torch.zeros_like(known.round).view(-1).scatter_reduce(0, b * world.clients + whose, rank, "amax")
    new = (rank == best.view_as(known.round)[b, whose]) & (known.round[a, whose] > known.round[b, whose]) & (
        known.links[b, whose] != 1)
    a, b, whose = a[new], b[new], whose[new]
    return Records(known.learnt.index_put((b, whose), known.learnt[a, whose]),
                   known.round.index_put((b, whose), known.round[a, whose]),
                   known.links.index_put((b, whose), known.links[a, whose] + 1),
                   known.told_by.index_put((b, whose), ids[a])), told
