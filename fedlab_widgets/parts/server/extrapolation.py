from __future__ import annotations

from collections.abc import Iterator

from pydantic import Field
from torch import Tensor

import fedlab_widgets as fl


@fl.part
class Extrapolation(fl.Server):
    """Raise the server's learning rate in rounds where the clients' updates disagree (FedExP).

    step: model [P] + lr * d, with d the aggregated update and lr = max(1, sum_k p_k |u_k|^2 / (2 (|d|^2 + eps))) for
    client updates u_k with aggregation weights p_k. The history has lr as `server_lr`. Nothing more is sent.
    A malicious client can raise lr even where a robust aggregator rejects its update.
    Raises BadInput for eps out of range, and with central DP or secure aggregation, which hide the norms.
    Source: Jhunjhunwala et al. (2023). Differs: their code multiplies eps by the cohort size, and evaluates the mean of
    the last two models.
    """

    label = "Extrapolation (FedExP)"
    when = "when data are non-IID and the averaged update is small"

    earlier_defaults = {"eps": 1e-3}

    eps: float = Field(0.1, gt=0, le=1e6, description="added to the squared norm; larger is closer to FedAvg")

    def stages(self, e: fl.Experiment) -> Iterator[fl.Stage]:
        yield fl.Stage(fl.Point.CONTRIBUTION, self._measure)
        yield fl.Stage(fl.Point.AGGREGATE, self._extrapolate)

    def _measure(self, updates: Tensor, ctx: fl.RoundContext) -> Tensor:
        squares = ctx.blocks(updates)["update"].cpu().double().square().sum(1)
        ctx.scratch["mean square"] = ctx.scratch.get("mean square", 0.0) + float(ctx.weights @ squares)
        return updates

    def _extrapolate(self, blocks: dict[str, Tensor], ctx: fl.RoundContext) -> dict[str, Tensor]:
        square = float(blocks["update"].cpu().double().square().sum())
        lr = max(1.0, ctx.scratch.get("mean square", 0.0) / (2 * (square + self.eps)))
        ctx.log(server_lr=lr)
        return blocks | {"update": lr * blocks["update"]}

    def step(self, world: fl.World, state: fl.RunState, value: dict[str, Tensor],
             memory: fl.PartState) -> tuple[Tensor, fl.PartState]:
        return state.model + world.sent.put(value["update"]), memory

    def phrase(self) -> str:
        return f"extrapolated along the result (FedExP, Jhunjhunwala et al., 2023; eps = {self.eps:g})"
