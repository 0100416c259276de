"""Values with tensors, packed for another process: the tensors apart, as arrays that Ray's workers on one machine read
from a single copy. (Torch's own pickles are copied by each reader.)"""

from __future__ import annotations

import io
import pickle
import warnings
from collections.abc import Callable, Sequence
from typing import Any

import cloudpickle
import numpy as np
import torch
from torch import Tensor

Packed = list[np.ndarray]


def pack(value: Any, known: Sequence[Any] = (), reduce: Callable[[Any], Any] = lambda _: None) -> Packed:
    """[pickle, tensor, tensor, …] as bytes. Code from a notebook cell is packed by value.

    The receiver already has the objects `known`. `reduce` sees all others, and may raise or replace `__reduce__`.

    >>> unpack(pack({"w": torch.arange(3.)}))
    {'w': tensor([0., 1., 2.])}
    """
    arrays, places = list[np.ndarray](), {id(thing): i for i, thing in enumerate(known)}

    class Pickler(cloudpickle.Pickler):
        def reducer_override(self, thing: Any) -> Any:
            if id(thing) in places:
                return _reference, ("known", places[id(thing)])
            if type(thing) is torch.device and thing.type != "cpu":
                return _reference, ("device",)
            if type(thing) is Tensor and thing.layout is torch.strided:
                order = sorted(range(thing.dim()), key=lambda axis: -thing.stride()[axis])   # kernels depend on it
                dense = thing.detach().permute(order).cpu().contiguous()
                arrays.append(dense.as_strided((dense.numel(),), (1,)).view(torch.uint8).numpy())
                return _reference, ("tensor", len(arrays), thing.dtype, tuple(dense.shape), order,
                                    thing.device.type == "cpu", thing.is_leaf and thing.requires_grad)
            if type(thing) is np.ndarray and thing.dtype.kind in "biuf" and thing.flags.c_contiguous:
                arrays.append(thing.reshape(-1).view(np.uint8))
                return _reference, ("array", len(arrays), thing.dtype.str, thing.shape)
            return reduce(thing) or super().reducer_override(thing)

    file = io.BytesIO()
    Pickler(file, protocol=5).dump(value)
    return [np.frombuffer(file.getbuffer(), np.uint8), *arrays]


def unpack(arrays: Packed, device: torch.device | str = "cpu", copy: bool = False, known: Sequence[Any] = (),
           move_all: bool = True) -> Any:
    """The value again, with its tensors on `device`: all, or only those that came from a GPU.

    Without a copy, tensors read the arrays' own memory, which nobody may write.
    """
    def tensor(place: int, dtype: torch.dtype, shape: tuple, order: list[int], on_cpu: bool, learns: bool) -> Tensor:
        found = _bytes(arrays[place], copy).view(dtype).view(shape).permute([*map(order.index, range(len(order)))])
        return (found.to(device) if move_all or not on_cpu else found).detach().requires_grad_(learns)

    def array(place: int, dtype: str, shape: tuple) -> np.ndarray:
        return np.require(arrays[place], requirements="W").view(dtype).reshape(shape)

    kinds: dict[str, Callable] = {"tensor": tensor, "array": array, "known": known.__getitem__,
                                  "device": lambda: torch.device(device)}

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            found = super().find_class(module, name)
            return (lambda kind, *args: kinds[kind](*args)) if found is _reference else found

    return Unpickler(io.BytesIO(arrays[0].data)).load()


def _reference(kind: str, *args: Any) -> None:
    """Stands in a pickle for what is kept outside it. `unpack` supplies the implementation."""


def _bytes(array: np.ndarray, copy: bool) -> Tensor:
    if copy or not len(array):
        out = torch.empty(len(array), dtype=torch.uint8)
        out.numpy()[:] = array
        return out
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")   # that it cannot be written is what is wanted
        return torch.from_numpy(array)
