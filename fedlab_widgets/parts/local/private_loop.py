"""A round of DP-SGD for C clients at once."""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from typing import Any

from torch import Tensor

from ...compat.revisions import Change
from ...core.activity import track
from ...core.data.device_copies import upload
from ...core.data.model_io import Inputs
from ...core.fast.stacked_module import StackedModule
from ...core.random import rng, secret, seeds
from ...core.random.noise import normals
from ...core.types import Beside, Interrupted, Trained
from ...core.world import World
from ..fairness.linear_penalty import has_only_prices, total_prices
from .base import POLL
from .class_weights import KeepClassWeights
from .clipped_gradients import TOGETHER, clipped_sum, clipped_sum_stacked, ghost_clipped, sample_by_sample
from .flat_loop import FlatRound
from .poisson_batches import ROOM, poisson_steps, steps_by_client, wide
from .private_kernel import PrivateKernel
from .private_settings import without_noise
from .private_weights import labels_of, looked_up, private_class_weights, weight_table
from .stacked_loop import mask_generators
from .step_loop import Batch
from .weighted_loop import WeightedRound

NOISE_AT_ONCE = 2**18   # values: few enough to stay in the cache until the kernel reads them


def step_noise(world: World, keys: Tensor, count: int, like: Tensor) -> Tensor:
    """Standard normal numbers [S, count] for the keys [S], which secret noise ignores."""
    return (secret.normals if world.has_secret_noise else normals)(keys, count, like)


def model_randomness(world: World) -> AbstractContextManager[Any]:
    """With secret noise, a context in which what the model and the dataset draw is secret too."""
    return rng.seeded(secret.seed(), world.device, world.shared_random) if world.has_secret_noise else nullcontext()


