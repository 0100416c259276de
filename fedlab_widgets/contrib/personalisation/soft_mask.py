from __future__ import annotations

from typing import TYPE_CHECKING

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.data.model_io import arguments
from ...core.errors import BadInput
from ...core.spec.part import part, slot
from ...core.types import Cohort, RunState, View
from ...parts.net.base import Net
from ...parts.net.mlp import MLP

if TYPE_CHECKING:
    from ...engine.plan import Plan

SHOWN = 64   # clients, the first of them, whose masks are looked at


class Scaled(nn.Module):
    """A net whose every weight is multiplied by an entry of `mask`, as long as that is at least `cut` in size."""

    def __init__(self, net: nn.Module, cut: float):
        super().__init__()
        self.net, self.cut = net, cut
        self.mask = nn.ParameterList(torch.ones_like(weight) for weight in net.parameters())

    def forward(self, x: Tensor) -> Tensor:
        weights = {name: weight * torch.where(mask.abs() < self.cut, 0, mask)
                   for (name, weight), mask in zip(self.net.named_parameters(), self.mask, strict=True)}
        return torch.func.functional_call(self.net, weights, *arguments(self.net, x))


@part
class SoftMask(Net):
    """A model with a learned mask on every weight; a client that keeps its mask local has a personalised model.

    Maps inputs [B, *inputs] to outputs [B, K] with the model `of` and weights `w * m`. The mask m starts at 1; once an
    entry falls below `cut`, it counts as 0 and stays there. The parameters are named `net.*` and `mask.*`, in equal
    numbers. To keep masks local, use `LocalLayers` or `OwnModelsKeepLayers` with `mask.*`. To make them sparse, add the
    correction `L1Penalty`.

    Raises BadInput if `cut` is out of range, or if the model has frozen weights. Source: Baek et al. (2023), following
    its released code, which thresholds masks only for evaluation.
    """

    from_setting, holds_setting = (), "of"

    of: slot(Net) = Field(   # type: ignore[valid-type]
        MLP(), description="the model whose weights are masked")
    cut: float = Field(0.001, ge=0, lt=1,
                       description="magnitude below which a mask entry counts as 0 and its weight is pruned")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        net = self.of.build(inputs, outputs)
        if not all(weight.requires_grad for weight in net.parameters()):
            raise BadInput(f"net = SoftMask cannot mask {self.of._title}, which has frozen weights; make all of them "
                           "trainable, or choose another net.of")
        return Scaled(net, self.cut)

    @property
    def public_rows(self) -> int:
        return self.of.public_rows

    def warm(self, module: nn.Module, data: Data) -> None:
        self.of.warm(module.net, data)

    def views(self, plan: Plan, state: RunState, cohort: Cohort) -> dict[str, View]:
        world = plan.world
        rows = plan.experiment.distribute.start(world, state, torch.arange(min(world.clients, SHOWN)))
        used = world.layout.columns(("mask.*",)).take(rows).abs() >= self.cut
        return {"mask": View("lines", "Weights in use", "the mean fraction of the model's weights that clients use",
                             ("in use",), (float(used.cpu().double().mean()),))}

    def phrase(self) -> str:
        return f"{self.of.phrase()}, with each weight multiplied by a learned mask that was set to 0 below {self.cut:g}"
