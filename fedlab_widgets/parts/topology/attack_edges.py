from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor

from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from .base import Topology, both_ways
from .regular import Regular

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class AttackEdges(Topology):
    """Attach the last clients to the others by a few links each, as the fake identities (Sybils) of one attacker.

    The edges [2, E] are those of the topology `of` among the first H = N - `made_up` clients, plus `links` edges from
    each Sybil to these, spread as evenly as possible. Sybils are not linked to each other. To make them attack, list
    the IDs H to N - 1 in `attack.malicious`.

    Raises BadInput if H is below 2 or below `links`, or if `of` is infeasible.

    Source: the attack edges of Yu et al. (2006): an attacker can create any number of identities, but few real links.
    """

    label = "Sybil attack edges"
    when = "to study a Sybil attack"

    of: slot(Topology) = Field(   # type: ignore[valid-type]
        Regular(), description="topology of the honest clients")
    made_up: int = Field(4, ge=1, le=100_000, description="number of Sybil clients, which have the highest IDs")
    links: int = Field(1, ge=1, le=1000, description="links from each Sybil to honest clients")

    @property
    def changes(self) -> bool:   # type: ignore[override]
        return self.of.changes

    def edges(self, clients: int, round: int, key: Tensor) -> Tensor:
        real = clients - self.made_up
        ends = torch.arange(self.made_up * self.links)
        return torch.cat([self.of.edges(real, round, key), both_ways(real + ends // self.links, ends % real)], dim=1)

    def unfit(self, clients: int) -> Iterable[str]:
        real = clients - self.made_up
        if real < 2:
            fix = f"set it to {clients - 2} or less" if clients > 2 else "use at least 3 clients"
            yield Problem(f"aggregate.topology.made_up = {self.made_up} leaves {max(real, 0)} of {clients} clients for "
                          "the honest graph, which needs at least 2", fix, "aggregate.topology.made_up")
        elif self.links > real:
            yield Problem(f"aggregate.topology.links = {self.links} is more than the {real} honest clients",
                          f"set it to {real} or less", "aggregate.topology.links")
        else:
            inside = "aggregate.topology", "aggregate.topology.of"
            for problem in map(Problem.of, self.of.unfit(real)):
                yield Problem(problem.text.replace(*inside), problem.fix, [p.replace(*inside) for p in problem.paths])

    def remarks(self, plan: Plan) -> Iterator[str]:
        first = len(plan.world.eligible) - self.made_up
        last = list(plan.world.eligible)[first:]
        if len(plan.liars) and plan.liars.tolist() != last:
            yield Problem(f"aggregate.topology attaches clients {last[0]} to {last[-1]} as Sybils, but the malicious "
                          "clients differ from these", "list the Sybils in attack.malicious")

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, except for {self.made_up:,} Sybils, each linked to {self.links:,} of them "
                "(attack edges)")
