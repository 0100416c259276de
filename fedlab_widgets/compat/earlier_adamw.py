"""Until version 0.8, AdamW had the defaults of DiLoCo. A user's subclass keeps them, since its code may read them."""

from __future__ import annotations

import inspect
from copy import copy
from typing import Any

from pydantic import BaseModel

from ..core.imports import PACKAGE

DILOCO_DEFAULTS: dict[str, Any] = {"steps": 30, "epochs": None, "keep": True}


def restore_diloco_defaults(cls: type[BaseModel]) -> None:
    """Give a user's subclass those of the former defaults that it does not declare itself."""
    own_classes = [base for base in cls.__mro__ if base.__module__.partition(".")[0] != PACKAGE]
    declared = {name for base in own_classes for name in inspect.get_annotations(base)}
    for name in DILOCO_DEFAULTS.keys() - declared:
        field = cls.model_fields[name] = copy(cls.model_fields[name])
        field.default = DILOCO_DEFAULTS[name]
        if name == "steps":  # a fixed number, not "auto"
            field.json_schema_extra = None
    cls.model_rebuild(force=True, raise_errors=False)


def with_former_steps(fields: Any) -> Any:
    """The arguments of AdamW, among which `epochs=None` alone selects the former number of steps."""
    if isinstance(fields, dict) and fields.get("epochs", 1) is None:
        return {"steps": DILOCO_DEFAULTS["steps"]} | fields
    return fields
