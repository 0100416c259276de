"""The stages and messages that stand for the hooks of earlier releases, which `legacy.py` declares.

Only the hooks that a part overrides are translated. Where a built-in class defines such a name along with its own
stages or messages, these use the name, and so also honour a subclass that overrides it.

Parts are imported where they are used, because most runs need none of them.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from ..core import messages as kinds
from ..core.imports import LEGACY_BASES, is_parts_module
from ..core.messages import Message
from ..core.stages import ModelState, Order, Point, Stage
from ..core.types import Cohort
from ..core.user_code.user_objects import implements, is_custom_class, user_defines
from .legacy import LegacyAggregate, LegacyDistribute, LegacyFairness, LegacyLocal, LegacyPrivatise, LegacySchedule

if TYPE_CHECKING:
    from ..core.round_state import RoundContext
    from ..experiments.experiment import Experiment


def _overridden(cls: type, by: str, *names: str) -> bool:
    """Whether a class overrides one of these hooks, and no built-in class uses it in its own method `by`."""
    definers = [
        base
        for base in cls.__mro__
        if vars(base).keys() & names and base.__module__ != LEGACY_BASES and "slot" not in vars(base)
    ]
    return bool(definers) and not any(by in vars(base) and is_parts_module(base.__module__) for base in definers)


def stages(part: Any, e: Experiment) -> Iterator[Stage]:
    """The stages that stand for the older hooks of a part."""
    overrides = partial(_overridden, type(part), "stages")
    if isinstance(part, LegacyAggregate):
        if overrides("excludes") and part.excludes:
            from ..parts.aggregate.exclusion import EXCLUSION

            yield EXCLUSION
        if overrides("of_models") and getattr(part, "of_models", False):
            from ..parts.aggregate import whole_models

            yield from whole_models.stages(reference="public")
        if overrides("links", "sends_back"):
            from ..parts.aggregate import traffic

            yield Stage(Point.AGGREGATE, partial(traffic.record, part))
    elif isinstance(part, LegacyDistribute) and overrides("local_memory"):
        yield Stage(
            Point.START,
            lambda start, ctx: ModelState(start.weights, part.local_memory(ctx.run_state, ctx.cohort.ids, start.state)),
        )
    elif isinstance(part, LegacyFairness):
        if overrides("decides") and part.decides:
            from ..parts.fairness.post_processing import final_stages

            yield from final_stages(part)
        elif _may_damp(part) and not e.encode.sums:
            from ..parts.fairness.qffl import damping_stages

            yield from damping_stages(lambda ctx: getattr(ctx.scratch.get("reply"), "damping", None))
    elif isinstance(part, LegacyLocal):
        if overrides("listening"):
            from ..parts.local.transfer_stages import record_downloads

            yield Stage(Point.COHORT, partial(record_downloads, part), Order.LAST, dp_safe=True)
        if overrides("replies"):
            from ..parts.local.transfer_stages import reply_stages

            yield from reply_stages(part)
        if overrides("in_turn") and getattr(part, "in_turn", False):
            from ..parts.local.transfer_stages import keep_unsent

            yield Stage(Point.MODEL, keep_unsent)
    elif part.slot == "encode" and overrides("sums") and part.sums:
        from ..parts.encode import secure_aggregation

        yield from secure_aggregation.stages(part)
    elif isinstance(part, LegacyPrivatise):
        yield from _privatise_stages(part, overrides("count", "learn"), overrides("summand") and e.encode.sums)


def with_hook_stage(part: Any, found: list[Stage]) -> list[Stage]:
    """The stages of the part in a slot, with exactly one for the older hooks that its class has.

    A user's subclass may have overridden `stages` without `super()`, from when the engine itself called these hooks.
    """
    if not is_custom_class(part):
        return found
    from ..parts.distribute.metered import download_stage
    from ..parts.local.server_step import server_stage
    from ..parts.personalise.base import learning_stage
    from ..parts.privatise.base import client_stage

    older: dict[str, Any] = {
        "local": (server_stage, "settle", "fold"),
        "privatise": (client_stage, "client"),
        "distribute": (download_stage, "price", "downloads"),
        "personalise": (learning_stage, "learn"),
    }
    stage, *hooks = older.get(part.slot, [None])
    if not implements(part, *hooks):
        return found
    return [*(other for other in found if not other.calls_hook), replace(stage(part), part=part)]


def messages(part: Any, e: Experiment) -> Iterator[Message]:
    """The messages that stand for the older hooks of a part."""
    overrides = partial(_overridden, type(part), "messages")
    if part is e.distribute and user_defines(part, "price", "messages") and implements(part, "price"):
        from ..parts.distribute.metered import download_message

        yield download_message(e.distribute)
    if isinstance(part, LegacyAggregate) and overrides("excludes") and part.excludes:
        yield Message(kinds.UPDATE, exact=False)
    if isinstance(part, LegacyAggregate) and overrides("links", "sends_back", "certain"):
        from ..parts.aggregate import traffic

        yield from traffic.messages(part, peer=overrides("links"))
    elif isinstance(part, LegacyDistribute) and overrides("expected"):
        yield Message(kinds.MODEL, "down", expected=lambda run: run.invited * part.expected(run.plan, run.update_bytes))
    elif isinstance(part, LegacyFairness) and overrides("decides") and part.decides:
        from ..parts.fairness.post_processing import final_messages

        yield from final_messages(part)
    elif part.slot == "encode" and overrides("sums") and part.sums:
        from ..parts.encode import secure_aggregation

        yield from secure_aggregation.messages(part)
    elif isinstance(part, LegacySchedule) and overrides("overhead"):
        yield Message(kinds.SELECTION, expected=lambda run: part.overhead(run.plan.world.clients))
    elif isinstance(part, LegacyLocal):
        if overrides("listening"):
            from ..parts.local.transfer_stages import expected_downloads

            yield Message(kinds.SHARED_STATE, "down", expected=partial(expected_downloads, part), exact=False)
        if overrides("replies"):
            from ..parts.local.transfer_stages import reply_message

            yield reply_message(part)
        if overrides("in_turn") and getattr(part, "in_turn", False):
            yield Message(kinds.UPDATE, exact=e.encode.certain)


def _may_damp(part: Any) -> bool:
    """Whether a fairness part has its own `reply`, which may set `Reply.damping`."""
    return not is_parts_module(type(part).reply.__module__)


def _privatise_stages(part: Any, counts: bool, adds_summand: bool) -> Iterator[Stage]:
    def log_clip(cohort: Cohort, ctx: RoundContext) -> Cohort:
        if "clip" in ctx.state:
            ctx.log(clip=ctx.state["clip"])
        return cohort

    if counts or not is_parts_module(type(part).__module__):
        yield Stage(Point.COHORT, log_clip)
    if counts:
        from ..parts.privatise.clip_statistics import counting_stages

        yield from counting_stages(part)
    if adds_summand:
        from ..parts.privatise.noise_shares import summand_stage

        yield summand_stage(part)
