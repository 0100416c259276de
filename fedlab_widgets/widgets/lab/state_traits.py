"""Traits that hold no value of their own, but read and change a lab's state."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import traitlets


class StateTrait(traitlets.TraitType):
    """A trait that works with `observe` and `link`. Its owner must `announce` when the state has changed.

    Args:
        read: Gives the value for the owner.
        write: Changes the owner's state, or raises BadInput and changes nothing.
        help: The docstring.
    """

    def __init__(self, read: Callable[[Any], Any], write: Callable[[Any, Any], None], help: str) -> None:
        super().__init__(allow_none=True, help=help)
        self._read, self._write = read, write

    def get(self, obj: Any, cls: Any = None) -> Any:
        return self._read(obj)

    def set(self, obj: Any, value: Any) -> None:
        self._write(obj, value)


def announce(owner: traitlets.HasTraits, name: str, old: Any, new: Any) -> None:
    """Call the observers of one of these traits."""
    owner.notify_change(traitlets.Bunch(name=name, old=old, new=new, owner=owner, type="change"))
