"""The global model as a supernet: which of its weights belong to each width, and the narrower modules they form."""

from __future__ import annotations

import math
from functools import partial
from itertools import chain
from statistics import fmean
from typing import Any
from weakref import WeakKeyDictionary

import torch
from torch import Tensor, nn

import fedlab_widgets as fl

from .hidden_units import Axis, Tracer, Units
from .supernet_mixture import Mixed

CALIBRATION_BATCHES, CALIBRATION_BATCH = 4, 128
CONVOLUTIONS = (nn.Conv1d, nn.Conv2d, nn.Conv3d, nn.ConvTranspose1d, nn.ConvTranspose2d, nn.ConvTranspose3d)

Width = float | tuple[float, ...]   # of all hidden layers, or of each
Slices = dict[str, list[tuple[int, slice | Tensor]]]   # by tensor: the positions to keep along each narrowed dimension


class Supernet:
    """The sub-models of a run's model. That of width p keeps ceil(p n) of the n units of each hidden layer.

    They are the first units, or those from `offset` on, wrapping around. Inputs and outputs are never narrowed.

    Attributes:
        layers: The units that can be narrowed, in the order in which they run. A tuple of widths has one for each.
        fixed: Why a hidden layer keeps its full width, by layer.
        evaluated: The flat model that was evaluated last, and its results.
    """

    _known: WeakKeyDictionary[nn.Module, Supernet] = WeakKeyDictionary()

    @classmethod
    def of(cls, world: fl.World) -> Supernet:
        """The supernet of `world.net`, which is traced once."""
        if world.net not in cls._known:
            with world.seeded("trial", 0, 0):
                cls._known[world.net] = cls(world)
        return cls._known[world.net]

    def __init__(self, world: fl.World):
        weights = world.layout.flatten(world.net, world.dtype, world.device)
        model = world.module(weights, train=True, share_frozen=False)
        tracer = Tracer(base := base_of(model))
        self._shape = tracer.follow(partial(_predict, world, base, _trial_batch(world))).shape
        tracer.follow(partial(_predict, world, base.eval(), _trial_batch(world)))   # some layers run in only one mode
        self._base_axes, self._producers = tracer.axes, tracer.producers
        self._axes = _with_experts(model, tracer.axes) if isinstance(model, Mixed) else tracer.axes
        self._sizes: dict[Width, int] = {}
        self.evaluated: tuple[Tensor | None, dict[float, float]] = None, {}
        units = list(dict.fromkeys(each.root for each in tracer.producers.values()))
        self._fix_what_fails(world, [each for each in units if each.fixed is None])
        self.layers = [each for each in units if each.fixed is None]
        self.fixed = {each.layer: each.fixed for each in units if each.fixed}

    def _fix_what_fails(self, world: fl.World, free: list[Units]) -> None:
        """Tracing cannot see sizes that `forward` spells out, so narrower models are tried, a layer at a time."""
        if not self.error_at(world, 0.5):
            return
        for units in free:
            units.fixed = "forward relies on its size, as x.view(-1, 320) does and x.flatten(1) does not"
        for units in free:
            why, units.fixed = units.fixed, None
            units.fixed = why if self.error_at(world, 0.5) else None

    @torch.no_grad()
    def error_at(self, world: fl.World, width: Width) -> str:
        """Why the sub-model of this width fails on a trial batch, or ""."""
        weights = world.layout.flatten(world.net, world.dtype, world.device)
        try:
            with world.seeded("trial", 0, 0):
                shape = _predict(world, base_of(self.cut(world, weights, width)), _trial_batch(world)).shape
        except Exception as error:   # whatever the user's forward raises
            return f"{type(error).__name__}: {error}".partition("\n")[0]
        return "" if shape == self._shape else f"its outputs have shape {list(shape)} instead of {list(self._shape)}"

    def mask(self, world: fl.World, width: Width, offset: int = 0) -> Tensor:
        """Which entries of the flat model [P] belong to a sub-model, on the CPU."""
        mask = torch.zeros(world.layout.total, dtype=torch.bool)
        for name, view in world.layout.state(mask).items():
            view.fill_(True)
            for dim, axis in self._axes.get(name, {}).items():
                view &= self._kept(axis, width, offset).view(-1, *[1] * (view.dim() - dim - 1))
        return mask

    def size(self, world: fl.World, width: Width) -> int:
        """The number of trained parameters of a sub-model."""
        if width not in self._sizes:
            self._sizes[width] = int(world.layout.real.take(self.mask(world, width)).sum())
        return self._sizes[width]

    def cut(self, world: fl.World, weights: Tensor, width: Width, offset: int = 0) -> nn.Module:
        """A narrower copy of the model with its share of the flat weights [P], in train mode."""
        model = world.module(weights, train=True, share_frozen=False)
        slices = self._slices(self._axes, width, offset, 1.0, world.device)
        narrowed = {id(tensor): _take(tensor.detach(), slices[name]).clone()
                    for name, tensor in chain(model.named_parameters(), model.named_buffers()) if name in slices}
        for weight in model.parameters():
            if id(weight) in narrowed:
                narrowed[id(weight)] = nn.Parameter(narrowed[id(weight)], weight.requires_grad)
        for layer in model.modules():
            own: list[tuple[str, Tensor]] = [
                (name, tensor) for name, tensor in chain(layer.named_parameters(recurse=False),
                                                         layer.named_buffers(recurse=False)) if id(tensor) in narrowed]
            for name, tensor in own:
                setattr(layer, name, narrowed[id(tensor)])
            if own:
                _update_sizes(layer, len(narrowed[id(own[0][1])]))
        return model

    def slices(self, width: Width, within: float, device: torch.device) -> Slices:
        """Where the parameters of a sub-model lie in those of the wider sub-model `within`."""
        return self._slices(self._base_axes, width, 0, within, device)

    def parameters(self, model: nn.Module, width: Width, slices: Slices, scale: bool) -> dict[str, Tensor]:
        """The parameters that a sub-model computes with, as differentiable functions of those of a wider `model`.

        With `scale`, the weights and biases of narrowed layers are divided by the width, and so their outputs are.
        """
        fractions = {name: self._fraction(units, width) for name, units in self._producers.items()}
        mean = fmean(width) if isinstance(width, tuple) else width
        tensors = model.mixed(mean, fractions) if isinstance(model, Mixed) else dict(model.named_parameters())
        taken = {name: _take(tensor, slices.get(name, [])) for name, tensor in tensors.items()}
        return {name: tensor / fractions.get(name, 1) if scale else tensor for name, tensor in taken.items()}

    @torch.no_grad()
    def extract(self, world: fl.World, weights: Tensor, width: Width, scale: bool) -> nn.Module:
        """The sub-model of the flat weights [P] as an ordinary module in eval mode, with statistics of its own."""
        model = self.cut(world, weights, width)
        base = base_of(model)
        for name, tensor in self.parameters(model, width, {}, scale).items():
            base.get_parameter(name).copy_(tensor)
        calibrate(world, base)
        return base.eval()

    def gradient_norms(self, model: nn.Module) -> list[Tensor]:
        """For each of `layers`, the sum of the gradient norms of the weights and biases that produce its units."""
        weights = dict(base_of(model).named_parameters())
        norms = dict.fromkeys(self.layers, next(model.parameters()).new_zeros(()))
        for name, units in self._producers.items():
            if units.root in norms and name in weights and (gradient := weights[name].grad) is not None:
                norms[units.root] = norms[units.root] + gradient.norm()
        return [*norms.values()]

    def _fraction(self, units: Units, width: Width) -> float:
        if units.root.fixed is not None:
            return 1.0
        return width[self.layers.index(units.root)] if isinstance(width, tuple) else width

    def _count(self, units: Units, width: Width) -> int:
        return math.ceil(round(self._fraction(units, width) * units.size, 9)) or 1

    def _kept(self, axis: Axis, width: Width, offset: int) -> Tensor:
        """Which positions of an axis a sub-model keeps."""
        def of(units: Units) -> Tensor:
            return (torch.arange(units.size) - offset) % units.size < self._count(units, width)

        return torch.cat([of(units).repeat_interleave(repeats) for units, repeats in axis])

    def _slices(self, axes: dict[str, dict[int, Axis]], width: Width, offset: int, within: float,
                device: torch.device) -> Slices:
        found: Slices = {}
        for name, dim, axis in ((name, dim, axis) for name, its in axes.items() for dim, axis in its.items()):
            if len(axis) == 1 and not offset:   # without tensors, since every step may draw a new architecture
                if (count := self._count(axis[0][0], width)) < self._count(axis[0][0], within):
                    found.setdefault(name, []).append((dim, slice(0, count * axis[0][1])))
            elif not (kept := self._kept(axis, width, offset)[self._kept(axis, within, offset)]).all():
                positions = kept.nonzero()[:, 0]
                first, last = int(positions[0]), int(positions[-1])
                found.setdefault(name, []).append(
                    (dim, slice(first, last + 1) if last - first < len(positions) else positions.to(device)))
        return found


