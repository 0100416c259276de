from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.accounting.zcdp_ledger import ZCDPLedger, least_noise
from ...core.errors import BadInput
from ...core.random import noise, seeds
from ...core.spec.guarantee import Guarantee
from ...core.spec.noise_multiplier import NoiseMultiplier
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Kind, PartState
from ...core.world import World
from ...parts.privatise.base import Privatise
from ...parts.privatise.clipping import OUTSIDE
from . import EXAMPLE
from .marginal_counts import MarginalCounts
from .row_ledger import RowLedger
from .synthetic_table import SyntheticTable, marginals_of

EXACT = 2.0**24       # beyond it float32 skips whole numbers, and one row might move a count by 2
MOST_NOISE = 0.2      # deviation of a share at which it says nothing any more


@part
class RowNoise(Privatise):
    """Sample-level differential privacy for synthetic data: add noise once to the sum of the silos' counts.

    The counts [cells] of K marginals get noise N(0, (noise_multiplier sqrt(2 K))^2), because replacing one sample
    changes two counts of each marginal by 1. A silo's counts are clipped to 2^24. Neighbouring datasets replace one
    sample of any silo, and the number of samples is public. The server is trusted with the counts.

    With `select` (the adaptive mode), every round spends an equal part of the zCDP budget: half to select the marginals
    with the largest error by the exponential mechanism, among those measured least often, and half to measure them.

    Raises BadInput if there are so many marginals that the noise on each count exceeds a fifth of all samples. Source:
    Liu et al. (2023); exact Gaussian accounting from Balle and Wang (2018), through dp-accounting.
    """

    in_menu = "no"
    label = "Private marginals"
    tag = "at the server"
    takes = frozenset({Kind.COUNTS})
    alternatives = (("epsilon", "noise_multiplier"),)
    covers = "what the synthetic data reveal about any one sample of a silo"

    epsilon: float | None = Field(1.0, gt=0, le=100, description="privacy budget of the synthetic data, per sample")
    noise_multiplier: NoiseMultiplier = Field(
        None, description="or: the noise's standard deviation, divided by the sensitivity to one sample")
    delta: float = Field(1e-9, gt=0, lt=1, description="delta of the guarantee; keep it well below 1 / samples")
    select: int | None = Field(None, ge=1, le=5000,
                               description="adaptive mode: marginals selected and measured per round; empty means all "
                                           "are measured once")

    @property
    def protected_unit(self) -> str:
        return "sample"

    def guarantees(self, record: Any) -> Iterator[Guarantee]:
        for guarantee in super().guarantees(record):
            yield replace(guarantee, covers="the synthetic data",
                          assumes="a trusted server adds the noise; the schema, the bounds and the number of samples "
                                  "are public")

    def init(self, world: World, expected: float, width: int) -> PartState:
        if self.select is not None:
            m = marginals_of(world)
            return PartState(shared={"marginal": m.marginal_of_cells(), "measured": torch.zeros_like(m.first)})
        due = math.sqrt(2 * marginals_of(world).count)
        return PartState(shared={"moved by a row": torch.tensor(due, dtype=world.dtype, device=world.device)})

    def ledger(self, sampling: Any, clients: int, rounds: int) -> Any:
        from dp_accounting import get_sigma_gaussian

        def adaptive(z: float) -> ZCDPLedger:
            return ZCDPLedger(z, self.delta, RowLedger.relation)

        z = self.noise_multiplier
        if self.select is not None:
            try:
                return adaptive(least_noise(adaptive, self.epsilon or 0.0, rounds) if z is None else z)
            except ValueError as error:
                raise BadInput(f"privatise = RowNoise: {error}") from None
        return RowLedger(get_sigma_gaussian(self.epsilon, self.delta) if z is None else z, self.delta)

    def bound(self, rows: Tensor, mine: PartState) -> Tensor:
        return rows.clamp(-EXACT, EXACT)

    def noise(self, total: Tensor, ledger: Any, sensitivity: float, key: Tensor,
              mine: PartState) -> tuple[Tensor, PartState]:
        if self.select is not None:
            return self._select_and_measure(total, ledger.noise_multiplier * sensitivity, key.to(total.device), mine)
        due = mine.shared["moved by a row"]   # 0 once the counts are released: nothing more is sent
        drawn = noise.normals(key, len(total), total)
        return total + ledger.noise_multiplier * sensitivity * due * drawn, PartState(shared={"moved by a "
                                                                                              "row": 0 * due})

    def _select_and_measure(self, errors: Tensor, z: float, key: Tensor, mine: PartState) -> tuple[Tensor, PartState]:
        """The noisy errors [cells] of the selected marginals, zero elsewhere, at a cost of rho = 1 / (2 z^2).

        Each of S selections costs 1 / (2 scale^2) with Gumbel noise on a score of sensitivity 1. The S marginals have
        the L2 sensitivity sqrt(2 S).
        """
        marginal, measured = mine.shared["marginal"], mine.shared["measured"]
        count = min(self.select or 1, len(measured))
        worst = errors.new_zeros(len(measured)).scatter_reduce(0, marginal, errors.abs(), "amax")
        gumbel = -(-noise.precise_uniforms(seeds.fold(key, 0), len(measured)).log()).log()
        order = (worst + z * math.sqrt(2 * count) * gumbel).argsort(descending=True, stable=True)
        chosen = torch.zeros_like(measured).index_fill(0, order[measured[order].argsort(stable=True)][:count], 1)
        noisy = errors + 2 * z * math.sqrt(count) * noise.normals(seeds.fold(key, 1), len(errors), errors)
        return noisy * chosen[marginal], PartState(shared={"marginal": marginal, "measured": measured + chosen})

    def misfits(self, e: Any) -> Iterator[str]:
        if isinstance(e.local, MarginalCounts) and e.local.adaptive != (self.select is not None):
            yield Problem(f"privatise.select = {self.select} and local.adaptive = {e.local.adaptive} do not agree",
                          "set both for the adaptive mode, as the recipe 'private-gsd-adaptive' does, or neither",
                          "privatise.select local.adaptive")

    def notes(self, ledger: Any, clients: int, width: int, expected: float) -> Iterator[str]:
        if ledger.noise_multiplier == 0:
            yield "privatise.noise_multiplier = 0 adds no noise: there is no privacy, and epsilon is infinite"
        yield OUTSIDE

    def problems_with_data(self, plan: Any) -> Iterator[str]:
        if not isinstance(net := plan.experiment.net, SyntheticTable):
            yield Problem(f"privatise = RowNoise protects the counts of a synthetic table, but net = {net._title} is "
                          "not one", "choose another privatise", "net")
            return
        rows, m = int(plan.world.shards.train.sum()), marginals_of(plan.world).count
        z = plan.ledger.noise_multiplier
        if self.select is not None:
            if (share := 2 * z * math.sqrt(min(self.select, m)) / rows) > MOST_NOISE:
                yield Problem(f"privatise.select = {self.select} in {plan.experiment.rounds} rounds needs noise of "
                              f"{share:.0%} of all samples in each count",
                              "lower privatise.select or rounds, or raise privatise.epsilon", "privatise.select")
            return
        carried = int((MOST_NOISE * rows / z)**2 / 2) if z else m
        if m > carried:
            field = "half_spaces" if plan.experiment.net.half_spaces else "marginals"
            way = f"set net.{field} to {carried} or fewer, or " if carried else ""
            yield Problem(f"privatise.epsilon = {plan.ledger.epsilon(1):.3g} supports {carried:,} marginals of "
                          f"{rows:,} samples, but {m:,} are counted: the noise on each count would be "
                          f"{100 * z * math.sqrt(2 * m) / rows:.0f}% of all samples", f"{way}raise privatise.epsilon",
                          "privatise.epsilon")

    def remarks(self, plan: Any) -> Iterator[str]:
        rows = int(plan.world.shards.train.sum())
        if self.delta * rows >= 1:
            yield Problem(f"privatise.delta = {self.delta:.3g} is not below 1 / {rows:,} samples: a mechanism that "
                          "publishes a sample could satisfy it", f"choose a delta below {1 / rows:.2g}",
                          "privatise.delta")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        if self.select is not None:
            return (f"for sample-level differential privacy the {self.select} marginals with the largest error were "
                    "selected in each round by the exponential mechanism and measured with Gaussian noise (adaptive "
                    "Private-GSD, Liu et al., 2023)")
        return ("for sample-level differential privacy Gaussian noise was added, once, to the sum of all silos' counts "
                "(Private-GSD, Liu et al., 2023)")
