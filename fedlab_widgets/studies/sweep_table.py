"""One metric of a sweep as a table of mean ± standard deviation over seeds, and such tables as text and LaTeX."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from ..core.errors import BadInput
from ..core.text import listed
from ..drawing.latex import booktabs, latex, stacked
from ..runs.report.run_metrics import DISPARITIES, Metric
from .sweep_automatic import Values, setting_label

if TYPE_CHECKING:
    import pandas as pd

    from .sweep_verdicts import Verdicts

Names = tuple[str, ...]   # one value of each axis
MARK = "*"                # after the name of a method that departs from the shared setting
CONSTANT = "‡"            # after the gap of a model that is not clearly better than a constant
CONSTANT_NOTE = f"{CONSTANT} The model is not clearly better than a constant prediction, so its gap means little."


class Ranking(NamedTuple):
    """The bold cells among some rivals, or why they cannot be compared."""

    winners: set[Names]
    obstacle: str = ""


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
        marks: By the name of a method or of a combination, how it departs from the shared setting.
        one_column: Give each combination a row instead, so that other metrics fit beside this one.
        trials: The number of candidates that tuning tried, by combination.
        selected: The mean round of the models that early stopping selected, by combination.
        verdicts: Compares the combinations. Without it, nothing is bold.
        automatic: By path, the automatic values that differ between combinations.
        rivals: The position of the axis whose values compete. Without one, nothing is bold.
    """

    axes: Mapping[str, Names]
    results: Mapping[Names, Cell]
    metric: Metric
    seeds: int
    context: str = ""
    notes: Sequence[str] = ()
    methods: int | None = None
    marks: Mapping[str, str] = field(default_factory=dict)
    one_column: bool = False
    trials: Mapping[Names, int] = field(default_factory=dict)
    selected: Mapping[Names, int] = field(default_factory=dict)
    verdicts: Verdicts | None = field(default=None, compare=False, repr=False)
    automatic: Mapping[str, Values] = field(default_factory=dict)
    rivals: int | None = None

    def labels(self, names: Names, first: int = 0) -> list[str]:
        """Names as they are shown, with the mark of a method. `first` is the position of the first one's axis."""
        return [name + MARK if at == self.methods and name in self.marks else name
                for at, name in enumerate(names, first)]

    @cached_property
    def row_titles(self) -> list[str]:
        return list(self.axes)[:-1] if self.column_title else list(self.axes)

    @property
    def column_title(self) -> str:
        return list(self.axes)[-1] if len(self.axes) > 1 and not self.one_column else ""

    @cached_property
    def rows(self) -> list[Names]:
        return list(itertools.product(*(self.axes[title] for title in self.row_titles)))

    @cached_property
    def columns(self) -> list[Names]:
        """What completes a row's names to those of a combination."""
        return [(name,) for name in self.axes[self.column_title]] if self.column_title else [()]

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
        return self.number(cell.mean, plus and self.metric.signed) + spread + self.flags(names) + fewer

    def flags(self, names: Names) -> str:
        """The signs that refer from a result to the caption."""
        is_marked = " with ".join(names) in self.marks and self.labels(names) == [*names]   # no name carries it
        return CONSTANT * (names in self.constant_gaps) + MARK * is_marked

    @cached_property
    def constant_gaps(self) -> set[Names]:
        """If the metric is a gap, the combinations that may have closed it by learning nothing."""
        unsigned = self.metric.name.partition("(")[0]
        if self.verdicts is None or unsigned not in DISPARITIES:
            return set()
        return {names for names, cell in self.results.items() if cell.n and self.verdicts.is_constant(names)}

    @cached_property
    def rankings(self) -> list[Ranking]:
        """One for the rivals in each setting."""
        has_direction = self.metric.higher_is_better is not None or self.metric.signed
        if self.verdicts is None or self.rivals is None or not has_direction:
            return []
        rivals: dict[Names, list[Names]] = {}
        for names, cell in self.results.items():
            setting = names[:self.rivals] + names[self.rivals + 1:]
            # The mean of the seeds that did not fail would flatter a combination.
            if cell.n and not cell.failed and names not in self.constant_gaps:
                rivals.setdefault(setting, []).append(names)
        ordered = [sorted(group, key=self._merit, reverse=True) for group in rivals.values()]
        return [self.verdicts.ranking(self.metric, leader, others) for leader, *others in ordered if others]

    def _merit(self, names: Names) -> float:
        """A gap with a sign is better if it is closer to zero."""
        mean = self.results[names].mean
        if self.metric.signed:
            return -abs(mean)
        return mean if self.metric.higher_is_better else -mean

    @cached_property
    def winners(self) -> set[Names]:
        """The bold cells: each best mean and the next ones, up to the first that is clearly worse."""
        return {names for ranking in self.rankings for names in ranking.winners}

    def ranking_notes(self) -> Iterator[str]:
        """What a reader needs to know about cells that are bold, or are not."""
        if self.verdicts is None or not self.rankings:
            return
        if obstacles := [ranking.obstacle for ranking in self.rankings if ranking.obstacle]:
            extent = "not" if len(obstacles) == len(self.rankings) else "only partly"
            yield f"{self.metric.label} is {extent} ranked. {obstacles[0]}"
        if self.constant_gaps:
            yield f"Cells with {CONSTANT} are not ranked."
        if any(cell.n and cell.failed for cell in self.results.values()):
            yield "Cells with a failed run are not ranked."
        if constant := [" with ".join(names) for names in sorted(self.winners) if self.verdicts.is_constant(names)]:
            yield f"Bold, but not clearly better than a constant prediction: {listed(constant)}."


