"""Computes the clients' contributions for the lab's settings, and shows them in the table of clients."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import ipywidgets as w

from ...core.errors import BadInput
from ...core.types import Stop
from ...experiments.experiment import Experiment
from ..form.search import RUN_IN_PROGRESS
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.job import Job
from ..state.settings.settings import Settings
from .client_table import ClientTable

if TYPE_CHECKING:
    from ...studies.contributions import Contributions

METHODS = {"Shapley and leave-one-out": "auto", "Leave-one-out only": "leave-one-out"}
COST = Word("The experiment is trained again with subsets of the clients, called coalitions. Results are saved, so a "
            "cancelled computation continues where it stopped.",
            "For 5 clients, leave-one-out takes 6 runs and exact Shapley values 31. Beyond 8 clients they are sampled.",
            "Lower the rounds first, to get an answer sooner.")


class ContributionsPanel(Job):
    """`found` is the last result. The table shows it as long as the settings are the experiment that it is of."""

    def __init__(self, settings: Settings, table: ClientTable, out: Path, device: Callable[[], str | None]):
        self.settings, self.table, self.device = settings, table, device
        self.out = out / "contributions"
        self.found: Contributions | None = None
        self._of: Experiment | None = None
        self.method = w.Dropdown(options=[*METHODS.items()], description="Contributions",
                                 layout={"width": "auto", "max_width": "calc(100% - 8px)", "min_width": "0"},
                                 style={"description_width": "auto"})
        super().__init__("Compute contributions", "Value each client by training with and without it", self._compute,
                         self._keep, explained(self.method, COST))
        settings.observe(lambda _: None if self.busy else self._summarise(), "experiment")

    def _compute(self, stop: Stop) -> tuple[Experiment, Contributions]:
        from ...studies.contributions import contributions_in_steps

        if self.settings.is_locked or self.settings.problem:
            raise BadInput(self.settings.problem or RUN_IN_PROGRESS)
        e = self.settings.current()
        steps = contributions_in_steps(e, self.method.value, out=self.out, device=self.device(), stop=stop)
        first, total = next(steps)
        done, began = first, time.monotonic()
        while True:
            left = (total - done) * (time.monotonic() - began) / (done - first) if done > first else None
            eta = "" if left is None else f", about {left:.0f} s left" if left < 90 else (
                f", about {left / 60:.0f} min left")
            self.report(done / total, f"Trained {done:,} of {total:,} coalitions{eta} …")
            try:
                done = next(steps)[0]
            except StopIteration as end:
                return e, end.value

    def _keep(self, result: tuple[Experiment, Contributions]) -> None:
        self._of, self.found = result
        self.table.show_contributions(*result)
        self._summarise()

    def _summarise(self) -> None:
        if self.found is None:
            self.say("")
        elif self._of == self.settings.experiment:
            self.say(self.found.summary() + " They are in percentage points." * (self.found.metric.scale == "percent"))
        else:
            self.say("The settings have changed since the contributions were computed, so they are not shown.")
