"""What passes between a `Method`'s server and its clients, and the count of its bytes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

import torch
from torch import Tensor, nn

from ...core.errors import BadInput
from ...core.messages import Direction, Message, itemised
from ...core.net_kinds import net_of
from ...core.round_state import Round
from ...core.user_code.client_state import Packet
from ...core.user_code.user_errors import located
from ...core.world import World
from ..local.client import Client, MissingValue, Values

if TYPE_CHECKING:
    from .server import MethodServer

KINDS = {"up": "client message", "down": "server message"}


class Outcome(NamedTuple):
    """What a client's `train` leaves for the server's stages, besides the update."""

    packets: Mapping[str, Packet]
    ignored: set[str]    # the settings that it has not used
    trained: bool        # whether it changed the model in spite of that
    replaced: set[str]   # the settings for which it has used other values


class ClientReply:
    """What the server has received from one client. Each value that it sent is an attribute: `reply.name`.

    Attributes:
        id: The client's ID.
        samples: The number of its training samples.
        weight: Its aggregation weight; the weights of a round sum to 1. It is read-only.
    """

    def __init__(self, world: Any = None, id: int = 0, packets: Mapping[str, Packet] = {}, weight: float = 1.0,
                 weights: Callable[[], Tensor] | None = None, *, server: MethodServer | None = None):
        if not isinstance(world, World):   # a hook passes its server, first or by name
            world = (server or world)._world
        self.id, self.samples, self._weight = id, int(world.shards.train[id]), weight
        self._world, self._weights = world, weights
        self._sent = Values(f"the reply of client {id}", "send it with client.send(name=value)",
                            {name: packet.opened(self._world.device, copy=False) for name, packet in packets.items()})

    @property
    def weight(self) -> float:
        return self._weight

    @weight.setter
    def weight(self, value: float) -> None:
        raise BadInput(f"reply.weight = {value!r:.40} would not change the model; to weight the clients yourself, "
                       "define aggregate in your method")

    @cached_property
    def model(self) -> nn.Module:
        """Its trained model as the server received it, after any attack, clipping, noise and compression."""
        if self._weights is None:
            raise BadInput("reply.model is not available under secure aggregation, where the server sees only the sum, "
                           "or in a connection; use server.model")
        return net_of(self._world.module(self._weights()), self.id)

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):
            raise MissingValue(name)
        return self._sent[name]


class Connection(Iterator[ClientReply]):
    """A conversation with one client. Iterating lets the client run until its next `yield`, and gives its reply."""

    def __init__(self, server: MethodServer, client: Client, steps: Iterator[Any]):
        self._server, self._client, self._steps = server, client, steps

    def __next__(self) -> ClientReply:
        server, client = self._server, self._client
        try:
            with located(client.round, torch.tensor([client.id])):
                yielded = next(self._steps)
                if yielded is not None:
                    raise BadInput(f"a connected client yields a {type(yielded).__name__}; call "
                                   "client.send(name=value), and then yield nothing")
        finally:
            sent, client._sent = client._sent, {}
            record(server._round, "up", [sent], [client.id])
        return ClientReply(server._world, client.id, sent)

    def send(self, /, **values: Any) -> None:
        """Send values that the client finds in `client.received` when it continues."""
        packets = packed(values)
        record(self._server._round, "down", [packets], [self._client.id])
        self._client.received.update(Values.received(packets, self._client.device))


class HiddenReplies(Sequence[ClientReply]):
    """The replies under central DP, where only the noised aggregate may influence the model."""

    def __init__(self, round: Round):
        self._round = round

    def __len__(self, *_: Any) -> Any:
        refuse_central_dp(self._round, "replies")

    __getitem__ = __len__


def record(round: Round, direction: Direction, messages: Sequence[Mapping[str, Packet]], ids: Sequence[int]) -> None:
    """Log the bytes of one message from, or to, each of the clients `ids`, which may lack unknown dropouts."""
    round.answered |= direction == "up" and any(messages)
    for name in dict.fromkeys(name for packets in messages for name in packets):
        kind = f"{KINDS[direction]}: {name}"
        round.transfers.declare(Message(kind, direction))
        sizes = [packets[name].size if name in packets else 0 for packets in messages]
        round.transfers.record(kind, itemised(ids, sizes) if len(ids) == len(sizes) else sum(sizes))


def packed(values: Mapping[str, Any]) -> dict[str, Packet]:
    return {name: Packet.of(value, f"the server's message {name}") for name, value in values.items()}


def refuse_central_dp(round: Round, what: str) -> None:
    privatise = round.plan.experiment.privatise
    if privatise is not None and privatise.central:
        raise BadInput(f"{what} cannot be used with privatise = {privatise._title}: its epsilon holds only "
                       "if the model depends on nothing but the noised aggregate; use server.model and server.sums, "
                       "or local DP")
