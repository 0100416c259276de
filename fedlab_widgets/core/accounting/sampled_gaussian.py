"""The privacy loss distribution of one step of DP-SGD, equal to that of `dp_accounting` but quicker.

The library inverts the privacy loss in a Python loop over thousands of bins. Only that loop is replaced here.
"""

from __future__ import annotations

import math
from functools import lru_cache
from typing import Any

import numpy as np


@lru_cache(maxsize=8)
def step_loss(rate: float, multiplier: float, width: float) -> Any:
    """As `from_gaussian_mechanism`, for a sampling rate below 1 and bins of this width."""
    from dp_accounting.pld import pld_pmf, privacy_loss_distribution  # slow to import
    from dp_accounting.pld.privacy_loss_mechanism import AdjacencyType, GaussianPrivacyLoss

    directions = []
    for adjacency, sign in ((AdjacencyType.REMOVE, 1), (AdjacencyType.ADD, -1)):
        loss = GaussianPrivacyLoss(multiplier, sampling_prob=rate, adjacency_type=adjacency)
        bounds = loss.connect_dots_bounds()
        first, last = math.floor(bounds.epsilon_lower / width), math.ceil(bounds.epsilon_upper / width)
        epsilons = np.arange(first, last + 1) * width
        cutoffs = sign * _output_with_loss(sign * epsilons, rate, multiplier)
        deltas = loss.mu_upper_cdf(cutoffs) - np.exp(epsilons + loss.mu_lower_log_cdf(cutoffs))
        directions.append(pld_pmf.create_pmf_pessimistic_connect_dots_fixed_gap(width, first, last, deltas.clip(0, 1)))
    return privacy_loss_distribution.PrivacyLossDistribution(*directions)


def _output_with_loss(losses: np.ndarray, rate: float, multiplier: float) -> np.ndarray:
    """The outputs at which removing a sample has these privacy losses; infinite for losses below log(1 - rate)."""
    excess = (losses - math.log1p(-rate)).clip(min=0)
    with np.errstate(divide="ignore"):
        without_sampling = losses + np.log(-np.expm1(-excess)) - math.log(rate)
    return -0.5 - without_sampling * multiplier**2
