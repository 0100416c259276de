"""The values that flow along the line. C = clients in this round, N = all clients, P = columns of the flat model row,
D = columns of a row on the wire, B = batch: the letters mean this everywhere.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

import torch
from torch import Tensor

from .client_table import ClientTable


class Kind(StrEnum):
    """What the numbers of a block are, so that no part takes ranks for weights."""

    VALUES = "values"
    COUNTS = "counts"
    RANKS = "ranks"
    SEEDS = "seeds"
    BITS = "bits"


VALUES = frozenset({Kind.VALUES})


@dataclass(frozen=True)
class Block:
    """A named segment of an update, such as "update" or "control": `width` coordinates of one kind.

    Blocks other than "update" carry client state, so every client counts equally in them, whatever its sample count,
    staleness or fairness weight. A `weighted` block uses the aggregation weights instead, and is averaged over the
    participating clients.
    """

    name: str
    width: int
    kind: Kind = Kind.VALUES
    shapes: tuple[tuple[int, ...], ...] = ()   # of the tensors that lie in it one after another, where it is known
    weighted: bool = False

    @property
    def sizes(self) -> list[int]:
        """The number of coordinates of each of its tensors."""
        return [math.prod(shape) for shape in self.shapes] or [self.width]


@dataclass(frozen=True)
class UpdateLayout:
    """The layout of an update [..., D] as named blocks: what is transmitted, attacked, clipped, noised and aggregated.
    """

    blocks: tuple[Block, ...]

    @property
    def width(self) -> int:
        return sum(b.width for b in self.blocks)

    @property
    def kinds(self) -> frozenset[Kind]:
        return frozenset(b.kind for b in self.blocks)

    def split(self, rows: Tensor) -> dict[str, Tensor]:
        """Split updates [..., D] into one view [..., width] per block name."""
        return dict(zip((b.name for b in self.blocks), rows.split([b.width for b in self.blocks], -1), strict=True))


@dataclass(frozen=True)
class Payload:
    """The encoded updates of C clients: named `tensors` [C, ...] and each client's exact `bytes` [C], int64."""

    tensors: dict[str, Tensor]
    bytes: Tensor


@dataclass(frozen=True)
class Cohort:
    """The clients that participate in a round.

    Attributes:
        round: The round, from 1.
        ids: Client IDs [C], int64, ascending.
        sizes: Numbers of training samples [C].
        weights: The schedule's staleness weights [C]; 1 in synchronous rounds.
        versions: The round of the global model that each client started from [C].
        invited: The number of clients that were sent the model, including dropouts.
        time: The virtual time at the end of the round.
        told: The server's message to each client before training [C, T], or None.
        asked: In synchronous rounds, the IDs of all sampled clients, ascending. It is the same for every chunk.
        overhead: Bytes that clients exchanged to agree on who participates.
        work: Each client's compute time [C] in virtual time, if the schedule models it.
        inputs: Any object for each client's local training, by ID, or None. Whoever sets it records its bytes.
    """

    round: int
    ids: Tensor
    sizes: Tensor
    weights: Tensor
    versions: Tensor
    invited: int
    time: float
    told: Tensor | None = None
    asked: Tensor | None = None
    overhead: int = 0
    work: Tensor | None = None
    inputs: Mapping[int, Any] | None = None

    def __len__(self) -> int:
        return self.ids.shape[0]

    def __getitem__(self, part: slice | Tensor) -> Cohort:
        return replace(self, ids=self.ids[part], sizes=self.sizes[part], weights=self.weights[part],
                       versions=self.versions[part], told=None if self.told is None else self.told[part],
                       work=None if self.work is None else self.work[part],
                       inputs=self.inputs and {i: self.inputs[i] for i in self.ids[part].tolist()})

    @property
    def sampled(self) -> Tensor:
        """The IDs of the participants and of the known dropouts."""
        return self.ids if self.asked is None else self.asked

    def narrowed(self, ids: Tensor) -> Cohort:
        """The cohort if only those of its clients that are in `ids` had been sampled, besides any dropouts."""
        keep = torch.isin(self.ids, ids)
        asked = None if self.asked is None else self.asked[~torch.isin(self.asked, self.ids[~keep])]
        return replace(self[keep], invited=self.invited - int((~keep).sum()), asked=asked)


@dataclass(frozen=True)
class Beside:
    """What a penalty knows beside labels: the groups [A, B] of the rows, and what each client was told [A, T]."""

    group: Tensor
    told: Tensor

    def __iter__(self) -> Iterator[Beside]:
        return (Beside(*some) for some in zip(self.group.split(1), self.told.split(1), strict=True))


