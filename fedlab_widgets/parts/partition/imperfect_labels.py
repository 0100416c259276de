"""Training labels that are wrong or hidden."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any, Literal

import torch
from pydantic import Field
from torch import Tensor

from ...core.data.client_data import Data, Shards, relabelled
from ...core.errors import BadInput
from ...core.random import seeds
from ...core.spec.auto import auto_field
from ...core.spec.part import part, parts_in
from ...core.spec.problem import Problem
from .base import Inner, Wrapper
from .iid import IID
from .strata import require_classes

if TYPE_CHECKING:
    from ...engine.plan import Plan


@part
class NoisyLabels(Wrapper):
    """Label noise: some clients train on partly wrong labels.

    Each training label y [n] of a noisy client is wrong with probability `rate`, and stays so for the whole run. It
    becomes any other class ("symmetric") or the next one ("pair"). Validation and test samples keep their true labels.

    Raises BadInput for a task without class labels. Source: the two kinds of noise of Han et al. (2018).
    """

    label = "Label noise"
    tag = "imperfect labels"

    rate: float = Field(0.4, ge=0, le=1, title="noise rate",
                        description="probability that a noisy client's training label is wrong")
    noisy_share: float = Field(1.0, ge=0, le=1, title="noisy clients",
                               description="fraction of the clients that are noisy, drawn by the seed")
    rates: tuple[Annotated[float, Field(ge=0, le=1)], ...] | None = Field(
        None, min_length=1, title="noise rate by client",
        description="one noise rate per client, instead of rate and noisy_share")
    kind: Literal["symmetric", "pair"] = Field("symmetric", title="kind of noise",
                                               description="whether a wrong label is any other class, or the next one")
    of: Inner = auto_field(IID(clients=10))

    def with_training_labels(self, shards: Shards, data: Data, seed: int) -> Shards:
        require_classes(data, self.name)
        (owner, training), classes = shards.owners(), len(data.labels)
        chance, choice = shards.uniforms(seed, "label noise", 2).unbind(1)
        shift = 1 if self.kind == "pair" else 1 + (choice * (classes - 1)).long()
        wrong, y = training & (chance < self._rates(self.holdings(data), seed)[owner]), shards.y.cpu()
        x, y = relabelled(shards.x, shards.y, torch.where(wrong, (y + shift) % classes, y))
        return replace(shards, x=x, y=y, true_y=shards.true_labels)

    def can_wrap(self, count: Callable[[], int | None]) -> bool:
        return self.rates is None or len(self.rates) != dict(self.of).get("clients") or len(self.rates) == count()

    def _rates(self, clients: int, seed: int) -> Tensor:
        if self.rates is None:
            noisy = seeds.subset(seeds.keys(seed, "noisy clients", 0, 0), clients, round(self.noisy_share * clients))
            return torch.zeros(clients).index_fill(0, noisy, self.rate)
        if len(self.rates) != clients:
            raise BadInput(Problem(f"partition.rates has {len(self.rates)} values for {clients} clients",
                                   "give one per client, or use rate and noisy_share", "partition"))
        return torch.tensor(self.rates)

    def moot(self, e: Any) -> dict[str, Any]:
        return {name: type(self).model_fields[name].default for name in ("rate", "noisy_share") if self.rates}

    def remarks(self, plan: Plan) -> Iterator[str]:
        if torch.equal(plan.world.shards.true_labels, plan.world.shards.y.cpu()):
            yield Problem("partition = NoisyLabels has no effect: no label is wrong", "raise rate or noisy_share")

    def phrase(self) -> str:
        where = f"a rate of {self.rate:g} on {self.noisy_share:.0%} of the clients"
        if self.rates:
            where = f"rates from {min(self.rates):g} to {max(self.rates):g} across clients"
        return f"{self.of.phrase()}, and the training labels had {self.kind} noise at {where}"


@part
class HiddenLabels(Wrapper):
    """Semi-supervised learning: each client knows the labels of only some of its training samples.

    A client keeps a random fraction `labelled` of its training labels y [n], and at least one. Its loader and its
    aggregation weight cover those samples, and `loader.unlabelled()` yields the inputs of the others. Validation and
    test samples keep their labels. A method that learns from unlabelled samples declares `uses_unlabelled = True`.

    Raises BadInput for any other method, unless `allow_supervised` is set. Source: the labels-at-client scenario of
    Jeong et al. (2021).
    """

    label = "Hidden labels"
    tag = "imperfect labels"

    labelled: float = Field(0.1, gt=0, le=1, title="labelled fraction",
                            description="fraction of each client's training samples that keep their label")
    allow_supervised: bool = Field(
        False, title="allow supervised methods",
        description="let a method that cannot use unlabelled samples train on the labelled ones alone")
    of: Inner = auto_field(IID(clients=10))

    def with_training_labels(self, shards: Shards, data: Data, seed: int) -> Shards:
        if shards.unlabelled is not None:
            raise BadInput("partition hides labels twice; use hidden_labels once, with a lower value of labelled")
        (owner, training), draw = shards.owners(), shards.uniforms(seed, "hidden labels", 1)[:, 0]
        rank = (2 * owner + torch.where(training, draw, 1)).argsort(stable=True).argsort() - shards.offsets[owner]
        hidden = training & (rank >= (self.labelled * shards.train.double()).round().clamp(min=1)[owner])
        return replace(shards.only(~hidden), unlabelled=shards.only(hidden))

    def problems_with_data(self, plan: Plan) -> Iterator[str]:
        if not (self.allow_supervised or plan.experiment.partition.pools) and (unused := _unused(plan)):
            yield Problem(f"partition = HiddenLabels leaves {unused:,} samples unlabelled, which local = "
                          f"{plan.experiment.local._title} cannot use",
                          "set allow_supervised=True to train on the labelled samples alone, or choose a method that "
                          "declares uses_unlabelled = True, such as fl.PseudoLabel()", "partition",
                          [{".allow_supervised": True}])

    def example(self) -> dict[str, Any]:
        return super().example() | {"local": "fl.pseudo_label"}

    def phrase(self) -> str:
        return f"{self.of.phrase()}, and each client knew {100 * self.labelled:g}% of its training labels"


def _unused(plan: Plan) -> int:
    hidden = plan.world.shards.unlabelled
    if hidden is None or any(each.uses_unlabelled for each in parts_in(plan.experiment)):
        return 0
    return len(hidden.y)
