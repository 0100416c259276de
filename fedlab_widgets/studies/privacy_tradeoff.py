"""Accuracy against the fairness gap at several privacy budgets, and which group pays for privacy."""

from __future__ import annotations

import itertools
import math
import warnings
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Never

import numpy as np
import pandas as pd

from ..core.errors import BadInput
from ..core.spec.keywords import refuse_unknown
from ..engine.execution.executors import Executor
from ..experiments.experiment import Experiment
from ..parts.privatise.clipping import NO_NOISE
from ..runs.report.predictions import group_counts, last_of_groups, reported_honest_counts
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.run import Run
from . import tradeoff_report
from .group_costs import MEAN, WORST, Change, Key, Score, client_scores, group_scores, paired_changes
from .sweep import sweep
from .sweep_results import Sweep
from .tradeoff_design import CLIENTS, NO_PRIVACY, WITH, WITHOUT, Design

if TYPE_CHECKING:
    from ..drawing.figure import Figure

AXES = ["mitigation", "privacy"]


def privacy_tradeoff(experiment: Experiment, epsilons: Iterable[float] | None = None, *, seeds: int = 3,
                     gap: str | None = None, out: str | Path | None = None, executor: Executor | None = None,
                     device: str | None = None, workers: int | None = None, progress: bool | None = None,
                     **unknown: Never) -> PrivacyTradeoff:
    """Train without privacy and at several epsilons, each with and without the fairness mitigation.

    Runs without privacy lose only the mechanism: the optimiser keeps its chosen settings, while automatic ones follow
    the noise. Nothing is tuned. Each epsilon holds for one run, and none covers the comparison.

    Args:
        experiment: A classification experiment. Without a privacy mechanism it gets DP-SGD. Without a mitigation it
            gets group thresholds, or where they cannot run, reweighing or else a penalty.
        epsilons: The target epsilons; `math.inf` clips without noise. By default that, the experiment's own epsilon
            (or 3), and about a third and a tenth of it.
        seeds: The number of runs of each combination. Confidence intervals need at least two.
        gap: "parity", "opportunity" or "odds"; by default the mitigation's `gap`, or parity. With a mitigation between
            clients, the default is the mean minus the worst client's accuracy, and these two stand for the groups.
        out: The folder of the runs. The same call resumes, and one with more epsilons or seeds reuses the runs.
        executor: As in `fl.sweep`.
        device: As in `fl.sweep`.
        workers: As in `fl.sweep`.
        progress: As in `fl.sweep`.

    Returns:
        A `PrivacyTradeoff` with `table()`, `groups()`, `summary()` and `figure()`. A notebook displays it.

    Raises:
        BadInput: Before any training, for a task without groups, an invalid epsilon, two privacy mechanisms, or a
            mitigation that the mechanism refuses.

    Example:
        >>> import fedlab_widgets as fl
        >>> print(fl.privacy_tradeoff(fl.Experiment(rounds=5), epsilons=[1, 3]).summary())  # doctest: +SKIP
    """
    refuse_unknown(privacy_tradeoff, unknown)
    design = Design.of(experiment, epsilons, gap, device)
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", f".*{NO_NOISE}")   # the runs that only clip are meant to have none
        results = sweep(design.experiment, design.axes, seeds, out, executor, device, progress=progress,
                        workers=workers)
    return PrivacyTradeoff(design, results)


def _counts(run: Run, of_clients: bool) -> np.ndarray | None:
    """The reported model's counts by client, or else those behind its gaps, as if of one client."""
    if of_clients:
        return reported_honest_counts(run._as_reported())
    event = last_of_groups(run._as_reported().events)
    counts = group_counts(event) if event else None
    return None if counts is None else counts[None]


