"""The conversion of an optimiser's settings into those of DP-SGD, and back."""

from __future__ import annotations

from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from pydantic import Field

from ...core.errors import BadInput
from ...core.spec.auto import AUTO, as_written, auto_names, auto_values, set_auto, with_computed
from ...core.spec.part import OMIT_DEFAULT
from ...core.spec.sharing import defining_class
from .adam import Adam
from .adamw import AdamW
from .optimiser import Optimiser
from .sgd import SGD

if TYPE_CHECKING:
    from .private_sgd import PrivateSGD

RULES: dict[str, Optimiser] = {"sgd": SGD(), "adam": Adam(), "adamw": AdamW()}


def field_of(rule: str, name: str) -> Any:
    """An optimiser's field, for DP-SGD."""
    field = type(RULES[rule]).model_fields[name]
    bounds = {key: value for bound in field.metadata for key, value in asdict(bound).items()}
    return Field(field.default, description=field.description, json_schema_extra=OMIT_DEFAULT, **bounds)


def with_noise(optimiser: Optimiser, privacy: dict[str, Any]) -> PrivateSGD:
    """See `Optimiser.private`."""
    from .private_sgd import PrivateSGD  # which imports this module

    if "eps" in privacy:
        raise BadInput(
            f"eps = {privacy['eps']!r} is Adam's constant, not the privacy budget; use private(epsilon=...), or set "
            "eps on the optimiser"
        )
    privacy = PrivateSGD._by_field((), privacy)
    stated = vars(defining_class(optimiser)).get("_private_fields")  # a subclass with code may step otherwise
    if stated is None:
        raise BadInput(
            f"DP-SGD cannot take the steps of {type(optimiser).__name__}; call private() on fl.SGD, fl.Adam or fl.AdamW"
        )
    settings = as_written(optimiser) | stated
    if settings["clip"] in (None, AUTO):
        del settings["clip"]
    for names in PrivateSGD.alternatives:
        if privacy.keys() & names:
            settings = {name: value for name, value in settings.items() if name not in names}
    private = PrivateSGD(**settings | privacy)
    computed = {name: value for name, value in auto_values(optimiser) if name in auto_names(private)}
    return with_computed(private, **computed)


def without_noise(private: Any) -> Optimiser:
    """The optimiser that takes a private optimiser's steps without clipping or noise."""
    settings = {name: value for name, value in private if name != "clip"}
    plain = RULES.get(settings.get("rule", ""), RULES["sgd"])
    shared = {name: settings[name] for name in type(plain).model_fields if name in settings}
    return set_auto(plain.model_copy(update=shared), {*auto_names(private), "clip"})
