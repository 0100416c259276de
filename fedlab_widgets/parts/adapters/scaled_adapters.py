from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.data.client_data import Data
from ...core.errors import BadInput
from ...core.notes import PrivacyNote
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ...core.types import RunState, View
from ...core.user_code.module_copy import copy_module
from ..net.warm_start import WarmStart
from .base import Adapter, AtLayers, Layers, Shapes, Tuned, by_client, layers_phrase, linear_layers
from .bottleneck import Necks


class Scaled(AtLayers):
    """The sum of what frozen source adapters give at each layer, each times its scales [sources, 1 or out]."""

    def __init__(self, shapes: Shapes, uniform: bool, shared: bool):
        super().__init__(shapes)
        self.shared = shared
        self.lengths = [1 if uniform else m for _, m in shapes.values()]
        if shared and len(set(self.lengths)) > 1:
            raise BadInput("net.shared = True needs layers of equal width; select such layers in net.layers, or set "
                           "net.uniform")
        self.sources, self.scales = nn.ModuleList(), nn.ParameterList()

    def add(self, sources: list[Necks]) -> None:
        self.sources.extend(sources).requires_grad_(False)
        lengths = self.lengths[:1] if self.shared else self.lengths
        self.scales.extend(torch.full((len(sources), m), 1 / len(sources)) for m in lengths)

    def forward(self, i: int, x: Tensor, out: Tensor) -> Tensor:
        each = torch.stack([source(i, x, out) for source in self.sources], -2)
        return (each * self.scales[0 if self.shared else i]).sum(-2)


@part
class ScaledAdapters(Adapter):
    """ScaLearn: source adapters stay frozen, and clients learn only how to scale their outputs.

    Maps inputs [B, *inputs] to outputs [B, K]. Before the first round, one bottleneck adapter is trained by SGD on each
    group of the public samples. Clients have these S sources in advance, like the frozen model. A layer's output h
    becomes h + sum_s scale_s source_s(h), and the scales need not sum to 1. There are S x out trainable weights per
    layer, or S with `uniform`. With `shared` (ScaLearn++), all layers use the same ones.

    Raises BadInput for names that match no linear layer, for shared scale vectors at layers of different widths, and if
    training a source diverges. Source: Frohmann et al. (2024), from a summary of its code. Differs: scales start at 1 /
    S instead of 2 / S, and there is no dropout.
    """

    label = "Scaled adapters (ScaLearn)"

    uniform: bool = Field(True, description="one scale per source instead of one per output")
    shared: bool = Field(False, description="the same scales at all layers")
    width: int = Field(16, ge=1, le=1024, description="bottleneck width of each source adapter")
    rows: int = Field(600, ge=1, le=1_000_000,
                      description="number of additional public samples for training the sources")
    steps: int = Field(100, ge=1, le=100_000, description="SGD steps per source adapter")
    lr: float = Field(0.1, gt=0, le=100, description="learning rate of the source adapters")
    layers: Layers = ("*",)

    @property
    def public_rows(self) -> int:
        return self.rows + self.of.public_rows

    def adapter(self, net: nn.Module) -> Scaled:
        return Scaled(linear_layers(net, self.layers), self.uniform, self.shared)

    def prepare(self, module: Tuned, data: Data) -> None:
        sources = []
        net = copy_module(module.net, share_frozen=True).requires_grad_(False)   # all sources must suit the same head
        for group in data.group.cpu().unique().tolist():
            sources.append(Necks(module.adapter.shapes, self.width))
            its = replace(data, x=data.x[data.group == group], y=data.y[data.group == group])
            WarmStart(steps=self.steps, lr=self.lr).warm(Tuned(net, sources[-1]), its)
        module.adapter.add(sources)
        if not all(p.isfinite().all() for p in module.adapter.parameters()):
            raise BadInput(f"net.lr = {self.lr:g} is too high: training a source adapter diverged; lower it")

    def remarks(self, plan: Any) -> Iterator[str]:
        yield from super().remarks(plan)
        public = plan.world.public
        if len(public.group.cpu().unique()) < 2:
            yield Problem(f"net = {self._title} has one source, because all public samples are in one group",
                          "choose data with groups, or partition=distorted for images")
        if plan.ledger is not None or plan.experiment.local.protected_unit:
            yield PrivacyNote(
                f"net = {self._title} trains its sources on {len(public.y):,} public samples, which are not covered "
                "by epsilon")

    def pictures(self, plan: Any, state: RunState) -> dict[str, View]:
        found = [by_client(plan, state, name, 3) for name in plan.world.layout.names if "adapter.scales" in name]
        if not found:
            return {}
        public, scales = plan.world.public, torch.stack([t.mean(-1) for _, t in found]).mean(0)
        groups = [public.groups[g] for g in public.group.cpu().unique().tolist()]
        names = tuple(f"client {i}" for i in found[0][0])
        texts = [", ".join(f"{group} " + f"{scale:.2f}".replace("-", "\N{MINUS SIGN}")
                           for scale, group in sorted(zip(row, groups, strict=True))[::-1]) for row in scales.tolist()]
        return {"scales": View("text", "Scale of each source",
                               "the mean scales of the first clients, largest first",
                               names, tuple(zip(names, texts, strict=True)))}

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, frozen, with a frozen adapter of width {self.width} for each group after "
                f"{layers_phrase(self.layers)} ({self.steps:,} steps of SGD with learning rate {self.lr:g}; "
                f"{self.rows:,} more samples were public, for the model and the adapters), of which only the scales "
                f"were learned (ScaLearn{'Uniform' * self.uniform}{'++' * self.shared})")