def caption(tables: Sequence[SweepTable], subject: str = "Results") -> str:
    """The caption of one sweep's tables, side by side. It begins with the only metric, or else with `subject`."""
    first, several = tables[0], len(tables) > 1
    spread = f"mean ± standard deviation over {first.seeds} seeds" if first.seeds > 1 else "one seed"
    about = [f"{table.metric.label}: {table.metric.about}" if several else table.metric.about
             for table in tables if table.metric.about]
    if any(table.constant_gaps for table in tables):
        about.append(CONSTANT_NOTE)
    return " ".join([f"{subject if several else first.metric.title}{first.context}: {spread}.", *about, *first.notes])


def caption_with_bold(tables: Sequence[SweepTable]) -> str:
    """`caption`, followed by what any bold type means."""
    first, sentences = tables[0], [caption(tables)]
    if any(table.winners for table in tables):
        scope = " in each setting" * any(len(table.rankings) > 1 for table in tables)
        basis = "the held-out samples of one seed" if first.seeds == 1 else "paired seeds"
        sentences.append(f"Bold marks the best results{scope}, where {basis} show that the others are worse.")
    sentences += [note for table in tables for note in table.ranking_notes()]
    return " ".join(dict.fromkeys(sentences))


def counts_text(counts: Sequence[object]) -> str:
    """The counts of a row's cells: one number if they agree."""
    return ", ".join(map(str, counts if len({*counts}) > 1 else counts[:1]))


def as_frame(tables: Sequence[SweepTable]) -> pd.DataFrame:
    """The cells as text. Positive values have no plus sign and negative ones a true minus, so none is a formula."""
    import pandas as pd

    first = tables[0]
    headers = [f"{first.column_title} = {name}" if first.column_title else name
               for table in tables for name in table.headers]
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
    if any(table.constant_gaps for table in tables):
        marked = {names[:len(first.row_titles)] for table in tables for names in table.constant_gaps}
        frame["Note"] = [f"{CONSTANT} not clearly better than a constant" if row in marked else ""
                         for row in first.rows]
    for path, values in first.automatic.items():
        by_row = [[values.get(row + column, "–") for column in first.columns] for row in first.rows]
        frame[f"{setting_label(path)} (auto)"] = [*map(counts_text, by_row)]
    return frame


def as_latex(tables: Sequence[SweepTable]) -> str:
    """A booktabs table with the `winners` in bold."""
    first = tables[0]
    left, wide = len(first.row_titles), len(tables) * len(first.columns)

    def cell(table: SweepTable, names: Names) -> str:
        return rf"\textbf{{{latex(table.text(names))}}}" if names in table.winners else latex(table.text(names))

    above = ["& " * left + rf"\multicolumn{{{wide}}}{{c}}{{{latex(first.column_title)}}} \\",
             rf"\cmidrule(lr){{{left + 1}-{left + wide}}}"] if first.column_title else []
    titles = [*first.row_titles, *(name for table in tables for name in table.headers)]
    header = [*map(stacked if first.one_column else latex, titles)]
    body = [[*map(latex, first.labels(row)),
             *(cell(table, row + column) for table in tables for column in table.columns)] for row in first.rows]
    return booktabs("l" * left + "c" * wide, header, body, caption_with_bold(tables), above)
