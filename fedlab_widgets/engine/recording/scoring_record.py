"""What a run records about its scoring, so that it can be compared without loading its data."""

from __future__ import annotations

from typing import Any

from ...core.fast.weighted import class_weights_of
from ..plan import Plan
from .sample_signatures import held_out_signatures


def scoring_record(plan: Plan) -> dict[str, Any]:
    """The held-out samples' signatures, and whether the user chose class weights."""
    world = plan.world
    record: dict[str, Any] = {"held_out": held_out_signatures(plan)}
    if weights := class_weights_of(world):
        record["weighs_classes"] = len(weights.values.cpu().unique()) > 1
    return record
