"""Mixture-of-Supernets: the weights of a sub-model are a mixture of experts, routed by its architecture."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

import torch
from pydantic import Field
from torch import Tensor, nn

import fedlab_widgets as fl

MIXED_LAYERS = (nn.Linear, nn.Conv1d, nn.Conv2d, nn.Conv3d)
ROUTER_UNITS = 8


class Experts(nn.Module):
    """The further experts and the router of one layer, whose own weights are the first expert."""

    def __init__(self, layer: str, tensors: Mapping[str, Tensor], experts: int, per_neuron: bool, inputs: int):
        super().__init__()
        self.layer, routes = layer, len(tensors["weight"]) if per_neuron else 1
        self.others = nn.ParameterDict({name: torch.stack([tensor.detach()] * (experts - 1))
                                        for name, tensor in tensors.items()})
        self.hidden = nn.Linear(inputs, ROUTER_UNITS)
        self.head = nn.Parameter(torch.empty(experts, routes, ROUTER_UNITS).uniform_(-1, 1) / ROUTER_UNITS**0.5)

    def name_of(self, tensor: str) -> str:
        """The full name of the layer's "weight" or "bias"."""
        return f"{self.layer}.{tensor}".lstrip(".")

    def forward(self, first: dict[str, Tensor], encoding: Tensor) -> dict[str, Tensor]:
        shares = (self.head @ self.hidden(encoding).relu()).softmax(0)   # [experts, routes]
        mixed = {}
        for name, others in self.others.items():
            own = first[self.name_of(name)]
            spread = shares[1:].view(*shares[1:].shape, *[1] * (own.dim() - 1))
            mixed[self.name_of(name)] = own + (spread * (others - own)).sum(0)
        return mixed


class Mixed(nn.Module):
    """A model with experts for each linear and convolutional layer. Called directly, it runs at full width."""

    def __init__(self, net: nn.Module, experts: int, per_neuron: bool, per_layer: bool = False):
        super().__init__()
        self.net = net
        trained = {name: weight for name, weight in net.named_parameters() if weight.requires_grad}
        if any(map(nn.parameter.is_lazy, trained.values())):
            raise fl.BadInput("net = SupernetMixture cannot copy lazy layers; call the model on one batch first")
        layers = {name: {kind: trained[key] for kind in ("weight", "bias")
                         if (key := f"{name}.{kind}".lstrip(".")) in trained}
                  for name, layer in net.named_modules() if isinstance(layer, MIXED_LAYERS)}
        self.encoded = [f"{name}.weight".lstrip(".") for name in layers if per_layer]
        self.experts: Any = nn.ModuleList(Experts(name, tensors, experts, per_neuron, len(self.encoded) or 1)
                                          for name, tensors in layers.items() if "weight" in tensors)

    def mixed(self, width: float, fractions: Mapping[str, float]) -> dict[str, Tensor]:
        """The parameters of `net` by name, not yet narrowed, as routed for a sub-model.

        `width` is its mean width, and `fractions` has the fraction of each weight's outputs that it keeps.
        """
        first: dict[str, Tensor] = dict(self.net.named_parameters())
        like, widths = next(self.parameters()), [fractions.get(name, 1.0) for name in self.encoded] or [width]
        encoding = torch.stack([like.new_full((), each) for each in widths])
        return first | {name: tensor for experts in self.experts for name, tensor in experts(first, encoding).items()}

    def forward(self, x: Any) -> Any:
        return fl.call_model(self.net, x, self.mixed(1.0, {}))


@fl.part
class SupernetMixture(fl.Net):
    """Give each layer several expert weights, which a router mixes differently for each width (Mixture-of-Supernets).

    Builds the model `of`, from inputs [B, ...] to outputs [B, K]. Each linear or convolutional layer has the weights
    `sum_e a_e(p) W_e`, where a is the softmax of a small MLP, and p the sub-model's width or, with
    `router_input="architecture"`, the widths of all these layers. Train it with `fl.OrderedDropout`. Clients hold and
    send their slice of every expert; `run.submodel` collapses the mixture into an ordinary model.

    Raises BadInput for lazy layers, and whatever `of` raises. Source: Jawahar et al. (2024). Differs: the experts start
    as copies, and architectures differ only in their widths.
    """

    from_setting, holds_setting = (), "of"
    label = "Mixture-of-Supernets"

    of: fl.slot(fl.Net) = Field("mlp", description="the model whose layers get experts")   # type: ignore[valid-type]
    experts: int = Field(2, ge=2, le=16, description="number of expert weights in each layer")
    routing: Literal["neuron", "layer"] = Field("neuron", description="one mixture for each neuron, or for each layer")
    router_input: Literal["width", "architecture"] = Field(
        "width", title="router input", json_schema_extra={"omit_default": True},
        description="the mean width, or that of every layer; they differ only with local.layer_widths")

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        return Mixed(self.of.build(inputs, outputs), self.experts, self.routing == "neuron",
                     self.router_input == "architecture")

    @property
    def public_rows(self) -> int:
        return self.of.public_rows

    def warm(self, module: Any, data: Any) -> None:
        self.of.warm(module.net, data)
        for experts in module.experts:
            for name, others in experts.others.items():
                others.detach().copy_(module.net.get_parameter(experts.name_of(name)).detach())

    def phrase(self) -> str:
        return (f"{self.of.phrase()}, with {self.experts} experts per layer that are mixed {self.routing}-wise by "
                f"{self.router_input} (Mixture-of-Supernets, Jawahar et al., 2024)")
