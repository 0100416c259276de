"""Running a user's code on the CPU although it names a GPU, as `torch.zeros(n).to(device)` in `forward` does."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode
from torch.utils.weak import WeakIdKeyDictionary

from ..events import Event, Started

GPUS = ("cuda", "mps")


def cpu_only(events: Iterable[Event] = ()) -> AbstractContextManager[Any]:
    """A reusable context in which this thread computes on the CPU, whichever device the code asks for.

    It does nothing unless the machine has a CUDA GPU, or the run that recorded `events` used a GPU.
    """
    used = (event.settings for event in events if isinstance(event, Started))
    needed = torch.cuda.is_available() or any(its.get("num_gpus") or _is_gpu(its.get("device")) for its in used)
    return _CpuOnly() if needed else nullcontext()


class _CpuOnly(TorchFunctionMode):
    def __init__(self) -> None:
        super().__init__()
        # Each GPU tensor is copied once, so that in-place changes last, and never reach the user's tensor.
        self.copies = WeakIdKeyDictionary()

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        args, kwargs = self._moved(args), {name: self._moved(value) for name, value in (kwargs or {}).items()}
        if func is Tensor.cuda:
            return args[0]
        if func is Tensor.to and len(args) > 1 and _is_gpu(args[1]):
            args = (args[0], "cpu", *args[2:])
        if _is_gpu(kwargs.get("device")):
            kwargs["device"] = "cpu"
        return func(*args, **kwargs)

    def _moved(self, value: Any) -> Any:
        if type(value) in (list, tuple):
            return type(value)(map(self._moved, value))
        if not isinstance(value, Tensor) or value.device.type not in GPUS:
            return value
        if value not in self.copies:
            self.copies[value] = value.detach().cpu().requires_grad_(value.requires_grad)
        return self.copies[value]


def _is_gpu(device: Any) -> bool:
    return type(device) is int or isinstance(device, (str, torch.device)) and str(device).startswith(GPUS)
