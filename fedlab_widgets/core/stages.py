"""Stages: the functions that parts contribute to a round, and the fixed points at which they run."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from enum import IntEnum, auto
from functools import cached_property
from operator import itemgetter
from typing import TYPE_CHECKING, Any, ClassVar, NamedTuple

from torch import Tensor

from .errors import BadInput
from .messages import Message
from .spec.part import Part
from .types import PartState, Payload

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from ..experiments.experiment import Experiment
    from .round_state import RoundContext


class Point(IntEnum):
    """Where in a round a stage runs, in order. Each point passes one value from stage to stage.

    COHORT: the `Cohort`, on the server, before anything is sent.
    START: a `ModelState` on the clients: their initial weights [C, P] and the state of their local training.
    UPDATE: the updates [C, D] on the clients, before encoding.
    SEND: the encoded `Payload` on the clients.
    RECEIVE: an iterator of `Upload`s on the server, one per chunk of clients. The stage is a generator.
    CONTRIBUTION: decoded updates [b, D] on the server, at most 16 at a time, before they are accumulated.
    SUM: the aggregator's accumulator, which for a mean is the weighted sum [D]; None if nobody contributed.
    AGGREGATE: the aggregated blocks by name, with "update" [D], before the server optimiser.
    STEP: the same blocks as the server optimiser gets them, after the norm of the update is recorded. State that is
        written here is visible from MODEL on.
    MODEL: a `ModelState` after the server optimiser: the new weights [P] and the optimiser's state.
    BUFFERS: the new model [P] with the mean of the clients' running statistics. Skipped if the model has none.
    END: None, after the round is committed.
    PREDICT: outside the round, offsets [K, groups, labels] to the logits of the evaluation clients, or None.

    AGGREGATE, STEP, MODEL and BUFFERS are skipped in a round without an aggregate.
    """

    COHORT = auto()
    START = auto()
    UPDATE = auto()
    SEND = auto()
    RECEIVE = auto()
    CONTRIBUTION = auto()
    SUM = auto()
    AGGREGATE = auto()
    STEP = auto()
    MODEL = auto()
    BUFFERS = auto()
    END = auto()
    PREDICT = auto()

    @property
    def on_client(self) -> bool:
        return self in (Point.START, Point.UPDATE, Point.SEND)


class StageOrder(IntEnum):
    """The position of a stage within its point. Ties follow the order of the experiment's fields."""

    FIRST = auto()
    DEFAULT = auto()
    PRIVACY = auto()   # clipping and noise
    ATTACK = auto()
    OBSERVE = auto()   # reads the value as it is finally used
    LAST = auto()


@dataclass(frozen=True)
class Stage:
    """One function that a part contributes to every round. A part yields these from `stages`.

    Args:
        point: Where it runs.
        function: `function(value, ctx)` returns the new value and leaves its input unchanged. `ctx` is a
            `RoundContext`.
        order: Its position within the point.
        init: A function from the plan to initial state, which is added to the part's.
        reads: For a stage on the clients, the per-client state that remote workers need. All of the part's by default.
        dp_safe: Declares that the stage preserves the guarantee of `privatise`. Without it, a stage that could bypass
            clipping or noise is refused in a private run.

    >>> Stage(Point.UPDATE, lambda updates, ctx: updates.clamp(-1, 1)).point.on_client
    True
    """

    point: Point
    function: Callable[[Any, RoundContext], Any]
    order: StageOrder = StageOrder.DEFAULT
    init: Callable[[Plan], PartState] | None = None
    reads: tuple[str, ...] | None = None
    dp_safe: bool = False
    # Filled in when the stages are collected: the contributing part, and where its state is stored.
    part: Part | None = None
    place: str = ""
    prefix: str = ""
    # Whether it is a part's `_hook_stage`. That runs last among its equals, in the random stream of the code around
    # it, and with client state that other stages may overwrite.
    calls_hook: bool = False

    def __post_init__(self) -> None:
        if not isinstance(self.point, Point):
            raise BadInput(f"Stage: point = {self.point!r:.60} must be one of "
                           f"{', '.join(f'fl.Point.{point.name}' for point in Point)}")

    def under(self, prefix: str) -> Stage:
        """The stage of an inner part whose state the outer part stores under `prefix`."""
        return replace(self, prefix=f"{prefix}.{self.prefix}")


class RoundPart(Part):
    """A part that takes part in rounds: besides the hooks of its slot it may contribute stages and messages."""

    needs_one_model: ClassVar[str] = ""   # why it cannot work within each architecture, as in "ranks all clients"

    def stages(self, e: Experiment) -> Iterable[Stage]:
        """The stages that this part adds to every round of the experiment `e`."""
        return ()

    def messages(self, e: Experiment) -> Iterable[Message]:
        """The messages that this part adds to the standard ones, or refines."""
        return ()

    def _hook_stage(self) -> Stage | None:
        """The stage that calls its optional hooks. It is not among `stages`, so that no subclass can lose it."""
        return None


class ModelState(NamedTuple):
    """Flat weights, with the state of the optimiser that goes with them."""

    weights: Tensor
    state: PartState


@dataclass(frozen=True)
class Upload:
    """What the server receives from one chunk of clients. `updates` [b, D] are decoded when they are first read.

    A `summed` upload holds one update, the weighted sum over the whole cohort, and skips `Point.CONTRIBUTION`.
    """

    payload: Payload
    decode: Callable[[dict[str, Tensor]], Tensor]
    summed: bool = False

    @cached_property
    def updates(self) -> Tensor:
        return self.decode(self.payload.tensors)

    @classmethod
    def of(cls, updates: Tensor, summed: bool = False) -> Upload:
        """An upload of updates [b, D] that a stage has decoded or changed."""
        return cls(Payload({"updates": updates}, updates.new_zeros(len(updates)).long()), itemgetter("updates"), summed)
