"""Closing a widget with all that belongs to it. ipywidgets keeps each one, its layout and its style, in the kernel and
in the page until it is closed by itself."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any
from weakref import WeakSet

import ipywidgets as w

OURS = __name__.removesuffix("kit.closing")


def _held(root: Any, known: Iterable[int] = ()) -> dict[int, Any]:
    """What can be reached through widgets, the lab's other objects and their lists, by id; holders come first."""
    found: dict[int, Any] = {}
    waiting, passed = [root], set(known)
    while waiting:
        here = waiting.pop()
        if id(here) in found or id(here) in passed:
            continue
        if isinstance(here, (dict, list, tuple)):
            waiting += here.values() if isinstance(here, dict) else here
        elif isinstance(here, w.Widget) or type(here).__module__.startswith(OURS):
            waiting += getattr(here, "__dict__", {}).values()
        else:
            continue
        found[id(here)] = here
    return found


def close_all(gone: Any, keep: Any = None) -> None:
    """Close the widgets that `gone` holds, shown or not, but for those that `keep` holds too."""
    kept = _held(keep)
    for held in _held(gone, kept).values():
        if isinstance(held, w.Widget):
            held.close()


class Descendants:
    """All that ever stood in a box, at any depth: what was taken out again can no longer be reached from it."""

    def __init__(self, box: w.Box):
        self._seen: WeakSet[w.Widget] = WeakSet()
        self._add({"new": [box]})

    def _add(self, change: Any) -> None:
        for widget in change["new"]:
            if widget not in self._seen:
                self._seen.add(widget)
                if isinstance(widget, w.Box):
                    widget.observe(self._add, "children")
                    self._add({"new": widget.children})

    def close(self) -> None:
        close_all([*self._seen])
