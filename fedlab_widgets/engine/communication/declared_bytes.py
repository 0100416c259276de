"""Compares what a user's codec sends with what it declares, since only the declaration is counted."""

from __future__ import annotations

from collections.abc import Iterator

from torch import Tensor

from ...core.events import Warned
from ...core.round_state import Round
from ...core.spec.problem import Problem
from ...core.types import Payload
from ...core.user_code.user_objects import user_defines
from . import wire


def miscounted_bytes(round: Round, payload: Payload) -> Iterator[Warned]:
    """A warning if the arrays of a chunk's uploads have another size than the codec's `wire` states."""
    plan, codec = round.plan, round.plan.experiment.encode
    has_own_format = codec.sums or not codec.certain or user_defines(codec, "payload", "pack")
    if has_own_format or not user_defines(codec, "wire", "encode") or wire.native(plan.space):
        return
    arrays = payload.tensors.values()
    if not all(isinstance(array, Tensor) and not array.is_sparse for array in arrays):
        return
    declared = int(payload.bytes[0])
    sent = sum(array.numel() * array.element_size() for array in arrays) // len(payload.bytes)
    if sent != declared:
        problem = Problem(
            f"{type(codec).__name__}.encode returns {sent:,} bytes per client, but the run counts the {declared:,} "
            "that `wire` declares",
            "give each array the same length and dtype in both",
        )
        yield Warned(round.cohort.round, problem, mark="counts other bytes than its codec sends")
