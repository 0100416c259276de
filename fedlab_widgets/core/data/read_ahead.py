"""Reading a Dataset ahead of a GPU, in as many processes as its DataLoader has workers.

Each batch has its own seed, so it is the same in any process and at any time. The processes are spawned, not forked,
and get the Dataset by cloudpickle, which also handles classes that are defined in a notebook.
"""

from __future__ import annotations

import multiprocessing
import warnings
from collections import deque
from collections.abc import Iterator, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, nullcontext
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ..machine import processors
from ..random.rng import many_small_draws, seeded
from .lazy_inputs import LazyInputs, Source

PREFETCH = 2   # batches per worker
# A pool and the batches that it reads ahead, by the source's id. Not in the world: its copies must not use them.
_POOLS: dict[int, tuple[Any, int]] = {}
_IN_WORKER: list[Source] = []


@contextmanager
def loader_workers(x: Tensor | LazyInputs, count: int) -> Iterator[None]:
    """Let `read_ahead` use `count` processes for these inputs. They start on first use, and end with the block."""
    if (not isinstance(x, LazyInputs) or x.device.type == "cpu" or not count or id(x.source) in _POOLS
            or multiprocessing.parent_process()):   # this is a worker already
        yield
        return
    from joblib.externals.loky import ProcessPoolExecutor

    count = min(count, processors())
    pool = ProcessPoolExecutor(count, initializer=_adopt, initargs=(x.source,),
                               env={"OMP_NUM_THREADS": "1", "MKL_NUM_THREADS": "1"})
    _POOLS[id(x.source)] = pool, PREFETCH * count
    try:
        yield
    finally:
        _POOLS.pop(id(x.source), None)
        pool.shutdown(kill_workers=True)


def read_ahead(x: LazyInputs, batches: Sequence[Tensor], seeds: Sequence[int],
               foreground: bool) -> Iterator[tuple[Any, Tensor]]:
    """Inputs and targets, on the host, of each batch of rows under its seed. `foreground` is that of `World`."""
    source, ahead = x.source, deque[Future]()
    try:
        for i, (rows, seed) in enumerate(zip(batches, seeds, strict=True)):
            batch = failure = None
            pool, depth = _POOLS.get(id(source), (None, 0))
            if pool:
                try:
                    for j in range(i + len(ahead), min(i + 1 + depth, len(batches))):
                        ahead.append(pool.submit(_read_in_worker, x[batches[j]].indices, seeds[j]))
                    batch = ahead.popleft().result()
                except Exception as error:
                    failure = f"{type(error).__name__}: {error}".partition("\n")[0]
            if batch is None:   # an error in the Dataset is raised again here, with its own traceback
                batch = _read(source, x[rows].indices, seed, x.device, foreground)
            if failure and _POOLS.pop(id(source), None):
                warnings.warn(f"num_workers is ignored, because the Dataset cannot be read in a worker process "
                              f"({failure}). Open files on first use, and keep its tensors on the CPU.", stacklevel=1)
            yield x[rows].finished(*batch)
    finally:
        for future in ahead:
            future.cancel()


def _read(source: Source, indices: np.ndarray, seed: int, device: torch.device | None, foreground: bool) -> Any:
    with seeded(seed, device, source.shared_random), many_small_draws() if foreground else nullcontext():
        return source.read(indices)


def _adopt(source: Source) -> None:
    _IN_WORKER.append(source)


def _read_in_worker(indices: np.ndarray, seed: int) -> Any:
    return _read(_IN_WORKER[0], indices, seed, None, True)
