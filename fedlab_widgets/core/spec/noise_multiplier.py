"""The type of the field `noise_multiplier`, in every mechanism of differential privacy."""

from typing import Annotated

from pydantic import AfterValidator, Field, ValidationInfo

from ..accounting.accountant import LEAST_NOISE, is_too_little
from .saved_spec import SavedSpec

TOO_LITTLE = f"is too small for the privacy accountant; use at least {LEAST_NOISE}, or 0 for no noise"


def _accountable(multiplier: float | None, info: ValidationInfo) -> float | None:
    """A saved spec must still open, so it is refused only when it is about to train."""
    if is_too_little(multiplier) and not isinstance(info.context, SavedSpec):
        raise ValueError(TOO_LITTLE)
    return multiplier


NoiseMultiplier = Annotated[float | None, Field(ge=0, le=1e4), AfterValidator(_accountable)]
