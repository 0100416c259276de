"""Local training written as an ordinary PyTorch function."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from typing import Any, Self

import torch
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.net_kinds import net_of
from ...core.spec.auto import auto_field
from ...core.spec.part import part
from ...core.types import Cohort, PartState, Stop, Tamper, TrainResult
from ...core.user_code import client_state
from ...core.user_code.signatures import accepts
from ...core.user_code.user_function import UserFunction
from ...core.world import World
from .base import Local
from .client import Client, Values, checked_weights, returned_metrics
from .client_batches import ClientBatches, ClientLoader
from .observed_steps import ObservedSteps
from .plain_loop import client_by_client

DEFAULT_BATCH = 32


@part
class TrainingFunction(UserFunction, Local):
    """Train each client with your own function: pass `train(model, loader, client)` as `local`.

    The function trains `model`, a copy of the global model in train mode, in place. It may return the loss or a dict of
    metrics, which the history shows as `train_<name>`. train: start [C, P] -> end [C, P].
    Raises BadInput if the function changes the architecture or a frozen parameter. Source: the user.
    """

    from_setting = ("batch",)
    label = "Your training function"
    when = "to use any optimiser, loss or training loop"
    needs_plain = True
    positional = 3
    model_config = UserFunction.model_config   # pydantic would take that of the last base class

    batch: int | None = auto_field(None, ge=1, le=1_000_000,
                                   description="batch size; when empty, that of the task's DataLoaders, or 32")

    @classmethod
    def of(cls, function: Callable[..., Any], batch: int | None = None, **keywords: Any) -> Self:
        """Wrap a training function.

        Args:
            function: `train(model, loader, client)`.
            batch: The loader's batch size.
            **keywords: Values for the function's keyword arguments.

        Returns:
            A part for the slot `local`.

        >>> def train(model, loader, client): ...
        >>> TrainingFunction.of(train, batch=64).title
        'train'
        """
        if isinstance(function, (type, nn.Module)) or not accepts(function, cls.positional):
            raise BadInput("a training function takes three arguments; write def train(model, loader, client)")
        return cls.holding(function, batch=batch, **keywords)

    def batch_size(self, world: World) -> int:
        return self.batch or world.task.batching.size or DEFAULT_BATCH

    def batch_of(self, world: World) -> int:
        return self.batch_size(world)

    def init(self, world: World) -> PartState:
        return PartState({"state": client_state.BytesTable(world.clients)})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        """One epoch: the estimate that forecasts and simulated time use."""
        return -(-sizes // (self.batch or DEFAULT_BATCH))

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: PartState, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> TrainResult:
        if len(cohort) > 1:
            return client_by_client(self.train, world, start, cohort, mine, keys, tamper, stop)
        state = Values.state("client", client_state.decode(mine.own["state"][0], world.device))
        client = Client(int(cohort.ids[0]), cohort.round, state, world.device, _world=world,
                        _refusal="needs code on the server to receive it; write an fl.Method with `train` and `after`")
        loader = ClientLoader(ClientBatches(world, client.id, keys[0], self.batch_size(world), tamper, stop))
        model = world.module(start[0], train=True, share_frozen=False)
        own = net_of(model, client.id)
        with torch.enable_grad(), ObservedSteps(()):   # at which a lab gives way to a cell
            returned = self.call(own, loader, client) if len(loader) else None
        end = checked_weights(world, model, self.title)
        loss, metrics = returned_metrics(None if returned is own else returned, start, self.title)
        return TrainResult(end[None], loss, own={"state": client_state.encode(client.state)[None]}, metrics=metrics)

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, str]]:
        yield "returned values", f"any loss or other numbers that {self.title} returns"

    def phrase(self) -> str:
        return f"the custom training function {self.described}"
