from __future__ import annotations

from collections.abc import Iterator
from itertools import count
from typing import Any

import torch
from torch import Tensor

from ...core.data.client_data import Data
from ...core.random import seeds
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import Cohort, PartState, Stop, Tamper, TrainResult
from ...core.world import World
from ...parts.local.adam_loop import Adam
from ...parts.task.base import Task
from . import EXAMPLE
from .flow import Flow, noised
from .flow_net import FlowNet


class FlowError(Flow):
    """The same weights, as they are trained: (time, row, noise) [B, 1 + 2 F] -> (squared error, outputs) [B, 1 + K]."""

    def forward(self, x: Tensor, t: Tensor | None = None) -> Tensor:
        t, (rows, noise) = x[:, :1], x[:, 1:].chunk(2, 1)
        velocity, outputs = self.at(noised(rows, noise, t), t)
        return torch.cat([(velocity - (noise - rows)).square().mean(1, keepdim=True), outputs], 1)


class WithFlowError(Task):
    """A task whose loss is its own and the error that `FlowError` puts first."""

    of: Task

    def load(self) -> Data:
        return self.of.load()

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        return outputs[..., 0] + self.of.loss(outputs[..., 1:], y)


@part
class FlowMatching(Adam):
    """Flow matching: train a diffusion model to move noise towards the client's samples.

    Trains the weights [C, P] with AdamW, whose moments stay on the client. In every step each sample x gets fresh
    Gaussian noise e and a time t, uniform from 0 to 1. The loss is the mean over features of (v((1 - t) x + t e, t) -
    (e - x))^2, plus the task's loss for the label head.

    Raises BadInput without `FlowNet`, and together with probes. Source: Lipman et al. (2023); for experts:
    McAllister et al. (2025).
    """

    when = "to generate samples, with net = FlowNet"

    def init(self, world: World) -> PartState:
        return self.moments(world)

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        step, tickets = count(), seeds.fold(keys, -1).to(world.device)   # from 0 up are the keys of epochs

        def with_noise(x: Tensor, y: Tensor, who: Tensor) -> tuple[Tensor, Tensor]:
            x, y = (x, y) if tamper is None else tamper(x, y, who)
            x = x.flatten(2)
            clients, batch, columns = x.shape
            drawn = seeds.normals(tickets[who] + next(step), batch * (1 + columns), x.dtype).view(clients, batch, -1)
            return torch.cat([torch.special.ndtr(drawn[..., :1]), x, drawn[..., 1:]], 2), y

        noisy = world.with_net(FlowError(*world.net.children()), world.layout).with_task(WithFlowError(of=world.task))
        end, loss, own = self.walk(noisy, start, mine.own, cohort, keys, with_noise, stop)
        return TrainResult(end, loss, own=own)

    def misfits(self, e: Any) -> Iterator[str]:
        if not isinstance(e.net, FlowNet):
            yield Problem(f"local = FlowMatching trains a velocity field, but net = {e.net._title} does not predict "
                          "one",
                          "set net to 'flow_net'", "net")
        for probe in e.probe:
            yield Problem(f"probe = {probe._title} inspects the updates of a classifier, but local = FlowMatching "
                          "trains a flow", "remove the probe", "probe")

    def example(self) -> dict[str, Any]:
        return EXAMPLE

    def phrase(self) -> str:
        return f"flow matching (Lipman et al., 2023) by {self.phrase_of_steps()}"
