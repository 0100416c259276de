"""The flat row: where each tensor of a net lies in P columns, and which of those columns travel."""

from __future__ import annotations

import fnmatch
import math
from collections.abc import Callable, Iterable, Iterator
from copy import deepcopy
from dataclasses import dataclass
from functools import partialmethod
from itertools import pairwise
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from . import large_tensors
from .user_code.module_copy import copy_all

LINE = 16  # elements: 64 bytes of float32, so that every tensor starts on a cache line
NORM = "@norm"   # a pattern that matches the tensors of all normalisation layers
HEAD = "@head"   # and one that matches those of the last layer on the way to the prediction
NORM_LAYERS = (nn.modules.batchnorm._NormBase, nn.GroupNorm, nn.LayerNorm, nn.RMSNorm)


class Names(frozenset[str]):
    """A set that iterates in sorted order, as do those derived from it: a plain one has its own order in each process.

    >>> list(Names("cab") - {"b"})
    ['a', 'c']
    """

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(super().__iter__()))

    def _derived(self, method: Callable[..., Any], *others: Iterable[str]) -> Any:
        return found if (found := method(self, *others)) is NotImplemented else Names(found)


for _name in "__and__ __or__ __sub__ __xor__ copy difference intersection symmetric_difference union".split():
    setattr(Names, _name, partialmethod(Names._derived, getattr(frozenset, _name)))


class Buffer(NamedTuple):
    """A tensor that training changes without a gradient, and its position in the flat model."""

    name: str
    shape: torch.Size
    offset: int


@dataclass(frozen=True)
class Coordinates:
    """A set of coordinates of the flat model, as ascending, disjoint ranges. It never includes padding."""

    ranges: tuple[tuple[int, int], ...]
    total: int

    @property
    def width(self) -> int:
        return sum(stop - start for start, stop in self.ranges)

    def take(self, rows: Tensor) -> Tensor:
        """Select these coordinates: [..., P] -> [..., width]. The result is a view if they are contiguous."""
        if len(self.ranges) == 1:
            return rows[..., slice(*self.ranges[0])]
        return torch.cat([rows[..., a:b] for a, b in self.ranges] or [rows[..., :0]], dim=-1)

    def put(self, rows: Tensor, into: Tensor | None = None) -> Tensor:
        """Scatter values [..., width] to [..., P]. Other coordinates are zero, or taken from `into` [P] or [..., P]."""
        shape = (*rows.shape[:-1], self.total)
        flat = rows.new_empty(shape) if into is None else into.expand(shape).clone()
        for (_, a), (b, _) in pairwise([(0, 0), *self.ranges, (self.total, 0)]) if into is None else ():
            if a < b:
                flat[..., a:b].zero_()
        at = 0
        for a, b in self.ranges:
            flat[..., a:b] = rows[..., at:at + b - a]
            at += b - a
        return flat


