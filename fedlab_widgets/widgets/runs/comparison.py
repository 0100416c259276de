"""Ticked runs side by side as HTML: one metric over the rounds, the settings that differ, and the final results."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from html import escape

from ...core.errors import BadInput
from ...core.language import translate, translate_label
from ...drawing.html_table import Cell, Row, html_table
from ...drawing.svg import svg
from ...experiments.experiment import Experiment
from ...experiments.labels import path_label
from ...runs.report.differences import differing, plain
from ...runs.report.gap_curves import parity_gaps
from ...runs.report.run_metrics import column_of, curve, guarantee
from ...runs.report.run_names import line_styles
from ...runs.run import Run
from ...runs.store.run_list import Listed, titles
from ...studies.compare import Comparison

MOST = 8   # runs: as many as there are colours with a dash of their own
ALWAYS = ("worst_client", "worst_group", "megabytes")   # in the table, beside the headlines and the gaps
STATUS = {"going on": "running", "cut off": "interrupted"}   # the states of `fl.list_runs` that are shown differently


class Ticked:
    """Runs to compare, given newest first. The oldest is the reference for the others."""

    def __init__(self, runs: Sequence[Listed], names: Sequence[str] = ()):
        self.listed: dict[str, Listed] = {}
        for name, run in zip(reversed(names or titles(runs)), reversed(runs), strict=True):
            while name in self.listed:   # labs have named both alike
                name = f"{name}, {run.path.name}"
            self.listed[name] = run
        readable = {}
        for name, listed in self.listed.items():
            with suppress(BadInput):   # a damaged record: its row in the table of runs says so
                if (stored := Run(listed.path)).rows:
                    readable[name] = stored
        self.results = Comparison(readable, line_styles([self.listed[name].about.colour for name in readable], MOST))

    def html(self, metric: str = "", x: str = "rounds") -> str:
        """The plot of a metric, by default the runs' headline, and the table."""
        metric = metric if metric in self.results.metrics else self.results.default
        plot = code = ""
        if metric:
            plot = svg(self.results.overlay(metric, x)[0], f"{self.results.metrics[metric].title}; the table has the "
                       "last values")
            runs = "".join(f"    {name!r}: fl.open_run({str(run.path)!r}),\n"
                           for name, run in self.results.runs.items())
            call = f'fl.compare({{\n{runs}}}, {metric!r}, x={x!r}).save("comparison.pdf")'
            code = (f"<details><summary>{translate('Save this plot')}</summary><pre tabindex=0>{escape(call)}</pre>"
                    "</details>")
        table = html_table([Cell(scope=""), *self.listed], [
            _part(translate("Results"), len(self.listed)), *self._results(metric),
            _part(translate("Settings that differ"), len(self.listed)), *self._settings()])
        label = translate("Results and settings that differ")
        return f'{plot}<div class=flr-wide tabindex=0 role=region aria-label="{label}">{table}</div>{code}'

    def _settings(self) -> Iterator[Row]:
        runs = list(self.listed.values())
        paths = differing([run.settings for run in runs])
        labels = {path: path_label(self._holder(path), path) for path in paths}
        twice = Counter(labels.values())
        for path, label in labels.items():
            yield _line(translate_label(label) if twice[label] == 1 else path,
                        [plain(run.settings[path]) if path in run.settings else "–" for run in runs], path)
        arguments = [self._reader_arguments(name) for name in self.listed]
        for name in dict.fromkeys(name for each in arguments for name in each if name != "name"):
            if len({each.get(name) for each in arguments}) > 1:
                label = translate("Excluded columns") if name == "exclude" else name
                yield _line(label, [each.get(name, "–") for each in arguments], f"task.{name}")

    def _reader_arguments(self, name: str) -> dict[str, str]:
        """How a run's own data were read."""
        with suppress(BadInput, KeyError):   # a part that is not defined in this process, or a run without results
            task = self.results.runs[name].experiment.task
            return task.reader_arguments | {"exclude": ", ".join(task.excluded_columns) or "–"}
        return {}

    def _holder(self, path: str) -> Experiment:
        """An experiment that has this setting, for its label."""
        for name, run in self.results.runs.items():
            with suppress(BadInput):   # a part that is not defined in this process
                if path in self.listed[name].settings:
                    return run.experiment
        return Experiment()

    def _results(self, plotted: str) -> Iterator[Row]:
        """Each run's last values, and in brackets the change from the reference."""
        yield _line(translate("Rounds"), [f"{run.end.rounds:,}" + ("" if run.state == "done" else f", {status(run)}")
                                          for run in self.listed.values()])
        found = self.results
        wanted = {plotted, *ALWAYS, *map(column_of, found.headlines), *(run.metric for run in found.runs.values())}
        signed = {gap.name for run in found.runs.values() for gap in parity_gaps(run.events)} & found.metrics.keys()
        wanted |= {*signed, *["parity_gap"] * (len(signed) != 1)}
        for name, metric in found.metrics.items():
            if name in wanted - {"epsilon"}:
                values = [found.finals.get(run, {}).get(name, math.nan) for run in self.listed]
                changes = [self._change(run, name) if i and math.isfinite(values[i] - values[0]) else ""
                           for i, run in enumerate(self.listed)]
                yield _line(metric.title, [metric.format(v) + c for v, c in zip(values, changes, strict=True)])
        spent = [guarantee(found.runs[name]) if name in found.runs else None for name in self.listed]
        if any(spent):
            yield _line(translate("Privacy spent"), [str(each or translate("no DP")) for each in spent])

    def _change(self, name: str, metric: str) -> str:
        """The change in the last round that both runs have, which is named unless both end there."""
        before, now = ({row["round"]: value for row, value in zip(run.rows, curve(run, metric), strict=False)
                        if math.isfinite(value)}
                       for run in (self.results.runs[next(iter(self.listed))], self.results.runs[name]))
        if (last := max(before.keys() & now.keys(), default=None)) is None:
            return ""
        change = self.results.metrics[metric].format(now[last] - before[last], change=True)
        return f" ({change})" if max(before) == max(now) else f" ({change}, {translate('round')} {last})"


def status(run: Listed) -> str:
    """A run's state as tables show it."""
    return translate(STATUS.get(run.state, run.state))


def _part(title: str, columns: int) -> Row:
    return Row([Cell(title, scope="colgroup", colspan=columns + 1)], class_="flr-part")


def _line(label: str, cells: Sequence[str], path: str = "") -> Row:
    return Row([Cell(label, title=path), *cells])
