"""Poisson lots: which rows each client takes in a step, each by a coin of its own, and the gradients of single rows."""

from collections.abc import Callable, Iterator
from contextlib import nullcontext
from functools import partial
from typing import Any

import torch
from torch import Tensor

from ...core.activity import track
from ...core.data.client_data import Shards
from ...core.data.device_copies import upload
from ...core.data.lazy_inputs import LazyInputs
from ...core.data.model_io import Inputs, map_tensors
from ...core.fast.batched_mlp import add, add_penalty, back, forward, top
from ...core.fast.conv_net import WHOLE_STEPS
from ...core.fast.per_sample import HELD, clipped_gradient
from ...core.fast.stacked_module import StackedModule
from ...core.random import secret, seeds
from ...core.random.noise import normals
from ...core.types import Beside, Interrupted
from ...core.world import World
from .base import POLL
from .class_weights import KeepClassWeights
from .flat_loop import FlatRound
from .private_weights import looked_up, weight_table
from .stacked_loop import mask_generators
from .step_loop import Batch, Training, clipped

SPREAD = 4      # deviations of a lot's size that one pass through the net holds; what is beyond comes in another pass
TOGETHER = 8    # rows of a client whose gradients are held at once, of nets that are not written out by hand
MOST = 32       # the same under vmap, where a client trains alone
HELD_ON_GPU = 2**26   # values of one client's per-sample gradients
FEW = 2**22           # up to so many, forming them for all clients at once is cheaper than a pass for each client


def wide(batch: int, largest: int) -> int:
    """Rows of a lot that go through the net at once: the same for all clients, whatever the chunk, and so are bits."""
    return max(1, min(largest, batch + int(SPREAD * batch**0.5) + 1))


