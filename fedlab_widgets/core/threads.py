"""How torch computes during a run: its threads, TF32 and determinism."""

from __future__ import annotations

import atexit
import os
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial, reduce
from typing import Any
from weakref import WeakSet

import torch

from .interrupts import safe_interrupts
from .random import turns

_MEMORY: Any = torch.utils.deterministic
_LOCK = threading.Lock()
_ASIDE: WeakSet[threading.Thread] = WeakSet()
_ENDING = threading.Event()
_IDLE = threading.local()
_USERS: Counter[str] = Counter()   # of each process-wide setting that is changed
_UNDO: defaultdict[str, ExitStack] = defaultdict(ExitStack)


def stay_on_one_thread() -> int:
    """Let torch use one thread for what the calling thread asks of it; returns how many it used before.

    torch takes the last number that anybody set for threads that are new to it as well, so that one of these says what
    it was: else the caller's own training would be slow for good.
    """
    before = torch.get_num_threads()   # first: a thread that is new to torch would take the common number later
    if before != 1:
        torch.set_num_threads(1)
        other = threading.Thread(target=torch.set_num_threads, args=(before,))
        other.start()
        other.join()
    return before


class Pool(ThreadPoolExecutor):
    """Threads that help the calling one. They belong to its party, and torch uses one core in each."""

    def __init__(self, count: int):
        super().__init__(count, initializer=self._begin, initargs=(turns.party(),))

    @staticmethod
    def _begin(party: turns.Party) -> None:
        turns.belong_to(party)
        stay_on_one_thread()


@contextmanager
def idle_cores(count: int) -> Iterator[None]:
    """Let `map_on_idle_cores` use so many threads when it is called from this one. They start on first use."""
    with Pool(count) as _IDLE.pool:
        try:
            yield
        finally:
            _IDLE.pool = None


def map_on_idle_cores(work: Callable[[Any], Any], items: Sequence[Any]) -> Iterator[Any]:
    """`map`, in parallel if this thread trains a round's only client. `work` must draw no random numbers."""
    pool = getattr(_IDLE, "pool", None)
    return pool.map(work, items) if pool and len(items) > 1 else map(work, items)


def aside(work: Callable[..., Any], *args: Any, name: str | None = None) -> threading.Thread:
    """Start work on a thread of its own that ends with the process, and not before it: torch aborts a process that ends
    while it computes. What may take long asks `ending`. It takes `turns` with cells, so wait for it by `turns.join`."""
    def run() -> None:
        turns.belong_to(turns.Party())
        try:
            work(*args)
        except RuntimeError:
            if threading.main_thread().is_alive():   # else the process ends, and nothing can be imported any more
                raise

    turns.watch_cells()
    thread = threading.Thread(target=run, daemon=True, name=name or f"fedlab ({getattr(work, '__name__', 'work')})")
    _ASIDE.add(thread)
    thread.start()
    return thread


def ending(after: float = 0.0) -> bool:
    """Whether the process is about to end, within so many seconds of waiting for it."""
    return _ENDING.wait(after) if after else _ENDING.is_set()


@atexit.register
def _end() -> None:
    _ENDING.set()
    for thread in tuple(_ASIDE):
        thread.join(20)


@contextmanager
def one_thread() -> Iterator[None]:
    """One intra-op thread for the calling thread, so that results do not depend on the machine's load."""
    with safe_interrupts():
        before = stay_on_one_thread()
        try:
            yield
        finally:
            if before != 1:
                torch.set_num_threads(before)


@contextmanager
def all_threads() -> Iterator[None]:
    """Inside `one_thread`, use as many threads again as the user's own code would."""
    before = torch.get_num_threads()
    with ThreadPoolExecutor(1) as pool:   # a new thread has the common number
        common = pool.submit(torch.get_num_threads).result()
    if before == 1:
        torch.set_num_threads(common)
    try:
        yield
    finally:
        if before == 1:
            stay_on_one_thread()


def on_one_thread[T](steps: Generator[T]) -> Generator[T]:
    """Advance a generator under `one_thread`. Between its items the caller has, and may change, their own number."""
    try:
        while True:
            with one_thread():
                try:
                    item = next(steps)
                except StopIteration:
                    return
            yield item
    finally:
        with one_thread():
            steps.close()


def _switches() -> Iterator[tuple[str, Callable[[], Any], Callable[[Any], None]]]:
    """The name, getter and setter of each switch. One that overwrites others comes before them."""
    def attributes(*paths: str) -> Iterator[Any]:
        for path in paths:
            *owners, name = path.split(".")
            owner = reduce(lambda outer, inner: getattr(outer, inner, None), owners, backends)
            yield path, partial(getattr, owner, name), partial(setattr, owner, name)

    backends: Any = torch.backends
    yield from attributes("cuda.matmul.allow_tf32", "cudnn.allow_tf32", "mkldnn.allow_tf32")
    yield "matmul", torch.get_float32_matmul_precision, torch.set_float32_matmul_precision
    owners = "cudnn cuda.matmul cudnn.conv cudnn.rnn mkldnn.matmul mkldnn.conv mkldnn.rnn".split()
    yield from attributes("fp32_precision", *(f"{owner}.fp32_precision" for owner in owners),
                          *(f"cuda.matmul.allow_{half}_reduced_precision_reduction" for half in ("fp16", "bf16")),
                          "cuda.matmul.allow_fp16_accumulation", "cudnn.enabled", "cudnn.benchmark",
                          "cudnn.deterministic", "mkldnn.enabled", "mkldnn.deterministic", "opt_einsum.enabled")
    cuda = backends.cuda
    for kernel in ("flash", "mem_efficient", "math", "cudnn"):   # of attention, also on the CPU
        yield kernel, getattr(cuda, f"{kernel}_sdp_enabled"), getattr(cuda, f"enable_{kernel}_sdp")
    yield "half attention", cuda.fp16_bf16_reduction_math_sdp_allowed, cuda.allow_fp16_bf16_reduction_math_sdp
    yield "fast attention", backends.mha.get_fastpath_enabled, backends.mha.set_fastpath_enabled


