"""The gradient of DP-SGD for a loss that a user's method passes to `minimise`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import chain, islice
from typing import Any

from torch import Tensor

from ...core import mixed_precision
from ...core.random import seeds
from .class_weights import KeepClassWeights
from .optimiser import Loss
from .plain_loop import ClientRound, packed, unpacked
from .private_loop import model_randomness, step_noise
from .private_weights import labels_of, private_class_weights
from .step_loop import Batch, clipped

Sample = tuple[Tensor, Any, Any]  # its index, inputs and target, each as a batch of one


@dataclass(frozen=True)
class NoisyBackward:
    """Sets the gradients of a step. `deviation` is that of the noise without class weights."""

    context: ClientRound
    loss: Loss
    clip: float
    deviation: float
    expected_batch: int

    def __call__(self, batch: Batch, weights: list[Tensor]) -> Tensor:
        world, (step, passes) = self.context.world, batch.source
        weights = [weight for weight in weights if weight.requires_grad]
        classes = private_class_weights(world)
        g = step_noise(world, seeds.fold(step, 1), sum(weight.numel() for weight in weights), self.context.start)[0]
        g *= self.deviation * (float(classes.per_sample.max()) if classes else 1.0)
        summed = g.new_zeros(())
        with model_randomness(world):
            for samples in self._units(passes):
                gradient, weight, value = self._mean_gradient(samples, weights)
                g += weight * clipped(gradient, self.clip)
                summed += value
        for weight, grad in zip(weights, unpacked(g / self.expected_batch, weights), strict=True):
            weight.grad = grad
        return summed / self.expected_batch

    def _units(self, passes: Iterable[Any]) -> Iterator[Iterator[Sample]]:
        """The samples of each person, or each sample alone."""
        world = self.context.world
        samples = (
            (indices[0, i : i + 1], x[0, i : i + 1], y[0, i : i + 1])
            for indices, x, y, there in passes
            for i in range(int(there.sum()))
        )
        for first in samples:
            size = int(world.shards.persons.sizes[int(first[0])]) if world.protects_persons else 1
            yield chain([first], islice(samples, size - 1))

    def _mean_gradient(self, samples: Iterable[Sample], weights: list[Tensor]) -> tuple[Tensor, Any, Tensor]:
        """The gradient of the samples' class-weighted mean loss, their mean class weight, and that loss."""
        world = self.context.world
        classes = private_class_weights(world)
        values: Any = 0.0
        factors: list[Any] = []
        for index, x, y in samples:
            with KeepClassWeights(classes):
                values = values + self.loss(x, y)
            factors.append(classes.per_sample[labels_of(self.context, index, y)[0]] if classes else 1.0)
        mean = values / sum(factors)
        # Not by `backward`, which would leave gradients without noise on the tensors that are not trained.
        return packed(mixed_precision.gradients(world, mean, weights)), sum(factors) / len(factors), mean.detach().sum()
