"""Explicit passes for cross-entropy with class weights, and for a single logit with or without `pos_weight`."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol, runtime_checkable

import torch
from torch import Tensor

from .tracing import Traced

if TYPE_CHECKING:
    from ..world import World


class ClassWeights(NamedTuple):
    """How a criterion weighs the cross-entropies of a batch."""

    values: Tensor     # [classes], all positive
    normalised: bool   # whether their sum is divided by the sum of the weights, rather than by the batch size

    @property
    def per_sample(self) -> Tensor:
        """The weights [classes] in a plain mean that needs no count of the classes.

        Their harmonic mean stands in for the batch's mean weight. That is its expectation if they balance the classes.
        """
        return self.values * self.values.reciprocal().mean() if self.normalised else self.values

    def shares(self, share: Tensor, y: Tensor) -> Tensor:
        """Each sample's weight in its batch's loss, from its `share` [..., B] in the plain mean and its label."""
        weighted = share * self.values.take(y)
        if not self.normalised:
            return weighted
        return weighted / weighted.sum(-1, keepdim=True).clamp(min=torch.finfo(share.dtype).tiny)


@runtime_checkable
class WeighsClasses(Protocol):
    """A task whose loss may be a weighted cross-entropy."""

    def loss_weights(self, single_logit: bool, /) -> ClassWeights | None:
        """Its weights for a model with one logit in all, or one per class; None for any other loss."""


def class_weights_of(world: World) -> ClassWeights | None:
    """The weights with which the task's loss is a cross-entropy, in the world's dtype and on its device."""
    weights = world.task.loss_weights(bool(world.logit_shape)) if isinstance(world.task, WeighsClasses) else None
    return weights._replace(values=weights.values.detach().to(world.device, world.dtype)) if weights else None


@dataclass(frozen=True)
class Weighted:
    """A traced model whose passes compute the task's loss only with `weights.shares`.

    Its world stays on the plain path, so code that knows nothing of class weights cannot drop them.
    """

    traced: Traced
    weights: ClassWeights

    def fits(self, world: World) -> bool:
        """Whether it is valid for a world, which a part may have derived from the probed one."""
        return (self.traced.net is world.net and self.traced.task is type(world.task)
                and self.weights.values.device == world.shards.y.device and world.shards.y.dtype == torch.int64)

    def outputs(self, world: World, weights: dict[str, Tensor], x: Tensor) -> Tensor:
        """What the module returns for a batch in eval mode."""
        outputs = self.traced.layers.forward(weights, x)
        return outputs.reshape(world.logit_shape) if world.logit_shape else outputs


def separates_weighted_samples(world: World) -> bool:
    """Like `World.separates_samples`, for `weighted_outputs`."""
    passes = world.weighted_passes
    return passes is not None and passes.fits(world) and isinstance(world.shards.x, Tensor)


def weighted_outputs(world: World, w: Tensor, x: Tensor) -> Tensor:
    """The model's outputs for a batch under the weights w [P], by its explicit passes."""
    assert world.weighted_passes is not None
    return world.weighted_passes.outputs(world, world.layout.views(w), x)
