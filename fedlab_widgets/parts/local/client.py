"""A client as the user's code sees it, and the checks on what that code leaves behind."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from ...core import plain_path
from ...core.data.model_io import call
from ...core.errors import BadInput
from ...core.net_kinds import kinds_of
from ...core.types import Cohort, PartState
from ...core.user_code.client_state import Packet, decode
from ...core.user_code.module_copy import first_changed
from ...core.world import World
from .client_batches import ClientBatches

REPLY_FIELDS = ("id", "samples", "weight", "model")
UNPROTECTED = ("is not protected by privatise = {}, so epsilon would not hold; remove one of them, or declare the "
               "value in `summed`")


class MissingValue(BadInput, KeyError, AttributeError):
    """A value is read that was never stored or sent."""

    __str__ = BaseException.__str__   # KeyError would put the message in quotes


class Values(dict):
    """A dict that says what it holds when a key is missing."""

    def __init__(self, title: str = "the dict", fix: str = "", values: Mapping[Any, Any] | None = None):
        super().__init__(values or {})
        self.title, self.fix = title, fix

    def __missing__(self, key: Any) -> Any:
        raise MissingValue(f"{self.title} has no {key!r}, only {', '.join(map(repr, self))}; {self.fix}" if self else
                           f"{self.title} is empty, so it has no {key!r}; {self.fix}")

    @classmethod
    def state(cls, owner: str, values: Mapping[Any, Any]) -> Values:
        return cls(f"{owner}.state", "give it a first value with .get or .setdefault", values)

    @classmethod
    def received(cls, packets: Mapping[str, Packet], device: torch.device) -> Values:
        return cls("client.received", "send it with server.send(name=value) in `before`, or as a keyword of "
                   "server.ask; `personal` receives nothing, so store it in client.state in `train`",
                   {name: packet.opened(device) for name, packet in packets.items()})


class Inbox(NamedTuple):
    """What a client finds when its code starts: the server's messages, and its state if this round has changed it."""

    packets: Mapping[str, Packet] = {}
    state: Tensor | None = None


@dataclass
class Client:
    """The third argument of a training function, and of a `Method`'s functions that run on a client.

    Attributes:
        id: The client's ID, from 0.
        round: The current round, from 1.
        state: A dict that stays with the client between rounds and is saved in checkpoints. It may hold tensors,
            arrays, numbers, strings, and lists or dicts of them, such as `optimizer.state_dict()`.
        device: The device of the model and of the batches.
        received: What the server has sent, by name. The client has its own copy.
        steps: In a `Method`'s `train`, the number of steps that `self.sgd` has taken on the model so far.
        total_lr: The sum of the learning rates of those steps, so `steps * lr`. With momentum it is larger, as in
            FedNova. Dividing the model's change by it gives the mean gradient.
    """

    id: int
    round: int
    state: dict[Any, Any]
    device: torch.device
    received: dict[str, Any] = field(default_factory=dict)
    _world: World = field(default=None, repr=False)   # type: ignore[assignment]  # users' tests make clients without it
    _refusal: str = field(default="", repr=False)     # why it cannot send
    _summed: Mapping[str, torch.Size] = field(default_factory=dict, repr=False)
    _sent: dict[str, Packet] = field(default_factory=dict, repr=False)
    steps: int = 0
    total_lr: float = 0.0

    @property
    def samples(self) -> int:
        """The number of its training samples."""
        return int(self._world.shards.train[self.id])

    @property
    def phase(self) -> int:
        """How often the data have changed so far: under `ClassIncremental`, the current task, counted from 0."""
        return self._world.phase or 0

    @property
    def head(self) -> frozenset[str]:
        """The names of the tensors of the model's last layer on the way to its prediction, in sorted order."""
        return self._world.of_kind(int(kinds_of(self._world.net, torch.tensor(self.id))))[0].head

    def predict(self, model: nn.Module, x: Any) -> Tensor:
        """Call a model in the run's precision, whatever the structure of its inputs and outputs.

        Args:
            model: A module that takes the task's inputs.
            x: The inputs of a batch from `loader.pairs()`.

        Returns:
            The prediction; for classification, the scores [B, classes].

        Example:
            `cross_entropy(client.predict(model, x), y)`
        """
        with self._world.autocast():
            outputs = call(model, x)
        return plain_path.scores(self._world, outputs).to(self._world.dtype)

    def loss(self, model: nn.Module, x: Any, y: Tensor, *, summed: bool = False) -> Tensor:
        """Compute the task's training loss.

        Args:
            model: A module that takes the task's inputs.
            x: The inputs of a batch from `loader.pairs()`.
            y: Its targets.
            summed: Sum the samples' losses. Unlike a mean, the sum is not divided by the batch's class weights.

        Returns:
            The loss, a scalar.

        Example:
            `self.sgd(model, loader, lambda x, y: client.loss(model, x, y) + penalty(model))`
        """
        if summed:
            return self._world.task.additive_loss(call(model, x), y, self._world.data)
        return plain_path.objective(self._world, model, x, y)[0]

    def send(self, /, **values: Any) -> None:
        """Send copies of values to the server, which finds them in this client's reply. Their bytes are counted.

        Args:
            **values: Tensors, arrays, numbers, strings, or lists and dicts of them.

        Raises:
            BadInput: If a value cannot be sent, or the run has differential privacy, which would not cover it.

        Example:
            `client.send(steps=len(loader))`, and on the server `reply.steps`.
        """
        for name, value in values.items():
            if name in self._summed:
                value = torch.as_tensor(value)
                if value.shape != self._summed[name]:
                    raise BadInput(f"client.send got {name} of shape {list(value.shape)}, but `summed` declares "
                                   f"{list(self._summed[name])}; make them agree")
            elif self._refusal:
                raise BadInput(f"client.send({name}=...) {self._refusal}")
            if name in REPLY_FIELDS:
                raise BadInput(f"client.send({name}=...) would hide reply.{name}; choose another name")
            if name in self._sent:
                raise BadInput(f"client.send({name}=...) is called twice; send one list of the values")
            self._sent[name] = Packet.of(value, f"client.send: {name}")


