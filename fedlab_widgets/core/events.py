"""What a run says while it goes: frozen values that are JSON as they stand. Widgets, the store and tests are
for-loops over them; nobody is called back into."""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from dataclasses import dataclass, field, is_dataclass, replace
from typing import Any, ClassVar

from .errors import BadInput
from .spec.problem import Problem
from .types import View


@dataclass(frozen=True)
class Event:
    """Base of all events. `measured` names the fields that a repetition of the round need not reproduce."""

    measured: ClassVar[tuple[str, ...]] = ()
    optional: ClassVar[tuple[str, ...]] = ()   # fields that are not written while they are empty

    def to_json(self) -> str:
        return json.dumps({"event": type(self).__name__, **_plain(self)}, allow_nan=False,
                          separators=(",", ":"), ensure_ascii=False)

    def fixed(self) -> dict:
        """What must come out bit for bit the same when the round is computed again."""
        return {k: v for k, v in json.loads(self.to_json()).items() if k not in self.measured}


@dataclass(frozen=True)
class Started(Event):
    """Before the first round (or after a resume, `round` > 0). `clients` has one entry per client of the panel."""

    round: int
    rounds: int
    majority: float                 # accuracy of always guessing the commonest label of the test set
    parameters: int
    test_rows: int
    labels: list[str]
    groups: list[str]
    clients: list[dict] = field(default_factory=list)
    settings: dict[str, Any] = field(default_factory=dict)   # path, chunk, threads, device, versions
    kind: str = "classification"    # of the task
    metric: str = "accuracy"        # the task's primary metric
    higher_is_better: bool = True
    baseline: float | None = None   # the primary metric of a constant prediction
    federation: dict[str, Any] | None = field(default=None, repr=False, compare=False)   # see `federation_format`
    positives: dict[str, str] = field(default_factory=dict)   # the class that each binary metric scores
    pooled: int = 0                 # the training samples of all clients, if one model trains on them centrally
    reference_group: str = ""       # against which each other group has its gaps
    measured: ClassVar = ("settings", "federation")
    optional: ClassVar = ("positives", "pooled", "reference_group")

    @property
    def samples_per_id(self) -> float:
        """The size of the average training sample's ID: the most by which repeated persons multiply a variance."""
        return self.settings.get("samples_per_id", 1.0)


@dataclass(frozen=True)
class RoundEnded(Event):
    """A server update. bytes are exact; epsilon is None without a privacy mechanism; `seconds` is wall time, and
    `simulated` the seconds that clients and their network would take; None without a network."""

    round: int
    time: float
    trips: int
    seconds: float
    bytes_up: int
    bytes_down: int
    epsilon: float | None
    train_loss: float | None
    update_norm: float | None
    cohort: list[int] | None = None   # ids that reported; None above 1 000
    clip: float | None = None         # the bound on rows in this round, where it moves
    simulated: float | None = None
    training: dict[str, float | None] | None = None   # logged by stages, or by training functions (client means)
    bytes_by_kind: dict[str, dict[str, int]] | None = None   # {"up": {kind: bytes}, "down": ...}; None in older runs
    geometry: dict[str, Any] | None = field(default=None, repr=False, compare=False)   # see `core.geometry`
    exchange: dict[str, Any] | None = field(default=None, repr=False, compare=False)   # see `exchange_record`
    measured: ClassVar = ("seconds", "geometry", "exchange")

    def fixed(self) -> dict:
        return {name: value for name, value in super().fixed().items() if (name, value) != ("bytes_by_kind", None)}

    def with_metrics(self, metrics: dict[str, float | None]) -> RoundEnded:
        """The event with further columns for the history. Raises BadInput for the name of a standard column."""
        if not metrics:
            return self
        others = {name: value for name, value in metrics.items() if name not in ("clip", "train_loss")}
        if taken := sorted(others.keys() & vars(self).keys() - {"geometry", "exchange"}):
            raise BadInput(f"a stage logs {taken[0]!r}, which is a standard column of the history; choose another name")
        return replace(self, clip=metrics.get("clip"), train_loss=metrics.get("train_loss", self.train_loss),
                       training=(self.training or {}) | others or None)

    def columns(self) -> dict[str, Any]:
        """The round's values by their column in the history."""
        nested = ("cohort", "training", "bytes_by_kind", "geometry", "exchange")
        return {name: value for name, value in vars(self).items()
                if name not in nested and (name, value) != ("simulated", None)} | (self.training or {})


