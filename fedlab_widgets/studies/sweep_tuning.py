"""Tuning inside a sweep: each combination gets the candidate with the best validation metric on separate seeds."""

from __future__ import annotations

import itertools
import math
import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from numbers import Real
from statistics import fmean
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..core.spec.aliases import renamed
from ..core.spec.part import parts_in
from ..core.spec.problem import refuse
from ..core.text import listed
from ..core.threads import one_thread
from ..engine.metrics.early_stopping import selects_model
from ..engine.metrics.evaluation import accuracies, measure
from ..engine.metrics.scoring import spread
from ..experiments.experiment import Experiment
from ..experiments.labels import path_label
from ..runs.preparation import ready, reopened
from ..runs.report.headline_metric import PERSONAL
from ..runs.report.primary_metric import client_history, honest_values
from ..runs.run import Run
from ..runs.store.run_folder import RunFolder
from .failures import failure_warnings
from .run_scores import run_scores, scored
from .sweep_aliases import MOST, rows_with
from .sweep_methods import METHOD
from .sweep_record import Read
from .sweep_rows import blaming, ineffective_in_all, up_to_date
from .sweep_table import Names, counts_text
from .tune import NOT_COVERED, SEEDS, excludes_clients, for_trial, require_validation, separate_seeds, trial_seeds

if TYPE_CHECKING:
    import pandas as pd

    from .sweep_grid import Grid

CANDIDATE, EDGE = "candidate", "†"
FOLDER, TRIALS = "tuning", "tuning/trials"   # stored sweeps may have their trials directly in either
AVERAGING = f"{TRIALS}/last-rounds"
SCORED_ROUNDS, SCORED_SHARE = 5, 0.25   # a trial's last rounds, but at most this share: more would reward a fast start
TUNABLE = ("net", "schedule", "distribute", "fairness", "local", "personalise", "encode", "privatise", "aggregate",
           "server", METHOD)
Rows = list[dict[str, Any]]
Train = Callable[[list[tuple[Names, int]], Read | None], Rows]   # trains runs, and reads further metrics from them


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


def tuned_paths(tune: Mapping[str, Any] | None) -> list[str]:
    """The settings that `tune` names. Raises BadInput if it is not a mapping."""
    if not isinstance(tune or {}, Mapping):
        raise BadInput(f'tune = {tune!r:.60} must map settings to candidates, as in {{"local.lr": [0.01, 0.1, 1]}}')
    return [*map(str, tune or ())]


def share_of(grid: Grid) -> list[tuple[Names, int]]:
    """The runs of the grid's shard. A combination's seeds go to different shards, so that slow methods are spread."""
    index, count = grid.shard or (0, 1)
    own = set([*itertools.product(grid.cells, grid.seeds)][index::count])
    return [run for run in grid.runs if run in own]


