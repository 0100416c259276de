"""A round in progress, and the view of it that each stage gets."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

import torch
from torch import Tensor

from .client_table import ClientTable, held_bytes
from .errors import BadInput
from .events import Warned
from .messages import Direction, TransferLog
from .stages import Point, Stage
from .types import Cohort, Interrupted, PartState, RunState, Stop, TrainResult, never
from .user_code.user_errors import located
from .user_code.user_objects import is_custom_class

if TYPE_CHECKING:
    from ..engine.client_side import ClientResults
    from ..engine.execution.executors import Remote
    from ..engine.plan import Plan
    from ..engine.server_side import Aggregated
    from .world import World

Question = Callable[["World", Tensor, Tensor], Tensor]   # (world, weights [C, P], ids [C]) -> answers [C, ...]
Work = Callable[["Plan", RunState, Stop, Cohort], Any]


class Write(NamedTuple):
    """New rows for a per-client table."""

    place: str
    name: str
    ids: Tensor
    rows: Any   # [C, D], or a table that has them
    by_stage: bool = False


@dataclass
class Round:
    """Everything that one round accumulates, on the server or on one chunk of clients.

    Shared values change in `state`, which is a copy. Per-client tables are changed in place, so their new rows wait in
    `writes` until `commit`: a round that fails leaves the previous state valid.
    """

    plan: Plan
    state: RunState
    cohort: Cohort
    on_clients: Callable[[Work, RunState, Cohort], Iterator[Any]] | None = None   # runs work on each chunk of a cohort
    chunk: int = 1                                            # clients that may be computed at once
    start: Tensor | None = None                               # on clients: the weights before training
    trained: TrainResult | None = None                            # and its result
    stop: Stop = never
    remote: Remote | None = None                              # real sites, which run no `Work` or `Question`
    writes: list[Write] = field(default_factory=list)
    sent: dict[str, list[Tensor]] = field(default_factory=dict)   # side messages of clients, by kind and chunk
    outputs: list[Any] = field(default_factory=list)              # `TrainResult.outputs` of all clients
    buffers: list[Tensor] = field(default_factory=list)           # and their buffers [Q] after training
    scratch: dict[tuple[str, str], dict[str, Any]] = field(default_factory=dict)
    metrics: dict[str, float | None] = field(default_factory=dict)
    warnings: list[Warned] = field(default_factory=list)
    answered: bool = False                                        # a client has sent a method a message
    results: list[ClientResults] = field(default_factory=list)    # of each chunk, without its payload
    aggregated: Aggregated | None = None
    # The weights that stay with clients, as (ids, weights) chunk by chunk: joined, they would be in memory twice.
    kept: list[tuple[Tensor, Tensor]] = field(default_factory=list)
    _waiting: dict[tuple[str, str, bool], ClientTable] = field(default_factory=dict)
    _weights: tuple[Cohort, Tensor] | None = None

    @cached_property
    def transfers(self) -> TransferLog:
        return TransferLog(self.plan.pipeline.messages)

    @property
    def weights(self) -> Tensor:
        """The aggregation weights [C]."""
        if self._weights is None or self._weights[0] is not self.cohort:
            self._weights = self.cohort, self.plan.experiment.aggregate.weigh(self.cohort.sizes) * self.cohort.weights
        return self._weights[1]

    def run(self, point: Point, value: Any = None, span: slice | None = None) -> Any:
        """Pass a value through the stages of a point. `span` selects the clients of the cohort that it belongs to."""
        for index, stage in enumerate(self.plan.pipeline.stages[point]):
            # Clients are seeded as a whole, and a generator runs only after this call has returned.
            seed = stage.part and is_custom_class(stage.part) and not (
                point.on_client or point is Point.RECEIVE or stage.calls_hook)
            with self.plan.seeded(f"stage {point.name} {index}", self.cohort.round, span.start if span else 0,
                                  stage.part) if seed else nullcontext(), self._drawing(stage):
                new = stage.function(value, RoundContext(self, stage, span or slice(None)))
            if value is not None and point not in (Point.SUM, Point.PREDICT):
                _check(stage, value, new)
            value = new
            if point is Point.COHORT:
                self.cohort = value
        return value

    def _drawing(self, stage: Stage) -> AbstractContextManager[None]:
        return self.plan.world._drawing_noise(is_custom_class(stage.part)) if _adds_noise(stage) else nullcontext()

    def ask(self, question: Question) -> Tensor:
        """The cohort's answers [C, ...] to a question about the weights that its clients will start from."""
        def answer(plan: Plan, state: RunState, stop: Stop, chunk: Cohort) -> Tensor:
            if stop():
                raise Interrupted
            parts = (*plan.experiment.fairness, *(stage.part for stage in plan.pipeline.stages[Point.COHORT]))
            with located(chunk.round, chunk.ids), plan.seeded("answer", chunk.round, int(chunk.ids[0]), *parts):
                return question(plan.world, plan.start_models(state, chunk.ids), chunk.ids)

        assert self.on_clients is not None
        return torch.cat([*self.on_clients(answer, self.state, self.cohort)])

    def update(self, place: str, memory: PartState, stage_ids: Tensor | None = None) -> None:
        """Take over shared values and client rows: a hook's for the whole cohort, or a stage's for `stage_ids`."""
        ids = self.cohort.ids if stage_ids is None else stage_ids
        self.writes += [Write(place, name, ids, rows, stage_ids is not None) for name, rows in memory.own.items()]
        if memory.shared:
            self.set_memory(place, self.state.memory[place] | PartState(shared=memory.shared))

    def set_memory(self, place: str, memory: PartState) -> None:
        if memory.own or memory.shared or self.state.memory[place].shared:   # most slots have no state
            self.state = replace(self.state, memory=self.state.memory | {place: memory})

    def held(self, write: Write) -> Write:
        """A chunk's write until `commit`. If the cohort's are too large for memory, they wait in a second table."""
        table, key = self.state.memory[write.place].own[write.name], (write.place, write.name, write.by_stage)
        if len(self.cohort) * write.rows[:1].nbytes <= held_bytes(table.fill.device):
            return write
        if key not in self._waiting:
            self._waiting[key] = table.blank()
        self._waiting[key].scatter(write.ids, write.rows)
        return write._replace(rows=self._waiting[key])

    def commit(self) -> None:
        """Write the pending rows. Those of stages come last: a hook returns even the rows that it did not change."""
        for place, name, ids, rows, _ in sorted(self.writes, key=lambda write: write.by_stage):
            self.state.memory[place].own[name].scatter(ids, rows.gather(ids) if isinstance(rows, ClientTable) else rows)
        self.writes, self._waiting = [], {}