def base_of(model: nn.Module) -> nn.Module:
    """The architecture without its experts."""
    return model.net if isinstance(model, Mixed) else model


@torch.no_grad()
def calibrate(world: fl.World, model: nn.Module) -> None:
    """Recompute the running statistics of a model in train mode, from samples spread evenly over the clients."""
    norms: list[Any] = [layer for layer in model.modules()
                        if layer.training and getattr(layer, "track_running_stats", False)]
    if not norms:
        return
    clients = torch.as_tensor(world.eligible)
    sizes = world.shards.train[clients]
    ends, size = sizes.cumsum(0), _batch_size(world, CALIBRATION_BATCH)
    positions = torch.linspace(0, int(ends[-1]) - 1, CALIBRATION_BATCHES * size, dtype=torch.float64).long()
    owner = torch.searchsorted(ends, positions, right=True)
    samples = world.shards.offsets[clients[owner]] + positions - (ends - sizes)[owner]
    momenta = [layer.momentum for layer in norms]
    model.eval()   # dropout would inflate the variances
    with world.seeded("calibration", 0, 0):
        for i in range(CALIBRATION_BATCHES):
            for layer in norms:
                layer.train().momentum = 1 / (i + 1)
            fl.call_model(model, world.shards.batch(samples[i::CALIBRATION_BATCHES].to(world.device))[0])
    for layer, momentum in zip(norms, momenta, strict=True):
        layer.momentum = momentum


