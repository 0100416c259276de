"""The names that `dir`, and therefore `help` and Tab, list for a spec. All other members can still be used."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..imports import is_built_in

if TYPE_CHECKING:
    from .part import Spec


def names_for_users(cls: type[Spec]) -> set[str]:
    """The members that a class and its bases declare in `_for_users`, and those that a user's subclass adds.

    A class without such a declaration has no hooks, so all that it adds to `Spec` is for users.
    """
    from .part import Spec  # which imports this module

    bases = [base for base in cls.__mro__ if base not in Spec.__mro__]
    if not hasattr(cls, "_for_users"):
        return public_members(bases)
    declared = {name for base in bases for name in vars(base).get("_for_users", ()) if hasattr(cls, name)}
    added = public_members(bases) - public_members(filter(is_built_in, cls.__mro__)) - cls.__class_vars__
    return declared | added


def public_members(classes: Iterable[type]) -> set[str]:
    """The public names that these classes define themselves, without pydantic's."""
    return {name for cls in classes for name in vars(cls) if not name.startswith(("_", "model_"))}
