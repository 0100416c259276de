"""Where each built-in part, named method and recipe is defined, so that a name imports only its own module.

`python -m tests.regenerate reference` writes `index.toml` from the source, and `completions.txt` from the manual.
"""

import tomllib
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

from ..imports import CONTRIB, PACKAGE, no_garbage

FILE = Path(__file__).with_suffix(".toml")


class Entry(NamedTuple):
    """A built-in class that may not have been imported yet."""

    module: str
    class_name: str
    slot: str

    def load(self) -> Any:
        """Import the class, which also enters a part in the catalogue."""
        return getattr(import_module(self.module), self.class_name)


def _entry(path: str, slot: str) -> Entry:
    module, _, class_name = f"{PACKAGE}.{path}".rpartition(".")
    return Entry(module, class_name, slot)


_INDEX = tomllib.loads(FILE.read_text(encoding="utf-8"))
SLOTS = {slot: {name: _entry(path, slot) for name, path in paths.items()} for slot, paths in _INDEX["parts"].items()}
CLASSES = {entry.class_name: entry for entries in SLOTS.values() for entry in entries.values()}
METHODS = {name: _entry(path, "method") for name, path in _INDEX["methods"].items()}


def family_of(module: str) -> str:
    """The research family that a module belongs to, or "" for the core.

    >>> family_of("fedlab_widgets.contrib.bandits.noise"), family_of("fedlab_widgets.parts.local.sgd")
    ('bandits', '')
    """
    return module.split(".")[2] if module.startswith(f"{CONTRIB}.") else ""


def import_part(slot: str, name: str) -> None:
    """Import the built-in part with this name, if there is one."""
    if entry := SLOTS.get(slot, {}).get(name):
        import_module(entry.module)


@cache   # no lock of ours: Python has one for each module, and a second kind could wait for the first in a circle
def import_slot(slot: str) -> None:
    """Import all built-in parts of a slot."""
    with no_garbage():
        for name in SLOTS.get(slot, ()):
            import_part(slot, name)


def import_recipes() -> None:
    """Import all modules that enter recipes in the book."""
    for module in _INDEX["recipes"]:
        import_module(f"{PACKAGE}.{module}")


def completions() -> list[str]:
    """The names that `fl.<Tab>` offers: the named methods, the slots, and what the lessons and the guides use."""
    return FILE.with_name("completions.txt").read_text(encoding="utf-8").split()