@dataclass(frozen=True)
class Evaluated(Event):
    """Readings of the model after `round`; `counts` is the table they were read from, flat, with its shape
    [client, group, label, prediction]; `clients` are that table's ids. `shared`: how many of each one's rows the model
    of all gets right, where clients use models of their own."""

    round: int
    metrics: dict[str, float | None]
    clients: list[int] | None = None
    counts: list[int] | None = None
    shape: list[int] | None = None
    shared: list[int] | None = None
    by_client: list[float | None] | None = None       # the primary metric, in the order of `Started.clients`
    by_group: dict[str, float | None] | None = None   # both are None where `counts` determines them
    gap_source: str = ""   # the samples on which groups are compared: a `GapSource`
    group_counts: list[list[list[int]]] | None = None   # their table [group, label, prediction], unless `counts` has it
    group_sizes: list[int] | None = None                # their number in each group, unless either table has it
    # Columns of `Run.clients`, if the run may end with this model. An extended run repeats the round without them.
    client_tests: dict[str, list[Any]] | None = field(default=None, repr=False, compare=False)
    # The test samples of each class, and how many of them were predicted correctly.
    test_by_class: list[list[int]] | None = field(default=None, repr=False, compare=False)
    secret_seed: int | None = field(default=None, repr=False)   # of the noise that a private evaluation adds to counts
    malicious: list[int] | None = None   # the places in `Started.clients` of those whom the client metrics leave out
    test_counts: list[list[list[int]]] | None = field(default=None, repr=False, compare=False)   # as `group_counts`
    measured: ClassVar = ("client_tests", "test_by_class", "test_counts")
    optional: ClassVar = ("gap_source", "group_counts", "group_sizes", "client_tests", "test_by_class", "secret_seed",
                          "malicious", "test_counts")


@dataclass(frozen=True)
class Shown(Event):
    """Live readings of what parts remember after `round`: name -> the fields of a `View`."""

    round: int
    views: dict[str, dict]


def views_in(event: Event) -> list[tuple[str, tuple[int, View]]]:
    """The plots that an event adds to, as (name, (round, view)): those of parts, and one for each logged number."""
    if isinstance(event, Shown):
        return [(name, (event.round, View(**fields))) for name, fields in event.views.items()]
    if not isinstance(event, RoundEnded):
        return []
    return [(name, (event.round, View("lines", name, "logged by the method in each round", (name,), (value,))))
            for name, value in (event.training or {}).items() if name != "train_loss"]


@dataclass(frozen=True)
class Answered(Event):
    """What models answer all over the plane, where rows are points in it: `model`, that of all after `round` (None
    where there is none), and those of `clients` as local training in that round left them.
    See `engine.metrics.answers`."""

    round: int
    model: str | None
    clients: list[int]
    answers: list[str]   # one a client


@dataclass(frozen=True)
class Checkpointed(Event):
    """A snapshot of the state after `round` lies in the run folder."""

    round: int
    seconds: float
    measured: ClassVar = ("seconds",)


@dataclass(frozen=True)
class Branched(Event):
    """The run is a branch: the events before this one are its parent's, and the rounds after `round` its own."""

    round: int
    before: str               # the JSON of the experiment with which `round` was trained
    changes: dict[str, str]   # the new values as short text, by dotted path
    parent: str               # the name of the parent's folder
    federation: dict[str, Any] | None = field(default=None, repr=False, compare=False)   # from here on
    measured: ClassVar = ("federation",)

    @property
    def label(self) -> str:
        return ", ".join(f"{path} = {value}" for path, value in self.changes.items()) or "no change"


