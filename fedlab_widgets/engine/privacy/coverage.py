"""Which models of a run an epsilon covers. It belongs to what the clients share, and not to all that they train."""

from __future__ import annotations

import math
from dataclasses import replace
from typing import TYPE_CHECKING

from ...core.spec.guarantee import (
    ADAPTED_MODELS,
    LOCAL_LAYERS,
    LOCAL_THRESHOLDS,
    NOT_THE_MODEL,
    ONLY_SHARED,
    PERSONALISED_MODELS,
    THE_MODEL,
    WITHOUT_NOISE,
    Caveat,
    Guarantee,
)
from ...core.text import listed
from ...core.user_code.user_objects import implements

if TYPE_CHECKING:
    from .privacy_record import PrivacyRecord

TRAINING = ("privatise", "local")  # the slots whose guarantees are about models
NO_UPDATE = Caveat(WITHOUT_NOISE, "clients send no update, so their models get no noise, and no ε covers them")


def with_coverage(guarantee: Guarantee, record: PrivacyRecord) -> Guarantee:
    """A part's guarantee with what it leaves out in this experiment or run, and the caveat that says so."""
    if guarantee.spent is None:
        return guarantee
    if guarantee.slot not in TRAINING:
        caveat = Caveat(NOT_THE_MODEL, f"the ε of {guarantee.mechanism} does not cover the model")
        return replace(guarantee, not_covered=(THE_MODEL,), caveats=(caveat, *guarantee.caveats))
    if record.adds_no_noise(guarantee.slot):
        unbounded = replace(guarantee, spent=lambda round: math.inf, spent_on=None, against=None)
        return replace(unbounded, covers="nothing", caveats=(NO_UPDATE,))
    if not (local := _fitted_locally(record)):
        return guarantee
    caveat = Caveat(ONLY_SHARED, f"ε covers only what the clients shared, and not their {listed(local)}")
    return replace(guarantee, not_covered=local, caveats=(caveat, *guarantee.caveats))


def _fitted_locally(record: PrivacyRecord) -> tuple[str, ...]:
    """What clients fit to their own samples, and never share."""
    e = record.experiment
    is_fitted = {
        LOCAL_LAYERS: implements(e.distribute, "kept") and not e.distribute.pools,
        PERSONALISED_MODELS: e.personalised or e.distribute.keeps_models,
        LOCAL_THRESHOLDS: any(part._has_local_thresholds for part in e.fairness),
        ADAPTED_MODELS: e.adaptation_steps,
    }
    return tuple(name for name, applies in is_fitted.items() if applies)
