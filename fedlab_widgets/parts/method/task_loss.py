"""The task's loss, which `Method.sgd` minimises by default."""

from contextlib import AbstractContextManager
from contextvars import ContextVar
from functools import partial
from typing import Any

from torch import Tensor, nn

from ...core.context import set_to
from ...core.errors import BadInput
from ...core.plain_path import objective
from ...core.world import World
from ..local.optimiser import Loss

_WORLD: ContextVar[World | None] = ContextVar("world of the running hook", default=None)


def using_task(world: World) -> AbstractContextManager[None]:
    """Make a run's task the one whose loss is the default, while a hook runs."""
    return set_to(_WORLD, world)


def task_loss(model: Any) -> Loss:
    """Return `loss(x, y)` for a module. Raises BadInput for bare tensors, and outside a hook."""
    world = _WORLD.get()
    if not isinstance(model, nn.Module):
        raise BadInput(
            "self.sgd needs a loss to train tensors instead of a module; write "
            "self.sgd(parameters, loader, lambda x, y: client.loss(model, x, y))"
        )
    if world is None:
        raise BadInput("self.sgd knows the task's loss only while a run calls a hook; pass loss(x, y)")
    return partial(_batch_loss, world, model)


def _batch_loss(world: World, model: nn.Module, x: Any, y: Tensor) -> Tensor:
    return objective(world, model, x, y)[0]
