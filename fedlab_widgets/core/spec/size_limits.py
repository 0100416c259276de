"""How deep and how large a spec may be. Validation, printing and saving all recurse through it."""

from __future__ import annotations

from typing import Any

from pydantic import BaseModel

from ..errors import BadInput

MOST_LEVELS, MOST_PARTS = 32, 10_000
_SCALARS = {int, float, str, bool, type(None)}


def check_size(value: Any, path: tuple[Any, ...] = ()) -> int:
    """Count the parts in a spec or its fields. Raises BadInput as soon as they exceed a limit."""
    fields = vars(value) if BaseModel in type(value).__mro__ else value  # `isinstance` is slow here
    if not isinstance(fields, (dict, list, tuple)):
        return 0
    if len(path) > MOST_LEVELS:
        raise BadInput(f"{path[0]} is nested more than {MOST_LEVELS} levels deep, which is the limit; wrap it less")
    count = int(fields is not value or isinstance(fields, dict) and "part" in fields)
    for step, inner in fields.items() if isinstance(fields, dict) else enumerate(fields):
        if type(inner) not in _SCALARS and (count := count + check_size(inner, (*path, step))) > MOST_PARTS:
            raise BadInput(f"{(*path, step)[0]} has more than {MOST_PARTS:,} parts, which is the limit; use fewer")
    return count
