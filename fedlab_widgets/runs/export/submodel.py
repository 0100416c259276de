"""Taking a narrower model out of a run whose clients trained sub-models."""

from __future__ import annotations

from numbers import Real
from typing import TYPE_CHECKING, Any

from torch import nn

from ...core.errors import BadInput
from ...engine.build_world import cpu_world
from ...parts.capacity.base import PartialTraining
from ...parts.capacity.supernet import Supernet

if TYPE_CHECKING:
    from ..run import Run


def submodel(run: Run, width: float, best: bool, objects: dict[str, Any]) -> nn.Module:
    """See `Run.submodel`."""
    local = run.experiment.local
    if not isinstance(local, PartialTraining):
        raise BadInput(f"this run has local = {local.name}, which trains no sub-models; use run.model(), or train with "
                       "the recipe 'fjord' or 'heterofl'")
    if isinstance(width, bool) or not isinstance(width, Real) or not 0 < float(width) <= 1:
        raise BadInput(f"width = {width!r:.60} is not allowed: expected a fraction above 0 and at most 1, such as "
                       f"{local.levels[0]:g}")
    model = run.model(best=best, **objects)
    world = cpu_world(run.experiment)
    if float(width) < 1 and not Supernet.of(world).narrows:
        raise BadInput(f"width = {width}: the model of this run has no layer that can be narrowed; use run.model()")
    if error := Supernet.of(world).error_at(world, float(width)):
        raise BadInput(f"width = {width}: the model fails at this width ({error}); choose another, such as "
                       f"{local.levels[0]:g}")
    return local.submodel(world, world.layout.flatten(model, world.dtype, world.device), float(width))
