"""How often each client will be sampled, so that DP-SGD spends its budget on those rounds alone.

The cohorts follow from the seed and the clients' sizes, which are public. Knowing them in advance therefore costs no
privacy. Dropout cannot be foreseen, and only lowers what a client spends.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from torch import Tensor

from ...core.spec.part import parts_in
from ...core.user_code.user_objects import runs_user_code, user_defines

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment


def planned_rounds(e: Experiment, sizes: Tensor) -> Tensor | None:
    """The most rounds [N] of a privacy budget in which the clients of these sizes [N] train; None for all of them."""
    rounds = e.local.optimiser_in_force.rounds_of_budget(e.rounds)
    if rounds is None or not _follows_schedule(e):
        return None
    return e.schedule.times_sampled(e.seed, sizes, rounds)


def _follows_schedule(e: Experiment) -> bool:
    if e.task.at_sites:  # a site does not rely on the server to leave it out
        return False
    if e.distribute.pools or e.per_architecture or e.partition.changes_over_rounds:
        return False
    # A user's sampler may not be repeatable, and a user's stage may add clients.
    return not runs_user_code(e.schedule) and not any(user_defines(part, "stages") for part in parts_in(e))
