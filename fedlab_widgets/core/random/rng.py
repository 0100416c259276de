"""Seeded random generators for user code, isolated from the caller's generators."""

from __future__ import annotations

import random
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from functools import partial
from typing import Any

import numpy as np
import torch

from ..interrupts import safe_interrupts
from . import thread_generator, turns

GPUS = ("cuda", "mps")


class Scope:
    """Reports which generators have been used since `seeded` was entered."""

    def __init__(self, device: torch.device, shared_seed: int | None):
        self._device, self._seed = device, shared_seed
        self._torch = self._torch_states()

    def used_torch(self) -> bool:
        """Whether torch has drawn a random number."""
        return not all(map(torch.equal, self._torch, self._torch_states()))

    def used_shared(self) -> bool:
        """Whether `numpy.random` or `random` has drawn one; False if they were not seeded."""
        return self._seed is not None and (random.getstate(), _numpy_state(np.random)) != (
            random.Random(self._seed).getstate(), _numpy_state(np.random.RandomState(self._seed % 2**32)))

    def _torch_states(self) -> list[torch.Tensor]:
        on_gpu = [getattr(torch, kind).get_rng_state(self._device)] if (kind := self._device.type) in GPUS else []
        return [torch.get_rng_state(), *on_gpu]


@contextmanager
def seeded(seed: int, device: torch.device | None = None, shared: bool = True) -> Iterator[Scope]:
    """Run a block as if `torch.manual_seed(seed)` had been called, leaving the caller's generators unchanged.

    torch's CPU generator is private to the thread. The generators of a GPU, NumPy and `random` exist once per process:
    they are borrowed and restored, and blocks that need them take `turns` with each other and with cells.

    Args:
        seed: A non-negative integer.
        device: The device that the block computes on; the CPU by default.
        shared: Whether to seed `numpy.random` and `random` too.

    >>> with seeded(0) as scope:
    ...     round(float(torch.rand(())), 3), scope.used_torch(), scope.used_shared()
    (0.496, True, False)
    """
    device = device or torch.device("cpu")
    private = device.type in ("cpu", *GPUS) and thread_generator.supported()
    with safe_interrupts(), ExitStack() as stack:
        if shared or not private or device.type != "cpu":
            stack.enter_context(turns.turn())
        if private:
            stack.enter_context(thread_generator.as_default(torch.Generator().manual_seed(seed)))
        else:
            _borrow(stack, torch.default_generator, seed)
        if device.type == "cuda":
            torch.cuda.init()
            _borrow(stack, torch.cuda.default_generators[device.index or 0], seed)
        if device.type == "mps":
            stack.enter_context(turns.borrowed(torch.mps.get_rng_state, torch.mps.set_rng_state))
            torch.mps.manual_seed(seed)
        if shared:
            stack.enter_context(turns.borrowed(random.getstate, random.setstate))
            stack.enter_context(turns.borrowed(partial(_numpy_state, np.random), np.random.set_state))
            random.seed(seed)
            np.random.seed(seed % 2**32)
        yield Scope(device, seed if shared else None)


@contextmanager
def seeded_around(seed: int, device: torch.device | None = None, in_background: bool = False) -> Iterator[None]:
    """Like `seeded`, for a long block during which other threads may enter `seeded`.

    Outside the main thread it seeds only torch's CPU generator, since other threads of the party may need the rest.
    With `in_background`, a background thread borrows those too, and so waits for cells.
    """
    is_main = threading.current_thread() is threading.main_thread()
    if not (is_main or in_background and turns.is_background()):
        with seeded(seed, shared=False) if thread_generator.supported() else nullcontext():
            yield
        return
    with seeded(seed, device):
        lock = turns.party().lock
        lock.release()
        try:
            yield
        finally:
            lock.acquire()


@contextmanager
def many_small_draws() -> Iterator[None]:
    """Inside `seeded`: the same numbers without the private generator's cost per call, which per-sample augmentation
    would multiply. Only for use while no notebook cell can draw at the same time."""
    with turns.turn(), thread_generator.through_global():
        yield


def generators_borrowed() -> bool:
    """Whether this thread holds the process-wide generators."""
    return turns.party().lock._is_owned()


def _borrow(stack: ExitStack, generator: torch.Generator, seed: int) -> None:
    stack.enter_context(turns.borrowed(generator.get_state, generator.set_state))
    generator.manual_seed(seed)


def _numpy_state(generator: Any) -> Any:
    name, words, *rest = generator.get_state()
    return name, words.tolist(), *rest   # NumPy reads them back one by one, which is much faster from a list
