"""How a leaderboard tunes: by the score that it reports, on validation samples, and once for all attacks."""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from ...experiments.experiment import Experiment
from ...parts.evaluate.accuracy import Accuracy
from ...runs.report.headline_metric import PERSONAL
from ..run_scores import run_scores, scored
from ..sweep_grid import Grid
from ..sweep_table import Names
from ..sweep_tuning import Rows, Search, Train

if TYPE_CHECKING:
    import pandas as pd


class WorstCaseSearch(Search):
    """The search for one method's candidate whose worst combination is best.

    A further combination can only lower a candidate's worst score. So all candidates train in the first combination,
    and only the leader in the others, until it stays ahead. That chooses as the whole grid would.
    """

    @staticmethod
    def trial_of(e: Experiment, select: bool) -> Experiment:
        return e.changed(**{"evaluate.readings": (Accuracy(),)})

    @staticmethod
    def with_last_rounds(trial: Experiment) -> Experiment:
        return trial  # a challenge chooses the rounds that count

    def trained(self, trials: Grid, train: Train) -> Rows:
        read = partial(run_scores, metrics=[PERSONAL])
        first = next(iter(self.candidates))[:-1]
        due = [trial for trial in self.candidates if trial[:-1] == first]
        rows: Rows = []
        while due:
            rows += train([(trial, seed) for seed in trials.seeds for trial in due], read)
            done = self._only(rows)
            table = Search.results(done, trials, rows)[1]
            leader = done._leader(table)
            due = [trial for trial in self.candidates if trial[-1] == leader and trial not in done.candidates]
        return rows

    def results(self, trials: Grid, rows: Rows) -> tuple[dict[Names, Names], pd.DataFrame]:
        done = self._only(rows)
        table = Search.results(done, trials, rows)[1]
        leader = done._leader(table)
        best = {trial[:-1]: trial for trial in done.candidates if trial[-1] == leader}
        return best, table.assign(chosen=[trial[-1] == leader for trial in done.candidates])

    def notes(self, best: Mapping[Names, Names], cells: Iterable[Names], table: pd.DataFrame) -> Iterator[str]:
        yield from super().notes(best, cells, table)
        if len(best) > 1:
            yield "All settings share the candidate with the best worst case; trials that could not win were skipped."

    def _score(self, trials: Grid, row: Mapping[str, Any]) -> float:
        return row.get(scored(PERSONAL), math.nan)

    def _only(self, rows: Rows) -> WorstCaseSearch:
        """The search of the trials that have these rows."""
        trained = {tuple(row[axis] for axis in self.grid.axes) for row in rows}
        return replace(self, candidates={trial: own for trial, own in self.candidates.items() if trial in trained})

    def _leader(self, table: pd.DataFrame) -> str | None:
        """The candidate with the best worst score, unless all have failed. Ties go to the inside of the grid."""
        worst: dict[str, tuple[float, bool]] = {}
        for trial, score in zip(self.candidates, table.validation.fillna(-math.inf), strict=True):
            merit = score, not self.at_edge(trial)
            worst[trial[-1]] = min(merit, worst.get(trial[-1], merit))
        leader = max(worst, key=worst.__getitem__)
        return leader if math.isfinite(worst[leader][0]) else None
