"""The world and the state of a run that an earlier revision trained, as far as reading its checkpoint needs them."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import torch

from ..core.types import PartState, RunState
from ..core.world import World
from ..engine.build_world import world_of
from .revisions import Change

if TYPE_CHECKING:
    from ..experiments.experiment import Experiment


def earlier_world(e: Experiment, revision: int, warm: bool) -> World:
    """The run's world, on the CPU."""
    world = world_of(e, torch.device("cpu"), warm, public_first=not Change.SHARED_SAMPLES.applies_to(revision))
    return replace(world, trains_all_statistics=not Change.FROZEN_BACKBONES.applies_to(revision))


def earlier_blank(blank: RunState, revision: int) -> RunState:
    """The state before the first round, without what the run's checkpoints lack."""
    if Change.PERSONAL_OPTIMISER_STATE.applies_to(revision) or "personalise" not in blank.memory:
        return blank
    state = blank.memory["personalise"]
    own = {name: table for name, table in state.own.items() if not name.startswith("optimiser.")}
    return replace(blank, memory=blank.memory | {"personalise": PartState(own, state.shared)})
