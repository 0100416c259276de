"""Local training written as an ordinary PyTorch function."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Self

import torch
from pydantic import Field
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.types import Block, Cohort, Memory, Space, Stop, Tamper, Trained
from ...core.user_code import client_state
from ...core.user_code.module_copy import first_changed
from ...core.user_code.signatures import accepts
from ...core.user_code.user_objects import UserObject
from ...core.world import World
from .base import Local
from .client_batches import ClientBatches, ClientLoader
from .plain_loop import client_by_client

DEFAULT_BATCH = 32


@dataclass
class Client:
    """The third argument of a training function.

    Attributes:
        id: The client's ID, from 0.
        round: The current round, from 1.
        state: A dict that stays with the client between rounds and is saved in checkpoints. It may hold tensors,
            arrays, numbers, strings, and lists or dicts of them, such as `optimizer.state_dict()`.
        device: The device of the model and of the batches.
    """

    id: int
    round: int
    state: dict[Any, Any]
    device: torch.device


@part
class TrainingFunction(UserObject, Local):
    """Train each client with your own function: pass `train(model, loader, client)` as `local`.

    The function trains `model`, a copy of the global model in train mode, in place. It may return the loss or a dict of
    metrics, which the history shows as `train_<name>`. train: start [C, P] -> end [C, P].
    Raises BadInput if the function changes the architecture or a frozen parameter. Source: the user.
    """

    label = "Your training function"
    when = "to use any optimiser, loss or training loop"
    needs_plain = True

    batch: int | None = Field(None, ge=1, le=1_000_000,
                              description="batch size; when empty, that of the task's DataLoaders, or 32")

    @classmethod
    def of(cls, function: Callable[..., Any], batch: int | None = None) -> Self:
        """Wrap a training function.

        Args:
            function: `train(model, loader, client)`.
            batch: The loader's batch size.

        Returns:
            A part for the slot `local`.

        >>> def train(model, loader, client): ...
        >>> TrainingFunction.of(train, batch=64).title
        'train'
        """
        if isinstance(function, (type, nn.Module)) or not accepts(function, 3):
            raise BadInput("a training function takes three arguments; write def train(model, loader, client)")
        return cls.holding(function, batch=batch)

    def batch_size(self, world: World) -> int:
        return self.batch or world.task.batching.size or DEFAULT_BATCH

    def batch_of(self, world: World) -> int:
        return self.batch_size(world)

    def gives(self, world: World) -> Space:
        return Space((Block("update", world.sent.width, shapes=world.layout.shapes_in(world.sent)),))

    def init(self, world: World) -> Memory:
        return Memory({"state": client_state.BytesTable(world.clients)})

    def steps_of(self, sizes: Tensor, largest: int) -> Tensor:
        """One epoch: the estimate that forecasts and simulated time use."""
        return -(-sizes // (self.batch or DEFAULT_BATCH))

    def train(self, world: World, start: Tensor, cohort: Cohort, mine: Memory, keys: Tensor, tamper: Tamper | None,
              stop: Stop) -> Trained:
        if len(cohort) > 1:
            return client_by_client(self.train, world, start, cohort, mine, keys, tamper, stop)
        client = Client(int(cohort.ids[0]), cohort.round, client_state.decode(mine.own["state"][0], world.device),
                        world.device)
        loader = ClientLoader(ClientBatches(world, client.id, keys[0], self.batch_size(world), tamper, stop))
        model = world.module(start[0], train=True, share_frozen=False)
        with torch.enable_grad():
            returned = self.value(model, loader, client) if len(loader) else None
        self._check_model(world, model)
        metrics = self._metrics(None if returned is model else returned, start)
        return Trained(world.flattened(model)[None], metrics.get("loss", start.new_full((1,), math.nan)),
                       own={"state": client_state.encode(client.state)[None]}, metrics=metrics)

    def _check_model(self, world: World, model: nn.Module) -> None:
        before, after = dict(world.net.named_parameters()), dict(model.named_parameters())
        for name in (*before, *(after.keys() - before.keys())):
            if name not in before or name not in after or before[name].shape != after[name].shape:
                raise BadInput(f"local = {self.title} added, removed or reshaped the parameter {name}; keep the "
                               "architecture, and store extra tensors in client.state")
        frozen = {name: weight for name, weight in before.items()
                  if not weight.requires_grad and name not in world.layout.buffer_names}
        if name := first_changed(frozen, after):
            raise BadInput(f"local = {self.title} changed the frozen parameter {name}, which is not aggregated; "
                           "make it trainable in net, and freeze it inside the function where needed")

    def _metrics(self, returned: Any, like: Tensor) -> dict[str, Tensor]:
        """The returned numbers as tensors [1]. Those on a GPU stay there, so that the host need not wait."""
        named = {} if returned is None else returned if isinstance(returned, Mapping) else {"loss": returned}
        metrics = {}
        for name, value in named.items():
            try:
                if isinstance(value, Tensor) and value.device == like.device:
                    metrics[str(name)] = value.detach().reshape(1).to(like, copy=True)
                else:
                    metrics[str(name)] = like.new_full((1,), float(value))
            except (TypeError, ValueError, RuntimeError):
                shape = f" of shape {list(value.shape)}" if hasattr(value, "shape") else ""
                raise BadInput(f"local = {self.title} returned a {type(value).__name__}{shape} as {name!r}; train the "
                               "model in place, and return None, the loss or a dict of numbers") from None
        return metrics

    def disclosures(self, sent: Collection[str]) -> Iterator[tuple[str, str]]:
        yield "returned values", f"any loss or other numbers that {self.title} returns"

    def phrase(self) -> str:
        return f"the custom training function {self.title}"