@dataclass(frozen=True)
class Warned(Event):
    """Something a reader of the results should know; the run goes on."""

    round: int
    text: str
    chunk: int | None = None   # clients side by side from here on, where memory was short
    mark: str = ""             # a clause for the run's row in a comparison, such as "ignores the optimiser"
    caveat: str = ""           # the kind of `Caveat`, if the warning qualifies the run's privacy guarantee
    note: str = ""             # the subject of a `Note`, which needs no action; empty for a warning
    fix: str = field(default="", repr=False, compare=False)   # the advice that ends the text, if that was a `Problem`
    paths: tuple[str, ...] = field(default=(), repr=False, compare=False)   # … and the settings at fault
    measured: ClassVar = ("fix", "paths")   # earlier versions did not record them
    optional: ClassVar = ("mark", "caveat", "note", "fix", "paths")

    def __post_init__(self) -> None:
        object.__setattr__(self, "fix", self.fix or Problem.of(self.text).fix)
        object.__setattr__(self, "paths", tuple(self.paths or Problem.of(self.text).paths))
        object.__setattr__(self, "text", str(self.text))

    @property
    def problem(self) -> Problem:
        """The text, divided into the finding and its fix."""
        return Problem(self.text.removesuffix(f"; {self.fix}"), self.fix, self.paths)

    @property
    def topic(self) -> str:
        """The mark without its figures. A run gives one warning for each."""
        return self.mark.translate(dict.fromkeys(b"0123456789"))


@dataclass(frozen=True)
class Stopped(Event):
    """The run ended in good order: reason is "finished", "stopped" or "interrupted"."""

    round: int
    reason: str
    detail: str | None = None   # why a run finished early
    evaluation: dict[str, float | None] | None = None   # see `evaluation_at_stop`
    client_tests: dict[str, list[Any]] | None = field(default=None, repr=False, compare=False)   # as in `Evaluated`
    # The reported model's `round`, and the packed results of each "test" and "validation" sample: `sample_results`.
    samples: dict[str, Any] | None = field(default=None, repr=False, compare=False)
    measured: ClassVar = ("samples",)
    optional: ClassVar = ("evaluation", "client_tests", "samples")


def evaluated_until(events: Sequence[Event], round: int) -> list[Event]:
    """The events without the metrics of later rounds."""
    return [replace(event, evaluation=None) if isinstance(event, Stopped) else event for event in events
            if not (isinstance(event, Evaluated) and event.round > round)]


def evaluation_at_stop(events: Sequence[Event]) -> Evaluated | None:
    """The metrics that personalised models got because the run was stopped.

    They lapse with the next round, so that a resumed run has the history of an uninterrupted one.
    """
    done = next((event.round for event in reversed(events) if isinstance(event, RoundEnded)), 0)
    return next((Evaluated(done, event.evaluation) for event in reversed(events)
                 if isinstance(event, Stopped) and event.evaluation and event.round == done), None)


@dataclass(frozen=True)
class Failed(Event):
    """The run cannot go on; `text` says why and what to change. Everything recorded stays."""

    round: int
    text: str
    traceback: str | None = None   # the frames of user code


KINDS = {cls.__name__: cls for cls in
         (Started, RoundEnded, Evaluated, Shown, Answered, Checkpointed, Branched, Warned, Stopped, Failed)}


def from_json(line: str) -> Event:
    """The event that a line of `events.jsonl` holds. Raises ValueError for a line that is none."""
    fields = json.loads(line)
    kind = str(fields.pop("event", None)) if isinstance(fields, dict) else ""
    if kind not in KINDS:
        raise ValueError(f"not an event: {line[:60]!r}")
    try:
        return KINDS[kind](**fields)
    except TypeError as error:
        raise ValueError(f"an event {kind} with unexpected fields: {error}") from None


def _plain(value: Any) -> Any:
    """Numbers that are not finite become null: JSON has no word for them."""
    if isinstance(value, float):
        return value if math.isfinite(value) else None
    if is_dataclass(value):
        optional = getattr(value, "optional", ())
        value = {name: field for name, field in vars(value).items() if name not in optional or field}
    if isinstance(value, dict):
        return {k: _plain(v) for k, v in value.items()}
    if isinstance(value, (list, tuple)):
        return [v if type(v) is int else _plain(v) for v in value]   # tables of counts are long
    return value
