"""Where clients train: in a simulation, in one with several architectures, or at real sites."""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING

from ...core.types import Stop, never
from .architectures import MixedSimulation
from .base import Backend, PlanGuard
from .simulation import Simulation
from .sites import RealSites

if TYPE_CHECKING:
    from ..execution.executors import Executor
    from ..plan import Plan


def backend_for(plan: Plan, executor: Executor, stop: Stop = never, guard: PlanGuard = nullcontext) -> Backend:
    """Choose the backend of a plan and an executor. The arguments are those of `Backend`."""
    if executor.remote:
        return RealSites(plan, executor, stop, guard)
    if plan.architectures:
        return MixedSimulation(plan, executor, stop, guard)
    return Simulation(plan, executor, stop, guard)