def torch_switches(wanted: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Torch's process-wide choices of precision and kernels. A worker then sets them to those `wanted`."""
    found = {}
    for name, read, write in _switches():
        # Older versions lack some, and reading an older switch raises if the newer ones contradict it.
        with suppress(AttributeError, RuntimeError):
            found[name] = read()
        if wanted and name in wanted and found.get(name) != wanted[name]:
            write(wanted[name])
    return found


def float32_products() -> str:
    """How a GPU multiplies float32 numbers, which is for its owner to say: "ieee", or "tf32" (10 bits of fraction)."""
    matmul = torch.backends.cuda.matmul   # since torch 2.9, the older name may raise
    tf32 = matmul.fp32_precision == "tf32" if hasattr(matmul, "fp32_precision") else matmul.allow_tf32
    return "tf32" if tf32 else "ieee"


def float32_convolutions() -> str:
    """The same of cuDNN, which uses "tf32" by default on GPUs from Ampere on."""
    cudnn: Any = torch.backends.cudnn
    tf32 = cudnn.conv.fp32_precision == "tf32" if hasattr(cudnn, "conv") else cudnn.allow_tf32
    return "tf32" if tf32 else "ieee"


@contextmanager
def full_precision(device: torch.device | None = None) -> Iterator[None]:
    """Switch TF32 off for matrix products and cuDNN. It does nothing if a `device` is given that is not a CUDA GPU."""
    if device is not None and device.type != "cuda":
        yield
        return
    backends: Any = torch.backends
    owners = (backends.cuda.matmul, getattr(backends.cudnn, "conv", None), getattr(backends.cudnn, "rnn", None),
              getattr(backends.mkldnn, "matmul", None))
    switches: list[Any] = [owner for owner in owners if hasattr(owner, "fp32_precision")]   # since torch 2.9
    with process_wide("tf32") as undo:
        for switch in switches:
            undo.callback(setattr, switch, "fp32_precision", switch.fp32_precision)
        # Reading the older switches raises unless they agree with the newer ones, and models do read them.
        with suppress(RuntimeError):
            undo.callback(torch.set_float32_matmul_precision, torch.get_float32_matmul_precision())
            torch.set_float32_matmul_precision("highest")
        with suppress(RuntimeError):
            undo.callback(setattr, backends.cudnn, "allow_tf32", backends.cudnn.allow_tf32)
            backends.cudnn.allow_tf32 = False
        for switch in switches:
            switch.fp32_precision = "ieee"
        yield


@contextmanager
def deterministic_kernels() -> Iterator[None]:
    """Make torch choose deterministic kernels. An operator without one raises."""
    with process_wide("determinism") as undo:
        enabled = torch.are_deterministic_algorithms_enabled()
        undo.callback(torch.use_deterministic_algorithms, enabled,
                      warn_only=torch.is_deterministic_algorithms_warn_only_enabled())
        undo.callback(setattr, _MEMORY, "fill_uninitialized_memory", _MEMORY.fill_uninitialized_memory)
        undo.callback(setattr, torch.backends.cudnn, "benchmark", torch.backends.cudnn.benchmark)
        if "CUBLAS_WORKSPACE_CONFIG" not in os.environ:   # older versions of torch refuse matrix products without it
            os.environ["CUBLAS_WORKSPACE_CONFIG"] = ":4096:8"
            undo.callback(os.environ.pop, "CUBLAS_WORKSPACE_CONFIG", None)
        if not enabled:
            _MEMORY.fill_uninitialized_memory = False   # every number is written before it is read
        torch.use_deterministic_algorithms(True)
        torch.backends.cudnn.benchmark = False   # it chooses kernels by timing them
        yield


@contextmanager
def deterministic_cudnn() -> Iterator[None]:
    """Make cuDNN choose deterministic kernels, which it has for all convolutions."""
    with process_wide("cudnn") as undo:
        undo.callback(setattr, torch.backends.cudnn, "deterministic", torch.backends.cudnn.deterministic)
        torch.backends.cudnn.deterministic = True
        yield


def is_deterministic() -> bool:
    """Whether torch's settings make results on a GPU repeat. With `warn_only`, those of attention do not."""
    return (torch.are_deterministic_algorithms_enabled() and not torch.is_deterministic_algorithms_warn_only_enabled()
            and not torch.backends.cudnn.benchmark)


@contextmanager
def process_wide(setting: str) -> Iterator[ExitStack]:
    """A stack for what restores a setting of the process. It unwinds when the last of several threads leaves."""
    with _LOCK:
        _USERS[setting] += 1
    try:
        yield _UNDO[setting]
    finally:
        with _LOCK:
            _USERS[setting] -= 1
            if not _USERS[setting]:
                _UNDO[setting].close()