@dataclass(frozen=True)
class Layout:
    """Names, shapes and offsets of a net's tensors in the flat row [P]; each starts at a 64-byte boundary.

    Tied weights appear once, frozen ones (requires_grad = False) not at all: they stay as built.
    P counts padding; `real.width` is the number of parameters and is what is priced. Buffers that training
    changes follow the parameters; they are in neither `names` nor `real`. So do the buffers that a module names by a
    method `server_buffers()`: only a stage at `Point.MODEL` changes them, and its part records their download.
    """

    names: tuple[str, ...]
    shapes: tuple[torch.Size, ...]
    offsets: tuple[int, ...]
    total: int
    buffers: tuple[Buffer, ...] = ()
    norms: frozenset[str] = frozenset()   # names of the normalisation layers
    server_buffers: tuple[str, ...] = ()  # names of the buffers that clients only read
    head: frozenset[str] = frozenset()    # names of the head's tensors; traced only in a run that keeps "@head"

    @classmethod
    def of(cls, net: nn.Module, buffers: tuple[str, ...] = ()) -> Layout:
        names, shapes, offsets, at = [], [], [], 0
        for name, tensor in net.named_parameters():
            if not tensor.requires_grad:
                continue
            names.append(name)
            shapes.append(tensor.shape)
            offsets.append(at)
            at += math.ceil(max(tensor.numel(), 1) / LINE) * LINE
        placed, tensors = [], named_tensors(net)
        read_only = {t for module in net.modules() for t in getattr(module, "server_buffers", tuple)()}
        server = tuple(name for name, t in net.named_buffers() if t in read_only)
        for name in (*buffers, *server):
            placed.append(Buffer(name, tensors[name].shape, at))
            at += tensors[name].numel()
        return cls(tuple(names), tuple(shapes), tuple(offsets), at, tuple(placed),
                   Names(name for name, layer in net.named_modules() if isinstance(layer, NORM_LAYERS)), server)

    @property
    def real(self) -> Coordinates:
        return self.columns(("*",))

    def columns(self, patterns: tuple[str, ...], outside: bool = False) -> Coordinates:
        """The columns of the tensors whose names match (`"4.*"`, `"head*"`, `"*"`), or of all the others."""
        return self._matching(zip(self.names, self.shapes, self.offsets, strict=True), patterns, outside)

    def buffer_columns(self, patterns: tuple[str, ...], outside: bool = False) -> Coordinates:
        """Like `columns`, for the buffers that clients change."""
        return self._matching((b for b in self.buffers if b.name not in self.server_buffers), patterns, outside)

    def _matching(self, tensors: Iterable[tuple[str, torch.Size, int]], patterns: tuple[str, ...],
                  outside: bool) -> Coordinates:
        ranges: list[tuple[int, int]] = []
        for name, shape, at in tensors:
            if any(self._matches(name, pattern) for pattern in patterns) == outside:
                continue
            if ranges and ranges[-1][1] == at:  # tensors without padding between them are one range
                ranges[-1] = (ranges[-1][0], at + shape.numel())
            else:
                ranges.append((at, at + shape.numel()))
        return Coordinates(tuple(ranges), self.total)

    def _matches(self, name: str, pattern: str) -> bool:
        if pattern == NORM:
            return name.rpartition(".")[0] in self.norms
        return name in self.head if pattern == HEAD else fnmatch.fnmatchcase(name, pattern)

    def shapes_in(self, columns: Coordinates) -> tuple[tuple[int, ...], ...]:
        """The shapes of the tensors that lie in some columns, in their order."""
        return tuple(tuple(shape) for shape, at in zip(self.shapes, self.offsets, strict=True)
                     if any(a <= at < b for a, b in columns.ranges))

    def flatten(self, net: nn.Module, dtype: torch.dtype, device: torch.device) -> Tensor:
        """The net's weights as one row [P]; padding is zero and stays so."""
        row = large_tensors.empty((self.total,), dtype, torch.device(device)).zero_()
        tensors = named_tensors(net)
        views = self.state(row)
        copy_all([*views.values()], [tensors[name].detach() for name in views])
        return row

    @property
    def buffer_names(self) -> list[str]:
        return [buffer.name for buffer in self.buffers]

    def buffers_of(self, net: nn.Module) -> dict[str, Tensor]:
        """The current values of a module's buffers, by name."""
        tensors = named_tensors(net)
        return {name: tensors[name].detach() for name in self.buffer_names}

    def buffer_views(self, row: Tensor) -> dict[str, Tensor]:
        """The buffers in a flat model [P], by name; nothing is copied."""
        return {name: row[at:at + shape.numel()].view(shape) for name, shape, at in self.buffers}

    def state(self, row: Tensor) -> dict[str, Tensor]:
        """The parameters and buffers in a flat model [P], by name; nothing is copied."""
        return self.views(row) | self.buffer_views(row)

    def views(self, rows: Tensor) -> dict[str, Tensor]:
        """rows [..., P] as the net's named tensors [..., *shape]; nothing is copied."""
        return {name: rows[..., at:at + shape.numel()].view((*rows.shape[:-1], *shape))
                for name, shape, at in zip(self.names, self.shapes, self.offsets, strict=True)}

    def rows(self, views: dict[str, Tensor]) -> Tensor:
        """The inverse of `views` for [C, *shape], with zeros for padding."""
        first = views[self.names[0]]
        rows = first.new_zeros(len(first), self.total)
        for into, tensor in zip(self.views(rows).values(), views.values(), strict=True):
            into.copy_(tensor)
        return rows


def shallow_copy(net: nn.Module) -> nn.Module:
    """A net with modules of its own and the very same weights: a large frozen model stands in memory once."""
    return deepcopy(net, {id(weight): weight for weight in net.parameters()})


def named_tensors(net: nn.Module) -> dict[str, Tensor]:
    """All parameters and buffers by name; tied ones appear once."""
    return dict([*net.named_parameters(), *net.named_buffers()])


def converted(value: Tensor, like: Tensor) -> Tensor:
    """A copy of `value` with the dtype of `like`. The mean of an integer buffer is rounded."""
    rounds = value.is_floating_point() and not like.is_floating_point()
    return (value.round() if rounds else value).detach().to(like.dtype, copy=True)


def converted_all(values: dict[str, Tensor], like: dict[str, Tensor]) -> dict[str, Tensor]:
    """`converted` for tensors by name; on a GPU mostly in one kernel."""
    copies = {name: torch.empty_like(t) for name, t in values.items() if t.is_cuda and t.dtype == like[name].dtype}
    copy_all([*copies.values()], [values[name] for name in copies])
    return {name: copies[name] if name in copies else converted(t, like[name]) for name, t in values.items()}
