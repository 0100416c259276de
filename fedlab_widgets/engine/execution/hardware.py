"""What this machine can compute with, and how much memory is free just now."""

from __future__ import annotations

from typing import NamedTuple

import torch

from ...core import machine
from ...core.text import size


class Device(NamedTuple):
    """A place to run on: what `run(device=)` takes, what it is called, and its memory in bytes."""

    device: str
    name: str
    free: int
    total: int


def cpu() -> Device:
    """The processor and main memory; what other programs use is not free."""
    cores = machine.processors()
    return Device("cpu", f"CPU, {cores} core{'s' if cores > 1 else ''}", *machine.memory())


def gpus() -> list[Device]:
    """Every CUDA device that torch sees. Asking opens a context on each, which takes some of its memory."""
    if not torch.cuda.is_available():
        return []
    return [Device(f"cuda:{i}", torch.cuda.get_device_name(i), *torch.cuda.mem_get_info(i))
            for i in range(torch.cuda.device_count())]


def apple_gpus() -> list[Device]:
    """Apple's GPU, if there is one. It shares main memory, and device="auto" does not choose it."""
    return [Device("mps:0", "Apple GPU", *machine.memory())] if torch.backends.mps.is_available() else []


_WORKING: set[str] = set()


def trouble(device: str) -> str:
    """Why a card that torch sees cannot compute, in a sentence; "" where it does. It is asked to add two numbers."""
    if device in _WORKING:
        return ""
    card = torch.device(device).index or 0
    name = torch.cuda.get_device_name(card)
    try:
        torch.ones(2, device=device).add_(1).sum().item()
    except torch.OutOfMemoryError:
        return f"the memory of {device} ({name}) is full: close other programs that use it"
    except (RuntimeError, AssertionError) as error:   # torch has no one way to say it
        said = str(error).strip().partition("\n")[0]
        if "no kernel image" in said or "not compatible" in said:
            major, minor = torch.cuda.get_device_capability(card)
            return (f"torch {torch.__version__} was built for other GPUs than {device} ({name}, compute capability "
                    f"{major}.{minor}): install a build that supports it, "
                    "https://pytorch.org/get-started/previous-versions")
        return f"{device} ({name}) does not respond: {said}"
    _WORKING.add(device)
    return ""


def release(device: torch.device) -> None:
    """Return the memory that a run has left in a GPU's caches, so that other processes can use it."""
    if device.type == "cuda":
        from ...core.fast import lanes  # only a GPU needs it

        lanes.release(device)


def words(d: Device) -> str:
    """A device in one line.

    >>> words(Device("cuda:0", "NVIDIA A100", 30_000_000_000, 40_000_000_000))
    'cuda:0, NVIDIA A100, 30 GB of 40 GB free'
    >>> words(Device("cpu", "CPU, 2 cores", 17_000_000_000, 34_000_000_000))
    'CPU, 2 cores, 17 GB of 34 GB free'
    """
    where = "" if d.device == "cpu" else f"{d.device}, "
    return f"{where}{d.name}, {size(d.free)} of {size(d.total)} free"
