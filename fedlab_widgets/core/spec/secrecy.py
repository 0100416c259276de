"""The setting `secret_noise`, which every mechanism of differential privacy has."""

from __future__ import annotations

from typing import Any

from pydantic import Field

from .part import OMIT_DEFAULT, Part, Spec, parts_in


def secret_noise_field() -> Any:
    """Declare the field `secret_noise: bool | None`."""
    description = (
        "whether noise comes from the operating system instead of the seed; if empty, it does on your own data. "
        "True also splits the data so that epsilon can hold for your file, and False gives a repeatable simulation"
    )
    return Field(None, title="secret noise", description=description, json_schema_extra=OMIT_DEFAULT)


def can_keep_secret(part: Part) -> bool:
    """Whether the part is a mechanism that draws secret noise in a run that has it."""
    return bool(part.protected_unit) and "secret_noise" in type(part).model_fields


def chosen_secrecy(spec: Spec) -> bool | None:
    """The `secret_noise` that the user has set, or None. It applies to all mechanisms of a run, and True prevails."""
    choices = [dict(part)["secret_noise"] for part in parts_in(spec) if can_keep_secret(part)]
    return max((choice for choice in choices if choice is not None), default=None)


def adds_noise(spec: Spec) -> bool:
    """Whether any of these mechanisms has noise to keep secret."""
    return any(can_keep_secret(part) and dict(part).get("noise_multiplier") != 0 for part in parts_in(spec))
