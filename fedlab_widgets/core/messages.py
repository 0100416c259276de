"""What is transmitted in a run: the messages that parts declare, and the log of their sizes in one round.

Byte totals, forecasts, network time and the privacy report are all read from these two.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Literal

import numpy as np
import torch
from torch import Tensor

from .errors import BadInput

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .types import Cohort, RunState

Direction = Literal["up", "down"]
Integers = Tensor | np.ndarray | Sequence[int]

# The standard messages, which the engine records unless a stage has done so.
MODEL, SHARED_STATE, CODEC_STATE, CLIENT_MODEL = "model", "shared state", "codec state", "client model"
UPDATE, SELECTION, BUFFERS, GLOBAL_BUFFERS = "update", "client selection", "buffers", "global buffers"


class Protection(StrEnum):
    """How the content of a message is protected."""

    SECURE_AGGREGATION = "secure aggregation"   # the receiver learns only the sum over clients
    CENTRAL_DP = "central DP"                   # clipped, and the sum is noised before it is used
    LOCAL_DP = "local DP"                       # noised before it leaves the client
    PRIVATE_TRAINING = "private training"       # computed by a local training with its own guarantee, such as DP-SGD
    SEPARATE_DP = "separate DP"                 # noised under an epsilon that is not part of the run's


@dataclass(frozen=True)
class RunInfo:
    """What a traffic forecast may use: the plan, the initial state and the expected number of clients in a round."""

    plan: Plan
    state: RunState
    invited: float        # clients that download the model
    participants: float   # clients that report
    update_bytes: float   # of one encoded update


@dataclass(frozen=True)
class Message:
    """The declaration of one kind of message. A part yields these from `messages`.

    Declaring a standard kind ("model", "update", "shared state", ...) refines it: the given fields replace its own.

    Args:
        kind: A short name, unique in the run. It labels the bytes in events and plots.
        direction: "up" is counted at the sending client, "down" at the receiving client.
        content: What the message holds, in words, for the privacy report.
        expected: The forecast: a function from a `RunInfo` to the bytes per round, summed over clients.
        exact: Whether that forecast is exact for a fixed number of clients. By default it is, if there is one.
        protection: What protects the content.
        peer: Whether it goes from client to client.
        public: Whether the content is independent of the clients' data. Other uploads must be protected in a run with
            differential privacy.
        overlap: For the update in synchronous rounds: the fraction of the next round's local training that clients do
            before they need the server's reply. A simulated network lets the transfers run during it.

    >>> Message("loss", "up", "the client's mean loss", expected=lambda run: 4 * run.participants).kind
    'loss'
    """

    kind: str
    direction: Direction = "up"
    content: str = ""
    expected: Callable[[RunInfo], float] | None = None
    exact: bool | Callable[[RunInfo], bool] | None = None
    protection: frozenset[Protection] = frozenset()
    peer: bool = False
    public: bool = False
    declared_by: str = ""   # such as "fairness = QFFL"; filled in when the messages are collected
    overlap: float = 0.0

    def __post_init__(self) -> None:
        if self.direction not in ("up", "down"):
            raise BadInput(f"Message({self.kind!r}): direction = {self.direction!r} must be 'up' or 'down'")
        if not 0 <= self.overlap <= 1:
            raise BadInput(f"Message({self.kind!r}): overlap = {self.overlap!r} must be a fraction from 0 to 1")
        object.__setattr__(self, "protection", frozenset(map(Protection, self.protection)))

    def refined(self, other: Message) -> Message:
        """This message with the fields that `other` sets. Protections add up, and the direction stays."""
        given = {f.name: getattr(other, f.name) for f in fields(self) if getattr(other, f.name) != f.default}
        given |= {"protection": self.protection | other.protection, "direction": self.direction}
        return replace(self, **given)


class Itemised(int):
    """A total of bytes that also says whose they are. Arithmetic on it gives a plain total."""

    ids: np.ndarray
    sizes: np.ndarray


def itemised(ids: Integers, sizes: Integers | int) -> int:
    """The bytes of clients `ids`, from one size for each or one for all. They need not take part in the round."""
    who, each = (np.array(x.cpu().numpy() if isinstance(x, Tensor) else x, np.int64) for x in (ids, sizes))
    if each.shape not in ((), who.shape):
        raise BadInput(f"sizes has {each.size} values for {who.size} clients; give one for each, or one number")
    each = each if each.ndim else np.full(len(who), each)
    total = Itemised(each.sum())
    total.ids, total.sizes = who, each
    return total


def for_sampled(cohort: Cohort, size: int, extra: Tensor | int = 0) -> int:
    """`size` bytes for each sampled client, dropouts included, and `extra` [C] for each participant."""
    if len(cohort.sampled) != cohort.invited or size % 1:   # the dropouts are unknown, or the size is a mean
        return cohort.invited * size + itemised(cohort.ids, extra)
    if not isinstance(extra, Tensor) and not extra:
        return size and itemised(cohort.sampled, size)
    more = torch.as_tensor(extra).cpu().long().expand(len(cohort))
    return itemised(torch.cat([cohort.sampled, cohort.ids]), torch.cat([torch.full_like(cohort.sampled, size), more]))


class TransferLog:
    """The bytes of one round by kind of message: each entry is a total, or a tensor [C] with one size per participant.

    >>> log = TransferLog({"loss": Message("loss"), "model": Message("model", "down")})
    >>> log.record("loss", torch.tensor([4, 4])), log.record("model", 100)
    (None, None)
    >>> log.by_kind()
    {'up': {'loss': 8}, 'down': {'model': 100}}
    """

    def __init__(self, messages: Mapping[str, Message]):
        self.messages = messages
        self.entries: dict[str, list[int | Tensor]] = {}
        self.copies: dict[str, Tensor] = {}   # [C], of messages that each client sends to several peers
        self.links: list[Tensor] = []         # [3, E]: sender, receiver and bytes

    def declared(self, kind: str) -> Message:
        """The declaration of a kind. Raises BadInput if there is none, since no privacy check has then seen it."""
        if kind not in self.messages:
            raise BadInput(f"the message {kind!r} is not declared; yield fl.Message({kind!r}, ...) from the part's "
                           f"messages(). Declared are: {', '.join(self.messages)}")
        return self.messages[kind]

    def declare(self, message: Message) -> None:
        """Add a kind that is known only once it is sent. Its sender must have checked it against the run's privacy."""
        self.messages = {**self.messages, message.kind: message}

    def record(self, kind: str, size: int | Tensor, clients: Tensor | None = None) -> None:
        """Add a transfer. With the IDs of its `clients`, `size` is that of each."""
        self.declared(kind)
        if clients is not None:
            size = itemised(clients, size)
        elif not isinstance(size, Itemised):
            size = size.cpu() if isinstance(size, Tensor) else int(size)
        self.entries.setdefault(kind, []).append(size)

    def link(self, senders: Tensor | int, receivers: Tensor | int, sizes: Tensor | int) -> None:
        """Say between which peers recorded bytes went. The totals do not change."""
        self.links.append(torch.stack(torch.broadcast_tensors(*map(torch.as_tensor, (senders, receivers, sizes)))))

    def record_default(self, kind: str, size: int | Tensor) -> None:
        """Add a transfer, unless this kind was recorded already."""
        if kind not in self.entries:
            self.record(kind, size)

    def replace(self, kind: str, size: int | Tensor, clients: Tensor | None = None) -> None:
        """Correct what was recorded of a kind."""
        self.entries.pop(kind, None)
        self.record(kind, size, clients)

    def per_client(self, kind: str, clients: int) -> Tensor:
        """The size [C] of one copy of each participant's message. Totals are spread evenly."""
        sizes = (size if isinstance(size, Tensor) else size // max(clients, 1) for size in self.entries.get(kind, ()))
        return torch.zeros(clients, dtype=torch.int64) + sum(sizes)

    def sizes(self, direction: Direction) -> list[tuple[str, int | Tensor]]:
        """All transfers in one direction, with copies to peers counted."""
        return [(kind, size * self.copies[kind] if kind in self.copies and isinstance(size, Tensor) else size)
                for kind, sizes in self.entries.items() if self.messages[kind].direction == direction for size in sizes]

    def totals(self, direction: Direction) -> dict[str, int]:
        """The bytes in one direction by kind, without kinds that took none."""
        found: dict[str, int] = {}
        for kind, size in self.sizes(direction):
            found[kind] = found.get(kind, 0) + (int(size.sum()) if isinstance(size, Tensor) else size)
        return {kind: total for kind, total in found.items() if total}

    def by_kind(self) -> dict[str, dict[str, int]]:
        return {"up": self.totals("up"), "down": self.totals("down")}

    def by_client(self, direction: Direction, cohort: np.ndarray, ids: range) -> tuple[np.ndarray, bool]:
        """The bytes of each of `ids`, and whether they are exact: a plain total is spread over the `cohort`."""
        items, rest = [], 0
        for kind, size in self.sizes(direction):
            if isinstance(size, Itemised):
                if len(wrong := size.ids[(size.ids < 0) | (size.ids >= ids.stop)]):
                    raise BadInput(f"{kind!r} was recorded for client {wrong[0]}; use IDs from 0 to {ids.stop - 1}")
                items.append((size.ids, size.sizes))
            elif isinstance(size, Tensor) and size.shape == cohort.shape and not size.is_floating_point():
                items.append((cohort, size.numpy()))
            else:
                rest += int(size.sum()) if isinstance(size, Tensor) else size
        if rest and len(cohort):
            items.append((cohort, (rest + np.arange(len(cohort))) // len(cohort)))
        found = np.zeros(len(ids), np.int64)
        for who, sizes in items:
            shown = who % ids.step == 0 if ids.step > 1 else slice(None)
            np.add.at(found, who[shown] // ids.step, sizes[shown])
        return found, not rest

    def uploads(self, clients: int) -> Tensor:
        """What each participant sends [C]. Totals are spread evenly."""
        sizes = [size for _, size in self.sizes("up")]
        each = sum((size for size in sizes if isinstance(size, Tensor)), torch.zeros(clients, dtype=torch.int64))
        return each + sum(size for size in sizes if isinstance(size, int)) / max(clients, 1)


def nbytes(tensors: Mapping[str, Tensor]) -> int:
    """The size of some tensors when they are sent uncompressed."""
    return sum(t.numel() * t.element_size() for t in tensors.values())
