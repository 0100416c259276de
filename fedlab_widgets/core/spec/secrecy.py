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


def with_seeded_noise(value: Any) -> Any:
    """A setting's value in which all mechanisms draw from the seed, for checks that run on data of our own."""
    if isinstance(value, tuple):
        return tuple(map(with_seeded_noise, value))
    if not isinstance(value, Spec):
        return value
    is_mechanism = isinstance(value, Part) and can_keep_secret(value)
    if not is_mechanism and not any(map(can_keep_secret, parts_in(value))):
        return value
    changes = {name: with_seeded_noise(inner) for name, inner in value if isinstance(inner, (Spec, tuple))}
    return value.model_copy(update=changes | {"secret_noise": False} if is_mechanism else changes)