def _batch_size(world: fl.World, wanted: int) -> int:
    """A model whose DataLoaders drop incomplete batches may rely on their size."""
    return world.task.batching.fixed_size or wanted


def _predict(world: fl.World, model: nn.Module, x: Any) -> Tensor:
    return world.task.prediction(fl.call_model(model, x), world.data)


def _trial_batch(world: fl.World) -> Any:
    return world.trial_batch(_batch_size(world, 4))[0]


def _with_experts(model: Mixed, axes: dict[str, dict[int, Axis]]) -> dict[str, dict[int, Axis]]:
    """The axes of the base model under their names in `model`, and those of its experts and routers."""
    found = {f"net.{name}": its for name, its in axes.items()}
    for i, experts in enumerate(model.experts):
        for name in experts.others:
            found[f"experts.{i}.others.{name}"] = {
                dim + 1: axis for dim, axis in axes.get(experts.name_of(name), {}).items()}
        if experts.head.shape[1] > 1 and (outputs := axes.get(experts.name_of("weight"), {}).get(0)):
            found[f"experts.{i}.head"] = {1: outputs}
    return found


def _take(tensor: Tensor, slices: list[tuple[int, slice | Tensor]]) -> Tensor:
    for dim, kept in slices:
        tensor = (tensor.narrow(dim, kept.start, kept.stop - kept.start) if isinstance(kept, slice) else
                  tensor.index_select(dim, kept))
    return tensor


def _update_sizes(layer: Any, size: int) -> None:
    """Make a layer's attributes agree with its narrowed tensors, whose first dimension has `size` entries."""
    if isinstance(layer, nn.Linear):
        layer.out_features, layer.in_features = layer.weight.shape
    elif isinstance(layer, CONVOLUTIONS) and layer.groups > 1:   # depthwise
        layer.in_channels = layer.out_channels = layer.groups = size
    elif isinstance(layer, CONVOLUTIONS):
        layer.out_channels, layer.in_channels = layer.weight.shape[:2][::-1 if layer.transposed else 1]
    elif isinstance(layer, nn.Embedding):
        layer.embedding_dim = layer.weight.shape[1]
    elif isinstance(layer, nn.GroupNorm):
        layer.num_channels, layer.num_groups = size, math.gcd(layer.num_groups, size)
    elif isinstance(layer, (nn.LayerNorm, nn.RMSNorm)):
        layer.normalized_shape = (size,)
    elif isinstance(layer, nn.PReLU):
        layer.num_parameters = size
    elif hasattr(layer, "num_features"):
        layer.num_features = size
