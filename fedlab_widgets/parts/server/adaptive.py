from typing import Literal

import torch
from pydantic import Field

from ...core.spec.part import part
from ...core.types import PartState
from .base import Server


@part
class Adaptive(Server):
    """Apply the aggregated update with Adam, Yogi or Adagrad (FedAdam, FedYogi, FedAdagrad).

    For the aggregated update d [D], `m = beta1 m + (1 - beta1) d` and `model += lr m / (sqrt(v) + tau)`. The second
    moment v starts at tau² and follows `rule`. As in the paper, there is no bias correction.

    - "adam": `v = beta2 v + (1 - beta2) d^2`.
    - "yogi": `v -= (1 - beta2) d^2 sign(v - d^2)`, which forgets more slowly.
    - "adagrad": `v += d^2`, so steps keep shrinking; beta2 is unused.

    Raises BadInput if a field is out of range.

    Source: Reddi et al. (2021).
    """

    label = "Adaptive (FedOpt)"
    when = "for sparse gradients, as in text, and tune the server learning rate"
    only_with = {"beta2": ("rule", "adam", "yogi")}

    rule: Literal["adam", "yogi", "adagrad"] = Field("adam", description="update rule of the second moment estimate")
    lr: float = Field(0.01, gt=0, le=100, description="server learning rate")
    beta1: float = Field(0.9, ge=0, lt=1, description="decay rate of the first moment estimate")
    beta2: float = Field(0.99, ge=0, lt=1, description="decay rate of the second moment estimate (adam and yogi)")
    tau: float = Field(1e-3, ge=1e-8, le=1, description="adaptivity: larger is closer to plain averaging")

    def init(self, world):
        zero = torch.zeros(world.sent.width, dtype=world.dtype, device=world.device)
        return PartState(shared={"m": zero, "v": zero + self.tau**2})

    def step(self, world, state, value, memory):
        d = value["update"]
        m = self.beta1 * memory.shared["m"] + (1 - self.beta1) * d
        v = self._sizes(memory.shared["v"], d**2)
        model = state.model + self.lr * world.sent.put(m / (v.sqrt() + self.tau))
        return model, PartState(shared={"m": m, "v": v})

    def _sizes(self, v, square):
        if self.rule == "adagrad":
            return v + square
        if self.rule == "yogi":
            return v - (1 - self.beta2) * square * torch.sign(v - square)
        return self.beta2 * v + (1 - self.beta2) * square

    def phrase(self):
        return (f"applied the result with {self.rule.title()} (Fed{self.rule.title()}, Reddi et al., 2021; "
                f"learning rate {self.lr:g}, beta1 = {self.beta1:g}, "
                + (f"beta2 = {self.beta2:g}, " if self.rule != "adagrad" else "") + f"tau = {self.tau:g})")
