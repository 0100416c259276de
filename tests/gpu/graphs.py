"""Streams and CUDA graphs of the stand-in. Its kernels run at once, so a stream orders nothing.

As on a GPU, recording changes no tensor, and a replay runs no Python: it repeats the operators on the same memory, with
the scalars and the generator that they had. Waiting for the GPU spoils a recording.
"""

import threading
from contextlib import contextmanager
from unittest import mock

import torch
from torch import Tensor

from fedlab_widgets.core.data.model_io import map_tensors, tensors_in

from .torch_patches import OnCard

STATE = threading.local()


def recording():
    """The graph that this thread records, or None."""
    return getattr(STATE, "graph", None)


class Stream:
    def __init__(self, device=None):
        pass

    def record_event(self):
        return object()

    def wait_event(self, event):
        pass

    def wait_stream(self, stream):
        pass

    def synchronize(self):
        OnCard.card.record("waits")


class Graph:
    def __init__(self):
        self.kernels, self.is_spoilt = [], False
        self._before = {}  # the storages that existed before, with their contents then
        self._own = {}  # those of temporary tensors, with their sizes. Between replays they are empty, to save memory.

    def capture_begin(self, pool=None, capture_error_mode="global"):
        assert getattr(STATE, "stream", None), "CUDA graphs must be captured on a non-default stream"
        self._generators = [default.stream for default in OnCard.card.generators]
        self._states = [generator.get_state() for generator in self._generators]
        STATE.graph = self

    def add(self, kernel, operands):
        """Run `kernel()` on these CPU tensors now, to have results of the right form, and again in every replay."""
        for storage in map(Tensor.untyped_storage, tensors_in(operands)):
            if storage not in self._own and storage not in self._before:
                self._before[storage] = storage.clone()
        result = kernel()
        for storage in map(Tensor.untyped_storage, tensors_in(result)):
            if storage not in self._before:
                self._own[storage] = storage.nbytes()
        self.kernels.append((kernel, map_tensors(Tensor.detach, result)))
        return result

    def capture_end(self):
        STATE.graph = None
        while self._before:
            storage, before = self._before.popitem()
            storage.copy_(before)
        self._resize(0)
        for generator, state in zip(self._generators, self._states, strict=True):
            generator.set_state(state)
        if self.is_spoilt:
            raise RuntimeError("CUDA error: operation failed due to a previous error during capture")

    def replay(self):
        card = OnCard.card
        card.record("launches")
        card.record("replays")
        streams = [default.stream for default in card.generators]
        for default, generator in zip(card.generators, self._generators, strict=True):
            default.graphsafe_set_state(generator)
        self._resize(1)
        with torch.no_grad(), torch._C._DisableTorchDispatch():
            for kernel, results in self.kernels:
                for old, new in zip(tensors_in(results), tensors_in(kernel()), strict=True):
                    if old.untyped_storage() is not new.untyped_storage():
                        old.copy_(new)
        for default, generator in zip(card.generators, streams, strict=True):
            default.graphsafe_set_state(generator)
        self._resize(0)

    def _resize(self, factor):
        for storage, size in self._own.items():
            storage.resize_(factor * size)


@contextmanager
def _on(stream):
    before, STATE.stream = getattr(STATE, "stream", None), stream
    try:
        yield
    finally:
        STATE.stream = before


def patched():
    """A context in which `torch.cuda` has these."""
    return mock.patch.multiple(
        torch.cuda,
        Stream=Stream,
        CUDAGraph=Graph,
        stream=_on,
        set_stream=lambda stream: setattr(STATE, "stream", stream),
        current_stream=Stream,
        graph_pool_handle=lambda: (0, 1),
        is_current_stream_capturing=lambda: recording() is not None,
    )
