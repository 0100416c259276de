"""The adapter for parts that were written against the hooks of earlier releases.

The classes below keep those hooks and settings, with their defaults, out of the documented base classes.
`legacy_stages.py` translates the ones that a part overrides into stages and messages.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import wraps
from inspect import unwrap
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar

import torch
from torch import Tensor

from ..core.spec.part import Part, inserted
from ..core.stages import RoundPart
from ..core.types import Cohort, Memory, Space, State, Stop, payload_bytes
from ..core.user_code.user_objects import user_defines
from ..parts.schedule.participation import Participation

if TYPE_CHECKING:
    from ..core.world import World
    from ..engine.plan import Plan

_Result = TypeVar("_Result")
MANY = 1000   # clients, for a fact that does not depend on their number


class LegacyAggregate(RoundPart):
    excludes: ClassVar[bool] = False   # whether clients whose state "excluded" is above 0 are left out
    certain: ClassVar[bool] = True     # whether `sends_back` is exact

    def links(self, world: World, round: int, ids: Tensor) -> Tensor | None:
        """The number of peers [C] that each client sends its update to; None for the server."""
        return None

    def sends_back(self, world: World) -> int | None:
        """The bytes that each client gets back; None if they depend on the updates."""
        return payload_bytes(world.sent.width, world.dtype) if getattr(self, "returns_rows", False) else 0


class LegacyAttack(RoundPart):
    access: ClassVar[str] = "own row"   # what the attacker must see; a label that nothing reads
    poisons: ClassVar[bool] = False


class LegacyCorrect(RoundPart):
    plain_steps: ClassVar[bool] = False   # whether it assumes SGD without momentum
    linear: ClassVar[bool] = True
    sees_rows: ClassVar[bool] = False

    def grad(self, g: Tensor, w: Tensor, start: Tensor, mine: Memory) -> Tensor:
        """The corrected gradient [C, P]; see `Correct.step_gradient`."""
        return g


class LegacyDistribute(RoundPart):
    def local_memory(self, state: State, ids: Tensor, mine: Memory) -> Memory:
        """The state that local training is given."""
        return mine

    def expected(self, plan: Plan, sent: float) -> float:
        """The expected bytes of one download, if each client uploads `sent` bytes per round."""
        return plan.experiment.distribute.price(plan.world)


@inserted
class LegacyEncode(RoundPart):
    def price(self, space: Space, dtype: torch.dtype) -> int:
        """See `encode.base.encoded_bytes`."""
        from ..parts.encode.base import encoded_bytes

        return unwrap(encoded_bytes)(self, space, dtype)


class LegacyFairness(RoundPart):
    decides: ClassVar[bool] = False   # whether it asks after the last round only, and its reply is added to the logits
    sends: ClassVar[bool] = False
    weighs_rows: ClassVar[bool] = False
    penalises: ClassVar[bool] = False

    @property
    def post_processes(self) -> bool:   # type: ignore[override]
        return self.decides


class LegacyLocal(RoundPart):
    def listening(self, world: World, cohort: Cohort) -> int:
        """How many of the sampled clients download the shared state."""
        return cohort.invited

    def replies(self, world: World) -> int:
        """R, the number of values that the server returns to each participant."""
        return 0

    def reply(self, world: World, rows: Tensor, memory: Memory) -> Tensor:
        """These values [C, R], from the uploads [C, D]. They become the client state "reply"."""
        return rows[:, :0]


@inserted
class LegacyNetwork(RoundPart):
    def through(self, keys: Tensor, begun: Tensor, bytes: Tensor, up: bool, direct: bool = False) -> Tensor:
        """See `network.traffic.finish_times`."""
        from ..parts.network.traffic import finish_times

        return unwrap(finish_times)(self, keys, begun, bytes, up, direct)

    def visits(self, keys: Tensor, work: Tensor, down: float, up: float) -> Tensor:
        """See `network.traffic.cycle_times`."""
        from ..parts.network.traffic import cycle_times

        return unwrap(cycle_times)(self, keys, work, down, up)


@inserted
class LegacyPersonalise(RoundPart):
    def learn(self, world: World, local: Any, start: Tensor, end: Tensor, cohort: Cohort, mine: Memory, keys: Tensor,
              stop: Stop) -> dict[str, Tensor]:
        """The clients' new state [C, ...] by name, after local training from `start` [C, P] to `end` [C, P]."""
        return mine.own


