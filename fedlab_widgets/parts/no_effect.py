"""Warnings that a part, as it is set up, changes nothing. They are not refusals: such a run is a valid control."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ..core.spec.part import Part
from ..core.spec.problem import Problem
from .encode.base import Encode, encoded_bytes

if TYPE_CHECKING:
    from torch import Tensor

    from ..engine.plan import Plan


def no_effect(part: Part, reason: str, fix: str, *changes: dict[str, Any]) -> Problem:
    """The warning that a part has no effect, with the reason as a clause and the changes that give it one."""
    return Problem(f"{part._title} has no effect {reason}", fix, changes=changes)


def single_client(part: Part, plan: Plan) -> Iterator[Problem]:
    """The warning of a part that balances clients against each other, if there is only one."""
    if len(plan.world.eligible) == 1:
        yield no_effect(part, "with a single client", "use more clients")


def unmixed_groups(part: Part, plan: Plan) -> Iterator[Problem]:
    """The warning of a part that compares groups within a client, if no client has two."""
    if plan.world.privacy_unit:   # the warning would reveal private counts
        return
    shards = plan.world.shards
    switches = shards.group.diff(prepend=shards.group[:1]).abs().cumsum(0).cpu()
    first, count = shards.offsets[shards.train > 0], shards.train[shards.train > 0]
    if switches[first].equal(switches[first + count - 1]):
        yield no_effect(part, "when each client holds a single group", "choose a partition that mixes the groups")


def local_steps(plan: Plan) -> Tensor:
    """The number of local steps in a round, of each client that has samples."""
    shards = plan.world.shards
    return plan.experiment.local.steps_of(shards.train[shards.train > 0], shards.largest)


def single_step(part: Part, plan: Plan) -> Iterator[Problem]:
    """The warning of a correction for client drift, if clients take only one step and so cannot drift."""
    if local_steps(plan).max() == 1:
        unit = "local.epochs" if dict(plan.experiment.local.optimiser_in_force).get("epochs") else "local.steps"
        yield no_effect(part, "with one local step per round", f"raise {unit}", {unit: 5})


def no_saving(codec: Encode, plan: Plan, field: str) -> Iterator[Problem]:
    """The warning if a codec sends at least as many bytes as the plain update, which a lower `field` would change."""
    if encoded_bytes(codec, plan.space, plan.world.dtype) >= plan.space.width * plan.world.dtype.itemsize > 0:
        value, usual = getattr(codec, field), type(codec).model_fields[field].default
        yield Problem(f"{codec._title} saves no communication with {field} = {value:g}", f"lower {field}",
                      changes=[{f".{field}": usual}] if usual < value else [])
