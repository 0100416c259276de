"""Several runs in one chart, on any metric."""

from __future__ import annotations

import json
import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from statistics import fmean, stdev
from typing import TYPE_CHECKING, Any

from ..core.errors import BadInput
from ..drawing.chart import Axis, Band, Chart, Line, Mark, Segments, style
from ..runs.figures.over_rounds import AXES, positions
from ..runs.report.differences import settings
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.report.run_metrics import (
    TOTALS,
    Metric,
    column_of,
    curve,
    derived_gaps,
    describe,
    final_values,
    guarantee,
    headlines,
    in_order,
    reported_value,
)
from ..runs.report.run_names import short_names
from ..runs.report.selection import Selection
from ..runs.run import Run
from ..runs.store.lineage import with_branches
from ..runs.store.run_folder import SPEC
from ..runs.store.stored_run import StoredRun
from ..stored.migration import migrated

if TYPE_CHECKING:
    from .comparison_figure import ComparisonFigure

SELECTED_MODELS = "With early stopping, results are those of the model that was best on the validation samples."


def compare(runs: Mapping[str, Run] | Iterable[Run], metric: str | None = None, x: str = "rounds") -> ComparisonFigure:
    """Overlay the curves of several runs. A run with several seeds is drawn as mean ± standard deviation.

    Args:
        runs: Runs by name, or runs alone, which are then named by the settings in which they differ.
        metric: A metric of `Run.reported`, "megabytes", or the gap of any two groups, as in "parity_gap(men - women)".
            "upload_mb", "download_mb" and "seconds" are cumulative. By default the headline metric that the runs share.
        x: "rounds", "MB", "seconds" or "time".

    Returns:
        A figure. Its `data` has one row per run and evaluation, and `save` writes both. `save_page` saves the runs as
        an interactive page. With early stopping on validation samples, a line's value and the column `selected` are
        those of the selected model.

    Raises:
        BadInput: If there is no run, or none has the metric. The message lists the metrics that they have.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> quick, out = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=1), tempfile.mkdtemp()
        >>> runs = [fl.run(quick.changed(aggregate=rule), f"{out}/{rule}") for rule in ("mean", "median")]
        >>> compare(runs, "loss").data["run"].tolist()
        ['Mean', 'Median']
    """
    import pandas as pd

    from ..drawing.plotly_figure import plotly_figure
    from .comparison_figure import ComparisonFigure

    comparison = Comparison(_named(runs))
    name = metric or comparison.default
    chart, rows = comparison.overlay(name, x)
    return ComparisonFigure(f"{name}_by_{x}", plotly_figure(chart), pd.DataFrame(rows), [*comparison.runs.values()],
                            [*comparison.runs] if isinstance(runs, Mapping) else [])


def save_page(path: str | Path, runs: Sequence[StoredRun], titles: Sequence[str] = (), title: str = "",
              chips: Selection | None = None) -> Path:
    """Save runs as an interactive page; see `ComparisonFigure.save_page`."""
    from ..widgets.share.page import save_runs

    return save_runs(path, runs, titles, title, chips)


