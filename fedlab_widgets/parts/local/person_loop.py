"""A round of person-level DP-SGD: persons are sampled, and the mean gradient of each one's samples is clipped.

With class or fairness weights, that mean is a weighted one, and the person's mean weight applies after clipping. A
person with one sample is thus treated as sample-level DP-SGD treats that sample.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import nullcontext
from dataclasses import replace
from functools import cached_property
from typing import Any

import torch
from torch import Tensor

from ...core.data.device_copies import upload
from ...core.data.model_io import Inputs
from ...core.fast.dropout_stack import DropoutStack
from .class_weights import KeepClassWeights
from .poisson_batches import drawn_steps, loads_alone
from .private_kernel import PrivateKernel
from .private_loop import PrivateRound, WeightedPrivateRound
from .private_weights import labels_of
from .step_loop import Batch, clipped

GRADIENT_VALUES = 2**20  # that are held at once
SAMPLES = 256  # that go through the model at once


class PersonRound(PrivateRound):
    """The noise and the steps are those of `PrivateRound`, with persons in the place of samples."""

    def __init__(self, *arguments: Any):
        super().__init__(*arguments)
        stack = self.world.traced and self.world.traced.stack
        if stack and not stack.blocks and not loads_alone(self.world):  # or every person would need a pass of their own
            self.world = replace(self.world, stack=DropoutStack(**vars(stack)))

    def batches(self) -> Iterator[Batch]:
        return drawn_steps(self, self.batch, self.total, 1)

    def gradient(self, batch: Batch) -> tuple[Tensor, Tensor]:
        w, (step, rows, counts) = self.w[batch.clients], batch.source
        if self._compiled is None:
            summed, losses = self._clipped_sums(w, rows, counts)
        else:
            clients = torch.arange(len(w))
            weights, prices = self._weights(clients, rows), self._prices(clients, rows)
            summed, losses = self._compiled.person_sums(w, self.clip, rows, counts, weights, prices)
        self.loss[batch.clients] += losses / self.size[batch.clients] * batch.alive
        noise = self.world.layout.real.put(self._normals(step)).mul_(self.noise[batch.clients])
        return w, noise.add_(summed)

    @cached_property
    def _compiled(self) -> PrivateKernel | None:
        return self._gradient_kernel()

    def _clipped_sums(self, w: Tensor, rows: Tensor, counts: Tensor) -> tuple[Tensor, Tensor]:
        """The summed gradients [A, P] and losses [A] of the persons whose samples are the first `counts` of `rows`."""
        total, losses = torch.zeros_like(w), w.new_zeros(len(w))
        for client, count in enumerate(counts.tolist()):
            for indices in self._equally_large(rows[client, :count]):
                g, weights, loss = self._mean_gradients(w, client, upload(indices, w.device))
                total[client] += weights @ clipped(g, self.clip)
                losses[client] += loss
        return total, losses

    def _equally_large(self, samples: Tensor) -> Iterator[Tensor]:
        """The samples as matrices with a row per person, so that none needs padding."""
        sizes = self.world.shards.persons.sizes[samples]
        most = 1 if loads_alone(self.world) else GRADIENT_VALUES // self.w.shape[1]
        for size in sizes.unique().tolist():
            yield from samples[sizes == size].view(-1, size).split(max(1, min(most, SAMPLES // size)))

    def _mean_gradients(self, w: Tensor, client: int, indices: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """The weighted mean gradients [n, P], mean weights [n] and summed loss of persons with the samples [n, k]."""
        world, (persons, size) = self.world, indices.shape
        clients = indices.new_full((persons,), client)
        g, total_weight, loss = w.new_zeros(persons, w.shape[1]), w.new_zeros(persons), w.new_zeros(())
        by_autograd = world.plain and not world.traced
        # An unknown loss gets single samples, since it need not accept a weight for each of several.
        for some in indices.split(1 if by_autograd or loads_alone(world) or self._has_weighted_prices else SAMPLES, 1):
            x, y = self.load(some, clients)
            weights = self._weights(clients, some, y)
            weights = w.new_ones(some.shape) if weights is None else weights
            share = weights
            if self.classes is not None and self.loss_has_weights:
                share = weights / self.classes.per_sample[labels_of(self, some, y)]
            told = self._unweighted(self.told[client].expand(*some.shape, -1), some)
            with KeepClassWeights(self.classes) if by_autograd else nullcontext():
                its, losses = self._fair_gradient(w[client].expand(persons, -1), x, Inputs((y, some, told)), share)
            g += its
            total_weight += weights.sum(1)
            loss = loss + losses
        divisor = total_weight.clamp(min=torch.finfo(w.dtype).tiny)
        g /= divisor[:, None]
        if world.task.at_sites:  # as in `_fair_gradient`, since a sum can overflow too
            g.nan_to_num_(0.0, 0.0, 0.0)
        return g, total_weight / size, (loss / divisor).sum()

    @property
    def _has_weighted_prices(self) -> bool:
        """Whether the samples of one person may differ in their prices."""
        return self.penalised and self.classes is not None


class WeightedPersonRound(PersonRound, WeightedPrivateRound):
    """The same with the explicit passes of the unweighted loss."""
