"""Slice discovery for a run or an audit, on request."""

from __future__ import annotations

from collections.abc import Callable, Generator

import ipywidgets as w

from ...core.types import Interrupted, Stop
from ...disparity.slices import Slices
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.job import Job

SLICE = Word("A slice is a subgroup that a few attributes define together. Slices with a high error are searched in "
             "one half of the samples and tested in the other.",
             "A model with 10% errors overall can have 40% on patients over 60 at one hospital.",
             "Exclude a client on the Clients page, train again, and look for it among the slices.")


class SliceFinder(w.VBox):
    """A button that runs `search()`, and the table of its result, which is also `found`."""

    def __init__(self, search: Callable[[], Generator[float, None, Slices]]):
        self._search = search
        self.found: Slices | None = None
        self.table = w.HTML()
        self.job = Job("Find the worst slices", "Search combinations of attributes and clients for a high error",
                       self._work, self._show)
        super().__init__([explained(w.HTML("<b>Where the model does worst</b>"), SLICE), self.job, self.table],
                         layout={"margin": "12px 0"})

    def _work(self, stop: Stop) -> Slices:
        steps = self._search()
        while not stop():
            try:
                self.job.report(next(steps), "Searching …")
            except StopIteration as end:
                return end.value
        raise Interrupted

    def _show(self, found: Slices) -> None:
        self.found, self.table.value = found, found._repr_html_()