class StateView:
    """A part's private state, by name: `state["name"]` reads and `state["name"] = tensor` writes.

    A per-client entry has one row for each client of `ctx.cohort`, and new rows can be read from the next round on. A
    shared entry changes at once. Clients cannot write shared entries, or read those whose names begin with "server".
    """

    def __init__(self, ctx: RoundContext):
        self._ctx, self._round, self._stage = ctx, ctx._round, ctx._stage

    @property
    def memory(self) -> PartState:
        """The whole state, as `init` made it: with tables for all clients."""
        memory, prefix = self._round.state.memory.get(self._stage.place, PartState()), self._stage.prefix
        return memory.under(prefix[:-1]) if prefix else memory

    def update(self, memory: PartState) -> None:
        """Write several entries, such as those that a hook returned."""
        prefix, ids = self._stage.prefix, None if self._stage.calls_hook else self._ctx.cohort.ids
        self._round.update(self._stage.place, memory.prefixed(prefix[:-1]) if prefix else memory, ids)

    def replace(self, memory: PartState) -> None:
        """Replace the part's whole state, as `memory` returns it."""
        if prefix := self._stage.prefix:
            memory = self._round.state.memory[self._stage.place] | memory.prefixed(prefix[:-1])
        self._round.set_memory(self._stage.place, memory)

    def __contains__(self, name: str) -> bool:
        return name in self.memory.own or name in self._shared

    def __getitem__(self, name: str) -> Tensor:
        self._require(name)
        return self._shared[name] if name in self._shared else self.memory.own[name].gather(self._ctx.cohort.ids)

    def __setitem__(self, name: str, value: Tensor) -> None:
        self._require(name)
        shared = name in self._shared
        if shared and self._stage.point.on_client:
            raise BadInput(f"{_name(self._stage)} writes the shared state {name!r} on a client; transmit the value "
                           "with ctx.send, and write it in a stage on the server")
        like = self._shared[name] if shared else self.memory.own[name].fill
        shape = list(like.shape) if shared else [len(self._ctx.cohort), *like.shape]
        value = torch.as_tensor(value, dtype=like.dtype, device=like.device).detach()   # as a checkpoint expects it
        if list(value.shape) != shape:
            raise BadInput(f"{_name(self._stage)} writes shape {list(value.shape)} to the state {name!r}, which needs "
                           f"{shape}")
        self.update(PartState(shared={name: value}) if shared else PartState({name: value}))

    @property
    def _shared(self) -> dict[str, Tensor]:
        return self.memory.sent if self._stage.point.on_client else self.memory.shared

    def _require(self, name: str) -> None:
        if name not in self:
            raise BadInput(f"{_name(self._stage)} has no state {name!r}; create it in init. Available here: "
                           f"{', '.join([*self.memory.own, *self._shared]) or 'nothing'}")


