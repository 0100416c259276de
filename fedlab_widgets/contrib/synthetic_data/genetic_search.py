from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import torch
from pydantic import Field
from torch import Tensor

from ...core.data.headline import Headline
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, Kind, PartState, RunState, View
from ...core.world import World
from ...parts.server.base import Server
from . import EXAMPLE
from .marginal_counts import MarginalCounts, codes_in
from .marginals import Marginals
from .synthetic_table import marginals_of

UNMEASURED = -1.0   # the answer of a cell whose marginal has not been selected yet


def search(m: Marginals, codes: Tensor, answers: Tensor, generations: int, candidates: int, key: Tensor) -> Tensor:
    """A table [W, J] whose counts are closer to `answers` [cells], in squares, than those of the table given.

    In each generation so many tables are tried that differ in one value, which is a fresh one or that of another row;
    the best is kept if it is better. Only counts that move are looked at: with e = answers - shares, a row that goes
    from cell a to cell b changes the squares by 2 / W (e_a - e_b + 1 / W). The steps are small and many, and cost less
    in NumPy than in torch.
    """
    W, size, draw = len(codes), generations * candidates, [seeds.fold(key.cpu(), i) for i in range(4)]
    column, values = seeds.integers(draw[0], size, len(m.columns)), torch.tensor([c.values for c in m.columns])
    fresh = (seeds.uniforms(draw[1], size) * values[column]).long()
    tried = (column, fresh, seeds.integers(draw[2], size, W), seeds.integers(draw[3], size, W))
    each, m = np.arange(candidates), m.to(torch.device("cpu"))
    m = m.only(answers.cpu()[m.first] != UNMEASURED)
    error = (answers.double().cpu() - m.counts(codes[None].cpu())[0] / W).numpy()
    places, table = m.places(codes.cpu()).numpy(), codes.cpu().numpy().copy()
    for j, new, row, donor in zip(*(t.view(generations, -1).numpy() for t in tried), strict=True):
        changed = table[row]
        changed[each, j] = np.where(each % 2 == 0, table[donor, j], new)
        gone, come = places[row], m.places(torch.from_numpy(changed)).numpy()
        change = (error[gone] - error[come]).sum(1) + (gone != come).sum(1) / W
        best = change.argmin()
        if change[best] < 0:
            error[gone[best]] += 1 / W
            error[come[best]] -= 1 / W
            places[row[best]], table[row[best]] = come[best], changed[best]
    return torch.from_numpy(table).to(answers.device)


@part
class GeneticSearch(Server):
    """Private-GSD: a genetic search that mutates the synthetic data to match the private marginals.

    Takes the model [P], a table of W synthetic samples, and the first round's private `counts` [cells], clipped to 0 ..
    1, and runs `generations` more generations. Each change alters one value and is kept if it brings the marginals
    closer. The search never sees real samples, so continuing it costs no privacy. In the adaptive mode it matches the
    marginals selected and measured so far.

    Raises BadInput without `SyntheticTable` and `MarginalCounts`. Source: Liu et al. (2023), Private-GSD. Differs:
    values are copied from other rows of the best table, not of an archive of tables.
    """

    label = "Genetic search (Private-GSD)"
    when = "to generate synthetic data, with net = SyntheticTable"
    takes = frozenset({Kind.COUNTS})

    generations: int = Field(500, ge=1, le=100_000, description="number of generations per round")
    candidates: int = Field(100, ge=2, le=10_000, description="number of candidate changes per generation")

    def init(self, world: World) -> PartState:
        unknown = torch.zeros(marginals_of(world).cells, dtype=world.dtype, device=world.device)
        return PartState(shared={"answers": unknown})

    def step(self, world: World, state: RunState, value: dict[str, Tensor],
             memory: PartState) -> tuple[Tensor, PartState]:
        m = marginals_of(world)
        codes, answers = codes_in(world, state.model[None])[0], memory.shared["answers"]
        if "errors" in value:   # adaptive: zero but in the marginals that were selected in this round
            errors, marginal = value["errors"], m.marginal_of_cells()
            selected = errors.new_zeros(m.count).index_add(0, marginal, errors.abs())[marginal] > 0
            measured = (m.counts(codes[None])[0] / len(codes) + errors).clamp(0, 1).to(answers)
            answers = torch.where(selected, measured, UNMEASURED if state.round == 1 else answers)
        elif state.round == 1:
            answers = value["counts"].clamp(0, 1)
        found = search(m, codes, answers, self.generations, self.candidates,
                       world.keys("genetic search", state.round, 0))
        x, y, group = m.rows(found)
        x = x.view_as(world.layout.views(state.model)["x"])
        row = world.layout.rows({"x": x[None], "y": y[None], "group": group[None]})
        return row[0].to(state.model), PartState(shared={"answers": answers})

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.local, MarginalCounts):
            yield Problem("server = GeneticSearch searches for synthetic data that match counts, but local = "
                          f"{e.local._title} sends none", "set local to 'marginal_counts' and net to 'synthetic_table'",
                          "local")

    def headline(self) -> Headline:
        return Headline("count_error", "Marginal error",
                        "Mean absolute error of the synthetic data's marginals, as shares of samples.",
                        higher_is_better=False, beside=Headline("noise_error", "Error of the noisy counts"),
                        view="counts", predicts=False)

    def figures(self, plan: Any, state: RunState) -> dict[str, float]:
        """Return the mean and maximum marginal error of the synthetic data and of the private counts."""
        world, m = plan.world, marginals_of(plan.world)
        shards = world.shards
        mine = torch.cat([torch.arange(int(a), int(a + n)) for a, n in zip(shards.offsets, shards.train, strict=True)])
        mine = mine.to(world.device)
        true = m.counts(m.codes(shards.x[mine].flatten(1), shards.y[mine], shards.group[mine])[None])[0] / len(mine)
        made = codes_in(world, state.model[None])
        off = (m.counts(made)[0] / made.shape[1] - true).abs()
        answers = state.memory["server"].shared["answers"].double()
        noise = (answers - true).abs()[answers != UNMEASURED] if answers.max() > UNMEASURED else 0 * off
        return {"count_error": float(off.mean()), "worst_count_error": float(off.max()),
                "noise_error": float(noise.mean()), "worst_noise_error": float(noise.max())}

    def views(self, plan: Any, state: RunState, cohort: Cohort) -> dict[str, View]:
        found = self.figures(plan, state)
        return {"counts": View("lines", "Mean marginal error",
                               "of the synthetic data, and of the private counts that they are fitted to",
                               ("synthetic data", "private counts"),
                               (found["count_error"], found["noise_error"]))}

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        return (f"searched for synthetic data that match them, with {self.generations:,} generations per round and "
                f"{self.candidates:,} candidate changes each (Private-GSD, Liu et al., 2023)")
