"""Checks of lesson 8, *Differential privacy*."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import torch

from ...core.accounting.accountant import Everyone, Ledger
from ...core.types import PartState
from ...parts.aggregate.mean import Mean
from ...parts.privatise.gaussian import CentralDP
from ..expect import as_array, close, expect, in_short

SAME_NOISE = "two calls add the same noise, which would cancel in their difference; draw new noise every time"


def true_share(answer: Callable) -> str | None:
    """`true_share(yes_share)`, from nobody to all."""
    return (expect(answer, (0.25,), 0, "if nobody cheated, a quarter still say yes, so it should be")
            or expect(answer, (0.75,), 1, "if all cheated, three quarters say yes, so it should be")
            or expect(answer, (0.45,), 0.4, "the true proportion is"))


def clip_row(answer: Callable) -> str | None:
    """`clip_row(update, max_norm)`, also for updates within the bound, or 0."""
    for numbers, longest, right in (([3, 4], 1, [0.6, 0.8]), ([3, 4], 10, [3, 4]), ([0, -6, 8], 5, [0, -3, 4]),
                                    ([0, 0], 1, [0, 0])):
        if wrong := expect(answer, (np.array(numbers, dtype=float), longest), right):
            return wrong
    return None


def my_gaussian(answer: Callable) -> str | None:
    """`MyGaussian`: its clipping exactly, and its noise by distribution."""
    updates = torch.tensor([[3.0, 4.0], [0.3, -0.4], [0.0, 0.0], [-12.0, 5.0]])
    mechanism, given = answer(clip=2.0), updates.clone()
    found, right = mechanism.bound(given, PartState()), CentralDP(clip=2.0).bound(updates, PartState())
    if not close(found, right, atol=1e-5):
        return (f"with clip=2 it turns {in_short(updates)} into {in_short(found)}, not {in_short(right)}. Scale each "
                "client's update as a whole, and leave those within the bound unchanged")
    if not torch.equal(given, updates):
        return "`bound` modifies its input; return a new tensor"
    ledger, total = Ledger(Everyone(), 3.0, 1e-5), torch.full((40_000,), 5.0)
    first, second = (mechanism.noise(total.clone(), ledger, 1.0, torch.tensor(key), PartState())[0] for key in (0, 1))
    levels = torch.tensor([0.01, 0.16, 0.5, 0.84, 0.99])
    # 40,000 draws estimate the outer quantiles with a standard error of 0.11.
    if not close(first.float().quantile(levels), torch.distributions.Normal(5, 6).icdf(levels), atol=0.7):
        return (f"with clip=2, noise_multiplier=3 and a sum of 5 in every coordinate, your result has mean "
                f"{first.mean():.1f} and standard deviation {first.std():.1f}; it should be Gaussian with mean 5 and "
                "standard deviation 6")
    if torch.equal(first, second):
        return SAME_NOISE
    return None


def dp_aggregate(answer: Callable) -> str | None:
    """`dp_aggregate(updates, clip, noise_multiplier, expected)` against the built-in Gaussian mechanism."""
    updates = torch.tensor([[3.0, 4.0], [0.3, -0.4], [0.0, 0.0], [-12.0, 5.0]])
    for expected, advice in ((4, "Clip each client's update separately, and leave those within the bound unchanged"),
                             (10, "Divide by the expected cohort size, not by the number of updates")):
        found = as_array(answer(updates.clone(), 2.0, 1e-9, expected))   # torch.distributions refuses a scale of 0
        if not close(found, right := _dp_aggregate(updates, 2.0, 0.0, expected), atol=1e-5):
            return (f"for {in_short(updates)} with clip=2, no noise and expected={expected} it returns "
                    f"{in_short(found)}, but the built-in result is {in_short(right)}. {advice}")
    for cohort in (9, 0):   # Poisson sampling can select nobody, and that round needs noise too
        zeros = torch.zeros(cohort, 40_000)
        first, second = (torch.from_numpy(as_array(answer(zeros.clone(), 0.5, 3.0, 10))) for _ in range(2))
        right = _dp_aggregate(zeros, 0.5, 3.0, 10)
        # 40,000 draws estimate the standard deviation to 0.4% and the 99th percentile to 0.8%.
        if not all(abs(float(size(first.float()) / size(right)) - 1) < 0.1
                   for size in (torch.std, lambda noise: noise.quantile(0.99))):
            return (f"with {cohort} updates, clip=0.5, noise_multiplier=3 and expected=10, your noise has mean "
                    f"{first.mean():.2f} and standard deviation {first.std():.2f}; the built-in noise is Gaussian with "
                    f"mean 0 and standard deviation {right.std():.2f}. Add it once, to every coordinate of the sum")
        if torch.equal(first, second):
            return SAME_NOISE
    return None


def _dp_aggregate(updates: torch.Tensor, clip: float, noise_multiplier: float, expected: float) -> torch.Tensor:
    mechanism = CentralDP(clip=clip, noise_multiplier=noise_multiplier)
    mean, weights = Mean(weights="uniform", denominator="expected"), torch.ones(len(updates))
    total = mean.fold(None, mechanism.bound(updates, PartState()), weights)
    total, _ = mechanism.noise(total, Ledger(Everyone(), noise_multiplier, 1e-5), 1.0, torch.tensor(0), PartState())
    return mean.finish(total, weights, expected)
