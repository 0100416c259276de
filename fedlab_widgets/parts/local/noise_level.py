"""A warning that a privacy budget is too small for a table. It uses only public values."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ...core.spec.problem import Problem
from .private_weights import private_class_weights

if TYPE_CHECKING:
    from ...engine.plan import Plan
    from .private_sgd import PrivateSGD

# Standard deviations of the noise that a run adds to each weight, whose initial size is usually about 0.1.
HARMFUL = 0.5
TOLERABLE = 0.2


def accumulated_noise(private: PrivateSGD, plan: Plan) -> float:
    """The standard deviation of all the noise in a weight of the global model, under SGD and FedAvg."""
    world = plan.world
    account = private.account_in(world)
    sizes, clients = world.protected_counts[world.protected_counts > 0].unique(return_counts=True)
    total, variance = int(sizes @ clients), 0.0
    for size, count in zip(sizes.tolist(), clients.tolist(), strict=True):
        in_step = account.multipliers[size] / min(private.expected_batch, size)
        variance += count * (size / total * in_step) ** 2 * account.workloads[size].steps
    squared_rates = sum(private.rate(round, world.rounds) ** 2 for round in range(1, world.rounds + 1))
    classes = private_class_weights(world)
    sensitivity = private.clip * (float(classes.per_sample.max()) if classes else 1.0)
    return sensitivity * math.sqrt(variance * squared_rates / plan.participation.rate) / (1 - private.momentum)


def excessive_noise(private: PrivateSGD, plan: Plan) -> Iterator[Problem]:
    """The warning, with the learning rate that avoids it. Adam's steps do not grow with the noise."""
    if private.rule == "sgd" and (noise := accumulated_noise(private, plan)) > HARMFUL:
        yield Problem(
            f"local.epsilon = {private.epsilon:g} adds noise of about {noise:.2g} to each weight over the run, which "
            "usually makes predictions erratic",
            f"lower local.lr to {private.lr * TOLERABLE / noise:.1g}, or use a larger epsilon",
        )
