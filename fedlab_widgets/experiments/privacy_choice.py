"""Which mechanism suits a setting when the user asks only for privacy, and how DP-SGD takes the place of another."""

from __future__ import annotations

from typing import Any

from ..core.errors import BadInput
from ..core.spec.auto import AUTO, as_written
from ..core.spec.part import Part
from ..parts.local.base import Local
from ..parts.local.private_settings import RULES, with_noise, without_noise
from ..parts.local.private_sgd import PrivateSGD

FEW_CLIENTS = 100   # with fewer, the noise that hides one client drowns the updates of the others


def are_few(clients: int | None) -> bool:
    """Whether these are too few clients for client-level DP. Data that name their own clients usually have few."""
    return clients is None or clients < FEW_CLIENTS


def budget_of(mechanism: Part | dict[str, Any]) -> dict[str, Any]:
    """A mechanism's smallest target epsilon, and delta. Its noise would give another mechanism another epsilon."""
    budget = {name: value for name in ("epsilon", "delta") if (value := dict(mechanism).get(name)) is not None}
    return {name: min(value) if isinstance(value, tuple | list) else value for name, value in budget.items()}


def terms_of(private: Local, local: Local) -> dict[str, Any]:
    """The arguments of `private()` that put other local training under the same DP-SGD, apart from its own clipping."""
    stepping = {"rule"}.union(*(type(plain).model_fields for plain in RULES.values()))
    terms = {name: value for name, value in as_written(private).items() if name not in stepping}
    clip = as_written(local.optimiser_in_force).get("clip")
    return terms | {"clip": dict(private)["clip"] if clip in (None, AUTO) else clip}


def with_dp_sgd(local: Local, **budget: Any) -> Local | None:
    """The same local training under DP-SGD; None if it takes steps of its own, or the budget is invalid."""
    try:
        return _with_optimiser(local, with_noise(local.optimiser_in_force, budget))
    except BadInput:
        return None


def without_dp_sgd(local: Local) -> Local | None:
    """The same local training without clipping and noise; None unless it uses DP-SGD."""
    optimiser = local.optimiser_in_force
    return _with_optimiser(local, without_noise(optimiser)) if type(optimiser) is PrivateSGD else None


def with_own_noise(local: Local) -> Local | None:
    """The same local training with all the noise at each client; None unless the clients share it."""
    optimiser = local.optimiser_in_force
    if not optimiser._asks_to_share_noise:
        return None
    return _with_optimiser(local, optimiser.model_copy(update={"shared_by": None}))


def private_call(local: Local) -> str:
    """DP-SGD as one would write it with `private`; "" for any other local training.

    >>> private_call(PrivateSGD(momentum=0.9, epsilon=8))
    'SGD(momentum=0.9).private(epsilon=8.0)'
    """
    plain = without_dp_sgd(local)
    if plain is None or local.holds_setting:
        return ""
    usual = dict(with_noise(plain.optimiser_in_force, {})) | {"epsilon": None, "unit": AUTO}
    written = dict(local) | {"unit": as_written(local)["unit"]}
    arguments = [f"{name}={value!r}" for name, value in written.items() if value != usual[name]]
    return f"{plain!r}.private({', '.join(arguments)})"


def _with_optimiser(local: Local, optimiser: Local) -> Local | None:
    if local.holds_setting:
        return type(local)(**dict(local) | {local.holds_setting: optimiser})
    return optimiser if local.optimiser_in_force is local else None
