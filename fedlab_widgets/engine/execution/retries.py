"""When a failed step is tried again in plain PyTorch on a GPU, and when it must not be tried again."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.errors import BadInput
from ...core.machine import short_of_memory
from ...core.types import Interrupted
from ...core.user_code.user_errors import user_traceback
from .determinism import NotDeterministic, determinism
from .executors import PlaceLost

if TYPE_CHECKING:
    from ..driver import Driver
    from ..plan import Plan


class Abandoned(Interrupted):
    """A round was cancelled after it had written per-client state: only the last checkpoint is valid."""


@contextmanager
def irreversible() -> Iterator[None]:
    """Mark the steps from the first write of per-client state on. A round that fails in them is not tried again."""
    try:
        yield
    except Interrupted:
        raise Abandoned from None
    except Exception as error:
        vars(error)["after_commit"] = True
        raise


def with_plain_fallback[T](driver: Driver, number: int, work: Callable[[], T]) -> T:
    """Run `work`. If an optimised path fails on a GPU in the driver's first round, use plain PyTorch from then on.

    Args:
        driver: The run's driver, whose plan and executor are replaced.
        number: The round that `work` belongs to.
        work: The step. It reads the plan and the executor from `driver`.

    Returns:
        The result of `work`.
    """
    try:
        with determinism(driver.plan):
            return work()
    except Exception as error:
        if number != driver.first_round or not _plain_may_succeed(driver.plan, error):
            raise
        reason = _fallback_reason(driver.plan, error)
    driver.fallback_reason = reason
    driver.plan = replace(driver.plan, world=driver.plan.world.as_plain(reason))
    driver.executor = driver.executor.settled(driver.plan.world)
    with determinism(driver.plan):
        return work()


def _plain_may_succeed(plan: Plan, error: Exception) -> bool:
    if plan.world.device.type == "cpu" or plan.world.unoptimised or "after_commit" in vars(error):
        return False
    if isinstance(error, (BadInput, Interrupted, FloatingPointError, OSError, PlaceLost)) or short_of_memory(error):
        return isinstance(error, NotDeterministic)
    # A kernel that fails inside a user's model raises a RuntimeError.
    return isinstance(error, RuntimeError) or not user_traceback(error)


def _fallback_reason(plan: Plan, error: Exception) -> str:
    lines = str(error.__cause__ or error).strip().split("\n")
    message = lines[-1] if "TorchScript" in lines[0] else lines[0]
    return f"the optimised path failed on {plan.world.device} ({type(error).__name__}: {message:.200})"
