"""One metric of a sweep as a table of mean ± standard deviation over seeds, and such tables as text and LaTeX."""

from __future__ import annotations

import itertools
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from ..core.errors import BadInput
from ..drawing.latex import booktabs, latex
from ..drawing.spreadsheet import csv_text
from ..runs.report.run_metrics import Metric

if TYPE_CHECKING:
    import pandas as pd

Names = tuple[str, ...]   # one value of each axis
MARK = "*"                # after the name of a method that departs from the shared setting


class Cell(NamedTuple):
    """The runs of one combination: `n` have the metric, and `failed` did not finish."""

    mean: float = math.nan
    std: float = math.nan
    n: int = 0
    failed: int = 0


def cells(data: pd.DataFrame, axes: Names, value: str) -> pd.DataFrame:
    """One row per combination, in the order of `data`, with the fields of `Cell`. `std` divides by n - 1.

    Raises BadInput for a column that is missing or not numeric.
    """
    import pandas as pd

    for column in (*axes, value, "status"):
        if column not in data:
            raise BadInput(f"data has no column {column!r}; it has {', '.join(data)}")
    if not pd.api.types.is_numeric_dtype(data[value]):
        raise BadInput(f"data: {value} is not numeric; choose another metric")
    by = data.groupby(list(axes), sort=False)
    found = by[value].agg(["mean", "std", "count"]).rename(columns={"count": "n"})
    return found.assign(failed=by["status"].agg(lambda status: int((status == "failed").sum()))).reset_index()


@dataclass(frozen=True)
class SweepTable:
    """The last of two or more axes makes the columns, and the others the rows.

    Args:
        axes: The names of the values of each axis, by its title.
        results: The combinations that have a run so far.
        seeds: How many runs each combination will have.
        context: What follows the metric in the caption, such as " after 30 rounds".
        notes: Sentences that end the caption.
        methods: The position of the method axis, if there is one.
        marks: By name, how each marked method departs from the shared setting.
        sparse: Leave out the columns in which no run has the metric.
        trials: The number of candidates that tuning tried, by combination.
        selected: The mean round of the models that early stopping selected, by combination.
    """

    axes: Mapping[str, Names]
    results: Mapping[Names, Cell]
    metric: Metric
    seeds: int
    context: str = ""
    notes: Sequence[str] = ()
    methods: int | None = None
    marks: Mapping[str, str] = field(default_factory=dict)
    sparse: bool = False
    trials: Mapping[Names, int] = field(default_factory=dict)
    selected: Mapping[Names, int] = field(default_factory=dict)

    def labels(self, names: Names, first: int = 0) -> list[str]:
        """Names as they are shown, with the mark of a method. `first` is the position of the first one's axis."""
        return [name + MARK if at == self.methods and name in self.marks else name
                for at, name in enumerate(names, first)]

    @cached_property
    def row_titles(self) -> list[str]:
        return list(self.axes)[:max(len(self.axes) - 1, 1)]

    @property
    def column_title(self) -> str:
        return list(self.axes)[-1] if len(self.axes) > 1 else ""

    @cached_property
    def rows(self) -> list[Names]:
        return list(itertools.product(*(self.axes[title] for title in self.row_titles)))

    @cached_property
    def columns(self) -> list[Names]:
        """What completes a row's names to those of a combination."""
        if not self.column_title:
            return [()]
        measured = {names[-1] for names, cell in self.results.items() if cell.n}
        return [(name,) for name in self.axes[self.column_title] if name in measured or not self.sparse]

    @property
    def headers(self) -> list[str]:
        return [self.labels(column, len(self.row_titles))[0] if column else self.metric.title
                for column in self.columns]

    @property
    def caption(self) -> str:
        return caption([self])

    @cached_property
    def _decimals(self) -> int:
        """The same for all cells: one for percentages, else three significant digits of the smallest mean."""
        sizes = [abs(cell.mean) for cell in self.results.values() if 0 < abs(cell.mean) < math.inf]
        return 1 if self.metric.unit else min(max(2 - math.floor(math.log10(min(sizes, default=1))), 0), 5)

    def number(self, value: float, signed: bool = False) -> str:
        size = abs(value) * self.metric.factor
        text = "∞" if math.isinf(size) else f"{size:.2e}" if size >= 1e6 else f"{size:.{self._decimals}f}"
        return ("" if not text.strip("0.") else "−" if value < 0 else "+" * signed) + text

    def text(self, names: Names, plus: bool = True) -> str:
        """A cell such as "85.0 ± 7.1". It says so if it rests on fewer seeds than the caption states."""
        cell = self.results.get(names, Cell())
        failed = f"{cell.failed} failed" * bool(cell.failed)
        if not cell.n:
            return failed or "–"
        spread = f" ± {self.number(cell.std)}" if math.isfinite(cell.std) else ""
        fewer = f" (n = {cell.n}{f', {failed}' * bool(failed)})" * (cell.n < self.seeds)
        return self.number(cell.mean, plus and self.metric.signed) + spread + fewer

    @cached_property
    def winners(self) -> set[Names]:
        """The best method in each setting, or without a method axis the best row of each column, as printed.

        There is none where all are equal or no direction is better.
        """
        rivals: dict[Names, dict[Names, float]] = {}
        for names, cell in self.results.items():
            setting = names[len(self.row_titles):]
            if self.methods is not None:
                setting = names[:self.methods] + names[self.methods + 1:]
            if cell.n and self.metric.higher_is_better is not None:
                rivals.setdefault(setting, {})[names] = cell.mean
        found: set[Names] = set()
        for means in rivals.values():
            top = self.number((max if self.metric.higher_is_better else min)(means.values()))
            if len(best := {names for names, mean in means.items() if self.number(mean) == top}) < len(means):
                found |= best
        return found

    def best(self, column: Names) -> set[Names]:
        """The rows that are bold in a column."""
        return {row for row in self.rows if (*row, *column) in self.winners}

    def csv(self) -> str:
        return csv_text(as_frame([self]))

    def latex(self) -> str:
        return as_latex([self])


