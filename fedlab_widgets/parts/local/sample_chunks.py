"""Samples on their way to per-sample gradients, and how those of one shape are put together without padding."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import torch
from torch import Tensor

from ...core.data.model_io import Inputs, map_tensors, tensors_in


@dataclass(frozen=True)
class Samples:
    """n samples of one client. Those of a person follow each other."""

    arguments: tuple[Any, ...]  # of the loss, with tensors [n, ...]
    weights: Tensor  # [n]: the factors of the clipped gradients
    person_sizes: tuple[int, ...] = ()  # under person-level DP: how many samples each one's person has

    def __len__(self) -> int:
        return self.weights.shape[0]

    def split(self, size: int) -> Iterator[Samples]:
        """Consecutive pieces of at most `size` samples."""
        if len(self) <= size:
            yield self
            return
        for start in range(0, len(self), size):
            some = slice(start, start + size)
            yield Samples(indexed(self.arguments, some), self.weights[some], self.person_sizes[some])


def indexed(structure: Any, index: Any) -> Any:
    """Apply an index to every tensor in nested tuples, lists and dicts."""
    return map_tensors(lambda tensor: tensor[index], structure)


def form_of(value: Any) -> Hashable:
    """A key that is equal for arguments whose tensors can be concatenated."""
    if isinstance(value, Tensor):
        return value.shape[1:], value.dtype
    if isinstance(value, Inputs):
        return form_of(value.value)
    if isinstance(value, Mapping):
        return tuple((key, form_of(item)) for key, item in value.items())
    if isinstance(value, (tuple, list)):
        return tuple(map(form_of, value))
    return None if value is None else object()  # such as a text, which vmap cannot map over


def merged(pieces: Iterable[Samples], enough: int) -> Iterator[Samples]:
    """Concatenate the pieces of each form, whenever `enough` samples have been read. Persons keep their order."""
    waiting: dict[Hashable, list[Samples]] = {}
    count = 0
    for piece in filter(len, pieces):
        form = form_of(piece.arguments)
        if piece.person_sizes and form not in waiting:
            yield from map(_concatenated, waiting.values())
            waiting, count = {}, 0
        waiting.setdefault(form, []).append(piece)
        count += len(piece)
        if count >= enough:
            yield from map(_concatenated, waiting.values())
            waiting, count = {}, 0
    yield from map(_concatenated, waiting.values())


def _concatenated(pieces: list[Samples]) -> Samples:
    if len(pieces) == 1:
        return pieces[0]
    columns = zip(*(tensors_in(piece.arguments) for piece in pieces), strict=True)
    arguments = map_tensors(lambda _: torch.cat(next(columns)), pieces[0].arguments)
    weights = torch.cat([piece.weights for piece in pieces])
    return Samples(arguments, weights, tuple(size for piece in pieces for size in piece.person_sizes))
