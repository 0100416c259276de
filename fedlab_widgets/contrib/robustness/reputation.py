from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, ClassVar

import torch
from pydantic import Field

from ...core.client_table import ClientTable
from ...core.messages import CLIENT_MODEL, UPDATE, Message
from ...core.spec.part import part, parts_in, slot
from ...core.spec.problem import Problem
from ...core.stages import Stage
from ...core.types import AggregationResult, Kind, PartState
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.exclusion import EXCLUSION
from ...parts.aggregate.mean import Mean
from ...parts.aggregate.pre_aggregator import Delegating
from ...parts.aggregate.row_math import gathered, norms, shrink
from .reputation_scores import agreement, centred, largest, pictures, shares

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@part
class Reputation(Delegating):
    """Weight clients by their past agreement with the aggregate, and exclude those of low reputation (RFFL).

    The updates [C, D] are clipped to norm `clip` and aggregated to A [D] by `then`, with reputations as weights (in the
    first round, the weights of `then`). With `phi_i = max(0, cos(update_i, A))`, reputations start at 0, follow `r_i =
    alpha r_i + (1 - alpha) phi_i` and are normalised to sum to 1. After `patience` rounds, a client with `r_i < beta /
    C` is excluded permanently. If `then` ignores weights, only the exclusion has an effect. For rankings, phi is the
    correlation of the ranks, centred and scaled per tensor, and nothing is clipped.

    With `reward`, each client keeps its own model and adds its own update and the `ceil(n r_i / max r)` largest entries
    of each n-element tensor of A. It downloads a value and a 4-byte index per entry, or the dense vector if that is
    smaller. Without `reward` there is one global model.

    A malicious update that dominates the aggregate gets honest clients excluded. Keep `clip` below the typical update
    norm, and use uniform weights if reported sample counts cannot be trusted. Memory: two copies of the updates (three
    with `reward`) and two values per client.

    Raises BadInput without full participation, or if `reward` and `distribute` are inconsistent.

    Source: Xu and Lyu (2021), following their released code. Differs: reputations are always matched to clients by ID
    (with adversaries, that code assigns updates and rewards to different clients); negative phi is set to 0, so that
    reputations cannot sum to zero; the client with the highest reputation receives all entries.
    """

    label = "Reputation (RFFL)"
    tag = "by trust"
    heeds_lengths: ClassVar = True
    takes: ClassVar = frozenset({Kind.VALUES, Kind.RANKS})
    by_client: ClassVar = True
    equal_weights: ClassVar = False

    then: slot(Aggregate) = Field(Mean(), description="aggregator that uses the reputations as weights")
    alpha: float = Field(0.95, ge=0, lt=1, description="fraction of the previous reputation kept in each round")
    beta: float = Field(1 / 3, ge=0, lt=1,
                        description="exclusion threshold, as a fraction of the mean reputation; 0 disables exclusion")
    patience: int = Field(10, ge=0, le=100_000, description="rounds before any client can be excluded")
    clip: float | None = Field(0.5, gt=0, le=1e9, description="clipping norm of an update; no clipping if empty")
    reward: bool = Field(
        False, description="give each client its own model and a part of the aggregate proportional to its reputation")

    @property
    def returns_rows(self):
        return self.reward

    @property
    def smooth(self):   # of two entries as large, rounding says which comes back
        return not self.reward and getattr(self.then, "smooth", True)

    def stages(self, e: Experiment) -> Iterator[Stage]:
        yield EXCLUSION
        yield from (replace(stage.under("then"), part=stage.part or self.then)
                    for stage in type(self.then).stages(self.then, e))

    def messages(self, e: Experiment) -> Iterator[Message]:
        if self.beta and e.rounds > self.patience:
            yield Message(UPDATE, exact=False)   # excluded clients send nothing
        if self.reward:
            yield Message(CLIENT_MODEL, "down", "the client's share of the aggregate", exact=False)

    def init(self, world, space):
        first, none = space.blocks[0], torch.zeros(1, dtype=torch.float64)
        return self.then.init(world, space).prefixed("then") | PartState(
            {"reputation": ClientTable(world.clients, none), "excluded": ClientTable(world.clients, none)},
            {"sizes": torch.tensor(first.sizes), "ranks": torch.tensor(first.kind is Kind.RANKS)})

    def combine(self, world, total, weights, expected, cohort, mine):
        x, sizes, ranks = gathered(total).clone(), mine.shared["sizes"], bool(mine.shared["ranks"])
        update = x[:, :int(sizes.sum())]
        if self.clip is not None and not ranks:
            update.mul_(shrink(norms(update), self.clip)[:, None].to(x))
        past = mine.own["reputation"][:, 0]
        weights = past * cohort.weights if past.any() else weights
        value, then = self.then.combine(world, self.then.fold(None, x, weights), weights, float(weights.sum()), cohort,
                                        mine.under("then"))
        result = value[:update.shape[1]]
        phi = agreement(*(centred(t, sizes) if ranks else t for t in (update, result))).to(past)
        r = shares(self.alpha * past + (1 - self.alpha) * phi)
        out = (r < self.beta / len(r)) & (cohort.round > self.patience)
        r = shares(r.masked_fill(out, 0))
        memory = PartState({"reputation": r[:, None], "excluded": out[:, None].to(r)},
                           mine.shared) | then.prefixed("then")
        if not self.reward:
            return value, memory
        gift, down = largest(result, r / r.max(), sizes)
        return AggregationResult(value, torch.cat([update + gift, x[:, update.shape[1]:]], dim=1), down), memory

    def moot(self, e):
        return {"clip": None} if e.local.kind is Kind.RANKS else {}

    def views(self, plan, state, cohort):
        ids = torch.arange(plan.world.clients)
        return pictures(state.memory["aggregate"].own["reputation"].gather(ids)[:, 0], self.reward)

    def misfits(self, e):
        if self.reward and not e.distribute.takes_rows:
            yield Problem("aggregate = Reputation returns an update to each client, which distribute = "
                          f"{e.distribute._title} does not use",
                          "set distribute to 'own_models', or aggregate.reward to false", "distribute")
        elif self.reward and getattr(e.distribute, "begin", "common") != "common":
            yield Problem("aggregate.reward adds other clients' updates to each model, which requires a common "
                          "initialisation", "set distribute.begin to 'common'", "aggregate.reward distribute.begin")
        if self.then.returns_rows or any(isinstance(p, Reputation) for p in parts_in(self)):
            yield Problem(f"aggregate.then = {self.then._title} returns per-client results or excludes clients, so it "
                          "cannot be nested", "choose another aggregator for then", "aggregate.then")

    def problems_with_data(self, plan):
        schedule, local, kinds = plan.experiment.schedule, plan.experiment.local, plan.space.kinds
        if plan.participation.rate < 1:
            yield Problem("aggregate = Reputation requires all clients in every round, which schedule = "
                          f"{schedule._title} does not ensure",
                          "set schedule to 'Synchronous' with the sampler 'AllClients' and no dropout", "schedule")
        if self.reward and Kind.RANKS in kinds:
            yield Problem("aggregate.reward adds part of the aggregate to the clients' weights, but local = "
                          f"{local._title} sends ranks, which cannot be added",
                          "set aggregate.reward to false and distribute to 'broadcast'", "aggregate.reward local")
        if not kinds <= self.then.takes:
            yield Problem(f"aggregate.then = {self.then._title} accepts {', '.join(sorted(self.then.takes))}, but "
                          f"local = {local._title} sends {', '.join(sorted(kinds))}",
                          "choose another aggregator for then",
                          "aggregate.then local")

    def phrase(self):
        return (
            f"{self.then.phrase()} in the first round, and with client reputations as weights in later rounds (after "
            f"RFFL, Xu and Lyu, 2021; alpha = {self.alpha:g}, "
            + ("no clipping" if self.clip is None else f"clipped to norm {self.clip:g}")
            + f"), excluding clients whose reputation fell below {self.beta:.3g} of the mean after round "
              f"{self.patience:,}"
            + (" and giving each remaining client a fraction of the aggregate proportional to its "
               "reputation" if self.reward else "")
        )
