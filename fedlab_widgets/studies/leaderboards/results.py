"""A leaderboard with its table, figure and LaTeX."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from ...core.text import ranges
from ...drawing.html_table import Html, html_table, tag
from ...drawing.latex import booktabs, latex
from ...experiments.experiment import Experiment
from ...experiments.standard_settings import SETTINGS
from ...runs.report.run_metrics import Metric
from ..sweep_results import Sweep, written
from ..sweep_table import MARK
from ..sweep_tuning import EDGE
from .charts import frontier_chart, ranking_chart
from .entries import Row
from .problems import STORED_SEEDS, Challenge
from .ranking import Standing, effect_of, has_failed, is_constant, standings, values_of

if TYPE_CHECKING:
    import pandas as pd

    from ...drawing.figure import Figure


@dataclass(frozen=True, eq=False)
class Leaderboard:
    """The tuned baselines of one problem, and any methods of your own among them. `fl.leaderboard` returns it.

    Attributes:
        challenge: The problem's rules.
        rows: The results by name.
        sweeps: The `Sweep` of each of your methods, with its runs and tuning trials. That of a second setting has
            a name such as "Ditto: Concept shift".
    """

    challenge: Challenge
    rows: Mapping[str, Row]
    sweeps: Mapping[str, Sweep] = field(default_factory=dict)

    @property
    def setting(self) -> Experiment:
        """The standard setting, on which you can try a method with `changed(method=...)`."""
        return SETTINGS[self.challenge.name]

    def table(self, formatted: bool = False) -> pd.DataFrame:
        """The rows from the best to the worst, or by falling cost in a trade-off.

        Args:
            formatted: Return the table as a paper prints it, with mean ± standard deviation as text.

        Returns:
            One row per `method`, with its `rank`, the mean and `_std` of each metric, the names that it is
            `tied_with`, the `tuned` values, the numbers of `trials` and `seeds`, and whether it is `yours` or no better
            than a `constant`. In a trade-off, rank 1 is the frontier, rank 2 that of the remaining rows, and so on;
            `frontier` is "yes", "undecided" or empty. The rank is NaN if the row leaves the setting, and
            `marks` says how. The metrics are NaN if a run failed. Example: `fl.leaderboard("skew").table()`.
        """
        import pandas as pd

        if formatted:
            return pd.DataFrame(self._texts())
        records = []
        for name, rank, tied, frontier in self._order:
            row = self.rows[name]
            records.append({"method": name, "rank": rank, **self._numbers(row), "tied_with": tied,
                            "tuned": row.tuned.get("", row.tuned), "trials": row.trials, "at_edge": row.at_edge,
                            "marks": row.marks, "yours": name in self.sweeps, "seeds": row.seeds,
                            "constant": is_constant(self.challenge, row), "frontier": frontier})
        table = pd.DataFrame(records)
        return table if self.challenge.cost else table.drop(columns="frontier")

    def figure(self) -> Figure:
        """The ranking, or the frontier of a trade-off. Your methods are orange diamonds.

        Returns:
            The figure. Example: `fl.leaderboard("bytes").figure().save("bytes.pdf", width="page")`.
        """
        from ...drawing.figure import Figure
        from ...drawing.plotly_figure import plotly_figure

        draw = frontier_chart if self.challenge.cost else ranking_chart
        return Figure(f"leaderboard_{self.challenge.name}",
                      plotly_figure(draw(self.challenge, self.rows, self._order, self.sweeps)),
                      self.table().drop(columns=["tied_with", "tuned"]))

    def to_latex(self, path: str | Path | None = None) -> str:
        """The formatted table for LaTeX's booktabs, with its caption, and your methods in bold.

        Args:
            path: A file to write it to.

        Returns:
            The text. Example: `print(fl.leaderboard("skew").to_latex())`.
        """
        texts = self._texts()
        body = [[rf"\textbf{{{latex(text)}}}" if name in self.sweeps else latex(text) for text in row.values()]
                for row, (name, *_) in zip(texts, self._order, strict=True)]
        columns = "rl" + "c" * (len(texts[0]) - 2)
        caption = f"{self.caption} The added methods are in bold." if self.sweeps else self.caption
        return written(path, booktabs(columns, [*map(latex, texts[0])], body, caption), "utf-8")

    @property
    def caption(self) -> str:
        """The setting, and how to read the table."""
        return " ".join([*self._rules(), *self._remarks()])

    def _rules(self) -> Iterator[str]:
        yield f"{self.challenge.description}."
        yield (f"A run's score is its mean over the last {self.challenge.evaluations} rounds, or that of its final "
               "model after post-processing.")
        yield (f"Mean ± standard deviation over {STORED_SEEDS} seeds, after tuning on validation samples with a "
               "separate seed.")
        yield "Two rows are tied unless one is clearly better, by the rule of fl.difference."
        if self.challenge.cost:
            yield ("The rows are numbered by falling cost, not by merit. A row is on the frontier unless another is "
                   "clearly better in one column and shown to be no worse in the other.")
        if self.challenge.attacks:
            yield "Each method is tuned once, for its worst attack."
        if self.challenge.settings:
            yield "Each method is tuned for each setting, and ranked by the mean of both."
            for metric in self._columns[1:]:
                yield f"Unbeaten under {metric.label.lower()}: {', '.join(self._unbeaten(metric))}."
        if any(row.at_edge for row in self.rows.values()):
            yield f"{EDGE} marks a method with a tuned value at the edge of its grid."

    def _remarks(self) -> Iterator[str]:
        for name, row in self.rows.items():
            if row.marks:
                yield f"{MARK} {name} is not ranked, because it {row.marks}."
            if is_constant(self.challenge, row):
                yield f"{name} is no better than a constant prediction ({row.constant:.1%})."
            if has_failed(row):
                yield f"{name} has no score, because a run failed{f' ({row.failure})' if row.failure else ''}."
            elif row.seeds < STORED_SEEDS:
                yield f"{name} has {row.seeds} seeds, and is compared with the others on these."
            if name in self.sweeps and (final := _final(row, self.challenge.metrics)):
                yield f"The final model of {name} alone has {final}."

    def _unbeaten(self, metric: Metric) -> Iterator[str]:
        """The ranked rows that no other beats in one column."""
        rows = {name: row for name, row in self.rows.items() if not row.marks and not has_failed(row)}
        for name, row in rows.items():
            if all(effect_of(metric, row, other).verdict != "worse" for other in rows.values()):
                yield name

    def __repr__(self) -> str:
        return f"{self.table(formatted=True).to_string(index=False)}\n{self.caption}"

    def _repr_html_(self) -> str:
        from ...drawing.svg import svg

        texts, draw = self._texts(), frontier_chart if self.challenge.cost else ranking_chart
        body = [[tag("b", text) if name in self.sweeps else text for text in row.values()]
                for row, (name, *_) in zip(texts, self._order, strict=True)]
        chart = svg(draw(self.challenge, self.rows, self._order, self.sweeps), f"Leaderboard: {self.challenge.name}")
        return tag("div", html_table(texts[0], body), tag("p", self.caption), Html(chart))

    @cached_property
    def _order(self) -> list[Standing]:
        return standings(self.challenge, self.rows)

    @property
    def _columns(self) -> list[Metric]:
        cases = [*self.challenge.attacks, *self.challenge.settings]
        return [*self.challenge.metrics, *(Metric(name, name, "%", True) for name in cases)]

    def _numbers(self, row: Row) -> dict[str, float]:
        found = {}
        for metric in self._columns:
            values = values_of(row, metric.name)
            found[metric.name] = float(values.mean())
            found[f"{metric.name}_std"] = float(values.std(ddof=1)) if np.isfinite(values).all() else math.nan
        return found

    def _texts(self) -> list[dict[str, str]]:
        numbers = {each.name: number for number, each in enumerate(self._order, 1)}
        texts = []
        for name, rank, tied, frontier in self._order:
            row = self.rows[name]
            text = {"#": str(numbers[name]) if rank else "–", "Method": name + MARK if row.marks else name}
            text |= {metric.title: _cell(row, metric) for metric in self._columns}
            if self.challenge.cost:
                text["Frontier"] = frontier
            text["Tied with"] = ranges([numbers[other] for other in tied])
            texts.append(text | {"Tuned": _tuned(row), "Trials": f"{row.trials}{EDGE * row.at_edge}"})
        return texts


def _cell(row: Row, metric: Metric) -> str:
    values = metric.factor * values_of(row, metric.name)
    if np.isnan(values).any():
        return "failed" if has_failed(row) else "–"
    if not metric.unit:   # a cost that hardly depends on the seed
        return np.format_float_positional(values.mean(), 3, fractional=False, trim="-").replace("inf", "∞")
    return f"{values.mean():.1f} ± {values.std(ddof=1):.1f}"


def _final(row: Row, metrics: Sequence[Metric]) -> str:
    """The final model's metrics where they differ from the scores, so that an effect of the last round shows."""
    said = []
    for metric in metrics:
        value = np.array(row.final[metric.name], dtype=float).mean()
        if math.isfinite(value) and metric.format(value) != metric.format(values_of(row, metric.name).mean()):
            said.append(f"a {metric.label.lower()} of {metric.format(value)} {metric.unit}".replace(" %", "%"))
    return " and ".join(said)


def _tuned(row: Row) -> str:
    """Such as "lr 0.1, server.lr 0.01". Values that differ between settings are divided by a slash."""
    chosen: dict[str, list[Any]] = {}
    for settings in row.tuned.values():
        for path, value in settings.items():
            chosen.setdefault(path, []).append(value)
    said = []
    for path, values in chosen.items():
        name = path.rpartition(".")[2]
        if name == "lr" and path != "local.lr":
            name = path
        shown = ["–" if value is None else f"{value:g}" if isinstance(value, float) else str(value) for value in values]
        said.append(f"{name} {' / '.join(dict.fromkeys(shown))}")
    return ", ".join(said)
