"""Secure aggregation as stages of a round: clients scale and mask their updates, and the server opens the sum."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import torch
from torch import Tensor

from ...core.messages import Message, TransferLog, for_sampled
from ...core.secret_sharing import SIZE
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder, Upload
from ...core.types import Cohort, Payload
from .secure_protocol import Session, degree, unsigned

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from .secure_sum import SecureAggregation

KEYS, TAG = 2 * 32, 16   # bytes of two public keys, and of what guards an encrypted message
KEYS_UP, KEYS_DOWN = "keys and shares", "neighbours' keys and shares"


def stages(codec: SecureAggregation) -> Iterator[Stage]:
    yield Stage(Point.UPDATE, partial(_scale, codec), StageOrder.LAST, dp_safe=True)
    yield Stage(Point.SEND, partial(_mask, codec), StageOrder.LAST, dp_safe=True)
    yield Stage(Point.RECEIVE, partial(_unmask, codec), StageOrder.LAST, dp_safe=True)


def messages(codec: SecureAggregation) -> Iterator[Message]:
    yield Message(KEYS_UP, "up", "public keys, and secret shares of the masks", public=True,
                  expected=lambda run: key_bytes(codec.neighbours, run.invited, run.participants)[0])
    yield Message(KEYS_DOWN, "down", "the neighbours' public keys and encrypted shares", public=True,
                  expected=lambda run: key_bytes(codec.neighbours, run.invited, run.participants)[1])


def key_bytes(neighbours: int, invited: float, participants: float) -> tuple[float, float]:
    """The bytes (up, down) of keys and shares in a round."""
    if invited < 2:
        return 0, 0
    near, sealed = degree(round(invited), neighbours), 2 * SIZE + TAG
    return (invited * (KEYS + near * sealed) + participants * near * SIZE,
            invited * near * (KEYS + sealed) + participants * -(-near // 8))   # and which neighbours took part


def record_keys(codec: SecureAggregation, cohort: Cohort, log: TransferLog) -> None:
    """Count the keys and shares of one masked sum."""
    setups, with_one = (key_bytes(codec.neighbours, cohort.invited, participants) for participants in (0, 1))
    for kind, setup, more in zip((KEYS_UP, KEYS_DOWN), setups, with_one, strict=True):
        log.record(kind, for_sampled(cohort, int(setup) // max(cohort.invited, 1), int(more - setup)))


def _scale(codec: SecureAggregation, updates: Tensor, ctx: RoundContext) -> Tensor:
    """The updates times their aggregation weights. Raises FloatingPointError if their sum could overflow."""
    e, cohort = ctx.plan.experiment, ctx.cohort
    updates = updates * (e.aggregate.weigh(cohort.sizes) * cohort.weights / _largest_weight(ctx)).to(updates)[:, None]
    if e.privatise is not None:
        from ..privatise.secure_grid import to_grid

        updates = _on_sent(ctx, updates, lambda sent: to_grid(e.privatise, sent, 2.0**-codec.point, _rotation(ctx),
                                                              ctx.keys("rounding")))
    largest, most = float(updates.abs().max()) if updates.numel() else 0.0, codec.largest(cohort.invited)
    if largest > most:
        raise FloatingPointError(
            f"a client's update contains a value of magnitude {largest:.3g}, but secure aggregation of "
            f"{cohort.invited:,} clients overflows above {most:.3g}; reduce encode.fraction (currently {codec.point}) "
            "or the learning rate")
    return updates


def _mask(codec: SecureAggregation, payload: Payload, ctx: RoundContext) -> Payload:
    masked = _session(codec, ctx).masked(payload.tensors["sum"], ctx.cohort.ids)
    return replace(payload, tensors=payload.tensors | {"sum": masked})


def _unmask(codec: SecureAggregation, uploads: Iterator[Upload], ctx: RoundContext) -> Iterator[Upload]:
    """One upload, the weighted sum of all updates; none if too few clients are left to open it."""
    cohort, mechanism, total = ctx.cohort, ctx.plan.experiment.privatise, None
    record_keys(codec, cohort, ctx.transfers)
    for upload in uploads:
        numbers = upload.payload.tensors["sum"]
        some = unsigned(numbers).sum(0, dtype=f"u{numbers.element_size()}")
        total = some if total is None else total + some
    if total is None or ctx.world.lacks_noise(cohort.ids):
        return
    if (opened := _session(codec, ctx).opened(total, cohort.ids)) is None:
        ctx.warn(Problem(f"{len(cohort):,} of {cohort.invited:,} clients participated, too few to unmask the sum; "
                         "secure aggregation reveals nothing, and their updates are discarded",
                         "let more clients participate"))
        return
    like = upload.payload.tensors["type"][:1]
    summed = upload.decode({"sum": opened[None].to(like.device), "type": like})
    if mechanism is not None:
        from ..privatise.secure_grid import from_grid

        summed = _on_sent(ctx, summed, lambda sent: from_grid(mechanism, sent, _rotation(ctx)))
    yield Upload.of(summed * _largest_weight(ctx), summed=True)


def _on_sent(ctx: RoundContext, updates: Tensor, function: Callable[[Tensor], Tensor]) -> Tensor:
    """Apply a function to the coordinates that are transmitted in this round; the others become zeros."""
    columns = ctx.plan.experiment.local.travels(ctx.world, ctx.run_state)
    if columns is None:
        return function(updates)
    return columns.put(function(columns.take(updates))) if columns.width else torch.zeros_like(updates)


def _rotation(ctx: RoundContext) -> Tensor:
    return ctx.world.keys("rotation", ctx.round, 0)


def _session(codec: SecureAggregation, ctx: RoundContext) -> Session:
    assert ctx.cohort.asked is not None   # synchronous schedules provide it
    return Session(ctx.world, ctx.round, ctx.cohort.asked, codec.neighbours)


def _largest_weight(ctx: RoundContext) -> float:
    """The unit of the weights: relative to it, no client's values grow."""
    e = ctx.plan.experiment
    if e.privatise is not None and e.privatise.central and e.aggregate.sensitivity is not None:
        return e.aggregate.sensitivity   # the public bound: noise scaled by the largest client would reveal it
    return float(e.aggregate.weigh(ctx.world.shards.train[ctx.cohort.asked]).max())
