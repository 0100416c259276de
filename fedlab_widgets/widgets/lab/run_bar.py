"""The controls for what is seldom changed: how fast a run goes, and where."""

from __future__ import annotations

import ipywidgets as w
import traitlets

from ...core.language import translate
from ..kit.explain import explained
from ..kit.glossary import Word
from ..state.lab_state import LabState
from ..state.run_options import CLUSTER, FIRST_RUN_ONLY, WATCH_SECONDS, device_options
from .cluster_field import ClusterField

SPEEDS = (
    ("watch the first run", FIRST_RUN_ONLY),
    ("watch (about 8 s)", WATCH_SECONDS),
    ("slow (about 30 s)", 30.0),
    ("full speed", 0.0),
)
WORKERS = Word(
    "Workers are threads that train clients in parallel. Their number does not affect the results.",
    "A run that was stopped with 4 workers can resume with 1 and gives the same model.",
    "Stop a run, change the number of workers, and press Resume.",
)
CHUNK = Word(
    "The chunk size is the number of clients that a worker trains at once. Smaller chunks need less memory.",
    "With 20 clients and chunks of 4 there is work for 5 workers.",
    "If you run out of memory, choose a smaller chunk size and press Resume.",
)


class RunBar(w.VBox):
    """A view of the state's `options`, and a button that clears its history."""

    def __init__(self, state: LabState) -> None:
        self._state, options = state, state.options
        look = {"layout": w.Layout(width="auto"), "style": {"description_width": "auto"}}
        self.clear = w.Button(
            description=translate("Clear the plots"),
            tooltip=translate("Clear the plots; settings and saved runs are kept"),
            icon="undo",
            layout={"width": "max-content"},
        )
        self.speed = w.Dropdown(options=SPEEDS, description="Speed", **look)
        shrinks = w.Layout(width="auto", min_width="0", max_width="100%")
        self.devices = w.Dropdown(options=device_options(), description="Device", layout=shrinks, style=look["style"])
        self.cluster = ClusterField(style=look["style"])
        self.workers = w.Dropdown(options=_powers_of_two(7), description="Workers", **look)
        self.chunk = w.Dropdown(options=_powers_of_two(11), description="Chunk", **look)
        controls = [
            explained(self.speed, "speed"),
            explained(self.devices, "device"),
            self.cluster,
            explained(self.workers, WORKERS),
            explained(self.chunk, CHUNK),
        ]
        super().__init__([self.clear, *controls])
        self.add_class("fedlab-pace")
        linked = {"seconds": self.speed, "device": self.devices, "address": self.cluster.address}
        for name, control in (linked | {"workers": self.workers, "chunk": self.chunk}).items():
            traitlets.link((options, name), (control, "value"))
        self.clear.on_click(lambda _: self._clear())
        options.observe(self._follow, "device")
        state.observe(self._follow, "changes")
        self._follow()

    def _clear(self) -> None:
        with self._state.reporting():
            self._state.clear()

    def _follow(self, _: object = None) -> None:
        """Where a run is computed can be changed between runs only."""
        is_locked, is_cluster = self._state.is_training, self.devices.value == CLUSTER
        self.clear.disabled = self.devices.disabled = self.chunk.disabled = is_locked
        self.workers.disabled = is_locked or is_cluster  # a cluster has its own
        self.cluster.lock(is_locked)
        self.cluster.show(is_cluster)


def _powers_of_two(count: int) -> list[tuple[str, int]]:
    return [("auto", 0), *((str(2**i), 2**i) for i in range(count))]