class RoundContext:
    """What a stage may use: the second argument of its function.

    Attributes:
        plan: The experiment and everything derived from it before the run.
        world: The data, the model's layout and the device.
        round: The number of this round, from 1.
        cohort: The clients that the value belongs to: a chunk on clients, at most 16 at `Point.CONTRIBUTION`.
        span: Their positions among all participants of the round, on the server.
    """

    def __init__(self, round: Round, stage: Stage, span: slice):
        self._round, self._stage, self.span = round, stage, span
        self.plan, self.world, self.round = round.plan, round.plan.world, round.cohort.round
        self.cohort = round.cohort if span == slice(None) else round.cohort[span]

    @property
    def state(self) -> StateView:
        """The part's private state, which is saved in checkpoints."""
        return StateView(self)

    @property
    def scratch(self) -> dict[str, Any]:
        """A dictionary that the part's stages share until the round ends. Each chunk of clients has its own."""
        return self._round.scratch.setdefault((self._stage.place, self._stage.prefix), {})

    @property
    def run_state(self) -> RunState:
        """The state of the whole run, to read `model` from or to pass to hooks."""
        return self._round.state

    @property
    def start(self) -> Tensor:
        """The weights [C, P] that the clients started from."""
        self._require(self._round.start is not None, "start", "at Point.UPDATE and Point.SEND")
        assert self._round.start is not None
        return self._round.start

    @property
    def trained(self) -> TrainResult:
        """The result of local training, with the weights `end` [C, P] and the mean `loss` [C]."""
        self._require(self._round.trained is not None, "trained", "at Point.UPDATE and Point.SEND")
        assert self._round.trained is not None
        return self._round.trained

    @property
    def weights(self) -> Tensor:
        """The clients' aggregation weights [C], float64 on the CPU, normalised over all participants of the round."""
        self._require(not self._stage.point.on_client, "weights", "on the server")
        weights = self._round.weights
        return weights[self.span] / weights.sum().clamp(min=1e-300)

    @property
    def stop(self) -> Stop:
        """On clients: a function that tells whether the run was asked to stop, as `Local.train` takes it."""
        return self._round.stop

    @property
    def chunk(self) -> int:
        """How many clients the executor computes at once."""
        return self._round.chunk

    @property
    def transfers(self) -> TransferLog:
        """The round's transfer log, for messages that `send` and `query` do not record."""
        self._require(not self._stage.point.on_client, "transfers", "on the server; clients use ctx.send")
        return self._round.transfers

    def ask_sites(self, part: Any, ids: Tensor) -> Tensor:
        """On real sites, which run no question that they are sent: their answers [C, A] to a built-in fairness part."""
        self._require(self._round.remote is not None, "ask_sites", "in a run on real sites")
        assert self._round.remote is not None
        return self._round.remote.answers(self._round, part, ids)

    def blocks(self, updates: Tensor) -> dict[str, Tensor]:
        """Views of the named blocks of updates [..., D], beginning with "update"."""
        replayed = self._stage.point >= Point.CONTRIBUTION
        return (self.plan.meant if replayed else self.plan.space).split(updates)

    def keys(self, purpose: str) -> Tensor:
        """One random key per client [C]: the same in every chunk and after a resume.

        A privacy mechanism gets `World.private_keys`, which under secret noise are new at every call.
        """
        keys = self.world.private_keys if _adds_noise(self._stage) else self.world.keys
        return keys(purpose, self.round, self.cohort.ids)

    def send(self, kind: str, values: Tensor) -> None:
        """On clients: send values [C, ...] to the server beside the update, as the declared message `kind`."""
        self._require(self._stage.point.on_client, "send", "on clients")
        self._check_upload(kind, values)
        if kind in self._round.sent:
            raise BadInput(f"{_name(self._stage)} sends {kind!r} twice in a round; concatenate the values, or declare "
                           "a second message")
        self._round.sent[kind] = [values.detach()]

    def received(self, kind: str) -> Tensor:
        """From `Point.SUM` on: what the participants have sent as `kind` [C, ...]. Empty if nobody took part."""
        self._require(self._stage.point >= Point.SUM, "received", "from Point.SUM on")
        self._declared(kind, "up")
        return torch.cat(self._round.sent.get(kind) or [torch.empty(0)])

    def query(self, kind: str, question: Question) -> Tensor:
        """At `Point.COHORT`: run `question(world, weights, ids)` on the clients, and return their answers [C, ...].

        The answers are the declared message `kind`. The result is empty if nobody takes part.
        """
        self._require(self._stage.point is Point.COHORT, "query", "at Point.COHORT")
        self._declared(kind, "up")
        if not len(self.cohort):
            return torch.empty(0)
        answers = self._round.ask(question)
        self._check_upload(kind, answers)
        self.transfers.record(kind, answers[0].numel() * answers.element_size(), self.cohort.ids)
        return answers

    def log(self, **metrics: float | Tensor) -> None:
        """On the server: add columns to this round's row of the history."""
        self._require(not self._stage.point.on_client, "log", "on the server")
        self._round.metrics |= {name: float(value) for name, value in metrics.items()}

    def warn(self, text: str, mark: str = "") -> None:
        """On the server: record a warning. With a `mark`, it is given once per run, and a sweep marks the row."""
        self._require(not self._stage.point.on_client, "warn", "on the server")
        self._round.warnings.append(Warned(self.round, text, mark=mark))

    def _require(self, condition: bool, name: str, where: str) -> None:
        if not condition:
            raise BadInput(f"{_name(self._stage)} uses ctx.{name}, which is only available {where}")

    def _declared(self, kind: str, direction: Direction) -> None:
        message = self._round.transfers.declared(kind)
        if message.direction != direction or kind in self.plan.pipeline.standard:
            raise BadInput(f"{_name(self._stage)} uses {kind!r}, which is not one of its uploads; declare a new kind "
                           "with direction 'up'")

    def _check_upload(self, kind: str, values: Tensor) -> None:
        self._declared(kind, "up")
        if not isinstance(values, Tensor) or values.shape[:1] != (len(self.cohort),):
            raise BadInput(f"{_name(self._stage)} sends {_described(values)} as {kind!r}; it needs a tensor with one "
                           f"row for each of the {len(self.cohort)} clients")


def _check(stage: Stage, value: Any, new: Any) -> None:
    """Raises BadInput if a stage returned something that cannot replace its input."""
    if stage.point is Point.RECEIVE:
        fits = isinstance(new, Iterable)
    else:
        fits = isinstance(new, type(value)) and getattr(new, "shape", None) == getattr(value, "shape", None)
    if not fits:
        raise BadInput(f"{_name(stage)} returned {_described(new)} for {_described(value)}; return the value, changed "
                       "or not")


def _described(value: Any) -> str:
    return f"a tensor {list(value.shape)}" if isinstance(value, Tensor) else (
        "None" if value is None else f"a {type(value).__name__}")


def _adds_noise(stage: Stage) -> bool:
    return stage.part is not None and stage.part.slot == "privatise"


def _name(stage: Stage) -> str:
    return f"the stage of {type(stage.part).__name__} at Point.{stage.point.name}"
