"""Client sampling in proportion to the number of training samples."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.user_code.user_objects import user_defines
from ...core.world import World
from .base import Sampler
from .clients_per_round import too_many
from .participation import Participation
from .samplers import AllClients


@part
class BySize(Sampler):
    """Sample a fixed number of clients per round, each draw in proportion to the number of training samples.

    Returns m positions [m], drawn one after another without replacement, in O(N) time. Combine it with
    `Mean(weights="uniform")`, or size counts twice. The declared rate is the mean over clients. The sampling depends on
    the data, so central differential privacy cannot account for it.

    Raises BadInput outside a synchronous schedule, or if the aggregator divides by an expected sum of unequal weights.

    Source: the released code of Li et al. (2020a) (`sampling = 2`).
    """

    label = "Proportional to size"

    m: int = Field(10, ge=1, le=1_000_000, description="clients sampled per round")

    def select(self, world: World, eligible: Sequence[int], round: int, key: Tensor) -> Tensor:
        sizes = world.shards.train
        return self._draw_for(sizes if isinstance(eligible, range) else sizes[list(eligible)], round, key)

    def draw(self, eligible: int, round: int, key: Tensor) -> Tensor:
        return self._draw_for(torch.ones(eligible), round, key)

    def _draw_for(self, sizes: Tensor, round: int, key: Tensor) -> Tensor:
        """The first m of exponential clocks with these rates are distributed as m successive weighted draws."""
        times = -seeds.uniforms(key, len(sizes), torch.float64).log() / sizes
        return times.topk(min(self.m, len(sizes)), largest=False).indices.sort().values

    def participation(self, clients: int) -> Participation:
        return Participation(range(clients), min(self.m, clients) / clients, exact=True)

    def misfits(self, e: Any) -> Iterator[str]:
        if getattr(e.schedule, "sampler", None) != self:
            yield Problem(f"schedule = {e.schedule._title} cannot sample by size",
                          "use by_size as the sampler of Synchronous", "schedule")
        if getattr(e.aggregate, "denominator", "") == "expected" and not e.aggregate.equal_weights:
            yield Problem("schedule.sampler = BySize favours large clients, which aggregate.denominator = 'expected' "
                          "does not allow for", "set aggregate.weights to 'uniform'",
                          "schedule.sampler aggregate.denominator aggregate.weights")

    def _ineffective(self, e: Any, clients: int) -> Iterator[str]:
        yield from too_many(self.m, e, clients)
        if user_defines(self, "draw") and not user_defines(self, "select"):
            yield f"a run does not call {type(self).__name__}.draw, which lacks the clients' sizes; override select"

    def _among(self, clients: int) -> Sampler:
        return AllClients() if self.m > clients else self

    def phrase(self) -> str:
        return f"{self.m:,} clients, sampled without replacement in proportion to their sizes, participated"
