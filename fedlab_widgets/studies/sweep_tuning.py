"""Tuning inside a sweep: each combination gets the candidate with the best validation metric on a separate seed."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from numbers import Real
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.text import listed
from ..experiments.labels import path_label
from ..runs.report.headline_metric import PERSONAL
from ..runs.session import ready
from .sweep_methods import METHOD, lacking
from .sweep_table import Names
from .tune import NOT_COVERED, for_trial, require_validation

if TYPE_CHECKING:
    import pandas as pd

    from .sweep import Grid, Sweep

SEED_OFFSET = 1000   # a sweep has at most 1,000 seeds, so this one is never reported
CANDIDATE, FOLDER, EDGE = "candidate", "tuning", "†"
TUNABLE = ("net", "schedule", "distribute", "fairness", "local", "personalise", "encode", "privatise", "aggregate",
           "server", METHOD)


@dataclass(frozen=True, eq=False)
class Choices:
    """What tuning chose for the combinations of a sweep; by default nothing.

    Attributes:
        best: The chosen trial of each combination that has one.
        values: For each tuned path, the chosen value by combination.
        trials: As in `Sweep`.
        doubts: Warnings about the choice.
    """

    best: Mapping[Names, Names] = field(default_factory=dict)
    values: Mapping[str, Mapping[Names, Any]] = field(default_factory=dict)
    trials: pd.DataFrame | None = None
    doubts: tuple[str, ...] = ()

    def folder(self, names: Names) -> Names:
        """Each choice has its own folder inside the combination's, since a wider search may choose differently."""
        return self.best.get(names, ())[-1:]

    def added_to(self, sweep: Sweep) -> Sweep:
        """The results with the trials, and a column for each tuned path."""
        for i, (path, chosen) in enumerate(self.values.items() if len(sweep.data) else (), len(sweep.axes)):
            combinations = sweep.data[[*sweep.axes]].itertuples(index=False, name=None)
            sweep.data.insert(i, path, [chosen.get(names) for names in combinations])
        return replace(sweep, trials=self.trials)


def tuned_paths(tune: Mapping[str, Any] | None) -> list[str]:
    """The settings that `tune` names. Raises BadInput if it is not a mapping."""
    if not isinstance(tune or {}, Mapping):
        raise BadInput(f'tune = {tune!r:.60} must map settings to candidates, as in {{"local.lr": [0.01, 0.1, 1]}}')
    return [*map(str, tune or ())]


