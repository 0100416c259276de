"""Parts that the user supplies from Python (data, index lists, modules, functions) and no menu can create."""

from __future__ import annotations

from typing import Any

from ..core.spec.auto import has_flag
from ..core.spec.part import Part, built_in_name, parts_in

# (slot, name) -> the fields that are settings; the others describe or fingerprint the object.
SUPPLIED: dict[tuple[str, str], tuple[str, ...]] = {
    ("task", "arrays"): (), ("task", "texts"): (), ("task", "datasets"): (), ("task", "objective"): (),
    ("partition", "indices"): (), ("net", "torch_module"): (), ("local", "training_function"): ("batch",),
    ("aggregate", "aggregation_function"): ("weights",), ("aggregate", "flower_strategy"): (),
    ("task", "site_tables"): (), ("net", "model_file"): (), ("net", "own_backbone"): (),
    ("task", "interactions"): ("k", "primary_metric"), ("partition", "flower_partitioner"): ("shuffle",)}


def is_supplied(part: Any) -> bool:
    """Whether a part, or a class of parts, stands for something of the user's."""
    return (getattr(part, "slot", ""), built_in_name(part)) in SUPPLIED


def supplied_in(value: Any) -> Part | None:
    """The value itself if the user supplied it, else the first such part nested in it, or None."""
    return next(filter(is_supplied, (value, *parts_in(value))), None) if isinstance(value, Part) else None


def hidden_fields(cls: Any) -> tuple[str, ...]:
    """The fields of a spec class that forms and summaries omit."""
    if not is_supplied(cls):
        return tuple(name for name, field in cls.model_fields.items() if has_flag(field, "from_python"))
    return tuple(name for name in cls.model_fields if name not in SUPPLIED[cls.slot, cls.name])


def settings_of(part: Part) -> dict[str, Any]:
    """The editable fields of a supplied part, and the keywords of a function that were set."""
    fields = {name: getattr(part, name) for name in SUPPLIED.get((part.slot, built_in_name(part)), ())}
    return fields | (part.model_extra or {})


def display_name(part: Part) -> str:
    """The user's own name for a supplied part, and the catalogue name for any other."""
    return (getattr(part, "title", "") if is_supplied(part) else "") or part.name.replace("_", " ")
