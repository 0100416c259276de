"""How a mitigation declares the sum that it needs, so that the engine can release it privately."""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import dataclass
from numbers import Real
from typing import TYPE_CHECKING, NamedTuple

import torch
from torch import Tensor

from ...core.errors import BadInput

if TYPE_CHECKING:
    from ...core.world import World


class Sample(NamedTuple):
    """One training sample. A statistic that is released `once` gets no model, and both of its last fields are empty."""

    y: Tensor
    group: Tensor
    outputs: Tensor   # [K]
    loss: Tensor


class Sums(NamedTuple):
    """A released statistic: one row for all clients together, or one for each."""

    values: Tensor     # [R, A], float64 on the CPU; noise can make a count negative
    deviation: float   # of the noise in each value
    sizes: Tensor      # [R]: the public number of samples in each row; under client-level DP, the expected weight


@dataclass(frozen=True)
class Statistic:
    """A sum over training samples that a fairness mitigation needs. Return it from `Fairness.declare_statistic`.

    Under differential privacy, the engine clips each sample's term to `bound`, adds Gaussian noise to the sum, and
    includes it in the run's epsilon. Under client-level DP, a client contributes the mean of its terms instead of
    their sum, so use ratios of the values. Without privacy, the sum is exact.

    Args:
        term: `term(world, sample)` returns the contribution [A] of one sample, which has a label `y`, a `group`, the
            model's `outputs` [K] and its `loss`. It runs under `torch.vmap`, so use `torch.where` instead of `if`.
        bound: The largest L2 norm of a term. It is 1 for a table of counts.
        once: Whether the terms do not depend on the model. All clients then report once, before the first round.
        per_client: Whether `reply` needs each client's own sum, which client-level DP cannot provide. Otherwise it
            must also accept a single row, the total, and its reply to that goes to every client.
        share: Its fraction of the privacy budget; by default 0.1 under DP-SGD and 0.3 under client-level DP. The
            budget is divided in terms of 1 / noise variance, which adds up over Gaussian mechanisms.
        estimate: `estimate(world, sums)` turns the released `sums.values` [R, A], whose noise has the standard
            deviation `sums.deviation`, into the answers that `reply` gets. By default it gets the values.

    Example:
        >>> def count_by_group(world, sample):
        ...     return torch.nn.functional.one_hot(sample.group, len(world.data.groups))
        >>> Statistic(count_by_group, bound=1.0, once=True).per_client
        False
    """

    term: Callable[[World, Sample], Tensor]
    bound: float = 1.0
    once: bool = False
    per_client: bool = False
    share: float | None = None
    estimate: Callable[[World, Sums], Tensor] | None = None

    def __post_init__(self) -> None:
        if not callable(self.term):
            raise BadInput(f"Statistic: term = {self.term!r:.60} is not a function; pass term(world, sample)")
        if not (isinstance(self.bound, Real) and 1e-6 <= self.bound < math.inf):
            raise BadInput(f"Statistic: bound = {self.bound!r} must be a finite number of at least 1e-6; use 1 for a "
                           "table of counts")
        if self.share is not None and not (isinstance(self.share, Real) and 0 < self.share <= 0.8):
            raise BadInput(f"Statistic: share = {self.share!r} must be above 0 and at most 0.8, since training needs "
                           "the rest of the budget; leave it out for the default")

    def answers(self, world: World, sums: Sums) -> Tensor:
        """What `reply` gets for these sums."""
        return (self.estimate(world, sums) if self.estimate else sums.values).to(world.device, world.dtype)


def in_cell(cell: Tensor, cells: int, values: Tensor | float = 1.0) -> Tensor:
    """A flat table [cells * V] that holds `values` [V] in one cell, and zeros elsewhere."""
    return ((torch.arange(cells, device=cell.device) == cell)[:, None] * values).flatten()
