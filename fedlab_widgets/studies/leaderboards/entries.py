"""A method as an entry of a leaderboard: the sweep that tunes and trains it, and the row that results."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import BaseModel

from ...core.errors import BadInput
from ...core.spec.part import Part
from ...core.text import listed
from ...experiments.experiment import Experiment
from ...experiments.fairness_conflicts import lacks_groups
from ...experiments.methods.algorithm import Algorithm
from ...experiments.methods.swap import METHOD
from ...experiments.paths import has_path
from ...runs.run import Run
from ..run_scores import CONSTANT, run_scores, scored
from ..sweep import run_sweep
from ..sweep_grid import Grid, slug
from ..sweep_methods import changed
from ..sweep_results import Sweep
from ..sweep_rows import up_to_date
from ..sweep_tuning import is_at_edge
from .departures import observed_departures, planned_departures
from .problems import Challenge, digest
from .tuning import WorstCaseSearch

ATTACK = "attack"


class Row(BaseModel):
    """The results of an entry.

    Attributes:
        values: Each metric, and the main one under each attack or setting, by seed. None where a run failed.
        tuned: The chosen values by path, for each of several settings or under "".
        at_edge: Whether a chosen value is the first or last of its candidates.
        trials: The number of candidates.
        marks: How the entry leaves the setting. Such a row is not ranked.
        final: The `values` of the final model alone.
        constant: The accuracy of always predicting the majority class, if one global model is scored.
        failure: Why the first failed run did.
        fingerprint: That of the entry, for a stored row.
    """

    values: dict[str, list[float | None]]
    tuned: dict[str, dict[str, Any]]
    at_edge: bool
    trials: int
    marks: str = ""
    final: dict[str, list[float | None]] = {}
    constant: float | None = None
    failure: str = ""
    fingerprint: str = ""

    @property
    def seeds(self) -> int:
        return len(next(iter(self.values.values())))


@dataclass(frozen=True)
class Entry:
    """A method with the candidates for its own hyperparameters, and any other privacy mechanism as `changes`."""

    method: Any = field(default_factory=Algorithm)
    tune: Mapping[str, Sequence[Any]] = field(default_factory=dict)
    changes: Mapping[str, Any] = field(default_factory=dict)

    def experiment(self, challenge: Challenge) -> Experiment:
        """Its experiment before tuning. Raises BadInput if it does not fit the problem."""
        setting = challenge.experiment.changed(**self.changes)
        try:
            e = setting.changed(method=self.method)
        except BadInput:   # as in a sweep, it may still run with a mark
            e = changed(setting, {METHOD: self.method})
        if e.own_models and not e.distribute.pools and not challenge.personalised:
            raise BadInput("it gives each client its own model, but this problem scores one global model; use the "
                           'problem "personalisation"')
        if lacks_groups(e):
            raise BadInput('it compares groups, but these data have none; use the problem "fairness"')
        return e

    def candidates(self, challenge: Challenge) -> dict[str, Sequence[Any]]:
        e = self.experiment(challenge)
        return {path: values for path, values in challenge.tune.items() if has_path(e, path)} | dict(self.tune)

    def fingerprint(self, challenge: Challenge) -> str:
        """A digest of all settings that decide its row."""
        return digest([(each.edition, self.experiment(each).model_dump(mode="json"), self.candidates(each))
                       for each in challenge.variants.values()])

    def trained(self, challenge: Challenge, name: str, out: Path, seeds: int, **how: Any) -> dict[str, Sweep]:
        """Tune and train it on each setting, below the folder `out`, which may hold some of its runs."""
        return {title: self._sweep(each, name, out / f"{each.name}-{each.edition}" / slug(name), seeds, **how)
                for title, each in challenge.variants.items()}

    def _sweep(self, challenge: Challenge, name: str, out: Path, seeds: int, progress: bool | None = None,
               workers: int | None = None, device: str | None = None) -> Sweep:
        axes: dict[str, Any] = {METHOD: {name: self.method}}
        if challenge.attacks:
            axes[ATTACK] = challenge.attacks
        candidates = self.candidates(challenge)
        setting = challenge.experiment.changed(**self.changes)
        grid = Grid.of(setting, axes, seeds, out, device=device, workers=workers, tune=candidates)
        read = partial(run_scores, metrics=[metric.name for metric in challenge.metrics])
        return run_sweep(grid, WorstCaseSearch.of(grid, candidates, seeds=1), progress, read)

    def row(self, challenge: Challenge, sweeps: Mapping[str, Sweep]) -> Row:
        """The row for the results of `trained`."""
        tuned, marks, at_edge = {}, dict[str, None](), False
        for title, variant in challenge.variants.items():
            first = sweeps[title].data.to_dict("records")[0]
            candidates = self.candidates(variant)
            chosen = {path: first[path] for path in candidates}
            at_edge |= any(is_at_edge(value, candidates[path]) for path, value in chosen.items())
            tuned[title] = {path: _plain(value) for path, value in chosen.items()}
            marks |= dict.fromkeys(self._departures(variant, chosen, sweeps[title]))
        constant = math.nan if challenge.personalised else _column(sweeps[""].data, CONSTANT).mean()
        reasons = (reason for each in sweeps.values() for reason in each.data.reason[each.data.status == "failed"])
        return Row(values=_by_seed(challenge, sweeps, scored), final=_by_seed(challenge, sweeps, str), tuned=tuned,
                   at_edge=at_edge, trials=math.prod(map(len, self.candidates(challenge).values())),
                   marks=listed(marks) if marks else "", constant=_rounded(constant),
                   failure=next(reasons, ""))

    def _departures(self, challenge: Challenge, chosen: Mapping[str, Any], results: Sweep) -> Iterator[str]:
        setting, e = challenge.experiment, self.experiment(challenge)
        if results.trials is not None and results.trials.chosen.any():
            e = e.changed(**chosen)
        yield from planned_departures(setting.changed(**self.changes), self.method, up_to_date(e))
        yield from observed_departures(setting, [Run(results.path / folder) for folder in results.data.folder])


def entry_of(value: Any) -> Entry:
    """The entry for a method, or for a privacy mechanism that replaces the setting's."""
    if isinstance(value, type) and issubclass(value, Part):
        value = value()
    if isinstance(value, Part) and value.slot == "privatise":
        return Entry(changes={"privatise": value})
    return Entry(value)


