"""What the stage draws: who is in a federation, and what each member did in one round."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from math import isqrt
from typing import Literal, NamedTuple

MAX_CLIENTS = 1000   # that are described one by one; of more, evenly spaced ones
MAX_EDGES = 10_000   # likewise; a complete graph of 100 clients fits

Connection = Literal["connected", "unapproved", "offline"]


class Mix(NamedTuple):
    """Sample counts by label or by group: the names, and one list of counts for each of `Federation.ids`."""

    names: Sequence[str]
    counts: Sequence[Sequence[int]]


@dataclass(frozen=True)
class Federation:
    """The clients and how they are connected.

    Attributes:
        count: The number of clients.
        ids: The clients that are described.
        sizes: Their numbers of samples, held-out ones included; all 0 if they are not disclosed.
        names: Their names, if the data have any.
        labels: Their label mix; None without classes.
        groups: Their group mix; None without a sensitive attribute.
        excluded: The IDs that are never sampled.
        malicious: The IDs of the attackers.
        form: "star" has one server, "peers" none, "tree" intermediate aggregators, and "vertical" divides columns.
        edges: Between peers, the (sender, receiver) pairs of the first round. Empty if the run decides them, and
            beyond `MAX_CLIENTS` clients.
        tree: In a hierarchy, the children of each aggregator, level by level from the clients to the server. The first
            level lists client IDs, and each further one indices into the level below. If clients are sampled, all
            are spread over the aggregators of a typical round.
        columns: In vertical learning, each party's column names.
        noise: Where noise is added: "clients", "server", both or neither.
        masked: Whether the server sees only the sum of the updates.
        connections: The present state of each real site. It is not recorded.
        skewed: The mix that the partition skews: "labels", "groups", or "" if it states neither. It is not recorded.
    """

    count: int
    ids: Sequence[int]
    sizes: Sequence[int]
    names: Sequence[str] = ()
    labels: Mix | None = None
    groups: Mix | None = None
    excluded: frozenset[int] = frozenset()
    malicious: frozenset[int] = frozenset()
    form: Literal["star", "peers", "tree", "vertical"] = "star"
    edges: Sequence[tuple[int, int]] = ()
    tree: Sequence[Sequence[Sequence[int]]] = ()
    columns: Sequence[Sequence[str]] = ()
    noise: frozenset[str] = frozenset()
    masked: bool = False
    connections: Sequence[Connection] = ()
    skewed: str = ""


@dataclass(frozen=True)
class Exchange:
    """One round of a federation. IDs are limited to `Federation.ids`.

    Attributes:
        round: Its number.
        participants: How many clients took part, of all.
        cohort: Their IDs; None if the run did not record them.
        up: The bytes that each client sent.
        down: The bytes that each client received.
        exact: False if `up` and `down` include means, because the run or a part recorded only totals.
        rejected: The clients whose update had weight zero; None if that is unknown.
        reduced: The other clients with less than half of their usual weight.
        edges: Between peers, the bytes for each (sender, receiver) pair.
        tree: As in `Federation`, for this round.
        forwarded: In a hierarchy, the bytes that one intermediate aggregator sent on.
    """

    round: int
    participants: int
    cohort: frozenset[int] | None
    up: Mapping[int, int] = field(default_factory=dict)
    down: Mapping[int, int] = field(default_factory=dict)
    exact: bool = True
    rejected: frozenset[int] | None = None
    reduced: frozenset[int] = frozenset()
    edges: Mapping[tuple[int, int], int] = field(default_factory=dict)
    tree: Sequence[Sequence[Sequence[int]]] = ()
    forwarded: int = 0


def described(count: int, most: int = MAX_CLIENTS) -> range:
    """The IDs that are described, of `count` clients."""
    step = max(1, -(-count // most))
    while any(step % factor == 0 for factor in range(2, isqrt(step) + 1)):   # a prime, as clients' data may repeat
        step += 1
    return range(0, count, step)


def hierarchy(ids: Sequence[int], levels: Sequence[Sequence[int]]) -> list[list[list[int]]]:
    """A `Federation.tree`, from each client's aggregator on each level below the server.

    >>> hierarchy([4, 5, 6], [[0, 0, 3]])
    [[[4, 5], [6]], [[0, 1]]]
    """
    tree, below = [], ids
    for level in (*levels, [0] * len(ids)):
        children: dict[int, set[int]] = {}
        for child, parent in zip(below, level, strict=True):
            children.setdefault(parent, set()).add(child)
        index = {parent: i for i, parent in enumerate(children)}
        below = [index[parent] for parent in level]
        tree.append([*map(sorted, children.values())])
    return tree
