"""Which class a name in a saved spec stands for, when a built-in part and a user's part may both have it."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pydantic_core import PydanticCustomError

if TYPE_CHECKING:
    from .part import Part

BUILT_IN = "fl."   # "fl.cube" is the built-in part, also while a user's class has the name "cube"
CUSTOM_PARTS = "custom_parts"   # the key under which a spec's JSON lists the user's parts, as "slot.name"


@dataclass(frozen=True)
class SavedSpec:
    """The validation context of a spec that is read from JSON.

    Attributes:
        custom: The user's parts in it, as "slot.name", or as "name" if the slot was not recorded. None if unknown.
    """

    custom: Collection[str] | None = None

    def choose(self, built_in: type[Part], users: type[Part] | None, fields: Collection[str]) -> type[Part]:
        """The class that wrote these fields under the name of a built-in part, which `users` may have as well."""
        name, slot = built_in.name, built_in.slot
        if self.custom is None:
            return built_in if users is None else _by_fields(built_in, users, set(fields))
        if name not in self.custom and f"{slot}.{name}" not in self.custom:
            return built_in
        if users is None:
            raise PydanticCustomError("worded", "was saved with a custom part of this name, not the built-in one; "
                                                "define that class with @fl.part first")
        return users


def _by_fields(built_in: type[Part], users: type[Part], saved: set[str]) -> type[Part]:
    """A spec holds every field that its class had when it was saved."""
    ours, theirs = set(built_in.model_fields), set(users.model_fields)
    if not saved <= ours or saved == theirs != ours:
        return users
    if saved <= theirs and (saved != ours or ours == theirs):
        raise PydanticCustomError("worded", "fits both fl.{ours} and your class {theirs}; add {entry} to the JSON for "
                                  "yours, or an empty list for the built-in part",
                                  {"ours": built_in.__name__, "theirs": users.__name__,
                                   "entry": f'"{CUSTOM_PARTS}": ["{built_in.slot}.{built_in.name}"]'})
    return built_in