class LegacyPrivatise(RoundPart):
    def client(self, rows: Tensor, keys: Tensor, ledger: Any) -> Tensor:
        """The updates [C, D] as clients send them."""
        return rows

    def count(self, rows: Tensor, mine: Memory) -> Tensor:
        """A statistic [C] of each update before clipping, from -1/2 to 1/2."""
        return rows.new_zeros(len(rows))

    def learn(self, counted: Tensor, ledger: Any, key: Tensor, mine: Memory) -> Memory:
        """The state after a round, from the sum of `count`."""
        return mine

    def summand(self, numbers: Tensor, keys: Tensor, ledger: Any, step: float, clients: int) -> Tensor:
        """What each client puts into secure aggregation, from its update [C, D] in integer steps."""
        return numbers


class LegacyProbe(RoundPart):
    access: ClassVar[str] = "what one client sends"   # a label that nothing reads


@inserted
class LegacySampler(Part):
    certain: ClassVar[Any] = property(lambda self: _is_older(self) or _declared(self, MANY).exact)

    def rate(self, eligible: int) -> float:
        """See `Participation.rate`."""
        return _declared(self, eligible).rate

    def sampling(self, eligible: int) -> Any:
        """See `Participation.sampling`."""
        return _declared(self, eligible).sampling


class LegacySchedule(RoundPart):
    certain: ClassVar[Any] = property(lambda self: _declared(self, MANY).exact)

    def eligible(self, clients: int) -> Sequence[int]:
        """See `Participation.eligible`."""
        return _declared(self, clients).eligible

    def asked(self, clients: int) -> float:
        """See `Participation.sampled`."""
        return _declared(self, clients).sampled

    def sampling(self, clients: int) -> Any:
        """See `Participation.sampling`."""
        return _declared(self, clients).sampling

    def reports(self, world: World) -> float:
        """See `Participation.participants`."""
        return _from_hooks(self, world.clients).participants(world)

    def expected(self, world: World, aggregate: Any) -> float:
        """See `Participation.total_weight`."""
        return _from_hooks(self, world.clients).total_weight(world, aggregate)

    def overhead(self, clients: int) -> float:
        """The expected bytes of client selection in a round."""
        return 0.0


@inserted
class LegacyTask(Part):
    good_news: ClassVar[str] = ""   # a description of the favourable label that nothing reads


def replaces(hook: str) -> Callable[[Callable[..., _Result]], Callable[..., _Result]]:
    """Decorate a function of a part that used to be its hook: an older part's own version runs instead.

    The default of the older hook is the undecorated function.
    """
    def decorate(function: Callable[..., _Result]) -> Callable[..., _Result]:
        @wraps(function)
        def call(part: Any, *args: Any) -> _Result:
            method = getattr(type(part), hook) if user_defines(part, hook) else function
            return method(part, *args)

        return call

    return decorate


def participation_of(part: Any, clients: int) -> Participation:
    """The participation that a schedule or sampler declares, through `participation` or through older hooks."""
    older = ("rate", "sampling", "certain", "eligible", "asked", "reports", "expected")
    if user_defines(part, "participation") or not user_defines(part, *older):
        return _declared(part, clients)
    if isinstance(part, LegacySampler):
        return Participation(range(clients), part.rate(clients), part.sampling(clients), part.certain)
    return replace(_from_hooks(part, clients), reports=part.reports, weights=part.expected)


def _declared(part: Any, clients: int) -> Participation:
    return type(part).participation(part, clients)   # by class: an older part may have the field


def _is_older(part: Any) -> bool:
    """Whether a schedule or sampler has no `participation` but that of its base class, which raises."""
    return not any("participation" in vars(base) and "slot" not in vars(base) for base in type(part).__mro__)


def _from_hooks(schedule: Any, clients: int) -> Participation:
    inherited = Participation((), 0.0) if _is_older(schedule) else _declared(schedule, clients)
    return replace(inherited, eligible=schedule.eligible(clients), rate=schedule.rate(clients), exact=schedule.certain,
                   sampling=schedule.sampling(clients), invited=schedule.asked(clients))