@dataclass(frozen=True)
class PartState:
    """The state that a part keeps between rounds.

    Attributes:
        own: Per-client state by name: tables in the run's state, and tensors [C, D] for the current clients on the
            client side.
        shared: Tensors common to all clients. They are sent to clients and count as communication, except those whose
            name starts with "server".
    """

    own: dict[str, Any] = field(default_factory=dict)   # name -> Table, or Tensor
    shared: dict[str, Tensor] = field(default_factory=dict)

    def of(self, ids: Tensor) -> PartState:
        return replace(self, own={name: table.gather(ids) for name, table in self.own.items()})

    @property
    def sent(self) -> dict[str, Tensor]:
        """The entries of `shared` that clients download: all whose name does not start with "server"."""
        return {name: t for name, t in self.shared.items() if not name.rpartition(".")[2].startswith("server")}

    def at_clients(self, ids: Tensor) -> PartState:
        """The state as the clients `ids` see it: their own entries and `sent`."""
        return replace(self.of(ids), shared=self.sent)

    def under(self, prefix: str) -> PartState:
        """The entries whose names start with `prefix.`, with the prefix removed."""
        cut = len(prefix) + 1
        pick = lambda d: {k[cut:]: v for k, v in d.items() if k.startswith(prefix + ".")}  # noqa: E731
        return PartState(pick(self.own), pick(self.shared))

    def prefixed(self, prefix: str) -> PartState:
        return PartState({f"{prefix}.{k}": v for k, v in self.own.items()},
                      {f"{prefix}.{k}": v for k, v in self.shared.items()})

    def __or__(self, other: PartState) -> PartState:
        return PartState(self.own | other.own, self.shared | other.shared)


@dataclass(frozen=True)
class ServerReply:
    """The server's reply before clients train.

    Attributes:
        told: The message to each client, shape [C, T].
        factor: A factor [C] on each client's aggregation weight.
        memory: The state to keep.
        warning: Why the mitigation cannot act in full, or "". The run shows it once, and a sweep marks the row.
    """

    told: Tensor
    factor: Tensor | float = 1.0
    memory: PartState = field(default_factory=PartState)
    warning: str = ""


@dataclass(frozen=True)
class AggregationResult:
    """The result of an aggregator that also answers clients individually.

    Attributes:
        value: The aggregated update for the global model, shape [D].
        rows: What is sent back to each client of the cohort, shape [C, D].
        down: The bytes that each client downloads for it, shape [C].
        links: The number of peers that each client sent to [C], if that is only decided during the round.
        edges: The (sender, receiver) IDs [2, E] of the round, if they are not always the same.
    """

    value: Tensor
    rows: Tensor | None = None
    down: Tensor | None = None
    links: Tensor | None = None
    edges: Tensor | None = None


@dataclass(frozen=True)
class Seen:
    """What a server sees of K clients of a round, for whom it is curious about.

    start [K, P] are the weights that it sent them, way [K, P] leads from there to what arrived, with zeros where
    nothing travelled. `ask` tells what the same clients would have sent from another model [P], tried on a copy.
    """

    cohort: Cohort
    start: Tensor
    way: Tensor
    ask: Callable[[Tensor], Tensor]


@dataclass(frozen=True)
class View:
    """A diagnostic of a part, as JSON-serialisable values that the lab and `Run.figure` plot.

    `title` names it and `about` describes it in one sentence. `kind` determines the form of `values`:

    - "lines": one value per label, plotted over the rounds.
    - "curve": (x, y) pairs in ascending order of x; the two labels name the axes. Earlier rounds are drawn faintly.
    - "matrix": values[label][label].
    - "graph": one value per node; `links` are pairs of nodes.
    - "tree": (level, first, last, current weight) tuples, over rounds or over the unit that the first label names.
    - "text": (label, text) pairs.
    - "images": one image per label, as rows of integers from 0 (dark) to 99 (light).
    - "sheets": like "images", but only the latest are shown, enlarged.
    - "points": one list of (x, y) per label; the first is the background.
    """

    kind: str
    title: str
    about: str
    labels: tuple[str, ...] = ()
    values: tuple = ()
    links: tuple = ()

    def plain(self) -> dict:
        """The fields as they are recorded, with numbers rounded to six significant digits.

        Example:
            >>> View("lines", "Share", "a third", ("a",), (1 / 3,)).plain()["values"]
            (0.333333,)
        """
        return asdict(self) | {"values": _six(self.values)}