def _by_seed(challenge: Challenge, sweeps: Mapping[str, Sweep],
             column_of: Callable[[str], str]) -> dict[str, list[float | None]]:
    """What `Row.values` holds, from the sweeps' column for each metric."""
    cases = {title: each.data for title, each in sweeps.items()}
    if challenge.attacks:
        cases = dict(iter(cases[""].groupby(ATTACK, sort=False)))
    scores = {title: _column(runs, column_of(challenge.metric.name)) for title, runs in cases.items()}
    stacked = np.stack([*scores.values()])
    values = {challenge.metric.name: stacked.min(0) if challenge.attacks else stacked.mean(0)}
    if cost := challenge.cost:
        values[cost.name] = _column(cases[""], column_of(cost.name))
    if len(scores) > 1:
        values |= scores
    return {name: [*map(_rounded, own)] for name, own in values.items()}


def _column(runs: Any, name: str) -> np.ndarray:
    """A column of a sweep's data, which lacks it if all runs failed."""
    return runs.reindex(columns=[name])[name].to_numpy(float)


def _rounded(value: float) -> float | None:
    return float(f"{value:.5g}") if math.isfinite(value) else None


def _plain(value: Any) -> Any:
    """A tuned value as JSON stores it."""
    value = value.item() if hasattr(value, "item") else value
    if isinstance(value, float) and math.isnan(value):   # every candidate failed
        return None
    return value if isinstance(value, (int, float, str, type(None))) else str(value)
