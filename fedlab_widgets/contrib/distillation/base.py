"""What trainings that send answers have in common: every client keeps its net, whichever that is."""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.net_kinds import kinds_of
from ...core.notes import PrivacyNote
from ...core.spec.auto import auto_field
from ...core.spec.problem import Problem
from ...core.types import Cohort, PartState, Stop, Tamper, TrainResult
from ...core.world import World
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.local.base import Local
from ...parts.local.sgd import SGD
from ...parts.server.apply import ServerSGD

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment


class Distillation(Local):
    """Base class of local training that sends model outputs instead of weights.

    Subclasses implement `train_kind` as if all clients had the same architecture.
    """

    from_setting = ("lr", "epochs", "batch")
    heeds_fairness = True
    updates_buffers = False
    sends_answers = True

    lr: float = auto_field(0.1, gt=0, le=100, description="learning rate")
    epochs: int = auto_field(1, ge=1, le=1000, description="local epochs on the client's own samples per round")
    batch: int | None = auto_field(32, ge=1, le=1_000_000, description="batch size; if empty, all samples")
    temperature: float = Field(2.0, ge=0.1, le=100,
                               description="distillation temperature; higher values soften the predictions")

    @abstractmethod
    def train_kind(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor,
                   tamper: Tamper | None, stop: Stop) -> TrainResult:
        """Train clients that share one architecture, the only one in `world`. Otherwise like `Local.train`."""

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        kinds, end, done = kinds_of(world.net, cohort.ids), start.clone(memory_format=torch.contiguous_format), []
        for kind in kinds.unique().tolist():
            (one, columns), some = world.of_kind(kind), (kinds == kind).nonzero()[:, 0]
            at = some.to(world.device)
            its = replace(mine, own={name: rows[at] for name, rows in mine.own.items()})
            done.append(self.train_kind(one, start[at, columns], cohort[some], its, keys[some], _among(tamper, at),
                                        stop))
            end[at, columns] = done[-1].end
        back = kinds.argsort(stable=True).argsort().to(world.device)
        return TrainResult(end, torch.cat([d.loss for d in done])[back],
                       {name: torch.cat([d.extras[name] for d in done])[back] for name in done[0].extras},
                       {name: torch.cat([d.own[name] for d in done])[back] for name in done[0].own})

    @property
    def sgd(self) -> SGD:
        """The optimiser for a client's own samples."""
        return SGD(lr=self.lr, epochs=self.epochs, batch=self.batch)

    def settle(self, world: World, value: dict[str, Tensor], memory: PartState, share: float) -> dict[str, Tensor]:
        return {"update": value["update"][:0]}   # there is no model of all to move

    def misfits(self, e: Experiment) -> Iterator[str]:
        sends = f"local = {self._title} sends no weights, and"
        if e.distribute != LocalLayers():
            yield Problem(f"{sends} distribute = {e.distribute._title} shares some",
                          "set distribute to 'LocalLayers', with all layers (\"*\")", "distribute")
        if e.aggregate.of_models or e.aggregate.returns_rows:
            yield Problem(f"{sends} aggregate = {e.aggregate._title} mixes models",
                          "set aggregate to 'mean' or 'median'",
                          "aggregate")
        if e.server != ServerSGD():
            yield Problem(f"{sends} server = {e.server._title} has no global model to update",
                          "set server to 'ServerSGD' with lr = 1", "server")
        if e.personalise is not None:
            yield Problem(f"{sends} personalise = {e.personalise._title} needs a global model",
                          "set personalise to none",
                          "personalise")
        for probe in e.probe:
            yield Problem(f"{sends} probe = {probe._title} analyses weight updates", "remove the probe", "probe")
        if not e.task.by_cross_entropy:
            yield Problem(f"local = {self._title} distils class probabilities, but task = {e.task._title} has a custom "
                          "loss", "choose a classification task, such as digits", "task")

    def example(self) -> dict[str, Any]:
        return {"net": {"part": "mlp", "hidden": (6,)}, "distribute": "local_layers"}


def beyond_epsilon(plan: Plan) -> Iterator[str]:
    if plan.ledger is not None:
        yield PrivacyNote(
            "epsilon covers what clients learn from each other. It does not cover a client's own model, which is "
            "trained on its samples without noise")


def _among(tamper: Tamper | None, at: Tensor) -> Tamper | None:
    """The same for those at places `at` of the chunk."""
    return None if tamper is None else lambda x, y, who: tamper(x, y, at[who])
