"""Recording a function as a CUDA graph, and finding beforehand what a graph could not repeat."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import torch
from torch import Tensor
from torch.utils._python_dispatch import TorchDispatchMode

from ..data.model_io import tensors_in

aten = torch.ops.aten
COPIES = (aten._to_copy, aten.copy_)
INDEXING = (aten.index, aten.index_put, aten.index_put_, aten._index_put_impl_)
READING = (torch.Tag.data_dependent_output, torch.Tag.dynamic_output_shape)
_BROKEN: list[torch.cuda.CUDAGraph] = []  # before torch 2.13, its allocators keep pointers to these


def recorded(function: Callable[[], None], pool: Any, device: torch.device) -> torch.cuda.CUDAGraph:
    """Record the kernels of a function without running them.

    Args:
        function: It must have run before on the current stream, which must not be the default one.
        pool: The memory pool of the graph's temporary tensors, from `torch.cuda.graph_pool_handle`.
        device: The GPU.

    Returns:
        The graph. It reads and writes the same memory in every replay.

    Raises:
        Exception: What the function raises, or RuntimeError if it cannot be recorded. The GPU stays usable, but the
            state of its default generator may not.
    """
    # `torch.cuda.graph` would wait for the whole GPU and empty the cache, for every graph.
    graph = torch.cuda.CUDAGraph()
    with _without_garbage_collection():
        graph.capture_begin(pool, capture_error_mode="thread_local")
        try:
            function()
        finally:
            _end_recording(graph, pool, device)
    return graph


def _end_recording(graph: torch.cuda.CUDAGraph, pool: Any, device: torch.device) -> None:
    try:
        graph.capture_end()
    except RuntimeError:
        _BROKEN.append(graph)
        with suppress(RuntimeError):  # later versions have done it
            torch._C._cuda_endAllocateToPool(device.index, pool)
        raise


@contextmanager
def _without_garbage_collection() -> Iterator[None]:
    """Freeing another graph would invalidate the recording."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


class HostCalls(TorchDispatchMode):
    """Within this context, `found` becomes the name of an operator that needs the host while it runs on a GPU."""

    found = ""

    @classmethod
    def _should_skip_dynamo(cls) -> bool:
        return False  # torch would import its compiler, which takes seconds

    def __torch_dispatch__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **kwargs or {})
        tensors = [*tensors_in((args, result))]
        if any(tensor.is_cuda for tensor in tensors) and _needs_host(func, tensors):
            self.found = self.found or func.overloadpacket.__name__
        return result


def _needs_host(operator: Any, tensors: list[Tensor]) -> bool:
    """Whether an operator reads a GPU's values, or copies between it and the host."""
    packet = operator.overloadpacket
    if packet is aten.lift_fresh:  # `torch.tensor(..., device=...)`, whose copy is not dispatched
        return True
    if any(tensor.is_sparse or tensor.is_cpu and (tensor.dim() or packet in COPIES) for tensor in tensors):
        return True
    if packet in INDEXING:
        return any(index.dtype == torch.bool for index in tensors[1:-1])
    return any(tag in READING for tag in operator.tags)