def _six(value: Any) -> Any:
    if isinstance(value, (tuple, list)):
        return tuple(map(_six, value))
    return float(f"{value:.6g}") if isinstance(value, float) else value


@dataclass(frozen=True)
class RunState:
    """The complete state of a run. A checkpoint stores exactly this."""

    model: Tensor                                        # [P]
    own: ClientTable | None = None                             # [N, kept columns]: personal layers
    memory: dict[str, PartState] = field(default_factory=dict)
    round: int = 0
    time: float = 0.0
    trips: int = 0


@dataclass(frozen=True)
class TrainResult:
    """The result of local training.

    Attributes:
        end: The weights after training, shape [C, P].
        loss: Each client's mean training loss, shape [C].
        extras: Further blocks of the update by name, each [C, width].
        own: New per-client state by name.
        metrics: Values [C] by name; NaN for a client that reported none.
        outputs: Any object from each client for a stage on the server, which records its bytes.
    """

    end: Tensor
    loss: Tensor
    extras: dict[str, Tensor] = field(default_factory=dict)
    own: dict[str, Tensor] = field(default_factory=dict)
    metrics: dict[str, Tensor] = field(default_factory=dict)   # [C] by name; NaN for a client that reported none
    outputs: tuple[Any, ...] = ()


@dataclass(frozen=True)
class Tables:
    """What readings read: held-out counts [K, groups, labels, predictions] int64 of the panel's clients, their summed
    losses [K] float64, and the same for the official test set ([groups, labels, predictions], one sum). For a reading
    that draws noise: the run's seed, the round, and which reading of the run this is, from 1. `shared` [K]: rows that
    the model of all gets right, where clients use models of their own, and `shared_test` its accuracy on the test set.
    """

    ids: Tensor
    counts: Tensor
    losses: Tensor
    test_counts: Tensor
    test_loss: float
    groups: tuple[str, ...]
    favourable: int | None
    seed: int = 0
    round: int = 0
    reading: int = 1
    shared: Tensor | None = None
    shared_test: float = math.nan
    own: dict[str, float] = field(default_factory=dict)   # figures that parts give themselves
    scores: dict[str, float] | None = None   # the task's metrics, unless read from counts, which may then be empty
    by_client: list[float] | None = None     # the primary metric
    by_group: dict[str, float] | None = None
    noisy: bool = field(default=False, kw_only=True)   # whether the counts have privacy noise
    secret_seed: int | None = field(default=None, kw_only=True)   # under secret noise, in place of `seed`
    gap_source: str = ""                     # the samples on which groups are compared: a `GapSource`
    group_counts: Tensor | None = None       # of those samples [groups, labels, predictions]; None for `counts.sum(0)`
    group_sizes: list[int] | None = None     # their number in each group, if there is `by_group`
    client_tests: dict[str, list] | None = None   # as in `Evaluated`, if the clients have reported them
    malicious: Tensor | None = field(default=None, kw_only=True)   # [K], whom summaries over clients leave out
    repeats_test_set: bool = field(default=False, kw_only=True)   # whether each client's own model has predicted it
    # For `Evaluate.later`: whether training ends here, and the `PersonTable` of `counts` if persons repeat.
    is_last: bool = field(default=True, kw_only=True)
    persons: Any = field(default=None, kw_only=True)
    # Each "validation" and "test" sample's result, in batches, if the evaluation has kept them.
    _results: dict[str, list] = field(default_factory=dict, kw_only=True, repr=False)


Stop = Callable[[], bool]
# What liars do to a batch x, y [A, B, ...] of the first A clients of a chunk, in the order `who` [A] names them.
Tamper = Callable[[Tensor, Tensor, Tensor], tuple[Tensor, Tensor]]


class Interrupted(Exception):
    """The round in flight was dropped because somebody asked to stop; the state is that of the round before."""


def never() -> bool:
    return False


def payload_bytes(width: int, dtype: torch.dtype) -> int:
    """Bytes of `width` plain numbers."""
    return width * dtype.itemsize


def chunks_of(count: int, size: int) -> list[slice]:
    """Consecutive pieces of `size`. A lone client left over joins the piece before it: products of one take other
    kernels, and so may come out in other bits, than products of several.

    >>> chunks_of(7, 3)
    [slice(0, 3, None), slice(3, 7, None)]
    """
    pieces = [slice(i, min(i + size, count)) for i in range(0, count, size)]
    if size > 1 and len(pieces) > 1 and count % size == 1:
        pieces[-2:] = [slice(pieces[-2].start, count)]
    return pieces
