"""How a lab trains, apart from the experiment: where, how fast, and after which baseline."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import torch
import traitlets

from ...core.language import translate
from ...engine.build_world import pick_device
from ...engine.execution import hardware
from ...engine.execution.executors import Executor
from ...experiments.experiment import Experiment

if TYPE_CHECKING:
    from ...core.federation import Connection

CLUSTER = "cluster"  # no device of this machine: many machines, by Ray
WATCH_SECONDS = 8.0  # how long a run takes when a class is to see it
FIRST_RUN_ONLY = -1.0


class RunOptions(traitlets.HasTraits):
    """The options. None of them changes a result.

    Args:
        device: As in `fl.run`. Raises BadInput if there is no such device.
        executor: As in `fl.run`.

    Attributes:
        address: That of the Ray cluster, if that is the device.
        workers: 0 chooses automatically, as it does for `chunk`.
        seconds: The least time that a run takes, or `FIRST_RUN_ONLY`.
        baseline: The key of the baseline that Start trains first, or "".
    """

    device = traitlets.Unicode("auto")
    address = traitlets.Unicode("")
    workers = traitlets.Int(0)
    chunk = traitlets.Int(0)
    seconds = traitlets.Float(FIRST_RUN_ONLY)
    baseline = traitlets.Unicode("")

    def __init__(self, device: str | None = None, executor: Executor | None = None) -> None:
        super().__init__(device="auto" if device in (None, "auto") else str(pick_device(device)))
        self._executor = executor

    @property
    def local_device(self) -> str:
        """The device for what is computed in this process."""
        return "auto" if self.device == CLUSTER else self.device

    def where(self, e: Experiment) -> dict[str, Any]:
        """The arguments of `fl.run` that say where an experiment is computed."""
        executor = self._executor_for(e)
        workers = None if executor else self.workers or None
        return {"device": self.local_device, "executor": executor, "workers": workers, "chunk": self.chunk or None}

    def connections(self, e: Experiment) -> tuple[Connection, ...]:
        """The present state of an experiment's real sites."""
        remote = self._executor and self._executor.remote
        return remote.connections(dict(e.task)["clients"]) if remote and e.task.at_sites else ()

    def _executor_for(self, e: Experiment) -> Executor | None:
        if self.device == CLUSTER:
            from ...engine.execution.ray_executor import Ray

            return Ray(self.address.strip() or None)
        is_simulated = self._executor and self._executor.remote and not e.task.at_sites  # such as an example
        return None if is_simulated else self._executor


def device_options() -> list[tuple[str, str]]:
    """The label and the `device` of every place to train. Reading the free memory opens a context on each GPU."""
    gpus, apple = hardware.gpus(), hardware.apple_gpus()
    cpu = "CPU" if apple else "CPU: no GPU found"
    auto = f"auto ({gpus[0].device}, or the CPU for a small run)" if gpus else f"auto ({cpu})"
    devices = [(hardware.words(each), each.device) for each in (hardware.cpu(), *gpus, *apple)]
    return [(auto, "auto"), *devices, ("a Ray cluster", CLUSTER)]


def short_options() -> list[tuple[str, str]]:
    """The same places with short labels, found without using a GPU."""
    count = torch.cuda.device_count() if torch.cuda.is_available() else 0
    apple = [("GPU (Apple)", gpu.device) for gpu in hardware.apple_gpus()]
    cpu = "CPU (auto)" if apple else translate("CPU (no GPU)")
    return [
        (translate("GPU or CPU") if count else cpu, "auto"),
        ("CPU", "cpu"),
        *apple,
        *((f"GPU {i}", f"cuda:{i}") for i in range(count)),
        (translate("Ray cluster"), CLUSTER),
    ]
