"""What a run may use of its machine: of a container or a hub its share, where there is one."""

from __future__ import annotations

import ctypes
import math
import os
from contextlib import suppress
from functools import cache
from pathlib import Path

import psutil
import torch


def processors(root: Path = Path("/")) -> int:
    """How many threads can work at once: cores that this process may use, a container's quota, CPU_LIMIT of a hub."""
    found = [float(len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1)]
    for group in _groups(root):
        quota, period = [*_numbers(group / "cpu.max"), *_numbers(group / "cpu.cfs_quota_us"),
                         *_numbers(group / "cpu.cfs_period_us"), math.inf, 1][:2]
        if 0 < quota < math.inf:
            found.append(quota / period)
    if limit := _variable("CPU_LIMIT"):
        found.append(limit)
    return max(1, math.ceil(min(found) - 1e-9))


def memory(root: Path = Path("/")) -> tuple[int, int]:
    """Bytes of main memory: free, and in all. What files take of a container's share can be had back."""
    whole = psutil.virtual_memory()
    free, total = whole.available, whole.total
    for group in _groups(root):
        limit = next(iter([*_numbers(group / "memory.max"), *_numbers(group / "memory.limit_in_bytes")]), math.inf)
        used = next(iter([*_numbers(group / "memory.current"), *_numbers(group / "memory.usage_in_bytes")]), 0)
        if limit < total:
            total, free = int(limit), min(free, int(limit - used) + _of_files(group))
    if (limit := _variable("MEM_LIMIT")) and limit < total:
        total, free = int(limit), min(free, int(limit) - psutil.Process().memory_info().rss)
    return max(free, 0), total


def free(device: torch.device) -> int:
    """Bytes of memory that a run could have on a device just now; on a GPU also what torch holds there unused."""
    if device.type == "cuda":
        held = torch.cuda.memory_reserved(device) - torch.cuda.memory_allocated(device)
        return torch.cuda.mem_get_info(device)[0] + held
    return memory()[0]


@cache   # asked for in every round
def _groups(root: Path) -> list[Path]:
    """The folders that say what this process's control groups may use, of version 2 and 1, and those above them."""
    base = root / "sys/fs/cgroup"
    try:
        lines = (root / "proc/self/cgroup").read_text().splitlines()
    except OSError:   # another system
        return []
    found = []
    for _, names, path in (line.split(":", 2) for line in lines if line.count(":") >= 2):
        if names and not {"memory", "cpu"} & set(names.split(",")):
            continue
        top = base / names if names else base
        here = top / path.strip("/")
        found += [folder for folder in (here, *here.parents) if folder.is_relative_to(top) and folder.is_dir()]
    return found


def _numbers(file: Path) -> list[float]:
    """The numbers in a file; "max" and -1 are no limit."""
    try:
        words = file.read_text().split()
    except OSError:
        return []
    return [math.inf if word in ("max", "-1") else float(word) for word in words]


def _of_files(group: Path) -> int:
    """Bytes of files that the system holds in memory for this group, and lets go when it is needed."""
    try:
        lines = dict(line.split(" ", 1) for line in (group / "memory.stat").read_text().splitlines())
    except (OSError, ValueError):
        return 0
    return sum(int(lines.get(f"total_{kind}", lines.get(kind, 0))) for kind in ("inactive_file", "active_file"))


def _variable(name: str) -> float:
    """A limit as JupyterHub says it; 0 for none."""
    try:
        return float(os.environ.get(name, "") or 0)
    except ValueError:
        return 0.0


def give_back() -> None:
    """Return memory that nothing uses any more to the system: on Linux a process keeps it, and forty kernels of a class
    share one machine."""
    with suppress(AttributeError, OSError, TypeError):   # other systems, and other C libraries, do without
        ctypes.CDLL(None).malloc_trim(0)


# What torch says of a failed allocation on Linux, on Windows and on a GPU.
SHORT = ("allocate memory", "not enough memory", "out of memory", "ALLOC_FAILED", "can't start new thread")


def short_of_memory(error: BaseException) -> bool:
    return isinstance(error, (MemoryError, torch.OutOfMemoryError)) or any(words in str(error) for words in SHORT)