class Comparison:
    """Named runs, with the metrics that they have and their last values."""

    final_values: Any = staticmethod(final_values)   # a sweep reads these three from its records
    curve: Any = staticmethod(curve)
    guarantee: Any = staticmethod(guarantee)

    def __init__(self, runs: Mapping[str, Run], styles: Sequence[int] = ()):
        """`styles` are the runs' line styles; by default their positions."""
        self.runs, self.styles = runs, styles
        self.finals = {name: self.final_values(run) for name, run in runs.items()}
        self.headlines = [headline for run in runs.values() for headline in headlines(run)]

    @cached_property
    def metrics(self) -> dict[str, Metric]:
        found: dict[str, Metric] = {}
        for run, finals in zip(self.runs.values(), self.finals.values(), strict=True):
            found = {name: describe(name, PrimaryMetric.of(run.events), self.headlines) for name in finals} | found
        primary = next((run.metric for run in self.runs.values()), "")
        return {name: found[name] for name in in_order(found, primary)}

    @property
    def default(self) -> str:
        """A method's own headline if all runs have it, as FedAvg has Ditto's; otherwise the first metric."""
        primaries = {run.metric for run in self.runs.values()}
        return next((name for name in map(column_of, self.headlines) if name not in primaries
                     and all(name in finals for finals in self.finals.values())), next(iter(self.metrics), ""))

    def overlay(self, name: str, x: str = "rounds",
                lines: Mapping[str, str] | None = None) -> tuple[Chart, list[dict[str, Any]]]:
        """The chart of one metric, and its numbers. `lines` selects runs by label; absent ones keep their colour."""
        metric = self._metric(name)
        table, missing = [], []
        marks: list[Mark] = []
        selected: list[str] = []
        for i, (called, key) in enumerate((lines or {key: key for key in self.runs}).items()):
            if (run := self.runs.get(key)) is None or not (rows := _over_seeds(run, name, x, self.curve)):
                missing.append(called)
                continue
            look = style(self.styles[i] if self.styles else i)
            caveats = self._caveats(run) if name == "epsilon" else {}
            best = self._selected(run, name)
            table += [{"run": key, **row, **caveats, **best} for row in rows]
            if best:
                selected.append(f"{called} {metric.format(best['selected'])}")
            at, mean, std = ([row[key] for row in rows] for key in (AXES[x][0], "mean", "std"))
            if run.replicates:
                low, high = ([metric.factor * (m + sign * s) for m, s in zip(mean, std, strict=True)]
                             for sign in (-1, 1))
                marks.insert(0, Band(at, low, high, colour=look["colour"], opacity=0.15))
            marks.append(Line(at, [metric.factor * m for m in mean], name=called, rank=i, **look,
                              value=metric.format(best.get("selected", mean[-1]))))
        return _chart(metric, marks, table, x, " ".join(self._notes(metric, selected, missing))), table

    def _metric(self, name: str) -> Metric:
        if name in self.metrics:
            return self.metrics[name]
        if any(derived_gaps(run, name) for run in self.runs.values()):   # any two groups can be asked for
            return describe(name)
        raise BadInput(f"metric = {name!r} was not recorded by these runs; choose one of "
                       f"{', '.join(map(repr, self.metrics))}" if self.metrics else
                       "None of these runs has finished a round yet.")

    def _notes(self, metric: Metric, selected: list[str], missing: list[str]) -> Iterator[str]:
        seeds = sorted({1 + len(run.replicates) for run in self.runs.values()})
        if max(seeds, default=1) > 1:
            yield f"{metric.title}: mean ± standard deviation over {' or '.join(map(str, seeds))} seeds."
        if selected:
            yield f"The models that were selected on validation samples reach: {'; '.join(selected)}."
        if metric.about:
            yield metric.about
        if metric.name == "epsilon":   # values of ε compare only for the same mechanism, unit and δ
            terms = {called: f"per {spent.unit}, δ = {spent.delta:.2g} ({spent.mechanism}){spent.qualification}"
                     for called, run in self.runs.items() if called not in missing and (spent := self.guarantee(run))}
            yield from ([f"ε is {each}." for each in set(terms.values())] if len(set(terms.values())) == 1 else
                        [f"{called}: {each}." for called, each in terms.items()])
        if missing:
            yield f"{'No finite ε' if metric.name == 'epsilon' else 'Not recorded'}: {'; '.join(missing)}."

    def _caveats(self, run: Run) -> dict[str, str]:
        spent = self.guarantee(run)
        return {"caveats": ", ".join(spent.caveat_kinds)} if spent and spent.caveats else {}

    def _selected(self, run: Run, name: str) -> dict[str, float]:
        """The column "selected": the mean over the seeds' selected models, if early stopping has selected any."""
        values = [reported_value(seed, name, self.curve(seed, name)) for seed in (run, *run.replicates)
                  if name not in TOTALS and seed.selected_round]
        defined = [value for value in values if not math.isnan(value)]
        return {"selected": fmean(defined)} if defined else {}


def _chart(metric: Metric, marks: list[Mark], table: list[dict[str, Any]], x: str, note: str) -> Chart:
    at = [row[AXES[x][0]] for row in table] or [0]
    across = Axis.between(min(at) if x == "rounds" else 0, max(at), AXES[x][1], whole=x == "rounds")
    values = [v for mark in marks for side in ("y", "low", "high") for v in getattr(mark, side, ())]
    if metric.signed:
        marks = [Segments([((across.limits[0], 0), (across.limits[1], 0))], colour="soft"), *marks]
    return Chart(across, Axis.around(values, metric.title, zero=metric.signed), marks, note=note)


def _over_seeds(run: Run, name: str, x: str, curve: Callable[[Run, str], list[float]]) -> list[dict[str, Any]]:
    """For each evaluated round, the mean and sample standard deviation over the seeds that reached it."""
    by_round: dict[int, list[tuple[float, float]]] = {}
    longest = max(seed._automatic_interval for seed in (run, *run.replicates))   # their partitions may decide it
    for seed in (run, *run.replicates):
        has_more = seed._automatic_interval < longest and name not in TOTALS
        for row, at, value in zip(seed.rows, positions(seed, x), curve(seed, name), strict=False):
            is_shared = not has_more or row["round"] % longest == 0 or row["round"] in (1, len(seed.rows))
            if math.isfinite(value) and is_shared:
                by_round.setdefault(row["round"], []).append((at, value))
    return [{AXES[x][0]: fmean(at for at, _ in seeds), "round": round, "mean": fmean(v for _, v in seeds),
             "std": stdev(v for _, v in seeds) if len(seeds) > 1 else math.nan, "n": len(seeds)}
            for round, seeds in sorted(by_round.items())]


def _spec(run: Run) -> dict[str, Any]:
    try:
        return run.experiment.model_dump(mode="json")
    except BadInput:   # its class is not defined in this process
        return migrated(json.loads((run.path / SPEC).read_bytes()))


def _named(runs: Mapping[str, Run] | Iterable[Run]) -> dict[str, Run]:
    given = list(runs.values() if isinstance(runs, Mapping) else runs) if isinstance(runs, Iterable) else []
    if not given or not all(isinstance(run, Run) for run in given):
        raise BadInput(f"runs = {runs!r:.60} must be a list or dictionary of runs, as fl.run and fl.open_run return")
    if isinstance(runs, Mapping):
        return {str(name): run for name, run in runs.items()}
    by_settings = short_names([settings(_spec(run)) for run in given])
    called = [run.about.title or with_branches(name, run.events) for run, name in zip(given, by_settings, strict=True)]
    return {f"{name} ({i + 1})" if called.count(name) > 1 else name: run
            for i, (name, run) in enumerate(zip(called, given, strict=True))}