def samples_at_once(world: World, width: int) -> int:
    """How many of a client's `width` samples have their gradients formed together."""
    if world.revision >= 2 and world.device.type != "cpu" and (world.stacks or world.vmaps or world.stacking):
        return max(1, min(width, HELD_ON_GPU // world.layout.total))
    if world.vmaps:   # a single client has room for more
        return max(TOGETHER, min(MOST, HELD // world.layout.total))
    return TOGETHER


def lots(shards: Shards, ids: Tensor, keys: Tensor, batch: int, width: int,
         bits: Callable[[Tensor, int], Tensor] = seeds.bits) -> tuple[Tensor, Tensor]:
    """One lot of each client ids [C], by keys [C]: row indices [S, C, width] and 1.0 or 0.0 where there is a row or
    none, in as many passes S as the longest lot needs. They are drawn on the CPU, so a GPU is not waited for.

    Each of a client's n rows comes with chance batch / n, independently (all of them where n <= batch), to within 2^-32
    and never more.
    """
    n = shards.train[ids]
    longest = max(int(n.max()), 1)
    below = (batch * 2**32 // n.clamp(min=1)).clamp(max=2**32)
    coins = bits(keys.cpu(), longest) < below[:, None]
    coins &= torch.arange(longest) < n[:, None]
    count = coins.sum(1)
    passes = max(1, -(-int(count.max()) // width))
    first = shards.offsets[ids]
    rows = first.clamp(max=len(shards.y) - 1)[:, None].repeat(1, passes * width)   # empty slots: never another's data
    who, which = coins.nonzero(as_tuple=True)
    rows[who, coins.cumsum(1)[who, which] - 1] = first[who] + which
    there = torch.arange(passes * width) < count[:, None]
    fold = lambda t: t.view(len(ids), passes, width).transpose(0, 1)   # noqa: E731
    return fold(rows), fold(there)


def poisson_steps(run: Training, batch: int, total: Tensor) -> Iterator[Batch]:
    """The steps of clients that take `total` [C] steps, most first, with an expected batch size of `batch`.

    A step's `source` holds its keys [A] and its passes (indices, x, y, there). It has no other samples, so no
    correction can read them.
    """
    world, shards, tamper = run.world, run.world.shards, run.tamper
    width, alone = wide(min(batch, shards.largest), shards.largest), loads_alone(world)
    who, keys = torch.arange(len(total), device=world.device), run.keys.cpu()

    def passes(rows: Tensor, there: Tensor) -> Iterator[tuple[Tensor, Any, Any, Tensor]]:
        for i, (some, here) in enumerate(zip(upload(rows, world.device), there, strict=True)):
            x, y = shards.gather(some)
            if tamper is not None and alone:   # attacks pick their samples by position in the batch
                copies = slice(None), [0] * (1 + i % width)
                x, y = (values[:, -1:] for values in tamper(x[copies], y[copies], who))
            elif tamper is not None:
                x, y = tamper(x, y, who[:len(some)])
            yield some, x, y, here.to(world.dtype)

    for t in track(range(int(total.max())), "training"):
        if t % POLL == 0 and run.stop():
            raise Interrupted
        a = max(int((total > t).sum()), min(2, len(total)))   # two at least: products of one take other kernels
        step, alive = seeds.fold(keys[:a], t), upload((total[:a] > t).to(world.dtype), world.device)
        drawn = lots(shards, run.cohort.ids[:a], seeds.fold(step, 0), batch, 1 if alone else width,
                     secret.bits if world.task.at_sites else seeds.bits)
        yield Batch(None, None, clients=slice(a), alive=alive, source=(step, passes(*drawn)))


class PrivateRound(FlatRound):
    """DP-SGD on flat weights. The gradient is the noisy sum, which `update` divides by the expected batch size."""

    def __init__(self, private: Any, *arguments: Any):
        super().__init__(private, *arguments)
        world = self.world
        self.module = StackedModule(world) if world.stacking else None
        self.noise = upload(private._noise(world, self.cohort.sizes).to(world.dtype), world.device)[:, None]
        self.table = weight_table(world, self.told)
        if self.table is not None:
            self.noise = self.noise * self.table.amax(1, keepdim=True)
        self.size = upload(self.cohort.sizes.clamp(min=1, max=private.batch).to(world.dtype), world.device)

    def batches(self) -> Iterator[Batch]:
        return poisson_steps(self, self.optimiser.batch, self.total)

    def gradient(self, batch: Batch) -> tuple[Tensor, Tensor]:
        world, clip, (step, passes) = self.world, self.optimiser.clip, batch.source
        w, real = self.w[batch.clients], world.layout.real
        draw = secret.normals if world.task.at_sites else normals
        g = real.put(draw(seeds.fold(step, 1), real.width, w)).mul_(self.noise[batch.clients])
        sum_of = partial(clipped_sum, world) if self.module is None else partial(
            clipped_sum_stacked, self.module, mask_generators(seeds.fold(step, 2), world.device))
        for indices, x, y, there in passes:
            with KeepClassWeights() if world.revision > 0 and world.plain and not world.traced else nullcontext():
                if self.weighted or self.penalised or world.task.at_sites:
                    summed, losses = self._fair_sum(w, x, y, indices, there)
                else:
                    summed, losses = sum_of(w, x, y, there, clip)
            g += summed
            self.loss[batch.clients] += losses / self.size[batch.clients] * batch.alive
        return w, g

    def _fair_sum(self, w: Tensor, x: Any, y: Any, indices: Tensor, there: Tensor) -> tuple[Tensor, Tensor]:
        """Like `clipped_sum`, with the weights and penalties of fairness parts."""
        world, clip = self.world, self.optimiser.clip
        weights = None if self.table is None else looked_up(self.table, world, indices)
        told = self.told[:len(w), None].expand(*indices.shape, -1)
        if world.stack is None or world.task.at_sites or not told.shape[2]:
            return _one_by_one(self._fair_gradient, TOGETHER, w, x, Inputs((y, indices, told)), there, clip, weights)
        share = self._shares(upload(there, w.device), indices, told[:, 0])

        def penalty(outputs: Tensor) -> Tensor:   # every sample as a batch of its own
            labels, shares, group, each = (t.flatten(0, 1)[:, None]
                                           for t in (y, share, world.shards.group[indices], outputs))
            return world.penalty(labels, shares, Beside(group, told.flatten(0, 1)), world.stack._final(each))

        return _ghost_clipped(world.stack.layers, w, x, y, share, clip, weights, penalty if self.penalised else None)

    def _shares(self, there: Tensor, indices: Tensor, told: Tensor) -> Tensor:
        """The samples' weights before clipping."""
        return self.world.sample_weights(there, indices, told) if self.table is None else there

    def _fair_gradient(self, w: Tensor, x: Any, labelled: Inputs, there: Tensor) -> tuple[Tensor, Tensor]:
        """The gradients of single samples, each with its own weight and penalty."""
        world, (y, indices, told) = self.world, labelled.value
        beside = Beside(world.shards.group[indices], told[:, 0]) if self.penalised else None
        g, losses = world.gradient(w, x, y, self._shares(there, indices, told[:, 0]), beside)
        if world.task.at_sites:   # a server could craft weights for which one sample overflows, and so escapes clipping
            g.nan_to_num_(0.0, 0.0, 0.0)
        return g.masked_fill_(there == 0, 0), losses

    def correct(self, g: Tensor, w: Tensor, batch: Batch) -> Tensor:
        size = self.size[batch.clients, None]
        return super().correct(g / size, w, batch) * size if self.corrections.active else g

    def update(self, w: Tensor, g: Any, batch: Batch) -> None:
        w.addcmul_(g, (batch.alive / self.size[batch.clients])[:, None], value=-self.lr)


def loads_alone(world: World) -> bool:
    """Whether each sample is loaded alone: collated together, one could change the others, as padding does."""
    return world.revision > 0 and isinstance(world.shards.x, LazyInputs)


def clipped_sum(world, w: Tensor, x: Tensor, y: Tensor, there: Tensor, clip: float) -> tuple[Tensor, Tensor]:
    """The sum [C, P] of the gradients at w [C, P] of rows x [C, B, ...], y [C, B] that are `there` [C, B], each cut to
    length `clip`; and the summed losses [C]. `there` is on the CPU."""
    few = (world.revision >= 2 and world.device.type != "cpu" and world.stacks
           and there.shape[1] * world.layout.total <= FEW)
    if world.stack is None and world.layers is not None and not few:
        places = (upload(row.nonzero()[:, 0], w.device) for row in there)
        sums, losses = zip(*(clipped_gradient(world.layers, world.layout, w[i], x[i].index_select(0, real), y[i, real],
                                              clip, fused=world.revision >= WHOLE_STEPS)
                             for i, real in enumerate(places)), strict=True)
        return torch.stack(sums), torch.stack(losses)
    if world.stack is None:
        together = samples_at_once(world, there.shape[1])
        return _one_by_one((world.vectorised() if world.vmaps else world).gradient, together, w, x, y, there, clip)
    return _ghost_clipped(world.stack.layers, w, x, y, upload(there, w.device), clip)


def _ghost_clipped(layers: Any, w: Tensor, x: Tensor, y: Tensor, share: Tensor, clip: float,
                   weights: Tensor | None = None,
                   penalty: Callable[[Tensor], Tensor] | None = None) -> tuple[Tensor, Tensor]:
    """`clipped_sum` for linear layers. `share` [C, B] applies before clipping, and `weights` [C, B] after it."""
    seen = forward(layers, w, x)
    outputs = seen.pop()
    d, losses = top(outputs, y, share)
    if penalty is not None:
        add_penalty(d, outputs, penalty)
        d.masked_fill_(share[..., None] == 0, 0)   # a penalty need not vanish on padding
    found = back(layers, w, seen, d)
    factor = (clip / lengths(layers, seen, found).clamp(min=1e-30)).clamp(max=1).unsqueeze(-1)
    if weights is not None:
        factor *= weights[..., None]
    total = torch.zeros_like(w)
    add(layers, total, seen, [d * factor for d in found], 1.0)
    return total, losses


def clipped_sum_stacked(module: StackedModule, generators: list[torch.Generator], w: Tensor, x: Tensor, y: Tensor,
                        there: Tensor, clip: float) -> tuple[Tensor, Tensor]:
    """Like `clipped_sum`, for a model with dropout. Each sample gets masks of its own from its client's generator."""
    def gradient(each: Tensor, inputs: Tensor, targets: Tensor, real: Tensor) -> tuple[Tensor, Tensor]:
        g, losses = module.gradient(each, module.buffers(each), inputs, targets, generators)
        return g.masked_fill_(empty := real == 0, 0), losses.masked_fill(empty[:, 0], 0)

    return _one_by_one(gradient, samples_at_once(module.world, there.shape[1]), w, x, y, there, clip)


def lengths(layers, seen: list[Tensor], found: list[Tensor]) -> Tensor:
    """The length [C, B] of each row's gradient, from the inputs and the errors of the layers alone.

    The gradient of a row is d a^T, and d for the bias: of squared length |d|^2 (|a|^2 + 1). (Goodfellow, 2015; "ghost
    clipping" in Li et al., 2022c.)
    """
    squares = 0.0
    for layer, a, d in zip(layers, seen, found, strict=True):
        squares = squares + d.square().sum(-1) * (a.square().sum(-1) + (1.0 if layer.bias >= 0 else 0.0))
    return squares.sqrt()


def _one_by_one(gradient, together, w, x, y, there, clip, weights=None):
    """The same of any net: every row as if it were a client of its own, a few at a time."""
    total, losses = torch.zeros_like(w), w.new_zeros(len(w))
    used = there.shape[1] if w.is_cpu else int(there.count_nonzero(1).max())   # samples fill from the left
    there = upload(there, w.device)
    for at in range(0, used, together):
        some, labels, real = x[:, at:at + together], y[:, at:at + together], there[:, at:at + together]
        C, b = real.shape
        each = w.unsqueeze(1).expand(C, b, -1).reshape(C * b, -1)
        g, loss = gradient(each, *map_tensors(lambda t: t.flatten(0, 1)[:, None], (some, labels, real)))
        g = clipped(g, clip).view(C, b, -1)
        total += (g if weights is None else g * weights[:, at:at + together, None]).sum(1)
        losses += loss.view(C, b).sum(1)
    return total, losses