@dataclass(frozen=True)
class Search:
    """The trials that precede a sweep.

    Attributes:
        grid: Their runs, with the candidate's name as a last axis.
        values: The values of each tuned path, by name.
        candidates: For each cell of `grid`, the names of its values by path. A method has only its own settings.
    """

    grid: Grid
    values: Mapping[str, Mapping[str, Any]]
    candidates: Mapping[Names, Mapping[str, str]]

    @classmethod
    def of(cls, grid: Grid, tune: Mapping[str, Any] | None, seeds: int | None = None) -> Search | None:
        """The trials for `sweep(tune=, tune_seeds=)`, if any. Raises BadInput for one that cannot run."""
        from .sweep import MOST, _blaming, _current, _named  # which imports this module

        if seeds is not None and (type(seeds) is not int or not 1 <= seeds <= 1000):
            raise BadInput(f"tune_seeds = {seeds!r} is not allowed: expected an integer from 1 to 1000")
        if not tune:
            return None
        for path in tune:
            if path in grid.axes or path == METHOD or str(path).partition(".")[0] not in TUNABLE:
                raise BadInput(f"tune: {path} must be a setting of a method, such as local.lr, and not also an axis")
        values = {path: _named(path, each, grid.experiment, "tune") for path, each in tune.items()}
        without = {path: lacking(grid.cells, path, grid.experiment) for path in tune}
        cells, candidates, seeds = {}, {}, seeds or 1
        if (many := seeds * len(grid.cells) * math.prod(map(len, values.values()))) > MOST:
            raise BadInput(f"axes and tune make {many:,} trials, but the limit is {MOST:,}. Use fewer values")
        for names, cell in grid.cells.items():
            paths = [path for path in tune if names not in without[path]]
            for chosen in itertools.product(*(values[path] for path in paths)) if paths else ():
                candidate = dict(zip(paths, chosen, strict=True))
                trial = (*names, " ".join(map("=".join, candidate.items())))
                with _blaming(trial):
                    tried = cell.changed(**{path: values[path][name] for path, name in candidate.items()})
                    cells[trial], candidates[trial] = _current(for_trial(tried, tried.rounds)), candidate
        for trial, cell in cells.items():
            with _blaming(trial):
                require_validation(ready(cell, grid.executor, grid.device)[0].world.data)
        first = grid.seeds[0] + SEED_OFFSET
        return cls(replace(grid, axes=grid.axes | {CANDIDATE: ()}, seeds=tuple(range(first, first + seeds)),
                           cells=cells, own=frozenset(trial for trial in cells if trial[:-1] in grid.own)),
                   values, candidates)

    def trials(self, grid: Grid) -> Grid:
        """The runs to train first, inside the folder of the sweep `grid`."""
        return replace(self.grid, path=grid.path / FOLDER)

    def applied(self, grid: Grid, rows: list[dict[str, Any]]) -> Grid:
        """The sweep `grid` with the best candidates, given the rows of all runs of `trials`."""
        best, table = self.results(rows)
        chosen = {names: self.settings(trial) for names, trial in best.items()}
        values = {path: {names: each.get(path) for names, each in chosen.items()} for path in self.values}
        return replace(grid, cells={names: cell.changed(**chosen.get(names, {})) for names, cell in grid.cells.items()},
                       tuned=Choices(best, values, table, tuple(self.doubts(best))),
                       notes=(*grid.notes, *self.notes(best, grid.cells))).refreshed()

    def settings(self, trial: Names) -> dict[str, Any]:
        return {path: self.values[path][name] for path, name in self.candidates[trial].items()}

    def at_edge(self, trial: Names) -> bool:
        """Whether a better value may lie outside the grid. Zero is the end of most ranges, so it does not count."""
        for path, value in self.settings(trial).items():
            grid = [*self.values[path].values()]
            if all(isinstance(each, Real) for each in grid) and value and value in (min(grid), max(grid)):
                return True
        return False

    def results(self, rows: list[dict[str, Any]]) -> tuple[dict[Names, Names], pd.DataFrame]:
        """The best trial of each combination that has one, and a table of all trials without their test metrics."""
        data = self.grid.found(rows).data
        scores = data.get(PERSONAL, data.seed * math.nan).to_numpy(float).reshape(len(self.candidates), -1).mean(1)
        data = data[data.seed == self.grid.seeds[0]].reset_index(drop=True)
        ranks = {trial: (self.grid.metric.sign * score, not self.at_edge(trial))   # ties go to the inside of the grid
                 for trial, score in zip(self.candidates, scores, strict=True) if math.isfinite(score)}
        best = {trial[:-1]: trial for trial in sorted(ranks, key=ranks.__getitem__)}
        tried = {path: [self.settings(trial).get(path) for trial in self.candidates] for path in self.values}
        return best, data[[*self.grid.axes][:-1]].assign(
            **tried, validation=scores, chosen=[trial in best.values() for trial in self.candidates],
            status=data.status, reason=data.reason, folder=f"{FOLDER}/" + data.folder)

    def doubts(self, best: Mapping[Names, Names]) -> Iterator[str]:
        """Warnings about combinations for which the grid should be wider."""
        combinations = dict.fromkeys(trial[:-1] for trial in self.candidates)
        if edge := [" with ".join(names) for names in combinations if names in best and self.at_edge(best[names])]:
            yield f"the best value lies at the edge of the grid for {listed(edge)}; add values to tune"
        if failed := [" with ".join(names) for names in combinations if names not in best]:
            yield f"every candidate failed for {listed(failed)}, so its settings are not tuned; see results.trials"

    def notes(self, best: Mapping[Names, Names], cells: Iterable[Names]) -> Iterator[str]:
        """Sentences for the caption, with each method's values in the order of the table's settings."""
        at, rows = [*self.grid.axes].index(METHOD) if METHOD in self.grid.axes else 0, dict[str, list[str]]()
        for names in cells:
            text = "untuned"
            if trial := best.get(names):
                text = "/".join(map(_short, self.candidates[trial].values())) + (EDGE if self.at_edge(trial) else "")
            rows.setdefault(names[at], []).append(text)
        grids = [f"{path_label(self.grid.experiment, path)} in {{{', '.join(map(_short, each))}}}"
                 for path, each in self.values.items()]
        chosen = listed([f"{row} ({', '.join(texts)})" for row, texts in rows.items()])
        yield f"{listed(grids)}, chosen per setting on validation samples with a separate seed: {chosen}."
        if any(map(self.at_edge, best.values())):
            yield f"{EDGE} marks the edge of the grid."
        if any(cell.privatise is not None or cell.local.protected_unit for cell in self.grid.cells.values()):
            yield NOT_COVERED


def _short(name: str) -> str:
    """A candidate's name without the many digits of `np.logspace`."""
    return f"{float(name):.3g}" if re.fullmatch(r"\d+\.\d{8,}(e-\d+)?", name) else name
