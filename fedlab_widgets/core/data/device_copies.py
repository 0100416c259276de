"""Copies to and from a GPU that do not make the host wait. On MPS they are ordinary, blocking copies."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import torch
from torch import Tensor

from .model_io import map_tensors


def upload(tensor: Tensor, device: torch.device) -> Tensor:
    """The tensor on `device`, copied through pinned memory."""
    if device.type != "cuda" or not tensor.is_cpu:
        return tensor.to(device)
    with suppress(RuntimeError):   # sparse tensors cannot be pinned, and some systems limit pinned memory
        tensor = tensor.pin_memory()
    return tensor.to(device, non_blocking=True)


def download(value: Any) -> Any:
    """Host copies of the tensors in nested containers. They must not be read before `wait_for` their device."""
    return map_tensors(lambda tensor: tensor.to("cpu", non_blocking=tensor.is_cuda), value)


def wait_for(device: torch.device) -> None:
    if device.type == "cuda":
        torch.cuda.current_stream(device).synchronize()   # not the whole GPU, on which a graph may be recorded
