from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Literal

import torch
from pydantic import Field

from ...core.data.persons import range_positions
from ...core.messages import Message
from ...core.spec.part import part
from ...core.spec.plain_version import plain_version
from ...core.types import ServerReply
from ..no_effect import no_effect, unmixed_groups
from ..shared_scenarios import group_fairness
from . import noisy_counts
from .base import Fairness, message_kinds
from .releases import release_for
from .statistic import Statistic

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


@plain_version("reweigh")
@part
class Reweigh(Fairness):
    """Pre-processing: weight samples so that label and group appear independent.

    A sample of group z and label y gets the weight P(z) P(y) / P(z, y) in its client's mean loss. With "global", the
    proportions are those of all participating clients: in every round, each sends its counts [G, L] in the clear and
    receives the weights [G, L]. With "local", each client uses its own proportions and sends nothing. A combination
    that does not occur gets no weight.

    Under differential privacy, all clients send noised counts once. Weights are at most 4, and 1 for a group that is
    too small to measure.

    Raises BadInput for any other scope. Source: Kamiran and Calders (2012); for federated learning, Abay et al. (2020).
    """

    label = "Reweighing"
    needs_classes = True
    when = "when some combinations of group and label are under-represented"
    scenario = group_fairness(
        "Reweighing narrows the gap between women and men in predicted high incomes, at about the same accuracy.")

    scope: Literal["global", "local"] = Field("global",
                                              description="whether proportions are computed over all clients or within "
                                                          "each client")

    @property
    def stays(self):
        return self.scope == "local"

    def messages(self, e: Experiment) -> Iterator[Message]:
        if not self.stays:
            yield Message(message_kinds(self)[0], content="sample counts by group and label")

    def asks(self, world):
        return len(world.data.groups) * len(world.data.labels)

    tells = asks

    def declare_statistic(self, unit: str) -> Statistic:
        return Statistic(noisy_counts.label_term, once=True, estimate=noisy_counts.positive_counts)

    def answer(self, world, start, ids):
        shards, L = world.shards, len(world.data.labels)
        first, count = shards.offsets[ids], shards.train[ids]
        place, within = range_positions(count)
        rows = (first[place] + within).to(world.device)
        cell = shards.group[rows] * L + shards.y[rows] + place.to(world.device) * self.asks(world)
        counts = torch.bincount(cell[shards.group[rows] >= 0], minlength=len(ids) * self.asks(world))
        return counts.view(len(ids), -1).to(world.dtype)

    def reply(self, world, answers, shares, mine):
        n = answers.cpu().double().view(len(answers), len(world.data.groups), -1)
        n = n if self.scope == "local" else n.sum(0, keepdim=True)
        due = n.sum(2, keepdim=True) * n.sum(1, keepdim=True) / n.sum((1, 2), keepdim=True).clamp(min=1)
        weights = torch.where(n > 0, due / n.clamp(min=1), 0.0)
        warning = ""
        if world.privacy_unit and release_for(self, world):
            weights, warning = noisy_counts.independence_weights(n), noisy_counts.hidden_groups(world, answers)
        return ServerReply(weights.flatten(1).to(answers).expand(len(answers), -1), warning=warning)

    def rows(self, world, y, group, told):
        cell = group * len(world.data.labels) + y
        return told.expand(*cell.shape[:-1], -1).gather(-1, cell)

    def remarks(self, plan):
        world = plan.world
        if len(world.data.groups if world.privacy_unit else world.shards.group.unique()) < 2:
            yield no_effect(self, f"on task = {plan.world.task._title}, which has no groups to compare",
                            "set a sensitive attribute in the task, or remove this part")
        elif self.stays:
            yield from unmixed_groups(self, plan)

    def phrase(self):
        return ("samples were weighted by P(group) P(label) / P(group, label), using the proportions of "
                + ("all clients together" if self.scope == "global" else "each client")
                + " (Kamiran and Calders, 2012)")
