"""A menu: the dropdown of ipywidgets with groups, and with choices that cannot be made now, each with the reason."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

import anywidget
import ipywidgets as w
import traitlets

from .explain import files


class Mark(NamedTuple):
    """What stands at a choice: a `note` of a few words, whether it is `off` (cannot be chosen), and `why`."""

    note: str
    off: bool
    why: str


class Menu(anywidget.AnyWidget, w.Dropdown):
    """A `Dropdown` in all its traits, drawn by a native select that has groups and disabled options.

    >>> menu = Menu(description="aggregator")
    >>> menu.offer([("mean", "mean"), ("krum", "krum")], "mean", {"krum": "Robust to liars"})
    >>> menu.mark({"krum": Mark("not with gaussian", True, "privatise = CentralDP cannot …")})
    >>> menu.value, menu.groups, menu.marks[1]["off"]
    ('mean', ['', 'Robust to liars'], True)
    """

    _esm = files("menu.js")
    groups = traitlets.List(traitlets.Unicode()).tag(sync=True)   # of every option, in their order; "" is none
    # The same; {} where there is nothing to say. None while nobody knows: the page then tells who comes to the menu.
    marks = traitlets.List(traitlets.Dict(), allow_none=True, default_value=None).tag(sync=True)

    def offer(self, pairs: list[tuple[str, Any]], chosen: Any, groups: Mapping[Any, str] | None = None) -> None:
        """Set the options, (label, value), of which one is chosen; `groups` by value. Sent at once, and if it differs.

        Options of one group must stand together.
        """
        named = [(groups or {}).get(value, "") for _, value in pairs]
        if (tuple(pairs), named) == (tuple(self.options), self.groups):
            self.value = chosen
            return
        with self.hold_sync():
            self.marks, self.groups = None, named
            self.options, self.value = pairs, chosen

    def mark(self, marks: Mapping[Any, Mark] | None) -> None:
        """Set what stands at the options, by value, or that it is not known; the one that is chosen is never off."""
        self.marks = None if marks is None else [
            marks[value]._asdict() if value in marks and value != self.value else {} for _, value in self.options]

    def on_visit(self, handler: Callable[[bool], None]) -> None:
        """Call `handler(focused)` when the focus or the pointer comes, and when it is there and marks are missing."""
        self.on_msg(lambda _menu, message, _buffers: handler(message == "focus"))