def has_batches(method: Any, world: World, client: int) -> bool:
    """Whether a client has enough samples for a training step."""
    return ClientBatches.count_of(world, int(world.shards.train[client]), method.batch) > 0


def client_of(world: World, one: Cohort, mine: PartState, refusal: str) -> Client:
    """The client of a cohort of one, with its state and messages. `refusal` says why it cannot send, if it cannot."""
    i = int(one.ids)
    packets, state = (one.inputs or {}).get(i, Inbox())
    values = decode(mine.own["state"][0] if state is None else state, world.device)
    return Client(i, one.round, Values.state("client", values), world.device, Values.received(packets, world.device),
                  world, refusal)


def checked_weights(world: World, model: nn.Module, who: str) -> Tensor:
    """The flat weights [P] of a copy of the model. Raises BadInput if `who` changed what they cannot hold."""
    before, after = dict(world.net.named_parameters()), dict(model.named_parameters())
    for name in (*before, *(after.keys() - before.keys())):
        if name not in before or name not in after or before[name].shape != after[name].shape:
            raise BadInput(f"local = {who} added, removed or reshaped the parameter {name}; keep the "
                           "architecture, and store extra tensors in client.state")
    frozen = {name: weight for name, weight in before.items()
              if not weight.requires_grad and name not in world.layout.buffer_names}
    if name := first_changed(frozen, after):
        raise BadInput(f"local = {who} changed the frozen parameter {name}, which is not aggregated; "
                       "make it trainable in net, and freeze it inside the function where needed")
    return world.flattened(model)


def returned_metrics(returned: Any, like: Tensor, who: str) -> tuple[Tensor, dict[str, Tensor]]:
    """The loss [1] and all numbers that training returned. Those on a GPU stay there, so the host need not wait."""
    if returned is None:
        returned = {}
    metrics = {}
    for name, value in (returned if isinstance(returned, Mapping) else {"loss": returned}).items():
        value = getattr(value, "_loss", value)   # see `SealedLoss`
        try:
            if isinstance(value, Tensor) and value.device == like.device:
                metrics[str(name)] = value.detach().reshape(1).to(like, copy=True)
            else:
                metrics[str(name)] = like.new_full((1,), float(value))
        except (TypeError, ValueError, RuntimeError):
            shape = f" of shape {list(value.shape)}" if hasattr(value, "shape") else ""
            raise BadInput(f"local = {who} returned a {type(value).__name__}{shape} as {name!r}; train the "
                           "model in place, and return None, the loss or a dict of numbers") from None
    return metrics.get("loss", like.new_full((1,), math.nan)), metrics
