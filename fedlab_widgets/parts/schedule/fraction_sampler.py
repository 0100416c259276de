"""Client sampling by a fraction of the clients, which follows their number."""

from __future__ import annotations

import math

from pydantic import Field
from torch import Tensor

from ...core.spec.part import part
from .base import Sampler
from .participation import Participation
from .samplers import UniformSampler

ROUNDING = 1e-9  # 0.29 * 100 is just below 29


@part
class FractionSampler(Sampler):
    """Sample a fraction of the clients per round, without replacement: the C of federated averaging.

    Returns the positions [m] that `UniformSampler` draws, with m the fraction of the eligible clients, rounded down and
    at least 1.

    Raises BadInput if `fraction` is outside (0, 1].

    Source: McMahan et al. (2017).
    """

    label = "Fixed fraction"
    _share_field = "fraction"

    fraction: float = Field(
        0.1, gt=0, le=1, title="fraction per round", description="fraction of the clients sampled per round"
    )

    def _among(self, clients: int) -> Sampler:
        count = max(1, math.floor(self.fraction * clients + ROUNDING))
        return UniformSampler.model_construct(m=count)._among(clients)

    def draw(self, eligible: int, round: int, key: Tensor) -> Tensor:
        return self._among(eligible).draw(eligible, round, key)

    def participation(self, clients: int) -> Participation:
        return self._among(clients).participation(clients)

    def phrase(self) -> str:
        return (
            f"a fraction {self.fraction:g} of the clients, rounded down and sampled without replacement, participated"
        )
