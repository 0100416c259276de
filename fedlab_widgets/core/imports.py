"""Importing quickly, and no sooner than needed: a lab opens without the two hundred parts that its run does not use."""

from __future__ import annotations

import gc
import pkgutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import import_module

PARTS = f"{__name__.partition('.')[0]}.parts"


@contextmanager
def no_garbage() -> Iterator[None]:
    """Imports make thousands of classes, and none is garbage: looking for some took a quarter of their time."""
    usual, seldom = gc.get_threshold(), 500_000
    gc.set_threshold(seldom)
    try:
        yield
    finally:
        if not gc.get_freeze_count():   # makes all of it old, without a look at it
            gc.freeze()
            gc.unfreeze()
        if usual[0] != seldom:   # else another thread imports, and puts it back
            gc.set_threshold(*usual)


@cache   # no lock of ours: Python has one for each module, and a second kind could wait for the first in a circle
def import_parts() -> None:
    """Import every file of `parts/`, which fills the catalogue: a new part is one file, entered nowhere else."""
    with no_garbage():
        for found in pkgutil.walk_packages(import_module(PARTS).__path__, f"{PARTS}."):
            import_module(found.name)
