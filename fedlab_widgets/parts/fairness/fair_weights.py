from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Literal

import torch
from pydantic import Field

from ...core.data.favourable import ask_for_favourable
from ...core.messages import Message
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import ClientTable, PartState, ServerReply
from ..no_effect import single_client
from . import noisy_counts
from .base import Fairness, message_kinds
from .forward_pass import by_group, looks
from .statistic import Statistic

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@part
class FairWeights(Fairness):
    """FairFed: give more aggregation weight to clients whose fairness gap is close to the global one.

    Before training, each client reports its numbers of samples, favourable predictions and correct predictions per
    group and label, [C, 6 L]. The server sends no reply. It computes the global gap phi, each client's gap phi_k and
    D_k = |phi - phi_k|, or the difference in accuracy if a client's gap is undefined. It then updates w_k <- w_k - beta
    (D_k - mean D), starting from the aggregator's own weights. Negative weights count as 0, and if all are 0 the
    aggregator's weights are used. The server stores the ratio of w_k to the aggregator's weight. Under DP-SGD, clients
    send noised confusion matrices by group.

    Raises BadInput for beta outside 0 to 100 and, before the run, without two groups, without a favourable label, or
    with an aggregator that ignores weights. Source: Ezzeldin et al. (2023). There w_k starts from the numbers of
    training samples, the criterion is equal opportunity, and clients also debias locally: add `Reweigh(scope="local")`
    for that.
    """

    label = "FairFed"
    needs_classes = True
    _weights_clients = True
    when = "when some clients are fairer than others"

    beta: float = Field(1.0, ge=0, le=100, description="how strongly the aggregation weights respond to the gaps")
    gap: Literal["opportunity", "parity"] = Field(
        "opportunity", description="the fairness criterion: demographic parity or equal opportunity")

    def aimed_metric(self) -> str:
        return f"{self.gap}_gap"

    def problems_with_data(self, plan):
        data, task = plan.world.data, plan.world.task.name
        if len(data.groups) != 2:
            yield Problem(f"fairness = FairWeights needs two groups, but task = {task} has {len(data.groups)}",
                          "compare one group with all others, or choose another method", "task")
        if data.favourable is None:
            yield Problem(f"fairness = FairWeights needs a favourable label, but task = {task} has none",
                          f"{ask_for_favourable(data.labels)}, or choose another method", "task")

    def messages(self, e: Experiment) -> Iterator[Message]:
        yield Message(message_kinds(self)[0], content="counts of predictions by group and label")

    def asks(self, world):
        return 2 * len(world.data.labels) * 3

    def init(self, world):
        return PartState({"factor": ClientTable(world.clients, torch.ones(1, dtype=torch.float64))})

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(noisy_counts.confusion_term, per_client=True, estimate=noisy_counts.outcomes)

    def answer(self, world, start, ids):
        L, favourable = len(world.data.labels), world.data.favourable
        table = torch.zeros(len(ids), 2 * L, 3, dtype=world.dtype, device=world.device)
        for look in looks(world, start, ids):
            said = look.outputs.argmax(-1)
            marks = torch.stack([torch.ones_like(said), said == favourable, said == look.y], -1).to(world.dtype)
            table[look.who] += by_group(look._replace(group=look.group * L + look.y), marks, 2 * L)
        return table.flatten(1)

    def reply(self, world, answers, shares, mine):
        tables = answers.cpu().double().view(len(answers), 2, -1, 3)
        off = self.distances(tables, world.data.favourable)
        factor, shares = mine.own["factor"], shares.cpu()
        step = torch.where(shares > 0, self.beta * (off - off.mean()) / shares.clamp(min=1e-300), 0.0)
        factor = factor - step[:, None]
        counts = factor[:, 0].clamp(min=0)
        if not (counts * shares).sum() > 0:
            counts = torch.ones_like(counts)
        return ServerReply(answers[:, :0], counts, PartState({"factor": factor}))

    def distances(self, tables, favourable):
        """Compute D [C] from tables [C, 2, L, 3] of samples, favourable predictions and correct predictions."""
        everybody = tables.sum(0, keepdim=True)

        def read(t):
            some = t[:, :, favourable] if self.gap == "opportunity" else t.sum(2)
            rates = some[..., 1] / some[..., 0]   # nan where a group is not there
            accuracy = t[..., 2].sum((1, 2)) / t[..., 0].sum((1, 2))
            return rates[:, 1] - rates[:, 0], accuracy

        (gap, right), (own, own_right) = read(everybody), read(tables)
        return (gap - own).abs().where((gap - own).isfinite(), (right - own_right).abs()).nan_to_num(0.0)

    remarks = single_client

    def phrase(self):
        return (f"clients whose {self.gap} gap was closer to the global one received more aggregation weight, with "
                f"beta = {self.beta:g} (following FairFed, Ezzeldin et al., 2023)")