@dataclass(frozen=True)
class Search:
    """The trials that precede a sweep.

    Attributes:
        grid: Their runs, with the candidate's name as a last axis.
        values: The values of each tuned path, by name.
        candidates: For each cell of `grid`, the names of its values by path. A method has only its own settings.
        partly_eligible: The trials in which some clients may not take part.
    """

    grid: Grid
    values: Mapping[str, Mapping[str, Any]]
    candidates: Mapping[Names, Mapping[str, str]]
    partly_eligible: frozenset[Names]

    @classmethod
    def of(cls, grid: Grid, tune: Mapping[str, Any] | None, seeds: int | None = None) -> Search | None:
        """The trials for `sweep(tune=, tune_seeds=)`, if any. Raises BadInput for one that cannot run."""
        from .sweep_grid import by_name  # which imports this module

        numbers = trial_seeds(grid.experiment, SEEDS if seeds is None else seeds)
        if not tune:
            return None
        for path in tune:
            if path in grid.axes or path == METHOD or str(path).partition(".")[0] not in TUNABLE:
                raise BadInput(f"tune: {path} must be a setting of a method, such as local.lr, and not also an axis")
        values = {path: by_name(path, each, grid.experiment, "tune", grid.path) for path, each in tune.items()}
        having = {path: rows_with(grid.cells, path, grid.keys, grid.experiment) for path in tune}
        if (many := len(grid.cells) * math.prod(map(len, values.values()))) > MOST:
            raise BadInput(f"axes and tune make {many:,} candidates, but the limit is {MOST:,}. Use fewer values")
        options = {names: [dict(zip(paths, each, strict=True))
                           for each in itertools.product(*(values[p] for p in paths))]
                   for names in grid.cells if (paths := [path for path in tune if names in having[path]])}
        cells, candidates, partly_eligible = {}, {}, set()
        for names, own in options.items():
            for candidate in own:
                trial = (*names, " ".join(map("=".join, candidate.items())))
                with blaming(trial):
                    settings = {path: values[path][name] for path, name in candidate.items()}
                    tried = grid.cells[names].changed(**renamed(settings, grid.keys))
                    cells[trial] = up_to_date(cls.trial_of(tried, select=True))
                candidates[trial] = candidate
        for trial, cell in cells.items():
            with blaming(trial):
                plan = ready(cell, grid.executor, grid.device)[0]
                require_validation(plan.world.data)
                problems = ineffective_in_all(cell, plan.world.clients, cells.values())
                refuse(problem for problem in problems if {*problem.paths} & {*tune})
            if excludes_clients(plan):
                partly_eligible.add(trial)
                cells[trial] = cell = cls.trial_of(cell, select=False)   # excluded clients would have a say
                if len(plan.panel) < (clients := plan.world.clients):   # enough must remain to rank on
                    wider = math.ceil(len(plan.panel) * clients / len(plan.world.eligible))
                    cells[trial] = cell.changed(**{"evaluate.clients": min(wider, 100_000)})
        cells = {trial: cls.with_last_rounds(cell) for trial, cell in cells.items()}
        trials = replace(grid, axes=grid.axes | {CANDIDATE: ()}, seeds=numbers,
                         cells=cells, own=frozenset(trial for trial in cells if trial[:-1] in grid.own))
        return cls(trials, values, candidates, frozenset(partly_eligible))

    @staticmethod
    def trial_of(e: Experiment, select: bool) -> Experiment:
        """The experiment that scores a candidate. `select` is as in `for_trial`."""
        return for_trial(e, e.rounds, select)

    @staticmethod
    def with_last_rounds(trial: Experiment) -> Experiment:
        """The trial with an evaluation in each round that counts, unless only its final model matters."""
        is_final = trial.task.has_noisy_counts or any(part.post_processes for part in parts_in(trial))
        if is_final or trial.evaluate.every != trial.rounds or selects_model(trial.evaluate):
            return trial
        return trial.changed(**{"evaluate.every": 1, "evaluate.start": _first_scored_round(trial)})

    def trained(self, trials: Grid, train: Train) -> Rows:
        """The rows of the trials that the choice needs."""
        # Every shard needs all trials. After its own it takes those that no other has begun, or may ever begin.
        return train([*dict.fromkeys([*share_of(trials), *trials.runs])], None)

    def trials(self, grid: Grid) -> Grid:
        """The runs to train first, inside the folder of the sweep `grid`."""
        return replace(self.grid, path=grid.path / AVERAGING, trials_of=grid.path)

    def applied(self, grid: Grid, rows: list[dict[str, Any]]) -> Grid:
        """The sweep `grid` with the best candidates, given the rows of all runs of `trials`."""
        best, table = self.results(self.trials(grid), rows)
        chosen = {names: self.settings(trial) for names, trial in best.items()}
        values = {path: {names: each.get(path) for names, each in chosen.items()} for path in self.values}
        doubts = (*failure_warnings(rows, self.grid.axes), *self.doubts(best))
        cells = {names: cell.changed(**renamed(chosen.get(names, {}), grid.keys)) for names, cell in grid.cells.items()}
        return replace(grid, cells=cells, tuned=Choices(best, values, table, doubts),
                       notes=(*grid.notes, *self.notes(best, grid.cells, table))).refreshed()

    def settings(self, trial: Names) -> dict[str, Any]:
        return {path: self.values[path][name] for path, name in self.candidates[trial].items()}

    def at_edge(self, trial: Names) -> bool:
        return any(is_at_edge(value, self.values[path]) for path, value in self.settings(trial).items())

    def _score(self, trials: Grid, row: Mapping[str, Any]) -> float:
        """A run's mean validation metric over the clients that may take part."""
        trial = tuple(row[axis] for axis in trials.axes)
        if row["status"] != "finished":
            return row.get(PERSONAL, math.nan)
        cell, path = trials.cells[trial], trials.path / row["folder"]
        is_averaged = cell.evaluate.start > 1 and not selects_model(cell.evaluate)
        if trial not in self.partly_eligible:
            return run_scores(Run(path), [PERSONAL])[scored(PERSONAL)] if is_averaged else row.get(PERSONAL, math.nan)
        folder = RunFolder.open(path)
        plan, state, _ = reopened(folder, folder.events(), trials.executor, trials.device, here=True,
                                  experiment=cell.changed(seed=row["seed"]))
        by_round = [*client_history(folder.events(), honest_values).values()] if is_averaged else []
        if not by_round:   # only the final model counts
            with one_thread():
                tables = measure(plan, state)
            values = tables.by_client or accuracies(tables.counts.numpy())
            honest = [math.nan if left_out else value
                      for value, left_out in zip(values, plan.malicious_clients.tolist(), strict=True)]
            by_round = [dict(zip(plan.panel.tolist(), honest, strict=True))]
        return fmean(spread([value for client, value in values.items() if client in plan.world.eligible])[0]
                     for values in by_round)

    def results(self, trials: Grid, rows: list[dict[str, Any]]) -> tuple[dict[Names, Names], pd.DataFrame]:
        """The best trial of each combination that has one, and a table of all trials without their test metrics."""
        runs = trials.found(rows).data
        runs["score"] = [self._score(trials, row) for row in runs.to_dict("records")]
        by_trial = runs.score.astype(float).groupby(runs.index // len(trials.seeds))
        # A trial is described by its first failed run, else by its first.
        data = runs.loc[(runs.status != "finished").groupby(runs.index // len(trials.seeds)).idxmax()].reset_index()
        scores = by_trial.mean().where(data.status == "finished")   # one seed that fails rules a candidate out
        ranks = {trial: (self.grid.metric.sign * score, not self.at_edge(trial))   # ties go to the inside of the grid
                 for trial, score in zip(self.candidates, scores, strict=True) if math.isfinite(score)}
        best = {trial[:-1]: trial for trial in sorted(ranks, key=ranks.__getitem__)}
        tried = {path: [self.settings(trial).get(path) for trial in self.candidates] for path in self.values}
        return best, data[[*self.grid.axes][:-1]].assign(
            **tried, validation=scores, validation_std=by_trial.std().where(scores.notna()), n=by_trial.count(),
            chosen=[trial in best.values() for trial in self.candidates],
            status=data.status, reason=data.reason, folder=f"{AVERAGING}/" + data.folder)

    def doubts(self, best: Mapping[Names, Names]) -> Iterator[str]:
        """Warnings about combinations for which the search should be wider."""
        combinations = dict.fromkeys(trial[:-1] for trial in self.candidates)
        at_edge: dict[str, list[str]] = {}
        for names, trial in best.items():
            for path, value in self.settings(trial).items():
                if is_at_edge(value, self.values[path]):
                    at_edge.setdefault(f"{path} = {value:g}", []).append(" with ".join(names))
        for setting, rows in at_edge.items():
            yield f"the best value lies at the edge of the grid for {listed(rows)}; add values beyond {setting} to tune"
        if failed := [" with ".join(names) for names in combinations if names not in best]:
            yield f"every candidate failed for {listed(failed)}, so its settings are not tuned; see results.trials"

    def notes(self, best: Mapping[Names, Names], cells: Iterable[Names], table: pd.DataFrame) -> Iterator[str]:
        """Sentences for the caption, with each method's values in the order of the table's settings."""
        at, rows = [*self.grid.axes].index(METHOD) if METHOD in self.grid.axes else 0, dict[str, list[str]]()
        trials, counts = Counter(trial[:-1] for trial in self.candidates), dict[str, list[int]]()
        for names in cells:
            counts.setdefault(names[at], []).append(trials[names])
            text = "untuned"
            if trial := best.get(names):
                text = "/".join(map(_short, self.candidates[trial].values())) + (EDGE if self.at_edge(trial) else "")
            rows.setdefault(names[at], []).append(text)
        grids = [f"{path_label(self.grid.experiment, path)} in {{{', '.join(map(_short, each))}}}"
                 for path, each in self.values.items()]
        chosen = listed([f"{row} ({counts_text(texts)})" for row, texts in rows.items()])
        yield (f"{listed(grids)}, chosen per setting on validation samples with "
               f"{separate_seeds(len(self.grid.seeds))}: {chosen}.")
        distinct = {count for its in counts.values() for count in its}
        by_row = listed([f"{row} ({counts_text(its)})" for row, its in counts.items()])
        yield f"Tuning trials per setting: {by_row if len(distinct) > 1 else distinct.pop()}."
        for path in self.values:
            tried = {trial[at] for trial, candidate in self.candidates.items() if path in candidate}
            if without := [row for row in rows if row not in tried]:
                yield f"{path_label(self.grid.experiment, path)} does not apply to {listed(without)}."
        if math.isfinite(largest := table.validation_std[table.chosen].max()):
            yield (f"The validation {self.grid.metric.label} of the chosen candidates has a standard deviation of at "
                   f"most {self.grid.metric.format(largest)} over these seeds.")
        if any(map(self.at_edge, best.values())):
            yield f"{EDGE} marks the edge of the grid."
        if any(cell.privatise is not None or cell.local.protected_unit for cell in self.grid.cells.values()):
            yield NOT_COVERED


def is_at_edge(value: Any, candidates: Iterable[Any]) -> bool:
    """Whether a better value may lie outside the grid. Zero is the end of most ranges, so it does not count."""
    grid = [*(candidates.values() if isinstance(candidates, Mapping) else candidates)]
    is_range = len(grid) > 1 and all(isinstance(each, Real) for each in grid)
    return is_range and bool(value) and value in (min(grid), max(grid))


def _first_scored_round(trial: Experiment) -> int:
    return trial.rounds + 1 - min(SCORED_ROUNDS, math.ceil(SCORED_SHARE * trial.rounds))


def _short(name: str) -> str:
    """A candidate's name without the many digits of `np.logspace`."""
    return f"{float(name):.3g}" if re.fullmatch(r"\d+\.\d{8,}(e-\d+)?", name) else name
