"""Where to run: the processor or a graphics card, each with the memory that is free on it."""

from __future__ import annotations

import ipywidgets as w

from ...engine.build_world import pick_device
from ...engine.execution import hardware
from ..state.run_options import CLUSTER, short_options


class DevicePicker(w.Dropdown):
    """A dropdown of the places a run can be on. `device` is what `run(device=)` takes.

    device: the one to begin with. memory: whether to read the free memory now, which opens a context on each GPU;
    `refresh()` reads it again. Raises BadInput for a device that is not there.

    >>> DevicePicker().device
    'auto'
    """

    def __init__(self, device: str | None = None, memory: bool = True, **traits):
        if device not in (None, "auto"):
            device = str(pick_device(device))
        traits.setdefault("layout", w.Layout(width="auto", min_width="0", max_width="100%"))
        super().__init__(description="Device", options=options() if memory else short_options(),
                         value=device or "auto", **traits)

    @property
    def device(self) -> str:
        return "auto" if self.clustered else self.value

    @property
    def clustered(self) -> bool:
        """Whether clients are to train on a Ray cluster."""
        return self.value == CLUSTER

    def refresh(self) -> None:
        """Read the memory figures again; what is chosen stays, unless that device has gone."""
        now, chosen = options(), self.value
        with self.hold_sync():   # new options choose the first one, which the page need not see
            self.options = now
            self.value = chosen if chosen in [device for _, device in now] else "auto"


def options() -> list[tuple[str, str]]:
    """(what is shown, what `run(device=)` takes) of every place there is."""
    gpus, apple = hardware.gpus(), hardware.apple_gpus()
    cpu = "CPU" if apple else "CPU: no GPU found"
    auto = f"auto ({gpus[0].device if gpus else cpu})"
    return [(auto, "auto"), *((hardware.words(d), d.device) for d in (hardware.cpu(), *gpus, *apple)),
            ("a Ray cluster", CLUSTER)]
