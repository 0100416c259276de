"""vmap over samples, and over clients if they are stacked, through the functions that `torch.vmap` itself calls.

They let a layer work on the tensors of all samples directly, which halves the time of a small model's step.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch._functorch import vmap

from ..threads import process_wide

_FUNCTORCH: Any = torch._C._functorch


class SampleAxes(NamedTuple):
    """The leading axes that vmap hides: (samples,) or (clients, samples)."""

    sizes: torch.Size
    levels: tuple[int, ...]

    def hidden(self, values: Tensor) -> Tensor:
        """The values [*sizes, ...] as each sample sees its own."""
        for level in self.levels:
            values = _FUNCTORCH._add_batch_dim(values, 0, level)
        return values

    def exposed(self, value: Tensor) -> Tensor:
        """The inverse of `hidden`. A tensor that all samples share is expanded."""
        for level, size in zip(self.levels[::-1], self.sizes[::-1], strict=True):
            value = _FUNCTORCH._remove_batch_dim(value, level, size, 0)
        return value


@contextmanager
def mapped_over(sizes: torch.Size) -> Iterator[SampleAxes]:
    """The context in which these axes can be hidden. Every sample gets random numbers of its own."""
    vmap.lazy_load_decompositions()
    with ExitStack() as stack:
        # vmap warns about operators that it runs in a loop, and `warnings.catch_warnings` is not safe in threads.
        undo = stack.enter_context(process_wide("vmap warnings"))
        _FUNCTORCH._set_vmap_fallback_warning_enabled(False)
        undo.callback(_FUNCTORCH._set_vmap_fallback_warning_enabled, True)
        levels = [stack.enter_context(vmap.vmap_increment_nesting(size, "different")) for size in sizes]
        yield SampleAxes(sizes, tuple(levels))


def unmapped() -> Any:
    """A context for exposed tensors only, in which operators and random draws bypass vmap."""
    return torch._C._DisableFuncTorch()
