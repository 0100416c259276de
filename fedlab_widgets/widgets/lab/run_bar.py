"""The state of the buttons that the board draws, and what is seldom changed: how fast, and where."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import Any

import ipywidgets as w

from ...core.language import translate
from ...engine.execution.executors import Executor
from ...experiments.experiment import Experiment
from ..kit.explain import explained
from ..kit.glossary import Word
from ..runs.baselines import BASELINES, baseline_of
from ..runs.phase import Phase
from ..runs.runner import Runner
from .cluster_field import ClusterField
from .devices import DevicePicker

WATCH_SECONDS = 8.0    # how long a run takes when a class is to see it
PATIENCE = 180.0       # seconds; curves that take longer state their time, and wait for a click
SPEEDS = (("watch (about 8 s)", WATCH_SECONDS), ("slow (about 30 s)", 30.0), ("full speed", 0.0))
BUTTONS = {"branch": ("Branch", "code-fork", "Continue from this round with the changed settings, as a new run"),
           "start": ("Start", "play", "Train with these settings"),
           "pause": ("Pause", "pause", "Pause after this step, or resume"),
           "stop": ("Stop", "stop", "Stop the run; recorded rounds are kept"),
           "step": ("Step", "step-forward", "Train one more round"),
           "reset": ("Clear the plots", "undo", "Clear the plots; settings and saved runs are kept")}
ALWAYS = ("branch", "start", "pause", "step", "stop")   # these are in sight; the others are in `Pace`
WORKERS = Word("Workers are threads that train clients in parallel. Their number does not affect the results.",
               "A run that was stopped with 4 workers can resume with 1 and gives the same model.",
               "Stop a run, change the number of workers, and press Resume.")
CHUNK = Word("The chunk size is the number of clients that a worker trains at once. Smaller chunks need less memory.",
             "With 20 clients and chunks of 4 there is work for 5 workers.",
             "If you run out of memory, choose a smaller chunk size and press Resume.")


class RunBar(w.HBox):
    """Buttons that may be pressed as the runner's phase allows; `pressed(name)` is told which one was.

    `seconds` is how long a run should take at least, `device` and `executor` what `run` is given. Raises BadInput for a
    device that is not there.
    """

    def __init__(self, pressed: Callable[[str], None], device: str | None = None):
        self.given: Executor | None = None
        wide, look, short = w.Layout(width="auto"), w.ButtonStyle(), {"description_width": "auto"}
        self.devices = DevicePicker(device, memory=False, style=short)
        self.compare = w.Dropdown(layout=wide, style=short)
        self.buttons = {name: w.Button(description=translate(text), icon=icon, tooltip=translate(tip), layout=wide,
                                       style=look)
                        for name, (text, icon, tip) in BUTTONS.items()}
        for name, button in self.buttons.items():
            button.on_click(lambda _, name=name: pressed(name))
        super().__init__([self.buttons[name] for name in ALWAYS] + [self.compare])

    @cached_property
    def pace(self) -> Pace:
        """What is seldom changed; made when somebody asks for it."""
        return Pace([button for name, button in self.buttons.items() if name not in ALWAYS], self.devices)

    @property
    def speed(self) -> w.Dropdown:
        return self.pace.speed

    @property
    def cluster(self) -> ClusterField:
        return self.pace.cluster

    @property
    def seconds(self) -> float:
        return self.speed.value if "pace" in vars(self) else WATCH_SECONDS

    @property
    def device(self) -> str:
        return self.devices.device

    @property
    def executor(self) -> Executor | None:
        return self.cluster.executor if self.devices.clustered else self.given

    @property
    def where(self) -> dict[str, Any]:
        """All that says where a run is computed, as `run` takes it."""
        where: dict[str, Any] = {"device": self.device, "executor": self.executor}
        if "pace" in vars(self):
            where |= {"workers": None if self.executor else self.pace.workers.value or None,
                      "chunk": self.pace.chunk.value or None}
        return where

    def offer_baselines(self, e: Experiment) -> None:
        """List the baselines that differ from an experiment; the chosen one stays if it is among them."""
        options = ((translate("Previous run"), ""),
                   *((translate(baseline.label), key) for key, baseline in BASELINES.items() if baseline_of(e, key)))
        if options != tuple(self.compare.options):
            chosen = self.compare.value
            with self.compare.hold_sync():
                self.compare.options = options
                self.compare.value = chosen if chosen in dict(options).values() else ""

    def follow(self, runner: Runner, busy: bool, edited: bool = False, branch: int | None = None) -> None:
        """Enable what may be pressed now.

        Args:
            runner: The run.
            busy: Whether a run is in progress, or about to follow its baseline.
            edited: Whether the settings were changed while it is paused or rewound, so that Start may replace it.
            branch: The round from which a branch is offered.
        """
        self.compare.disabled = self.devices.disabled = busy
        also = {"pause": runner.unfinished, "start": edited}
        for name, button in self.buttons.items():
            button.disabled = not (branch if name == "branch" else runner.may(name) or also.get(name))
        if branch:
            self.buttons["branch"].description = translate("Branch from round {round}", round=branch)
        paused = runner.phase is Phase.PAUSED or runner.unfinished
        self.buttons["pause"].description = translate("Resume") if paused else translate("Pause")
        self.buttons["pause"].icon = "play" if paused else "pause"
        if "pace" in vars(self):
            self.pace.lock(busy)


class Pace(w.VBox):
    """How fast, and on which device or cluster."""

    def __init__(self, buttons: list[w.Button], devices: DevicePicker):
        short = {"description_width": "auto"}   # a name takes the room it needs
        self.speed = w.Dropdown(options=[*SPEEDS], value=WATCH_SECONDS, description="Speed",
                                layout=w.Layout(width="auto"), style=short)
        self.devices, self.cluster = devices, ClusterField(style=short)
        devices.refresh()
        self.workers, self.chunk = (
            w.Dropdown(options=[("auto", 0), *((str(2**i), 2**i) for i in range(count))], value=0, description=name,
                       layout=self.speed.layout, style=short) for name, count in (("Workers", 7), ("Chunk", 11)))
        self.devices.observe(self._moved, "value")
        super().__init__([w.HBox(buttons, layout=w.Layout(flex_flow="row wrap")), explained(self.speed, "speed"),
                          explained(self.devices, "device"), self.cluster,
                          explained(self.workers, WORKERS, name="workers"),
                          explained(self.chunk, CHUNK, name="a chunk")])
        self.add_class("fedlab-pace")
        self._moved(None)

    def _moved(self, _: Any) -> None:
        self.cluster.show(self.devices.clustered)
        self.lock(self.devices.disabled)

    def lock(self, locked: bool) -> None:
        """A run goes, or has ended: where it runs can be changed between runs only."""
        self.chunk.disabled = locked
        self.workers.disabled = locked or self.devices.clustered   # a cluster has its own
        self.cluster.lock(locked)
        if self.devices.clustered:
            self.cluster.watch()   # a run has joined one by now