class PrivacyTradeoff:
    """The results of `fl.privacy_tradeoff`. All rates are fractions.

    Attributes:
        sweep: The underlying `Sweep`, with every metric and each run's folder.
        metric: The measure of quality: the task's primary metric, usually test accuracy.
        data: One row per finished run, with `mitigation`, `privacy`, `seed`, that metric and the `gap`.
        baseline: That metric for a constant prediction.
    """

    def __init__(self, design: Design, results: Sweep):
        self.design, self.sweep, self.metric = design, results, results.describe(results.default_metric)
        self.baseline = math.nan
        self._scores: dict[tuple[str, str], dict[int, dict[Key, Score]]] = {
            names: {} for names in itertools.product((WITHOUT, WITH), (NO_PRIVACY, *design.epsilons))}
        rows = []
        for row in results.data[results.data.status == "finished"].to_dict("records"):
            run, (mitigation, privacy) = Run(results.path / row["folder"]), (row[axis] for axis in design.axes)
            of_clients = design.criterion == CLIENTS or design.favourable is None
            if (counts := _counts(run, of_clients)) is None:
                raise BadInput(f"{run.path} has no prediction counts by group; see its metrics with fl.open_sweep")
            if design.criterion == CLIENTS or design.favourable is None:
                scores = client_scores(counts)
                gap = scores["accuracy", MEAN].value - scores["accuracy", WORST].value
            else:
                scores = group_scores(counts, design.groups, design.favourable)
                gap = row.get(f"{design.criterion}_gap")
            self._scores[mitigation, privacy][row["seed"]] = scores
            rows.append((mitigation, privacy, row["seed"], row[self.metric.name], math.nan if gap is None else gap))
            if self.metric.name == results.metric.name:
                self.baseline = PrimaryMetric.of(run.events).baseline
        if not rows:
            raise BadInput(f"every run failed: {results.data.reason.iloc[0]}")
        self.data = pd.DataFrame(rows, columns=[*AXES, "seed", self.metric.name, "gap"])

    def __repr__(self) -> str:
        parts = " and ".join(part._title for part in (self.design.mechanism, *self.design.mitigations))
        return f"<PrivacyTradeoff of {parts}: {len(self.sweep.data)} runs in {self.sweep.path}>"

    def _repr_html_(self) -> str:
        return tradeoff_report.html(self)

    def table(self) -> pd.DataFrame:
        """Accuracy and the gap at each level of privacy, without and with the mitigation.

        Returns:
            Their means and standard deviations over the `n` finished seeds. Example: `tradeoff.table().round(3)`.
        """
        name = self.metric.name
        columns: dict[str, Any] = {name: (name, "mean"), f"{name}_std": (name, "std"), "gap": ("gap", "mean"),
                                   "gap_std": ("gap", "std"), "n": ("seed", "count")}
        table = self.data.groupby(AXES).agg(**columns).reindex([*self._scores])
        return table.fillna({"n": 0}).astype({"n": int}).reset_index()

    def groups(self) -> pd.DataFrame:
        """Each group's change in held-out recall and accuracy, from the run without privacy of the same seed.

        Runs with the mitigation are compared with runs that have it too.

        Returns:
            One row per mitigation, privacy, `metric` and `group`, with the mean `change` and its 95% interval from
            `low` to `high`. There is no interval with one seed, or fewer than 20 `samples`.
            Example: `tradeoff.groups().query("metric == 'recall'")`.
        """
        rows = [(*names, *key, change.mean, change.mean - change.margin, change.mean + change.margin,
                 int(change.samples))
                for names in self._scores if names[1] != NO_PRIVACY for key, change in self._changes(*names).items()]
        return pd.DataFrame(rows, columns=[*AXES, "metric", "group", "change", "low", "high", "samples"])

    def summary(self, epsilon: float | None = None) -> str:
        """Say who pays for privacy. A group is named only if it loses significantly more than another.

        Args:
            epsilon: One of the epsilons; by default the mechanism's own if it is among them, or the smallest.

        Returns:
            One paragraph per line. Example: `print(tradeoff.summary(epsilon=3))`.
        """
        levels = {value: name for name, value in self.design.epsilons.items()}
        if epsilon is None:
            own = dict(self.design.mechanism)["epsilon"]
            epsilon = own if own in levels else min(levels)
        if epsilon not in [*levels]:
            raise BadInput(f"epsilon = {epsilon!r:.60} must be one of {[*levels]}")
        return "\n".join(tradeoff_report.paragraphs(self, levels[epsilon]))

    def figure(self, metric: str | None = None) -> Figure:
        """Plot accuracy against the gap, and beneath it what privacy changes for each group.

        Args:
            metric: The groups' "recall" or "accuracy". By default recall, whose loss accuracy can hide.

        Returns:
            The figure. Example: `tradeoff.figure().save("tradeoff.pdf", width="page")`.
        """
        from ..drawing.figure import Figure
        from ..drawing.panels import plotly_above_panels

        if metric not in (None, *self.group_metrics):
            raise BadInput(f"metric = {metric!r:.60} must be one of {', '.join(self.group_metrics)}")
        metric, groups = metric or self.group_metrics[0], self.groups()
        drawn = plotly_above_panels(tradeoff_report.gap_chart(self), tradeoff_report.group_charts(self, metric))
        return Figure("privacy_tradeoff", drawn, self.table().merge(groups[groups.metric == metric], how="left"))

    @property
    def group_metrics(self) -> tuple[str, ...]:
        """The metrics in `groups`."""
        return ("accuracy",) if self.design.criterion == CLIENTS else ("recall", "accuracy")

    def _changes(self, mitigation: str, privacy: str) -> dict[Key, Change]:
        return paired_changes(self._scores[mitigation, NO_PRIVACY], self._scores[mitigation, privacy])
