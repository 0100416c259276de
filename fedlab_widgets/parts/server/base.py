"""What a server step must do."""

from __future__ import annotations

from abc import abstractmethod
from typing import ClassVar

from torch import Tensor

from ...core.stages import RoundPart
from ...core.types import VALUES, Kind, PartState, RunState
from ...core.world import World


class Server(RoundPart):
    """Base class of server optimisers, which apply the aggregated update to the global model."""

    slot = "server"
    lead = "updated the global model with "
    takes: ClassVar[frozenset[Kind]] = VALUES

    @property
    def _gain(self) -> float:
        """How many times an update, and so its noise, enters the model in the long run; 1 if that is unknown."""
        return 1.0

    def init(self, world: World) -> PartState:
        """Create the optimiser's initial state, such as a momentum buffer [D] in `shared`."""
        return PartState()

    @abstractmethod
    def step(self, world: World, state: RunState, value: dict[str, Tensor],
             memory: PartState) -> tuple[Tensor, PartState]:
        """Compute the new global model.

        Args:
            world: The run's data, model and random streams.
            state: The run's state. `state.model` is the current global model, shape [P].
            value: The aggregated blocks by name. `value["update"]` has shape [D], for the transmitted parameters;
                `world.sent.put` expands it to [P].
            memory: The optimiser's state.

        Returns:
            The new model, shape [P], and the new optimiser state. The arguments must not be modified in place.
        """
