"""Seeded directions: rows [P] of normal numbers that whoever knows a key can draw again, so that they never travel.

Two kinds. Directions of one's own come from one key each (`normals`). Directions that all share are numbered: a `Pool`
draws number k from the run's seed and k. A number stands for one direction, so that nothing has to be compared:
published codes draw integers for seeds, two of which may be the same.

Draws are the same bits alone or together (see `bulk`), and sums are taken entry by entry, a direction at a time, in
their order: nothing here depends on which clients stand side by side, nor on what is kept in memory.
"""

from __future__ import annotations

import threading
from dataclasses import dataclass, replace
from functools import cached_property, lru_cache
from typing import Any

import torch
from torch import Tensor

from ...core import large_tensors, plain_path
from ...core.activity import track
from ...core.float64 import device_for, double
from ...core.layout import Coordinates, Layout
from ...core.random import bulk, seeds
from ...core.user_code.module_copy import copy_module
from ...core.world import World

HELD = 256 * 2**20   # bytes: a pool that takes no more is drawn once and kept
BLOCK = 1 << 22      # numbers of directions drawn at once where they are not


def normals(keys: Tensor, columns: Coordinates | Layout, dtype: torch.dtype = torch.float32) -> Tensor:
    """Directions z [.., P] of keys [..]: normal (mean 0, variance 1) in the chosen columns (of a layout: in all real
    ones), zero in padding and wherever nothing travels."""
    columns = columns.real if isinstance(columns, Layout) else columns
    values = bulk.normals(keys, columns.width, dtype)
    return values if columns.width == columns.total else columns.put(values)


def two_point(world: World, w: Tensor, z: Tensor, epsilon: float, x: Any, y: Tensor,
              share: Tensor, overwrite: bool = False) -> tuple[Tensor, Tensor]:
    """The slope [C] of each client's mean loss along its direction, and that loss [C], without a gradient.

    slope = (L(w + epsilon z) - L(w - epsilon z)) / (2 epsilon), loss = the mean of the two; w and z [C, P], x [C, B,
    ...], y [C, B], share [C, B] what each row counts in its client's mean. Losses have the run's precision, because
    bfloat16 could not tell them apart. Holds 4 C P numbers, or none with `overwrite`: then the perturbed weights are
    written to z, which is left as w - epsilon z.
    Source: Malladi et al. (2023).
    """
    with torch.no_grad():
        if overwrite:
            plus = _losses(world, torch.add(w, z, alpha=epsilon, out=z), x, y, share)
            minus = _losses(world, z.lerp_(w, 2.0), x, y, share)
        elif world.plain:
            plus, minus = (_losses(world, w + z * step, x, y, share) for step in (epsilon, -epsilon))
        else:
            away = z * epsilon
            plus, minus = _losses(world, torch.cat([w + away, w - away]), torch.cat([x, x]), torch.cat([y, y]),
                                  torch.cat([share, share])).chunk(2)
        return (plus - minus) / (2 * epsilon), (plus + minus) / 2


def is_large(world: World) -> bool:
    """Whether copies of the model are too costly to evaluate both signs of a perturbation at once."""
    return world.layout.total >= large_tensors.LARGE


def _losses(world: World, w: Tensor, x: Any, y: Tensor, share: Tensor) -> Tensor:
    """The mean loss [C] of each client at its weights w [C, P]."""
    if world.plain:
        return torch.stack([_plain_loss(world, w[i], x[i], y[i], share[i]) for i in range(len(w))])
    return (world.losses(world.forward(w, x).to(world.dtype), y) * share).sum(1)


def _plain_loss(world: World, w: Tensor, x: Any, y: Tensor, share: Tensor) -> Tensor:
    """The loss of one client in eval mode, from a module whose parameters are views of w [P]."""
    by_token = world.data.kind == "language"   # the mean over the batch's tokens, as in training by gradients
    rows = share.nonzero()[:, 0] if by_token else torch.arange(len(share), device=share.device)
    if not len(rows):
        return w.new_zeros(())
    model = copy_module(world.net, world.layout.state(w), share_frozen=True)
    model.eval()
    return plain_path.objective(replace(world, mixed=False), model, x[rows], y[rows],
                                None if by_token else share)[1].to(w)


@dataclass(frozen=True)
class Pool:
    """K directions that everybody shares, of a run's seed: nobody holds more than numbers of them.

    Where all K of them fit in 256 MB they are drawn once and kept; else they are drawn when they are asked for. The
    bits are the same.
    """

    seed: int
    K: int
    world: World

    @cached_property
    def keys(self) -> Tensor:
        """[K], on the CPU."""
        return seeds.keys(self.seed, "shared directions", 0, torch.arange(self.K))

    def rows(self, index: Tensor) -> Tensor:
        """The directions [.., P] of numbers index [..] int64, 0 .. K - 1."""
        kept = self._kept()
        if kept is not None:
            return kept[index.to(kept.device)]
        if index.numel() < 2:
            return self._drawn(index)
        each, back = index.unique(return_inverse=True)   # several clients may have drawn the same one
        return self._drawn(each)[back.to(self.world.device)]

    def combine(self, coefficients: Tensor) -> Tensor:
        """sum_k coefficients[.., k] z_k: [.., K] -> [.., P], in the type of the run, summed in float64. Directions that
        have no coefficient but 0 are not drawn."""
        c = double(coefficients).to(device_for(self.world.device))
        used = (c != 0).reshape(-1, self.K).any(0).nonzero()[:, 0]
        total = c.new_zeros(*c.shape[:-1], self.world.layout.total)
        for some in track(used.split(max(1, BLOCK // self.world.layout.total)), "aggregating"):
            for k, z in zip(some.tolist(), self.rows(some), strict=True):
                total.addcmul_(c[..., k, None], double(z))
        return total.to(self.world.dtype).to(self.world.device)

    def _drawn(self, index: Tensor) -> Tensor:
        return normals(self.keys[index.cpu()].to(self.world.device), self.world.sent, self.world.dtype)

    def _kept(self) -> Tensor | None:
        if self.K * self.world.layout.total * self.world.dtype.itemsize > HELD:
            return None
        with _ALONE:   # two threads would draw them twice
            return _all(self.seed, self.K, self.world.sent, self.world.dtype, self.world.device)


_ALONE = threading.Lock()


@lru_cache(maxsize=1)
def _all(seed: int, K: int, columns: Coordinates, dtype: torch.dtype, device: torch.device) -> Tensor:
    """All directions [K, P] of a pool."""
    keys = seeds.keys(seed, "shared directions", 0, torch.arange(K)).to(device)
    rows = torch.zeros(K, columns.total, dtype=dtype, device=device)
    for some in torch.arange(K).split(max(1, BLOCK // columns.total)):
        rows[some] = normals(keys[some], columns, dtype)
    return rows
