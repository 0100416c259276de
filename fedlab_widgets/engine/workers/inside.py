"""The inside of a worker process.

A task must be pure. Its output is held back, writing to files is refused before it happens, and the user's objects are
compared afterwards. So a task that fails or has side effects leaves no trace, and the sender can repeat it itself.
"""

from __future__ import annotations

import builtins
import gc
import io
import logging
import math
import os
import shutil
import signal
import sys
import threading
import time
import warnings
from contextlib import suppress
from types import SimpleNamespace
from typing import Any

import psutil
import torch

from ...core.user_code.fingerprint import PACKAGE, is_user_code
from .payload import Packed, pack, unpack
from .shipment import StaysHere, adopt, checksum, is_user_module

Output = list[tuple[str, Any]]   # ("stdout" or "stderr", text), ("warning", arguments) or ("log", fields)
# Audit events, see `sys.addaudithook`.
EFFECTS = {"open": "writes to a file", "os.remove": "deletes a file", "os.rename": "renames a file",
           "sqlite3.connect": "opens a database", "socket.connect": "uses the network", "os.fork": "starts a process",
           "subprocess.Popen": "starts a process", "os.system": "starts a process"}
CHANGED = "your code changes a global variable or an object that outlives the call"
# The state of this worker. `kept` is for tasks that continue one another.
HERE = SimpleNamespace(key=None, kept={}, output=[], effect="", scratch=None, environment=None, settings=None)


class _Stream(io.TextIOBase):
    encoding = "utf-8"

    def __init__(self, name: str):
        self.name = name

    def fileno(self) -> int:
        return 1 if self.name == "stdout" else 2

    def write(self, text: str) -> int:
        HERE.output.append((self.name, text))
        return len(text)


class _Log(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        HERE.output.append(("log", vars(record) | {"msg": self.format(record), "args": None, "exc_info": None,
                                                   "exc_text": None}))


def start_process(parent: int, scratch: str, environment: dict[str, str]) -> None:
    """Prepare a worker on the sender's machine."""
    from joblib.externals.loky import process_executor

    process_executor._MAX_MEMORY_LEAK_SIZE = math.inf   # or loky takes the data for a leak, and replaces the worker
    gc.freeze()   # looking for garbage among torch's modules is a fifth of the time that a worker takes to start
    gc.set_threshold(20_000)
    signal.signal(signal.SIGINT, signal.SIG_IGN)   # Ctrl-C reaches the whole process group; the parent handles it
    threading.Thread(target=_exit_with, args=(parent, scratch), daemon=True).start()
    HERE.scratch, HERE.environment = scratch, environment
    start()


def start() -> None:
    """Capture output and refuse side effects from now on."""
    def warn(message: Any, category: type, filename: str, lineno: int, *_: Any) -> None:
        known = next(base for base in category.__mro__ if not is_user_code(base.__module__))
        HERE.output.append(("warning", (str(message), known, filename, lineno)))

    def save(value: Any, f: Any, *args: Any, _save: Any = torch.save, **kwargs: Any) -> None:
        if isinstance(f, (str, os.PathLike)):   # it opens the file in C++, without an audit event
            _audit("open", (f, "w", os.O_WRONLY))
        _save(value, f, *args, **kwargs)

    def hash(value: Any, _hash: Any = builtins.hash) -> int:
        caller = sys._getframe(1)   # comparing results would miss a call that only some clients make
        if (caller.f_code.co_name != "__hash__" and not isinstance(value, (int, float))
                and is_user_code(caller.f_globals.get("__name__")) and HERE.settings["hash"] != _hash(PACKAGE)):
            HERE.effect = "your code calls hash(), whose values differ between processes"
        return _hash(value)

    hash.__module__, hash.__qualname__, builtins.hash = "builtins", "hash", hash   # type: ignore[assignment]
    sys.stdout, sys.stderr, warnings.showwarning = _Stream("stdout"), _Stream("stderr"), warn   # type: ignore[assignment]
    logging.root.addHandler(_Log())
    save.__module__, save.__qualname__ = torch.save.__module__, "save"
    torch.save = torch.serialization.save = save   # type: ignore[assignment]
    torch.set_num_threads(1)
    HERE.modules = set(sys.modules)
    sys.addaudithook(_audit)


def serve(key: str, shipment: Packed | None, settings: dict, task: Packed, device: str) -> Packed | str | None:
    """The result of a task; or why there is none, in words; or None if the shipment `key` has to be sent again."""
    try:
        if settings != HERE.settings:
            adopt(settings, HERE.environment)
            HERE.settings = settings
        if shipment is not None:
            _load(key, shipment, device)
        if key != HERE.key:
            return None
        return pack(unpack(task, device, True, HERE.known, move_all=False)(), HERE.known, _no_user_classes)
    except BaseException as error:   # noqa: BLE001  (the sender repeats the task, and gets the error with its traceback)
        HERE.key = None
        return HERE.effect or (str(error) if isinstance(error, StaysHere) else
                               f"a worker raised {type(error).__name__}: {error}")


def verified() -> Output:
    """The output since the last call. Raises StaysHere if the user's code has had a side effect."""
    if HERE.effect:
        raise StaysHere(HERE.effect)
    if imported := _user_modules():
        raise StaysHere(f"your module {min(imported)} would be imported again, perhaps in another version")
    if checksum(HERE.watched) != HERE.checksum:
        raise StaysHere(CHANGED)
    output, HERE.output = HERE.output, []
    return output


def _load(key: str, packed: Packed, device: str) -> None:
    HERE.key, HERE.kept, HERE.watched, HERE.known, HERE.effect = None, {}, (), (), ""
    for name in _user_modules():
        del sys.modules[name]
    HERE.watched, HERE.known = unpack(packed, device, copy=True, move_all=False)
    warnings.resetwarnings()   # the sender's filters decide
    HERE.key, HERE.checksum, HERE.output = key, checksum(HERE.watched), []


def _user_modules() -> list[str]:
    found = [name for name in sys.modules.keys() - HERE.modules if is_user_module(name)]
    HERE.modules = sys.modules.keys() - found
    return found


def _no_user_classes(thing: Any) -> None:
    # Unpickling such a class would replace the methods of the sender's own.
    if isinstance(thing, type) and is_user_code(thing.__module__):
        raise StaysHere(f"a result contains an instance of your class {thing.__name__}")


def _audit(event: str, args: tuple) -> None:
    if event not in EFFECTS or event == "open" and (not args[2] & (os.O_WRONLY | os.O_RDWR) or args[0] == os.devnull):
        return
    frame: Any = sys._getframe()
    while frame and frame.f_globals is globals():
        frame = frame.f_back
    while frame and not (name := frame.f_globals.get("__name__") or "builtins").startswith((PACKAGE, "importlib")):
        if name == "__main__" and frame.f_code.co_name == "<module>":   # the worker's own entry point
            return
        if is_user_code(name):
            HERE.effect = f"your code {EFFECTS[event]}"   # in case it catches the exception
            raise SystemExit
        frame = frame.f_back


def _exit_with(parent: int, scratch: str) -> None:
    """A kernel that is killed can neither end its workers nor delete their copies of its runs."""
    with suppress(psutil.Error):
        process = psutil.Process(parent)
        while process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
            time.sleep(0.5)
    shutil.rmtree(scratch, ignore_errors=True)
    os._exit(1)
