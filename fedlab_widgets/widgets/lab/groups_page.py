"""Who gets the good answer, client by client, and what if others held the same people: of the last run."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, partial
from html import escape

import ipywidgets as w
import traitlets

from ...core.errors import BadInput
from ...core.threads import aside
from ...disparity.reading import withheld
from ...parts.task.base import Task
from ...runs.report.headline import by_group
from ...runs.run import Run
from ...runs.sample_errors import slices_in_steps
from ..audit.save_audit import pictures
from ..disparity.slice_finder import SliceFinder
from ..disparity.what_if import WhatIf
from ..kit.closing import close_all
from ..kit.field_texts import brief

_withheld = cache(withheld)   # it takes a second


class GroupsPage(w.VBox):
    """`show(run)` reads a run that has ended. on_train: called with the partition of "Train on this split"."""

    children: Sequence[w.Widget]
    criterion = traitlets.Unicode("parity")   # kept from run to run

    def __init__(self, on_train: Callable[[object], None]):
        self.on_train = on_train
        self.told: Run | None = None
        self.slices: SliceFinder | None = None
        self._panel: WhatIf | None = None
        self._heading = w.HTML()
        super().__init__([w.HTML("<p>Start a run to see its fairness report.</p>")])

    def show(self, run: Run) -> None:
        """Read the run's last counts; where there is nothing to compare, say why."""
        self.told, old, self.children = run, self.children, []
        self._panel = None
        close_all(old, keep=self._heading)
        self.slices = SliceFinder(partial(slices_in_steps, run))
        try:
            panel = WhatIf.of(run, on_train=self.on_train)
        except BadInput as error:
            self.children = [*(w.HTML(f"<p>{escape(text)}</p>") for text in (by_group(run), str(error)) if text),
                             self.slices]
            return
        revealed = w.HTML()
        self._panel = panel
        self._follow()
        panel.criterion.observe(lambda change: self.set_trait("criterion", change.new), "value")
        panel.report.children = (*panel.report.children, revealed)
        self.children = [self._heading, panel, self.slices, *pictures(run)]
        aside(self._reveal, run.experiment.task, revealed)

    def entitle(self, name: str, task: Task) -> None:
        """Say which run it shows, by its name in the lab."""
        self._heading.value = f"<p>{escape(f'Run “{name}” on {brief(task)}.')}</p>"

    @traitlets.observe("criterion")
    def _follow(self, _: object = None) -> None:
        if self._panel is not None and self.criterion in self._panel.frozen.criteria:
            self._panel.criterion.value = self.criterion

    def _reveal(self, task: Task, line: w.HTML) -> None:
        """How well the other columns tell the attribute that the model was not given."""
        with suppress(BadInput):   # a lazy dataset has no feature matrix to fit
            line.value = f"<p>{escape(_withheld(task))}</p>"
