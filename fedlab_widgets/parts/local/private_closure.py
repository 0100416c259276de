"""The gradient of DP-SGD for a loss that a user's method passes to `minimise`."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from itertools import starmap
from typing import Any

from torch import Tensor

from .class_weights import KeepClassWeights
from .optimiser import Loss
from .plain_loop import ClientRound, unpacked
from .private_loop import model_randomness, step_masks, step_noise
from .private_weights import labels_of, private_class_weights
from .sample_chunks import Samples, indexed
from .sample_gradients import Isolation, SampleGradients
from .step_loop import Batch


@dataclass(frozen=True)
class GuardedLoss:
    """A loss with checks around each call. They read values, so they have to stay outside vmap."""

    loss: Loss
    guard: Isolation

    def __call__(self, x: Any, y: Any) -> Tensor:
        with self.guard():
            return self.loss(x, y)


class NoisyBackward:
    """Sets the gradients of a step. `deviation` is that of the noise without class weights."""

    def __init__(self, context: ClientRound, loss: Loss, clip: float, deviation: float, expected_batch: int):
        self.context = context
        self.guarded = loss if isinstance(loss, GuardedLoss) else GuardedLoss(loss, nullcontext)
        self.clip = clip
        self.classes = private_class_weights(context.world)
        self.deviation = deviation * (float(self.classes.per_sample.max()) if self.classes else 1.0)
        self.expected_batch = expected_batch
        self._gradients: SampleGradients | None = None

    def __call__(self, batch: Batch, weights: list[Tensor]) -> Tensor:
        world, (keys, passes) = self.context.world, batch.source
        noise_keys, mask_keys = keys.unbind(1)
        weights = [weight for weight in weights if weight.requires_grad]
        if self._gradients is None:
            loss = partial(_sample_loss, self.guarded.loss)
            self._gradients = SampleGradients(world, loss, weights, KeepClassWeights(self.classes), self.guarded.guard)
        with model_randomness(world):
            samples = starmap(self._samples, passes)
            total, summed_loss = self._gradients.clipped_sum(samples, self.clip, step_masks(world, mask_keys))
        noise = step_noise(world, noise_keys, len(total), self.context.start)[0]
        total.add_(noise, alpha=self.deviation)
        for weight, grad in zip(weights, unpacked(total / self.expected_batch, weights), strict=True):
            weight.grad = grad
        return summed_loss / self.expected_batch

    def _samples(self, indices: Tensor, x: Any, y: Any, count: Tensor) -> Samples:
        """The samples of a pass, without its padding."""
        world = self.context.world
        indices, x, y = indexed((indices, x, y), (0, slice(int(count))))
        if self.classes is None:
            weights = self.context.start.new_ones(len(indices))
        else:
            weights = self.classes.per_sample[labels_of(self.context, indices, y)]
        if world.protects_persons:
            return Samples((x, y), weights, tuple(world.shards.persons.sizes[indices.cpu()].tolist()))
        return Samples((x, y) if self.classes is None else (x, y, weights), weights)


def _sample_loss(loss: Loss, x: Any, y: Any, weight: Tensor | None = None) -> tuple[Tensor, Tensor]:
    """A sample's loss, without the class weight that will follow clipping."""
    value = loss(x, y)
    if weight is not None:
        value = value / weight[0]
    return value, value
