from typing import Any, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.float64 import device_for
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import AggregationResult, ClientTable, Kind, PartState, View
from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.row_math import gathered
from ...parts.server.apply import ServerSGD
from .mask_overlap import choose, overlaps

SHOWN = 64   # clients, the first of them, whose overlaps are remembered, to be seen


@part
class Collaborators(Aggregate):
    """Average each client's critical parameters with similar clients, and the others with all clients (FedCAC).

    The input [C, D] holds each client's model w_i and mask m_i, so D is twice the number of transmitted parameters. The
    overlap of two masks is `O_ij = 1 - |m_i - m_j|_1 / (2 |m_i|_1)`. In round t, j collaborates with i if `O_ij >=
    mean(O) + t / beta (max(O) - mean(O))`, over all pairs of distinct participants. A client always collaborates with
    itself, and after round `beta` only with itself.

    With v the mean of all models and v_i the mean of i's collaborators, client i receives `m_i v_i + (1 - m_i) v`, and
    the global model is v. The server assembles this, so each client downloads one model. Memory: C × D values, C²
    overlaps, and at most 1 KB of plot data for each of the first 64 clients.

    Raises BadInput unless `Critical` is the only correction that sends extra data and clients keep their own models.

    Source: Wu et al. (2023b), following their released code, which uses uniform weights and full participation. Partial
    participation and weighting by samples are our additions. Here a client without critical parameters overlaps with no
    other.
    """

    label = "Collaborators (FedCAC)"
    tag = "models of their own"
    takes = frozenset({Kind.VALUES, Kind.BITS})
    returns_rows = of_models = True

    beta: int = Field(20, ge=1, le=100_000, description="last round in which clients share critical parameters")
    weights: Literal["uniform", "samples"] = Field(
        "uniform", description="aggregation weights in both means: equal, or proportional to training samples")

    def weigh(self, sizes):
        sizes = sizes.to(torch.float64)
        return sizes if self.weights == "samples" else torch.ones_like(sizes)

    @property
    def equal_weights(self):
        return self.weights == "uniform"

    def init(self, world, space):
        none = torch.zeros(min(world.clients, SHOWN), dtype=torch.float64, device=device_for(world.device))
        return PartState({"overlap": ClientTable(world.clients, none), "chosen": ClientTable(world.clients, none)})

    def combine(self, world, total, weights, expected, cohort, mine):
        models, masks = gathered(total).chunk(2, dim=1)
        near = overlaps(masks)
        chosen = choose(near, cohort.round / self.beta)
        share = chosen * weights.to(near)
        alone = torch.eye(len(near)).to(near)   # whose collaborators all count nothing
        share = torch.where(share.sum(1, keepdim=True) > 0, share, alone)
        share = share / share.sum(1, keepdim=True)
        of_all = weights.to(near) / weights.sum().clamp(min=1e-300)
        common = of_all.to(models) @ models
        rows = torch.where(masks > 0.5, share.to(models) @ models, common)
        last = mine.own["overlap"]   # with those who did not come it stays as it was seen last
        learnt = {"overlap": _written(last, cohort.ids, near), "chosen": _written(0 * last, cohort.ids, chosen)}
        value, rows = torch.cat([common, masks.mean(0)]), torch.cat([rows, masks], dim=1)
        return AggregationResult(value, rows), PartState(learnt, mine.shared)

    def misfits(self, e):
        if "critical" not in {c.name for c in e.local.corrections}:
            yield Problem("aggregate = Collaborators needs each client's mask of critical parameters, which local = "
                          f"{e.local._title} does not send", "set local.correct to 'critical' only", "local.correct")
        if not e.distribute.takes_rows:
            yield Problem("aggregate = Collaborators returns a personalised model to each client, which distribute = "
                          f"{e.distribute._title} does not use", "set distribute to 'own_models'", "distribute")
        if e.server != ServerSGD():
            yield Problem(f"server = {e.server._title} has no effect with aggregate = Collaborators, because clients "
                          "start from their own models", "set server to 'ServerSGD' with lr = 1", "server")

    def problems_with_data(self, plan):
        more = [block.name for block in plan.space.blocks if block.name not in ("update", "critical")]
        if more:
            yield Problem("aggregate = Collaborators combines only models and masks, and cannot use the extra block "
                          f"{more[0]!r}", "remove the correction that sends it")

    def views(self, plan, state, cohort):
        mine = state.memory["aggregate"].of(torch.arange(min(plan.world.clients, SHOWN))).own
        labels = tuple(map(str, range(len(mine["overlap"]))))

        def matrix(title, about, what):
            return View("matrix", title, about, labels, tuple(map(tuple, mine[what].cpu().tolist())))

        return {"mask overlap": matrix(
            "Mask overlap",
            "Fraction of a client's critical parameters (row) shared with another client (column), when both last "
            "participated", "overlap"),
                "collaborators": matrix(
                    "Collaborators",
                    "1 if a client (row) averaged its critical parameters with another client (column) when it last "
                    "participated", "chosen")}

    def example(self) -> dict[str, Any]:
        return {"local": {"part": "sgd", "steps": 3, "batch": 8, "correct": "critical"}, "aggregate": "collaborators",
                "distribute": "own_models"}

    def phrase(self):
        return (
            "the server averaged each client's critical parameters over clients with similar masks, a set that shrank "
            f"until round {self.beta:,}, and all other parameters over all clients (FedCAC, Wu et al., 2023b)"
        )


def _written(rows: Tensor, ids: Tensor, values: Tensor) -> Tensor:
    """rows [C, K] with values [C, C] about clients ids [C] in the columns of those of them who are shown."""
    shown = ids < rows.shape[1]
    return rows.index_copy(1, ids[shown].to(rows.device), values[:, shown.to(values.device)].to(rows))
