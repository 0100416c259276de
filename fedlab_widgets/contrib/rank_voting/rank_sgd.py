from dataclasses import replace
from typing import Any, Literal

import torch
from pydantic import Field

from ...core.ranking import ballot, places
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Kind, PartState, UpdateLayout
from ...parts.local.base import Local
from ...parts.local.sgd import SGD
from . import EXAMPLE
from .super_mask import SuperMask


@part
class RankSGD(Local):
    """Train the scores of a supermask by SGD and send their ranking within each layer (FRL).

    For each tensor of n scores, the update [D] holds the ranks 0 to n - 1, where n - 1 is the highest score, at
    `ceil(log2 n)` bits each. Every client thus has one vote, however far its scores moved. Use it with `SuperMask` and
    `ScoresByRank`. NaN or infinite scores end the run.

    Raises BadInput unless the model is a `SuperMask`.

    Source: Mozaffari et al. (2023), following their released code. Differs: the learning rate is constant within a
    round; there it has cosine decay within a round and falls by 0.1% per round, to a factor of 0.135 after 2,000
    rounds.
    """

    label = "Score ranking (FRL)"
    when = "with net = SuperMask, when clients may be malicious and each should have only one vote"
    heeds_fairness = True
    kind = Kind.RANKS
    only_with = {"lr_end": ("schedule", "linear", "cosine")}

    lr: float = Field(0.4, gt=0, le=100, description="learning rate")
    epochs: int = Field(2, ge=1, le=1000, description="local epochs per round")
    batch: int | None = Field(16, ge=1, le=1_000_000, description="batch size; if empty, all of the client's samples")
    momentum: float = Field(0.9, ge=0, lt=1, description="momentum factor")
    weight_decay: float = Field(1e-4, ge=0, le=10, description="weight decay of the scores")

    schedule: Literal["constant", "linear", "cosine"] = Field(
        "constant", description="how the learning rate decays over the rounds, to lr_end times lr in the last")
    lr_end: float = Field(0.0, ge=0, le=1, description="fraction of lr left in the last round")

    @property
    def _sgd(self) -> SGD:
        return SGD(lr=self.lr, epochs=self.epochs, batch=self.batch, momentum=self.momentum,
                   weight_decay=self.weight_decay, schedule=self.schedule, lr_end=self.lr_end)

    def gives(self, world):
        return UpdateLayout((ballot(world.layout, world.sent),))

    def misfits(self, e):
        if not isinstance(e.net, SuperMask):
            yield Problem(f"local = RankSGD ranks the scores of a supermask, but net = {e.net._title} has none",
                          "set net to 'super_mask', or local to 'sgd'", "net")

    def steps_of(self, sizes, largest):
        return self._sgd.steps_of(sizes, largest)

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        trained = self._sgd.train(world, start, cohort, PartState(), keys, tamper, stop)
        scores = world.sent.take(trained.end)
        if not bool(torch.isfinite(scores).all()):   # they could be ranked, and nobody would see it
            raise FloatingPointError
        block, = self.gives(world).blocks
        return replace(trained, extras={"update": places(scores, block.sizes).to(world.dtype)})

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self):
        return (f"{self._sgd.phrase()}, applied to the weights' scores; clients sent the ranking of the scores in each "
                "layer (FRL, Mozaffari et al., 2023)")
