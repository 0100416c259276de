"""The worker processes of this machine, which all runs of a kernel share."""

from __future__ import annotations

import logging
import os
import sys
import threading
import time
import warnings
from collections.abc import Callable, Collection, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import contextmanager, suppress
from typing import Any

import psutil
import torch

from ...core.machine import memory
from ...core.text import size
from . import inside
from .payload import unpack
from .shipment import Shipment, StaysHere, pack_code, process_settings

BASE = 500 * 2**20   # bytes of an interpreter with torch
IDLE = 120           # seconds after which an unused process exits
PAYS = 15.0          # seconds that workers must be expected to save, unless they are asked for; starting takes about 5
POLL, GRACE = 0.05, 0.3   # seconds between two looks at the stop flag, and that an unwanted task may still take
AUTOMATIC = "FEDLAB_AUTO_PROCESSES"   # an environment variable: with 0, workers start only when they are asked for
# A worker has one core, so nothing in it starts threads or processes.
ONE_CORE = {AUTOMATIC: "0", "CPU_LIMIT": "1", **{f"{name}_NUM_THREADS": "1" for name in ("OMP", "MKL", "OPENBLAS")}}
_FREE: list[Worker] = []
_LOCK = threading.Lock()


class Worker:
    """One process, which does one task at a time. It sees only the GPU `card`, as cuda:0."""

    def __init__(self, card: str | None):
        self.card, self.key, self.future = card, "", Future[Any]()
        self.future.set_result(None)
        self._open()

    def _open(self) -> None:
        from joblib.externals.loky import ProcessPoolExecutor

        from .scratch import Scratch

        environment = ONE_CORE | ({} if self.card is None else {"CUDA_VISIBLE_DEVICES": self.card})
        environment["PYTHONHASHSEED"] = os.environ.get("PYTHONHASHSEED") or "0"   # one worker then stands for all
        self._scratch = Scratch()
        self._process = ProcessPoolExecutor(1, timeout=IDLE, env=environment, initializer=inside.start_process,
                                            initargs=(os.getpid(), self._scratch.name, environment))

    def _submit(self, *args: Any) -> Future:
        return self._process.submit(inside.serve, *args)

    def kill(self) -> None:
        self._process.shutdown(kill_workers=True)
        self._scratch.cleanup()

    def retire(self) -> None:
        """Note that there are no more tasks for now."""

    def device(self, device: torch.device) -> str:
        """What the worker uses in place of the run's device."""
        return str(device) if self.card is None else "cuda:0"

    def begin(self, shipment: Shipment, task: Callable[[], Any], device: torch.device) -> None:
        """Start `task()`. Tensors that are on a GPU move to the worker's, and those of its result to `device`."""
        self._task = shipment, task, device
        load = None if self.key == shipment.key else shipment.packed
        packed, self.key = pack_code(task, shipment.known), shipment.key
        try:
            self.future = self._submit(self.key, load, process_settings(), packed, self.device(device))
        except (RuntimeError, OSError) as error:   # it has died meanwhile, or cannot be started
            self.future = Future()
            self.future.set_exception(error)

    def done(self) -> bool:
        return self.future.done()

    def result(self) -> Any:
        """The result of the finished task, or None if it has been started again. Raises StaysHere."""
        if error := self.future.exception():
            raise StaysHere(f"a worker process ended unexpectedly ({type(error).__name__}), perhaps for lack of memory")
        shipment, _, device = self._task
        if isinstance(reply := self.future.result(), list):
            return unpack(reply, device, True, shipment.known, move_all=False)
        self.key = ""
        if reply is not None:
            raise StaysHere(reply)
        return self.begin(*self._task)   # it had exited while it was idle


def finished(workers: Collection[Worker]) -> list[Worker]:
    """Those whose task has ended, after a short wait for the first."""
    wait([worker.future for worker in workers], POLL, FIRST_COMPLETED)
    return [worker for worker in workers if worker.done()]


@contextmanager
def borrowed(count: int, device: torch.device, each: int, key: str = "") -> Iterator[list[Worker]]:
    """Up to `count` workers that need `each` bytes, within half of the free memory. Raises StaysHere for fewer than 2.

    On a GPU they take turns over `cards(device)`. Those that are still busy at the end are killed.
    """
    places, workers, free = cards(device), list[Worker](), memory()[0]
    room = free // 2
    with _LOCK:
        for card in (places[i % len(places)] for i in range(count)):
            worker = max((one for one in _FREE if one.card == card), key=lambda one: one.key == key, default=None)
            room -= 0 if worker and worker.key == key else each
            if room < 0:
                break
            if worker:
                _FREE.remove(worker)
            workers.append(worker or Worker(card))
    try:
        if len(workers) < min(count, 2):
            raise StaysHere(f"each needs about {size(each)} of memory, and only {size(free)} is free")
        yield workers
    finally:
        wait([worker.future for worker in workers], GRACE)
        for worker in workers:
            if worker.future.done() and not worker.future.exception():
                worker._task = None   # type: ignore[assignment]  # it refers to the data
                _FREE.append(worker)
            else:
                worker.kill()


def cards(device: torch.device) -> list[str | None]:
    """The GPUs from `device` upwards, as CUDA_VISIBLE_DEVICES names them; [None] for any other kind of device."""
    if device.type != "cuda":
        return [None]
    count, visible = torch.cuda.device_count(), os.environ.get("CUDA_VISIBLE_DEVICES")
    return [*(visible.split(",") if visible else map(str, range(count)))][device.index or 0:count]


def clock() -> tuple[float, float]:
    """Wall time, and the CPU time of this process and its workers."""
    cpu = time.process_time()
    for child in psutil.Process().children() if _FREE else ():
        with suppress(psutil.Error):
            cpu += sum(child.cpu_times()[:2])
    return time.perf_counter(), cpu


def saving(wall: float, cpu: float, workers: int) -> float:
    """The seconds that workers are expected to save on work that took so long here; 0 if they may not start unasked."""
    # Time in which the machine was busy with something else does not count.
    return 0.0 if os.environ.get(AUTOMATIC) == "0" else min(wall, cpu) - cpu / workers


def replay(output: inside.Output, shown: dict) -> None:
    """Print, warn and log here as a task did. `shown` remembers the warnings so far."""
    for kind, content in output:
        if kind == "warning":
            text, category, file, line = content
            warnings.warn_explicit(text, category, file, line, registry=shown.setdefault(file, {}))
        elif kind == "log":
            logging.getLogger(content["name"]).handle(logging.makeLogRecord(content))
        else:
            getattr(sys, kind).write(content)