def caption(tables: Sequence[SweepTable]) -> str:
    """The caption of one sweep's tables, side by side."""
    first, several = tables[0], len(tables) > 1
    spread = f"mean ± standard deviation over {first.seeds} seeds" if first.seeds > 1 else "one seed"
    about = [f"{table.metric.label}: {table.metric.about}" if several else table.metric.about
             for table in tables if table.metric.about]
    return " ".join([f"{'Results' if several else first.metric.title}{first.context}: {spread}.", *about, *first.notes])


def counts_text(counts: Sequence[object]) -> str:
    """The counts of a row's cells: one number if they agree."""
    return ", ".join(map(str, counts if len({*counts}) > 1 else counts[:1]))


def as_frame(tables: Sequence[SweepTable]) -> pd.DataFrame:
    """The cells as text. Positive values have no plus sign and negative ones a true minus, so none is a formula."""
    import pandas as pd

    first, headers = tables[0], []
    for table, column in ((each, column) for each in tables for column in each.columns):
        metric = [table.metric.title] if len(tables) > 1 or not column else []
        names = table.labels(column, len(table.row_titles))
        headers.append(", ".join([*metric, *(f"{table.column_title} = {name}" for name in names)]))
    frame = pd.DataFrame([[*first.labels(row), *(table.text(row + column, plus=False) for table in tables
                                                  for column in table.columns)] for row in first.rows],
                         columns=[*first.row_titles, *headers])
    # A data frame has no caption to say these.
    for title, counts, absent in (("Trials", first.trials, 0), ("Mean selected round", first.selected, "–")):
        if counts:
            frame[title] = [counts_text([counts.get(row + column, absent) for column in first.columns])
                            for row in first.rows]
    if first.marks:
        frame["Marks"] = [" ".join(f"{name} {mark}." for name, mark in first.marks.items() if any(
            name in (*row, *column, " with ".join(row + column)) for column in first.columns)) for row in first.rows]
    return frame


def as_latex(tables: Sequence[SweepTable]) -> str:
    """A booktabs table with one group of columns per metric, and the best means in bold."""
    first = tables[0]
    left, widths = len(first.row_titles), [len(table.columns) for table in tables]

    def cell(table: SweepTable, names: Names) -> str:
        return rf"\textbf{{{latex(table.text(names))}}}" if names in table.winners else latex(table.text(names))

    def spanning(titles: list[str]) -> str:
        return "& " * left + " & ".join(rf"\multicolumn{{{wide}}}{{c}}{{{latex(title)}}}"
                                        for title, wide in zip(titles, widths, strict=True)) + r" \\"

    above = []
    if first.column_title:
        above += [spanning([table.metric.title for table in tables])] if len(tables) > 1 else []
        above += [spanning([first.column_title] * len(tables)),
                  " ".join(rf"\cmidrule(lr){{{left + sum(widths[:i]) + 1}-{left + sum(widths[:i + 1])}}}"
                           for i in range(len(tables)))]
    header = [*map(latex, [*first.row_titles, *(name for table in tables for name in table.headers)])]
    body = [[*map(latex, first.labels(row)),
             *(cell(table, row + column) for table in tables for column in table.columns)] for row in first.rows]
    text = caption(tables)
    if any(table.winners for table in tables):
        text += f" The best {'mean of each column' if first.methods is None else 'method in each setting'} is bold."
    return booktabs("l" * left + "c" * sum(widths), header, body, text, above)
