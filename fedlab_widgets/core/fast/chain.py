"""The explicit pass: the cross-entropy's gradient for a chain of layers, for C clients at once and on any device.

The gradient is never held. It is added to flat models, which may be the weights themselves: that is a step of SGD.
`tracing` finds the layers of a module.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F

from ..layout import Layout
from .layers import LOG_SOFTMAX, RELU, Convolution, Dropout, Function, Layer, MaxPool, Pointwise, Trained, Views

Tensors = list[Any]  # of each layer, from `Chain.tensors`
Penalty = Callable[[Tensor], Tensor]  # of the outputs [C, B, K]; its values are summed


class Gradient(NamedTuple):
    """The gradient of C models, as the inputs and the errors of their layers."""

    terms: list[tuple[int, Trained, Any, Tensor]]  # each layer with its position, what it has saved, and its errors
    losses: Tensor  # [C], without any penalty

    def add_to(self, into: Tensors, alpha: float = 1.0) -> None:
        """into += alpha * gradient."""
        for position, layer, saved, d in self.terms:
            layer.add(into[position], saved, d, alpha)

    def add_clipped(self, into: Tensors, clip: float, weights: Tensor | None = None) -> None:
        """Add each sample's gradient, clipped to the norm `clip` and then multiplied by any `weights` [C, B]."""
        squares, adders = zip(*(layer.per_sample(saved, d) for _, layer, saved, d in self.terms), strict=True)
        factors = sum(squares[1:], squares[0]).rsqrt_().mul_(clip).clamp_(max=1)
        factors = (factors if weights is None else factors * weights).unsqueeze(2)
        for (position, *_), add in zip(self.terms, adders, strict=True):
            add(into[position], factors)


@dataclass(frozen=True)
class Chain:
    """A model's layers, from the inputs to the logits.

    Attributes:
        products: The multiplications that a sample takes in a forward pass.
        frozen: The weights of the layers that get no gradient.
    """

    layers: tuple[Layer, ...]
    products: int = field(default=0, compare=False)
    frozen: frozenset[str] = frozenset()

    @classmethod
    def of(cls, traced: Sequence[Layer], products: int) -> Chain:
        """The chain with each max-pool as early as possible, so that the layers after it get fewer values."""
        layers: list[Layer] = []
        for layer in traced:
            at = len(layers)
            while at and _commute(layers[at - 1], layer):
                at -= 1
            layers.insert(at, layer)
        return cls(tuple(layers), products)

    @cached_property
    def convolves(self) -> bool:
        return any(isinstance(layer, Convolution) for layer in self.layers)

    @cached_property
    def dropouts(self) -> dict[int, Dropout]:
        """The dropout layers, by position."""
        return {at: layer for at, layer in enumerate(self.layers) if isinstance(layer, Dropout)}

    @cached_property
    def needs_autograd(self) -> bool:
        return any(isinstance(layer, Function) for layer in self._to_logits)

    def training_only(self, layout: Layout, free: Tensor) -> Chain | None:
        """The chain without the gradients of coordinates where `free` [P] is 0, or None if that divides a layer."""
        frozen = frozenset(name for name, at in zip(layout.names, layout.offsets, strict=True) if not free[at])
        if any(layer.bias and (layer.bias in frozen) != (layer.weight in frozen) for layer in self._trained.values()):
            return None
        return replace(self, frozen=frozen)

    def tensors(self, views: Views) -> Tensors:
        """The parameters [C, ...] as each layer takes them. They are views, so they stay valid for many steps."""
        return [layer.tensors(views) for layer in self.layers]

    def outputs(self, views: Views, x: Tensor) -> Tensor:
        """The outputs [C, B, K] of C models in eval mode, each for its own inputs x [C, B, ...]."""
        for layer in self.layers:
            x, _ = layer.forward(layer.tensors(views), x)
        return x

    def forward(self, views: Views, x: Tensor) -> Tensor:
        """The same for one model, without the leading axis."""
        return self.outputs({name: view[None] for name, view in views.items()}, x[None])[0]

    def gradient(
        self,
        own: Tensors,
        x: Tensor,
        y: Tensor,
        share: Tensor,
        masks: Sequence[Tensor] = (),
        penalty: Penalty | None = None,
    ) -> Gradient:
        """Take a forward and a backward pass.

        Args:
            own: The weights of C models.
            x: Their inputs, [C, B, ...].
            y: The classes, [C, B]. A single output is the logit of class 1.
            share: Each sample's weight in its model's loss, [C, B]. It is 0 for padding.
            masks: One for each dropout layer.
            penalty: What is added to the loss.
        """
        if masks:
            by_position = dict(zip(self.dropouts, masks, strict=True))
            own = [by_position.get(at, tensors) for at, tensors in enumerate(own)]
        layers, saved, terms = self._to_logits, [], []
        for layer, tensors in zip(layers, own, strict=False):
            x, kept = layer.forward(tensors, x)
            saved.append(kept)
        d, losses = _cross_entropy(x, y, share)
        if penalty is not None:
            d = d + self._penalty_gradient(penalty, x)
        first = min(self._trained, default=len(layers))
        for at in reversed(range(first, len(layers))):
            kept = saved.pop()
            if at in self._trained:
                terms.append((at, self._trained[at], kept, d))
            if at > first:
                d = layers[at].backward(own[at], kept, d)
        return Gradient(terms, losses)

    @cached_property
    def _trained(self) -> dict[int, Trained]:
        layers = enumerate(self.layers)
        return {at: layer for at, layer in layers if isinstance(layer, Trained) and layer.weight not in self.frozen}

    @cached_property
    def _to_logits(self) -> tuple[Layer, ...]:
        """A final log-softmax leaves the cross-entropy as it is."""
        return self.layers[:-1] if self.layers[-1] == LOG_SOFTMAX else self.layers

    @torch.enable_grad()
    def _penalty_gradient(self, penalty: Penalty, logits: Tensor) -> Tensor | float:
        logits = logits.detach().requires_grad_()
        value = penalty(logits.log_softmax(2) if self.layers[-1] == LOG_SOFTMAX else logits)
        return torch.autograd.grad(value.sum(), logits)[0] if value.requires_grad else 0.0


def _cross_entropy(logits: Tensor, y: Tensor, share: Tensor) -> tuple[Tensor, Tensor]:
    """The gradient [C, B, K] and the values [C] of the weighted losses."""
    if logits.shape[2] == 1:
        d, losses = _cross_entropy(F.pad(logits, (1, 0)), y.long(), share)
        return d[..., 1:], losses
    # With few classes, a softmax across the last axis takes three times as long.
    logs, share = logits.mT.log_softmax(1), share.unsqueeze(1)
    targets = torch.zeros_like(logs).scatter_(1, y.unsqueeze(1), -1).mul_(share)  # a GPU may sort to scatter a tensor
    losses = (logs * targets).sum((1, 2))
    return targets.addcmul_(logs.exp_(), share).mT, losses


def _commute(first: Layer, second: Layer) -> bool:
    """Whether `second` gives the same result, and a faster chain, if it runs before `first`."""
    if isinstance(first, Dropout) and first.shape[1:] == (1, 1):
        return isinstance(second, MaxPool) or second == RELU
    return isinstance(first, Pointwise) and isinstance(second, MaxPool)
