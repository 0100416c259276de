"""What a worker receives: the user's code and data once, and the settings of this process."""

from __future__ import annotations

import copyreg
import logging
import mmap
import os
import sys
import threading
import time
import zlib
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from types import FunctionType, ModuleType
from typing import Any
from uuid import uuid4

import cloudpickle
import numpy as np
import torch

from ...core.threads import torch_switches
from ...core.user_code.fingerprint import PACKAGE, _names, is_user_code
from .payload import Packed, pack

# Libraries whose effects would stay in the worker.
LOCAL_LIBRARIES = ("IPython", "ipywidgets", "matplotlib", "mlflow", "wandb")
# Modules in which a replaced function says nothing about what clients compute.
HOOKABLE = ("sys.", "warnings.", "IPython.", "ipykernel.", f"{PACKAGE}.engine.", f"{PACKAGE}.runs.")
BLOCK = 4096   # bytes
_REGISTRY = threading.Lock()   # cloudpickle has one list of the modules that it packs by value


class StaysHere(Exception):
    """Work cannot be done in a worker process. The message says why."""


class Shipment:
    """Objects that later tasks refer to. Those in `watched` are the user's, and a task must not change them."""

    def __init__(self, watched: Sequence[Any], others: Sequence[Any]):
        self.key, self.watched, self.known = uuid4().hex, watched, [*watched, *others]
        self.packed = pack_code((watched, self.known))
        self.size = sum(map(len, self.packed))
        began, self._checksum = time.thread_time(), checksum(watched)
        self.check_seconds = time.thread_time() - began   # every task pays them

    def outdated(self) -> bool:
        """Whether this process has changed something since, for example in `on_round` or in another cell."""
        return self._checksum != checksum(self.watched)


def pack_code(value: Any, known: Sequence[Any] = (), loadable: bool = True) -> Packed:
    """`pack`, with the user's own modules by value: their files may differ from what this process has imported."""
    def reduce(thing: Any) -> Any:
        if isinstance(thing, np.memmap):
            return _reopened(thing)
        if not isinstance(thing, (type, FunctionType, ModuleType)):
            return None
        name = thing.__name__ if isinstance(thing, ModuleType) else thing.__module__ or "builtins"
        if name.partition(".")[0] in LOCAL_LIBRARIES:
            raise StaysHere(f"your code uses {name}")
        if is_user_module(name) and name not in cloudpickle.list_registry_pickle_by_value():
            cloudpickle.register_pickle_by_value(sys.modules[name])
            undo.callback(cloudpickle.unregister_pickle_by_value, sys.modules[name])
        if isinstance(thing, type) and is_user_code(name):
            copyreg._slotnames(thing)   # type: ignore[attr-defined]  # else the first copy of an instance adds it
        elif isinstance(thing, FunctionType) and is_user_code(name) and not loadable:
            return list, (), None, _state(thing)   # cloudpickle would search all imported modules for each function
        return None

    with _REGISTRY, ExitStack() as undo:
        try:
            return pack(value, known, reduce)
        except StaysHere:
            raise
        except Exception as error:   # noqa: BLE001  (whatever the user's objects hold)
            raise StaysHere(f"your code or data cannot be pickled ({type(error).__name__}: {error})") from None


def checksum(value: Any) -> int:
    """A number that changes with anything reachable from a value, such as globals, closures and attributes."""
    found = 0
    for i, array in enumerate(pack_code(value, loadable=False)):
        # Sums of blocks are ten times as fast as a CRC of the data, and still notice a shuffle.
        whole = len(array) // BLOCK * BLOCK if i and len(array) > 256 * BLOCK else 0
        sums = array[:whole].view(np.uint64).reshape(-1, BLOCK // 8).sum(1)
        found = zlib.crc32(array[whole:].data, zlib.crc32(sums.data, found))
    return found


def is_user_module(name: str) -> bool:
    """Whether a module was imported from one of the user's own files."""
    return name != "__main__" and is_user_code(name) and bool(getattr(sys.modules.get(name), "__file__", None))


def refuse_patches() -> None:
    """Raise StaysHere if a library's function or method has been replaced by the user's: a worker has the original."""
    modules = {name: vars(module) for name, module in sys.modules.copy().items() if type(module) is ModuleType}
    theirs = {id(names) for name, names in modules.items() if name == "__main__" or is_user_module(name)}
    for name, names in modules.items():
        if id(names) in theirs or f"{name}.".startswith(HOOKABLE):
            continue
        classes = [vars(cls) for cls in [*names.values()] if issubclass(type(cls), type) and cls.__module__ == name]
        for members in (names, *classes):
            for key, value in [*members.items()]:
                if type(value) is FunctionType and id(value.__globals__) in theirs:
                    raise StaysHere(f"your code has replaced {key} in {name}")


def _state(function: FunctionType) -> Iterator[Any]:
    names = _names(function.__code__, "LOAD_GLOBAL", "LOAD_NAME", "STORE_GLOBAL", "DELETE_GLOBAL")
    yield from map(function.__globals__.get, dict.fromkeys(names))
    yield id(function.__code__), function.__closure__, function.__defaults__, function.__kwdefaults__, vars(function)


def _reopened(array: np.memmap) -> Any:
    if array.mode != "r" or not isinstance(array.base, mmap.mmap):
        raise StaysHere("your data include a memory-mapped array that is writable or a slice")
    return np.memmap, (array.filename, array.dtype, "r", array.offset, array.shape, "CF"[array.flags.fnc])


def process_settings() -> dict[str, Any]:
    """What a new process would not have in common with this one."""
    loggers = [logging.root, *logging.root.manager.loggerDict.copy().values()]
    return {"folder": os.getcwd(), "path": list(sys.path), "environment": dict(os.environ),
            "dtype": torch.get_default_dtype(), "switches": torch_switches(), "hash": PACKAGE.__hash__(),
            "deterministic": (torch.are_deterministic_algorithms_enabled(),
                              torch.is_deterministic_algorithms_warn_only_enabled()),
            "levels": {log.name: log.level for log in loggers if isinstance(log, logging.Logger) and log.level}}


def adopt(settings: dict[str, Any], own: dict[str, str] | None) -> None:
    """In a worker: take over the sender's settings. `own` are its environment variables; None on another machine."""
    if own is not None:
        os.chdir(settings["folder"])
        sys.path[:] = settings["path"]
        os.environ.clear()
        os.environ.update(settings["environment"] | own)
    torch.set_default_dtype(settings["dtype"])
    torch_switches(settings["switches"])
    strict, warn_only = settings["deterministic"]
    if strict or torch.are_deterministic_algorithms_enabled():   # the call imports the compiler, which takes seconds
        torch.use_deterministic_algorithms(strict, warn_only=warn_only)
    for name, level in settings["levels"].items():
        logging.getLogger(name).setLevel(level)
