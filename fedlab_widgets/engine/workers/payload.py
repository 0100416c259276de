"""Values with tensors, packed for another process: the tensors apart, as arrays that Ray's workers on one machine read
from a single copy. (Torch's own pickles are copied by each reader.)"""

from __future__ import annotations

import io
import pickle
import warnings
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import cache
from inspect import isclass
from types import SimpleNamespace
from typing import Any

import cloudpickle
import numpy as np
import torch
from numpy.lib.array_utils import byte_bounds
from torch import Tensor

from ...core.spec.part import Part

Packed = list[np.ndarray]
Place = tuple[int, int, tuple[int, ...], tuple[int, ...], str]   # of an array: buffer, offset, shape, strides, dtype
BY_SIZE = {1: torch.uint8, 2: torch.int16, 4: torch.int32, 8: torch.int64, 16: torch.complex128}   # NumPy has these


def pack(value: Any, known: Sequence[Any] = (), reduce: Callable[[Any], Any] = lambda _: None) -> Packed:
    """[pickles, buffer, buffer, …] as bytes. Code from a notebook cell is packed by value.

    The receiver already has the objects `known`. `reduce` sees all others, and may raise or replace `__reduce__`.
    Memory that views share, such as the series behind sliding windows, is packed once.

    >>> unpack(pack({"w": torch.arange(3.)}))
    {'w': tensor([0., 1., 2.])}
    """
    pickled, arrays = split(value, known, reduce)
    buffers, places = list[np.ndarray](), dict[int, Place]()
    for start, size, views in (span for group in _overlapping(arrays) for span in _spans(group)):
        for i, view in views.items():
            places[i] = len(buffers), view.ctypes.data - start, view.shape, view.strides, view.dtype.str
        memory = {"data": (start, True), "shape": (size,), "typestr": "|u1", "version": 3}
        buffers.append(np.asarray(SimpleNamespace(__array_interface__=memory, owners=views)))
    return [np.frombuffer(pickle.dumps(places) + pickled, np.uint8), *buffers]


def split(value: Any, known: Sequence[Any] = (),
          reduce: Callable[[Any], Any] = lambda _: None) -> tuple[memoryview, list[np.ndarray]]:
    """A pickle without the tensors and arrays, and views of those. The arguments are those of `pack`."""
    arrays, places = list[np.ndarray](), {id(thing): i for i, thing in enumerate(known)}

    class Pickler(cloudpickle.Pickler):
        def reducer_override(self, thing: Any) -> Any:
            if id(thing) in places:
                return _reference, ("known", places[id(thing)])
            if type(thing) is torch.device and thing.type != "cpu":
                return _reference, ("device",)
            if type(thing) is Tensor and thing.layout is torch.strided:
                arrays.append(thing.detach().cpu().resolve_conj().resolve_neg().view(BY_SIZE[thing.itemsize]).numpy())
                return _reference, ("tensor", len(arrays) - 1, thing.dtype, thing.device.type == "cpu",
                                    thing.is_leaf and thing.requires_grad)
            if type(thing) is np.ndarray and thing.dtype.kind in "biufcmM":
                arrays.append(thing)
                return _reference, ("array", len(arrays) - 1)
            reduced = reduce(thing) or super().reducer_override(thing)
            if isclass(thing) and issubclass(thing, Part) and reduced is not NotImplemented:
                # cloudpickle drops attributes that repeat inherited ones, so a worker would record an edited class.
                attributes, _ = reduced[2]
                for name, attribute in vars(thing).items():
                    if not name.startswith("__"):
                        attributes.setdefault(name, attribute)
            return reduced

    file = io.BytesIO()
    Pickler(file, protocol=5).dump(value)
    return file.getbuffer(), arrays


def _overlapping(arrays: list[np.ndarray]) -> list[dict[int, np.ndarray]]:
    """The arrays by index, grouped where their memory overlaps, in an order that does not depend on addresses."""
    groups, size, end = list[list[int]](), 0, 0
    for itemsize, (start, stop), i in sorted((a.itemsize, byte_bounds(a), i) for i, a in enumerate(arrays)):
        if itemsize != size or start >= end:   # items of another size might not be aligned in the buffer
            groups.append([])
            size, end = itemsize, stop
        groups[-1].append(i)
        end = max(end, stop)
    return [{i: arrays[i] for i in group} for group in sorted(map(sorted, groups))]


def _spans(views: dict[int, np.ndarray]) -> list[tuple[int, int, dict[int, np.ndarray]]]:
    """The address, size and views of the memory to pack: theirs, unless copies are smaller, as for a column."""
    starts, stops = zip(*map(byte_bounds, views.values()), strict=True)
    if (size := max(stops) - min(starts)) <= sum(view.nbytes for view in views.values()):
        return [(min(starts), size, views)]
    return [span for i, view in views.items() for span in _spans({i: view if len(views) > 1 else view.copy("K")})]


def unpack(arrays: Packed, device: torch.device | str = "cpu", copy: bool = False, known: Sequence[Any] = (),
           move_all: bool = True) -> Any:
    """The value again, with its tensors on `device`: all, or only those that came from a GPU.

    Without a copy, tensors read the arrays' own memory, which nobody may write.
    """
    places: dict[int, Place] = pickle.load(file := io.BytesIO(arrays[0].data))
    private = cache(lambda i: _copied(arrays[1 + i]))

    def array(index: int, writable: bool = True) -> np.ndarray:
        buffer, offset, shape, strides, dtype = places[index]
        return np.ndarray(shape, dtype, private(buffer) if writable else arrays[1 + buffer], offset, strides)

    def tensor(index: int, dtype: torch.dtype, on_cpu: bool, learns: bool) -> Tensor:
        with warnings.catch_warnings(action="ignore") if not copy else nullcontext():   # that it cannot be written
            found = torch.from_numpy(array(index, copy)).view(dtype)
        return (found.to(device) if move_all or not on_cpu else found).detach().requires_grad_(learns)

    kinds: dict[str, Callable] = {"tensor": tensor, "array": array, "known": known.__getitem__,
                                  "device": lambda: torch.device(device)}

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            found = super().find_class(module, name)
            return (lambda kind, *args: kinds[kind](*args)) if found is _reference else found

    try:
        return Unpickler(file).load()
    finally:
        private.cache_clear()   # the class above would hold the copies until the next garbage collection


def _reference(kind: str, *args: Any) -> None:
    """Stands in a pickle for what is kept outside it. `unpack` supplies the implementation."""


def _copied(buffer: np.ndarray) -> np.ndarray:
    copy = torch.empty(len(buffer), dtype=torch.uint8).numpy()   # aligned as torch's kernels expect
    copy[:] = buffer
    return copy