class PrivateRound(FlatRound):
    """DP-SGD on flat weights. The gradient is the noisy sum, which `update` divides by the expected batch size.

    `noise` [C, 1] is the standard deviation of each client's noise. Clipped gradients are multiplied by any weights of
    fairness parts in `table`, and of the loss in `classes`, so the noise grows with the largest of each.
    """

    loss_has_weights = True   # whether the world's gradients contain the class weights
    taken = 0                 # steps so far

    def __init__(self, private: Any, *arguments: Any):
        super().__init__(private, *arguments)
        world = self.world
        self.clip, self.batch = private.clip, private.expected_batch
        self.width = wide(self.batch, world.shards.largest)
        self.rule = without_noise(private)
        self.is_bare = not (self.state or private.weight_decay)   # whether a step is just w -= lr * gradient
        self.module = StackedModule(world) if world.stacking else None
        sizes = private._units(world, self.cohort)
        self.noise = upload(private._noise(world, sizes).to(world.dtype), world.device)[:, None]
        self.table = weight_table(world, self.told)
        if self.table is not None:
            self.noise = self.noise * self.table.amax(1, keepdim=True)
        self.classes = private_class_weights(world)
        if self.classes is not None:
            self.noise = self.noise * self.classes.per_sample.max()
        self.size = upload(sizes.clamp(min=1, max=self.batch).to(world.dtype), world.device)

    def train(self) -> Trained:
        """Take all steps of the round, in C unless something has to run in Python during a step."""
        compiled = self._kernel()
        if compiled is None:
            with model_randomness(self.world):
                return super().train()
        most = max(1, min(POLL * len(self.w), NOISE_AT_ONCE // self.w.shape[1], ROOM // self.width))
        pieces = steps_by_client(self, self.batch, self.total, most)
        for clients, steps, rows, counts in track(pieces, "training", math.ceil(int(self.total.sum()) / most)):
            if self.stop():
                raise Interrupted
            compiled.steps(self, clients, rows, counts, self._weights(clients, rows), self._normals(steps),
                           self._prices(clients, rows))
        return self.finish()

    def _weights(self, clients: Any, indices: Tensor, y: Any = None) -> Tensor | None:
        """The factors [A, B] of the clipped gradients of the samples `indices`, of the clients at these positions."""
        weights = None if self.table is None else looked_up(self.table[clients], self.world, indices)
        if self.classes is None:
            return weights
        of_classes = self.classes.per_sample[labels_of(self, indices, y)]
        return of_classes if weights is None else weights * of_classes

    def _prices(self, clients: Tensor, indices: Tensor) -> Tensor | None:
        """The prices [A, B, classes] of the same samples, if there is a penalty."""
        if not self.penalised:
            return None
        prices = self._price_table[clients[:, None], self.world.shards.group[indices]]
        return self._unweighted(prices, indices)

    @cached_property
    def _price_table(self) -> Tensor:
        return total_prices(self.world, self.told)

    def _unweighted(self, prices: Tensor, indices: Tensor) -> Tensor:
        """Divide prices [A, B, ...] by the class weights that follow clipping, which are not meant for a penalty."""
        if self.classes is None or self.loss_has_weights:
            return prices
        return prices / self.classes.per_sample[labels_of(self, indices, None), None]

    def _kernel(self) -> PrivateKernel | None:
        """The C kernel, if it can take whole steps. The choice does not depend on the chunk."""
        corrections = self.corrections
        affine = self.is_bare and not corrections.general and not isinstance(corrections.pull, Tensor)
        return self._gradient_kernel() if affine else None

    def _gradient_kernel(self) -> PrivateKernel | None:
        """The C kernel, if it can compute the clipped gradients from the samples' indices."""
        world = self.world
        changes_loss = self.tamper is not None or not has_only_prices(world) or (self.weighted and self.table is None)
        if changes_loss or self.module is not None or world.task.at_sites:
            return None
        return PrivateKernel.of(world, self.w, world.shards.x, world.shards.y, self.width)

    @cached_property
    def push(self) -> Tensor | None:
        """The corrections' constant term, as the kernel reads it: [C, P]."""
        push = self.corrections.push
        return None if push is None else push.to(self.w).expand_as(self.w).contiguous()

    def _normals(self, steps: Tensor) -> Tensor:
        """The unscaled noise [S, parameters] of the steps with these keys [S]."""
        return step_noise(self.world, seeds.fold(steps, 1), self.world.layout.real.width, self.w)

    def batches(self) -> Iterator[Batch]:
        return poisson_steps(self, self.batch, self.total)

    def gradient(self, batch: Batch) -> tuple[Tensor, Tensor]:
        world, w, (step, passes) = self.world, self.w[batch.clients], batch.source
        g = world.layout.real.put(self._normals(step)).mul_(self.noise[batch.clients])
        generators = []
        if self.module is not None:
            keys = secret.bits(step, 1)[:, 0] if world.has_secret_noise else seeds.fold(step, 2)
            generators = mask_generators(keys, world.device)
        keeps_weights = world.has(Change.PRIVATE_CLASS_WEIGHTS) and world.plain and not world.traced
        for indices, x, y, there in passes:
            weights = self._weights(batch.clients, indices, y)
            if self.classes is not None and self.loss_has_weights:   # they must not count before clipping too
                there = there / self.classes.per_sample[labels_of(self, indices, y)].cpu()
            with KeepClassWeights(self.classes) if keeps_weights else nullcontext():
                if self.weighted or self.penalised or world.task.at_sites:
                    summed, losses = self._fair_sum(w, x, y, indices, there, weights)
                elif self.module is not None:
                    summed, losses = clipped_sum_stacked(self.module, generators, w, x, y, there, self.clip, weights)
                else:
                    summed, losses = clipped_sum(world, w, x, y, there, self.clip, weights)
            g += summed
            self.loss[batch.clients] += losses / self.size[batch.clients] * batch.alive
        return w, g

    def _fair_sum(self, w: Tensor, x: Any, y: Any, indices: Tensor, there: Tensor,
                  weights: Tensor | None) -> tuple[Tensor, Tensor]:
        """Like `clipped_sum`, with the weights and penalties of fairness parts."""
        world, clip, stack = self.world, self.clip, self.world.stack
        told = self._unweighted(self.told[:len(w), None].expand(*indices.shape, -1), indices)
        if stack is None or world.task.at_sites or not world.has(Change.FAST_DP_SGD):
            labelled = Inputs((y, indices, told))
            with model_randomness(world):
                return sample_by_sample(self._fair_gradient, TOGETHER, w, x, labelled, there, clip, weights)
        share = self._shares(upload(there, w.device), indices, told[:, 0])

        def penalty(outputs: Tensor) -> Tensor:   # every sample as a batch of its own
            labels, shares, group, each = (t.flatten(0, 1)[:, None]
                                           for t in (y, share, world.shards.group[indices], outputs))
            return world.penalty(labels, shares, Beside(group, told.flatten(0, 1)), stack._final(each))

        return ghost_clipped(world, w, x, y, share, clip, weights, penalty if self.penalised else None)

    def _shares(self, there: Tensor, indices: Tensor, told: Tensor) -> Tensor:
        """The samples' weights before clipping."""
        return self.world.sample_weights(there, indices, told) if self.table is None else there

    def _fair_gradient(self, w: Tensor, x: Any, labelled: Inputs, there: Tensor) -> tuple[Tensor, Tensor]:
        """The gradients of single samples, or of persons, each with its own weights and penalty."""
        world, (y, indices, told) = self.world, labelled.value
        beside = Beside(world.shards.group[indices], told[:, 0]) if self.penalised else None
        g, losses = world.gradient(w, x, y, self._shares(there, indices, told[:, 0]), beside)
        if world.task.at_sites:   # a server could craft weights for which one sample overflows, and so escapes clipping
            g.nan_to_num_(0.0, 0.0, 0.0)
        return g.masked_fill_((there == 0).all(1, keepdim=True), 0), losses

    def correct(self, g: Tensor, w: Tensor, batch: Batch) -> Tensor:
        size = self.size[batch.clients, None]
        return super().correct(g / size, w, batch) * size if self.corrections.active else g

    def update(self, w: Tensor, g: Any, batch: Batch) -> None:
        if self.is_bare:
            w.addcmul_(g, (batch.alive / self.size[batch.clients])[:, None], value=-self.lr)
            return
        # A client that has finished may still be computed. No epsilon covers that gradient, so it enters no state.
        working = slice(int((self.total > self.taken).sum()))
        state = {name: rows[working] for name, rows in self.state.items()}
        mean = g[working] / self.size[working, None]
        self.rule._update(w[working], mean, batch.alive[working, None], self.lr, state)
        self.taken += 1


class WeightedPrivateRound(PrivateRound, WeightedRound):
    """The same with the explicit passes of the unweighted loss."""

    loss_has_weights = False

    @staticmethod
    def supports(world: World) -> bool:
        return world.has(Change.WEIGHTS_AFTER_CLIPPING) and has_only_prices(world)
