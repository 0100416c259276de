
from typing import Any

import torch
from pydantic import Field
from torch import Tensor

from ...core.random import seeds
from ...core.spec.auto import USUALLY_EMPTY, auto_field
from ...core.spec.part import part, slots
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.types import ClientTable, Cohort, PartState, TrainResult
from ...core.world import World
from ..correct.base import Correct
from .base import POLL
from .lr_schedule import Decay, FinalFactor, Interval, ScheduleName
from .optimiser import Optimiser
from .plain_loop import client_by_client
from .sgd_loop import SGDRound
from .step_loop import clipped


@part
class SGD(Optimiser):
    """Train each client with mini-batch stochastic gradient descent, as in FedAvg.

    Maps weights [C, P] to trained weights [C, P] and sends their difference, with any blocks that corrections add. Each
    client reshuffles its n samples every epoch and takes `ceil(n / batch)` steps in it. Steps equal those of
    `torch.optim.SGD` without dampening: `m = momentum m + clip(g) + weight_decay w` and `w -= lr m`, where g is the
    batch's mean gradient after corrections. The momentum buffer [P] is reset every round, unless
    `keep_momentum` makes it client state. In each round a client is a straggler with probability `stragglers`: it then
    sends its update after a uniformly drawn 1 to `epochs - 1` epochs (or 1 to `steps - 1` steps).

    Raises BadInput if a field is out of range.

    Source: McMahan et al. (2017) (ClientUpdate). Partial work: Li et al. (2020b) (FedProx), as in Flower's baseline of
    it.
    """

    in_setting = True
    label = "SGD"
    _private_fields = {"rule": "sgd"}
    when = "as the default"
    sums_gradients = True
    alternatives = (("epochs", "steps"),)
    heeds_fairness = True
    only_with = Optimiser.only_with | {"keep_momentum": ("momentum", True)}

    lr: float = auto_field(0.1, gt=0, le=100, description="learning rate")
    epochs: int | None = auto_field(1, ge=1, le=1000, description="local epochs per round")
    steps: int | None = Field(None, ge=1, le=100_000, description="local steps per round, instead of epochs")
    batch: int | None = auto_field(32, ge=1, le=1_000_000,
                                   description="batch size; if empty, all of the client's samples")
    momentum: float = Field(0.0, ge=0, lt=1, description="momentum factor")
    keep_momentum: bool = Field(False, description="keep each client's momentum buffer between rounds")
    weight_decay: float = auto_field(0.0, ge=0, le=10, description="weight decay (L2 penalty)")
    clip: float | None = auto_field(None, {USUALLY_EMPTY: True}, gt=0,
                                    description="maximum gradient norm; no clipping if empty")
    schedule: ScheduleName = "constant"
    lr_end: FinalFactor = 0.0
    lr_decay: Decay = 0.9
    lr_every: Interval = 10
    stragglers: float = Field(0.0, ge=0, le=1, description="probability that a client does only part of its local work")
    correct: slots(Correct) = Field((), description="corrections for client drift")

    @property
    def keeps_momentum(self):
        return self.keep_momentum and self.momentum > 0

    @property
    def takes_plain_steps(self) -> bool:
        return not (self.steps or self.momentum or self.weight_decay or self.clip or self.stragglers or self.correct)

    def moot(self, e):
        return super().moot(e) | ({} if self.momentum else {"keep_momentum": False})

    def misfits(self, e):
        yield from super().misfits(e)
        unit = "epochs" if self.epochs else "steps"
        if self.stragglers and getattr(self, unit) == 1:
            yield Problem(f"local.stragglers = {self.stragglers:g} do fewer {unit} than other clients, but "
                          f"local.{unit} = 1", f"raise local.{unit}, or drop whole updates with schedule.dropout",
                          "local.stragglers")
        for correct in self.correct:
            if self.keeps_momentum and correct.divides_by_path:
                yield Problem("local.keep_momentum carries earlier rounds' gradients into the update, from which "
                              f"{type(correct).__name__} derives this round's", "set local.keep_momentum to False",
                              "local.keep_momentum")

    def init(self, world):
        if not self.keeps_momentum:
            return super().init(world)
        zero = torch.zeros(world.layout.total, dtype=world.dtype, device=world.device)
        return super().init(world) | PartState({"momentum": ClientTable(world.clients, zero)})

    def steps_per_poll(self, world):
        return POLL if world.plain_passes and not world.lanes else super().steps_per_poll(world)

    def _work(self, world: World, cohort: Cohort) -> Tensor:
        units = self.epochs or self.steps
        if not self.stragglers:
            return super()._work(world, cohort)
        late, done = seeds.uniforms(world.keys("stragglers", cohort.round, cohort.ids), 2, torch.float64).unbind(1)
        return torch.where(late < self.stragglers, 1 + (done * (units - 1)).long(), units)

    @property
    def _momentum(self) -> float:
        return self.momentum

    def _state(self, start: Tensor, mine: PartState) -> dict[str, Tensor]:
        return {"momentum": mine.own["momentum"]} if self.keeps_momentum and "momentum" in mine.own else {}

    def _torch(self, weights: list[Any], **options: Any) -> torch.optim.Optimizer:
        return torch.optim.SGD(weights, **{"momentum": self.momentum, "weight_decay": self.weight_decay} | options)

    def _torch_state(self, world: World, state: dict[str, Tensor]) -> dict[str, dict[str, Tensor]]:
        views = world.layout.views(state["momentum"][0]) if state else {}
        return {name: {"momentum_buffer": view} for name, view in views.items()}

    def _update(self, w: Tensor, g: Tensor, alive: Tensor | None, lr: float, state: dict[str, Tensor]) -> None:
        g, momentum = clipped(g, self.clip), state.get("momentum")
        if alive is None:   # fewer kernel launches, but other rounding
            g = g.add_(w, alpha=self.weight_decay) if self.weight_decay else g
            w.sub_(g if momentum is None else torch.add(g, momentum, alpha=self.momentum, out=momentum), alpha=lr)
            return
        if self.weight_decay:
            g = g + self.weight_decay * w
        w.addcmul_(g if momentum is None else momentum.mul_(self.momentum).add_(g), alive, value=-lr)

    def train(self, world, start, cohort, mine, keys, tamper, stop):
        if world.plain:
            train = self._train_flat if world.traced else self._train_plain
            return client_by_client(train, world, start, cohort, mine, keys, tamper, stop)
        return self._train_flat(world, start, cohort, mine, keys, tamper, stop)

    def _train_flat(self, *arguments: Any) -> TrainResult:
        return SGDRound(self, *arguments).train()

    def _flat_round(self) -> type[SGDRound]:
        return SGDRound

    def train_stacked(self, world, start, cohort, mine, keys, tamper, stop):
        from .lane_loop import LaneRound  # only a GPU needs it

        return LaneRound(self, world, start, cohort, mine, keys, tamper, stop).train()

    def _step_phrases(self):
        more = [f"momentum {self.momentum:g}{' kept between rounds' * self.keep_momentum}"] if self.momentum else []
        more += [f"weight decay {self.weight_decay:g}"] if self.weight_decay else []
        more += [f"gradients clipped to norm {self.clip:g}"] if self.clip else []
        more += [f"stragglers (probability {self.stragglers:g}) that sent partial work"] if self.stragglers else []
        return more + super()._step_phrases()

    def phrase(self):
        long = f"{self.epochs} epoch" if self.epochs else f"{self.steps} step"
        rows = f"batches of {self.batch:,}" if self.batch else "full batches"
        fall, more = self._schedule_phrase(), self._step_phrases()
        return (
            f"{long}{'s' * ((self.epochs or self.steps) != 1)} of SGD on {rows}, with a learning rate of "
            f"{self.lr:g}{fall}"
            + (f", with {listed(more)}" if more else "")
        )
