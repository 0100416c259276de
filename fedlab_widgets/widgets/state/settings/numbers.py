"""Any number of an experiment as a slider or an axis: which numbers there are, and the values that suit each."""

from __future__ import annotations

import math
import operator
from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from typing import Any, get_args

from pydantic.fields import FieldInfo

from ....core.errors import BadInput
from ....core.spec.part import Spec
from ....core.user_code.user_function import UserFunction
from ....experiments.experiment import Experiment
from ....experiments.labels import path_label
from ....experiments.path_aliases import SAMPLING, rooted
from ....experiments.paths import has_path, owner_at, value_at
from ....experiments.supplied import hidden_fields
from ....parts.schedule.clients_per_round import PER_ROUND
from ...kit import field_texts
from ...kit.field_types import members
from .client_roles import included_count

STEPS = (1, 2, 3, 5)  # in each power of ten
SPAN = 30  # the factor by which a slider reaches below and above its starting value
FEW = 20  # whole numbers that a slider offers one by one
_LIMITS = {"ge": operator.ge, "gt": operator.gt, "le": operator.le, "lt": operator.lt}


def numbers_of(spec: Any, prefix: str = "") -> Iterator[str]:
    """The dotted paths of all numbers that are set in an experiment, including those of the user's classes."""
    keywords = spec.keyword_values if isinstance(spec, UserFunction) else ()
    for name in (*type(spec).model_fields, *keywords):
        value = value_at(spec, name)
        if name in hidden_fields(type(spec)):
            continue
        if type(value) in (int, float):
            yield prefix + name
        inner = enumerate(value) if isinstance(value, tuple) else [("", value)]
        for index, part in inner:
            if isinstance(part, Spec):
                yield from numbers_of(part, f"{prefix}{name}.{index}".rstrip(".") + ".")


def is_number(e: Experiment, path: str) -> bool:
    """Whether a path holds a number, or None in place of one."""
    if not has_path(e, path):
        return False
    value, kinds = value_at(e, path), kinds_at(e, path)
    return type(value) in (int, float) or value is None and bool(kinds) and {*kinds} <= {int, float}


def is_whole(e: Experiment, path: str) -> bool:
    """Whether the number at a path takes only whole values."""
    kinds = kinds_at(e, path) or [type(value_at(e, path))]
    return int in kinds and float not in kinds


def number_label(e: Experiment, path: str) -> str:
    """What a number's control is called."""
    owner, name = _owner(e, path)
    return field_texts.label(type(owner), name) if name in type(owner).model_fields else path_label(e, path)


def unknown_setting(e: Experiment, argument: str, path: Any, keys: Sequence[str]) -> BadInput:
    """The error for what is neither the key of a control nor the path of a number."""
    for keyword, (at, _) in SAMPLING.items():
        if rooted(path) in (keyword, at):
            return BadInput(
                f"{argument} = {keyword!r} is not set in this experiment; use 'participation', in %, or open the lab "
                f"with experiment.changed({keyword}=...)"
            )
    near = get_close_matches(str(path), [*keys, *numbers_of(e)], 1)
    advice = f"did you mean {near[0]!r}?" if near else f"use a path such as 'local.lr', or one of {', '.join(keys)}"
    return BadInput(f"{argument} = {path!r:.60} is not a control or a number of this experiment; {advice}")


def stops_of(e: Experiment, path: str, start: Experiment) -> tuple[float, ...]:
    """The values of a number's slider. They lie around its value in `start`, so that they stay while it moves."""
    field = _field(e, path)
    candidates = (value_at(start, path) if has_path(start, path) else None, field and field.default, value_at(e, path))
    anchor = next((each for each in candidates if isinstance(each, (int, float)) and math.isfinite(each)), 1)
    bounds = _bounds(field) if field else {}
    if path == SAMPLING[PER_ROUND][0] and (eligible := included_count(e)):
        bounds["le"] = max(eligible, anchor)  # every larger number selects the same clients
    low, high = bounds.get("ge", bounds.get("gt", -math.inf)), bounds.get("le", bounds.get("lt", math.inf))
    stops: Sequence[float]
    if is_whole(e, path):
        stops = range(int(low), int(high) + 1) if high - low <= FEW else [int(n) for n in _ladder(anchor) if n % 1 == 0]
    elif low >= 0 and high <= 1 and not 0 < anchor < 0.05:
        stops = [step / 20 for step in range(21)]
    else:
        stops = _ladder(anchor)
    zero = [0] if low == 0 else []
    allowed = (n for n in {*stops, *zero, anchor} if all(_LIMITS[name](n, bound) for name, bound in bounds.items()))
    return tuple(sorted(allowed))


def _bounds(field: FieldInfo) -> dict[str, float]:
    """A field that takes a number or a list states them in the first member of its union."""
    number = next(iter(get_args(field.annotation)), float)
    marks = field.metadata or FieldInfo.from_annotation(number).metadata
    return {name: getattr(mark, name) for mark in marks for name in _LIMITS if hasattr(mark, name)}


def _ladder(anchor: float) -> list[float]:
    size = abs(anchor) or 0.1
    power = math.floor(math.log10(size))
    rungs = (float(f"{step}e{exponent}") for exponent in range(power - 2, power + 3) for step in STEPS)
    return [
        math.copysign(rung, anchor) for rung in rungs if size / SPAN <= rung * 1.001 and rung <= size * SPAN * 1.001
    ]


def _owner(e: Experiment, path: str) -> tuple[Any, str]:
    owner, name = owner_at(e, path)
    if getattr(owner, "holds_setting", "") and name not in type(owner).model_fields:
        owner = getattr(owner, "optimiser_in_force", owner)
    return owner, name


def _field(e: Experiment, path: str) -> FieldInfo | None:
    owner, name = _owner(e, path)
    keywords = owner.keyword_fields.model_fields if isinstance(owner, UserFunction) else {}
    return (getattr(type(owner), "model_fields", {}) | keywords).get(name)


def kinds_at(e: Experiment, path: str) -> list[Any]:
    """The types that a field admits, other than None."""
    field = _field(e, path)
    return [kind for kind in members(field.annotation) if kind is not type(None)] if field else []
