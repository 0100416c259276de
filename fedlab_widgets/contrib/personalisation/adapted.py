"""The module of FedIns: a frozen model, and a pool of adapters that is hooked into it for each pass."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from ...core.data.model_io import call
from ...core.errors import BadInput
from ...parts.adapters.base import linear_layers
from ...parts.net.language_model import language_model

CONVOLUTION = nn.modules.conv._ConvNd
SHARPNESS = 10  # weights of chosen adapters are the softmax of this times the cosines

Hook = Callable[[nn.Module, tuple[Tensor, ...], Tensor], Tensor | None]


class Place(NamedTuple):
    """A layer whose outputs are scaled and shifted, and the axes of their samples and features."""

    name: str
    width: int
    feature_axis: int
    sample_axis: int = 0


class Adapted(nn.Module):
    """A frozen model with a pool of adapters. Each has a key, a scale and shift for every hidden layer, and a head.

    A language model's output layer is too large to copy, so its adapters share it. If that model predicts at every
    position, each position chooses its own adapters, since a common choice would depend on later tokens.
    """

    mean: Tensor  # [F], of the head's inputs

    def __init__(self, net: nn.Module, entries: int, chosen: int) -> None:
        super().__init__()
        self.net, self.entries, self.chosen = net, entries, chosen
        model = language_model(net)
        self.has_own_heads = model is None or model.kind == "classifier"
        if model is not None:
            model.caches = False  # the two passes would both extend the cache
        names = [name for name, layer in net.named_modules() if isinstance(layer, nn.Linear)]
        if not names:
            raise BadInput("net.of has no linear layer to adapt; choose a model with one, such as mlp or a transformer")
        self._attach(names[-1], _places(net))

    def fit_to(self, two: Any, three: Any) -> None:
        """Find the head and each layer's axis of samples, from batches of two and three samples of one length."""
        names = [name for name, layer in self.net.named_modules() if isinstance(layer, nn.Linear)]
        places = _places(self.net)
        small, large = (self._shapes([*names, *(place.name for place in places)], x) for x in (two, three))
        called = [name for name in small if name in names]
        if not called:
            raise BadInput("net.of calls none of its linear layers; choose a model that ends in one")
        fitted = []
        for place in (place for place in places if place.name in small):
            axes = [axis for axis, size in enumerate(small[place.name]) if size != large[place.name][axis]]
            fitted += [place._replace(sample_axis=axis) for axis in axes[:1]]  # none for a layer on positions alone
        self._attach(called[-1], fitted)

    @property
    def head(self) -> Any:
        return self.net.get_submodule(self.head_name)

    def seen(self, x: Any) -> Tensor:
        """The inputs [B, F] or [B, T, F] of the frozen model's last layer."""
        found: list[Tensor] = []
        self._call(x, {self.head_name: lambda _layer, inputs, _out: found.append(inputs[0])})
        return found[-1]

    def query(self, seen: Tensor) -> Tensor:
        """These inputs less their mean, of length 1."""
        return nn.functional.normalize(seen - self.mean, dim=-1)

    def weights(self, x: Any, keys: Tensor) -> Tensor:
        """Each adapter's weight [B, entries] or [B, T, entries]. They add up to 1, and all but the chosen are 0."""
        near = self.query(self.seen(x)) @ nn.functional.normalize(keys, dim=-1).T
        least = near.topk(self.chosen).values[..., -1:]
        return (SHARPNESS * near).masked_fill(near < least, -torch.inf).softmax(-1)

    def forward(self, x: Any) -> Any:
        weights = self.weights(x, self.keys)
        hooks: dict[str, Hook] = {place.name: partial(self._scale, i, weights) for i, place in enumerate(self.places)}
        if self.has_own_heads:
            hooks[self.head_name] = partial(self._answer, weights)
        return self._call(x, hooks)

    def _attach(self, head_name: str, places: list[Place]) -> None:
        """Make the adapters. Nothing is drawn, so that a seed gives the same frozen model under any pool."""
        self.head_name = head_name
        self.places = [place for place in places if place.name != head_name]
        self.scales = nn.ParameterList(torch.ones(self.entries, place.width) for place in self.places)
        self.shifts = nn.ParameterList(torch.zeros(self.entries, place.width) for place in self.places)
        head = self.head
        self.keys = nn.Parameter(torch.zeros(self.entries, head.in_features))
        if self.has_own_heads:
            self.heads = nn.Parameter(head.weight.detach().expand(self.entries, -1, -1).clone())
            bias = torch.zeros(head.out_features) if head.bias is None else head.bias.detach()
            self.biases = nn.Parameter(bias.expand(self.entries, -1).clone())
        self.register_buffer("mean", torch.zeros(head.in_features))

    def _call(self, x: Any, hooks: Mapping[str, Hook]) -> Any:
        with ExitStack() as stack:
            for name, hook in hooks.items():
                stack.enter_context(self.net.get_submodule(name).register_forward_hook(hook))
            return call(self.net, x)

    def _shapes(self, names: list[str], x: Any) -> dict[str, torch.Size]:
        """Those of the layers' outputs, in the order of their last calls."""
        shapes: dict[str, torch.Size] = {}

        def record(name: str, _layer: nn.Module, _inputs: tuple[Tensor, ...], out: Tensor) -> None:
            shapes.pop(name, None)
            shapes[name] = out.shape

        self._call(x, {name: partial(record, name) for name in names})
        return shapes

    def _scale(self, i: int, weights: Tensor, _layer: nn.Module, _inputs: tuple[Tensor, ...], out: Tensor) -> Tensor:
        scale, shift = (_like(weights @ pool[i], out, self.places[i]) for pool in (self.scales, self.shifts))
        return out * scale + shift

    def _answer(self, weights: Tensor, _layer: nn.Module, inputs: tuple[Tensor, ...], _out: Tensor) -> Tensor:
        answers = torch.einsum("...f,ekf->...ek", inputs[0], self.heads) + self.biases
        return (weights[..., None] * answers).sum(-2)


def _places(net: nn.Module) -> list[Place]:
    """The linear layers that LoRA would adapt, and all convolutions."""
    linear = linear_layers(net, ("*",))
    places = []
    for name, layer in net.named_modules():
        if isinstance(layer, CONVOLUTION):
            places.append(Place(name, layer.out_channels, feature_axis=1))
        elif name in linear:
            places.append(Place(name, linear[name][1], feature_axis=-1))
    # Stored runs of a Sequential have adapters only at its own layers, and none within its blocks.
    outer = [place for place in places if "." not in place.name]
    is_plain = isinstance(net, nn.Sequential) and isinstance(net[-1], nn.Linear) and len(outer) > 1
    return outer if is_plain else places


def _like(values: Tensor, out: Tensor, place: Place) -> Tensor:
    """Values by sample [B, W], or by position [B, T, W], in a shape that broadcasts to a layer's outputs."""
    if values.dim() > 2:
        if place.feature_axis == -1 and place.sample_axis == 0 and values.numel() == out.numel():
            return values.reshape(out.shape)
        values = values.flatten(1, -2).mean(1)  # the layer has other positions, as an encoder has
    shape = [1] * out.dim()
    shape[place.sample_axis], shape[place.feature_axis] = out.shape[place.sample_axis], place.width
    # A model may fold positions or windows into the axis of samples. `len` would fix the batch size of an export.
    repeats = out.shape[place.sample_axis] // values.shape[0]
    return values[:, None].expand(-1, repeats, -1).reshape(shape)
