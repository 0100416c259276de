"""Taking a narrower model out of a run whose clients trained sub-models."""

from __future__ import annotations

from collections.abc import Sequence
from numbers import Real
from typing import Any

from torch import nn

from ...core.errors import BadInput
from ...core.world import World
from ...engine.build_world import cpu_world
from ...runs.store.stored_run import StoredRun
from ...runs.store.trained_model import with_target_units
from .base import PartialTraining
from .supernet import Supernet, Width


def submodel(run: StoredRun, width: float | Sequence[float], best: bool, objects: dict[str, Any]) -> nn.Module:
    """See `Run.submodel`."""
    local, model = partial_training(run), run._model_as_trained(best=best, **objects)
    world = cpu_world(run.experiment)
    model = local.submodel(world, world.layout.flatten(model, world.dtype, world.device), checked_width(world, width))
    return with_target_units(model, run.experiment, run.events)


def partial_training(run: StoredRun) -> PartialTraining:
    """The run's local training. Raises BadInput unless it trains sub-models."""
    local = run.experiment.local
    if not isinstance(local, PartialTraining):
        raise BadInput(f"this run has local = {local._title}, which trains no sub-models; use run.model(), or train "
                       "with the recipe 'fjord' or 'heterofl'")
    return local


def checked_width(world: World, width: Any) -> Width:
    """A user's width, or width of each layer, as floats. Raises BadInput unless the model runs at it."""
    supernet, per_layer = Supernet.of(world), isinstance(width, tuple | list)
    each = width if per_layer else [width]
    if any(isinstance(one, bool) or not isinstance(one, Real) or not 0 < float(one) <= 1 for one in each):
        raise BadInput(f"width = {width!r:.60} is not allowed: expected a fraction above 0 and at most 1, such as 0.5, "
                       "or a tuple with one for each hidden layer")
    if width != 1 and not supernet.layers:
        raise BadInput(f"width = {width}: the model of this run has no layer that can be narrowed; use run.model()")
    if per_layer and len(width) != len(supernet.layers):
        raise BadInput(f"width = {width} has the wrong length; give one fraction for each of the layers "
                       f"{[units.layer for units in supernet.layers]}")
    width = tuple(map(float, width)) if per_layer else float(width)
    if error := supernet.error_at(world, width):
        raise BadInput(f"width = {width}: the model fails at this width ({error}); choose one that the run trained")
    return width
