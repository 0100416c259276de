"""The results of a sweep, with their tables, figures and exports."""

from __future__ import annotations

import itertools
import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..core.data.headline import Headline
from ..core.errors import BadInput
from ..core.spec.synonyms import MemberHints
from ..core.user_files import write_files
from ..disparity.gap_metrics import OVERALL, stem
from ..drawing.chart import Axis, Chart, titled
from ..drawing.latex import paragraphs
from ..drawing.spreadsheet import ENCODING, csv_text
from ..experiments.editing import METHOD_SLOTS
from ..experiments.experiment import Experiment
from ..experiments.labels import path_label
from ..runs.report.headline_metric import PERSONAL, personalises
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.report.run_metrics import BYTE_COLUMNS, Metric, derived_gaps, describe, reported_value
from ..runs.run import Run
from .sweep_automatic import Values
from .sweep_methods import METHOD, row_name
from .sweep_record import APART, SELECTED, RecordedComparison
from .sweep_table import MARK, Cell, Names, SweepTable, as_frame, as_latex, cells

if TYPE_CHECKING:
    import pandas as pd

    from ..drawing.figure import Figure
    from .sweep_verdicts import Verdicts

KINDS = ("heatmap", "lines", "curves")
OF_SETTING = ("forgetting", "unseen_zero_shot", "unseen_client")   # join the default table if runs record them


@dataclass(frozen=True, eq=False)
class Sweep(MemberHints):
    """The results of a sweep.

    Attributes:
        experiment: The shared settings; None after `fl.open_sweep` if they need a class that is not defined.
        data: One row per run: a column for each axis, `seed`, `status`, and the metrics of `Run.reported` (NaN for a
            failed run). With early stopping on validation samples, these are of the model of `selected_round`.
        path: The folder of the runs.
        metric: The task's primary metric, which tables and figures show by default unless a method personalises.
        notes: Sentences that end the captions: tuned values, automatic values that differ, and how marked rows do.
        marks: By the name of each row that departs from the shared setting, how it does. Tables and figures add a * to
            these names, and `data` has a column `marks`.
        shared: With a method axis, a sentence on the setting that its rows share.
        trials: With `tune`, one row per candidate, with its `validation` metric and whether it was `chosen`.
        missing: The state of each run that has not ended, by its axes' values and seed. `data` leaves these out.
        warnings: Each distinct warning of the runs, with the combinations that gave it.
    """

    _hints = "sweep"

    experiment: Experiment | None
    axes: dict[str, tuple[str, ...]]
    seeds: tuple[int, ...]
    data: pd.DataFrame
    path: Path
    metric: PrimaryMetric = PrimaryMetric()
    headlines: tuple[Headline, ...] = ()
    private: bool = False   # whether all runs have differential privacy
    notes: tuple[str, ...] = ()
    trials: pd.DataFrame | None = None
    marks: Mapping[str, str] = field(default_factory=dict)
    shared: str = ""
    missing: Mapping[tuple[Names, int], str] = field(default_factory=dict)
    titles: Mapping[str, str] = field(default_factory=dict)   # of the axes
    text: str = ""   # the methods text, stored if writing it needs the user's classes
    warnings: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    _automatic: Mapping[str, Values] = field(default_factory=dict)   # those that differ, by path
    _curve_notes: tuple[str, ...] = ()   # the notes that learning curves need too

    def __repr__(self) -> str:
        shape = " x ".join(f"{len(names)} {axis}" for axis, names in self.axes.items())
        missing = f", {len(self.missing):,} runs missing" if self.missing else ""
        return f"<Sweep of {shape} x {len(self.seeds)} seeds in {self.path}{missing}>"

    def _repr_mimebundle_(self, include: Any = None, exclude: Any = None) -> dict:
        """What a cell shows that ends with a sweep: its figure, or its table where there are not two axes."""
        try:
            shown = (self.figure()._repr_mimebundle_() if len(self.axes) == 2 else
                     {"text/html": self.table().to_html(max_rows=60, index=False)})
        except BadInput:   # no run has the metric: what there is
            shown = {"text/html": self.data.to_html(max_rows=60, index=False)}
        return shown | {"text/plain": repr(self)}

    def table(self, read: str | Sequence[str] | None = None, formatted: bool = False) -> pd.DataFrame:
        """One or several metrics over the seeds.

        Args:
            read: A column of `data` or of the runs' history, or a list of them. By default `default_metric`, with
                further columns for forgetting and unseen clients if the runs record them. Bytes are summed over rounds.
            formatted: Return the table as a paper prints it: mean ± standard deviation, with the last axis across,
                or else a column for each of several metrics.

        Returns:
            One row per combination with `mean`, `std` (dividing by n - 1), `n` and `failed`. For a list, the first
            three are named after each metric, as in `loss`, `loss_std` and `loss_n`. Failed runs count only in
            `failed`, and those that an incomplete sweep lacks in `missing`. `n` leaves out undefined values. Tuning
            adds the number of `trials`, and early stopping the mean `selected_round`. An automatic value that differs
            between combinations adds a column, such as `local.lr (auto)`. Example: `results.table("worst_client")`.
        """
        import pandas as pd

        if formatted:
            return as_frame(self._summaries(read))
        if read is None or isinstance(read, str):
            table = self._cells(read or self.default_metric)
            for name in self._further_metrics() if read is None else ():
                table[[name, f"{name}_std"]] = self._cells(name)[["mean", "std"]]
            if trials := self._trial_counts():
                table["trials"] = [trials[names] for names in table[[*self.axes]].itertuples(index=False, name=None)]
            if SELECTED in self.data:
                table[SELECTED] = self._cells(SELECTED)["mean"]
            if self.marks and len(table):
                table["marks"] = self.data.groupby([*self.axes], sort=False).marks.max().to_numpy()
            if self.missing:
                every, counts = [*itertools.product(*self.axes.values())], Counter(names for names, _ in self.missing)
                table = pd.DataFrame(every, columns=[*self.axes]).merge(table, how="left")
                table[["n", "failed"]] = table[["n", "failed"]].fillna(0).astype(int)
                table["missing"] = [counts[names] for names in every]
            for path, values in self._automatic.items():
                table[f"{path} (auto)"] = [*map(values.get, table[[*self.axes]].itertuples(index=False, name=None))]
            return table
        tables = {each.metric.name: self.table(each.metric.name) for each in self._summaries(read)}
        numbers = {name + suffix: table[column] for name, table in tables.items()
                   for column, suffix in (("mean", ""), ("std", "_std"), ("n", "_n"))}
        shared = tables.popitem()[1].drop(columns=["mean", "std", "n"])
        return pd.DataFrame({**shared[[*self.axes]], **numbers, **shared})

    def runs(self, *values: Any) -> list[Run]:
        """The runs of one combination, as `fl.difference` takes them.

        Args:
            *values: Its value on each axis, in the order of `axes` and as the tables name it. A method can also
                be given as it was to `fl.sweep`.

        Returns:
            One run for each seed that has ended, including those that failed.
            Example: `fl.difference(results.runs("FedAvg"), results.runs("FedProx"))`.

        Raises:
            BadInput: If the sweep has no such combination, or none of its runs has ended.
        """
        if len(values) != len(self.axes):
            example = ", ".join(repr(names[0]) for names in self.axes.values())
            raise BadInput(f"values = {values!r:.60} must have one value for each axis ({', '.join(self.axes)}), "
                           f"as in runs({example})")
        names = tuple(map(self._name_on_axis, self.axes, values))
        if self.data.empty or (rows := self._rows_of(names)).empty:
            raise BadInput(f"no run of {' with '.join(names)} has ended; repeat the fl.sweep call to train it")
        return [Run(self.path / folder) for folder in rows.folder]

    def _name_on_axis(self, axis: str, value: Any) -> str:
        if axis == METHOD and self.experiment and value not in self.axes[axis]:
            with suppress(BadInput):   # the error below lists the names
                value = row_name(self.experiment, value)
        for name in self.axes[axis]:
            with suppress(ValueError):   # a name that is not a number
                if str(value) in (name, self.label(axis, name)) or float(name) == value:
                    return name
        raise BadInput(f"{axis} = {value!r:.60} must be one of {', '.join(map(repr, self.axes[axis]))}")

    def _rows_of(self, names: Names) -> pd.DataFrame:
        return self.data[self.data[[*self.axes]].eq([*names]).all(axis="columns")]

    def _by_seed(self, names: Names, read: str) -> pd.Series:
        return self._with_column(self._rows_of(names), read).set_index("seed")[read].dropna()

    def to_csv(self, path: str | Path | None = None, read: str | Sequence[str] | None = None) -> str:
        """The formatted `table` as CSV.

        Text that a spreadsheet would read as a formula begins with an apostrophe.

        Args:
            path: A file to write it to.
            read: As in `table`.

        Returns:
            The text. Example: `results.to_csv("accuracy.csv")`.
        """
        return written(path, csv_text(self.table(read, formatted=True)), ENCODING)

    def to_latex(self, path: str | Path | None = None, read: str | Sequence[str] | None = None) -> str:
        """The same table for LaTeX's booktabs, with a caption.

        Among rival methods, the best mean is bold, together with those that `fl.difference` does not find worse. If it
        finds none worse, or cannot compare them, none is bold.

        Args:
            path: A file to write it to.
            read: As in `table`.

        Returns:
            The text. Example: `print(results.to_latex(read=["accuracy", "loss"]))`.
        """
        return written(path, as_latex(self._summaries(read)), "utf-8")

    def figure(self, read: str | None = None, good: str | None = None, kind: str | None = None,
               x: str | None = None) -> Figure:
        """A metric as a figure whose `data` are the numbers drawn.

        Args:
            read: As in `table`.
            good: Whether "high" or "low" values are better; by default the metric's own direction.
            kind: "lines" over the last axis with error bars, "heatmap", or "curves" over the rounds, with one line
                per method (or value of the first axis) and one panel per setting of the other axes. By default a heat
                map for two axes, unless one is the method, and lines otherwise.
            x: A second metric, to draw `read` against: each combination is a point, with ± one standard deviation on
                both axes. Runs without privacy are at ε = ∞.

        Returns:
            The figure. Example: `results.figure("accuracy", x="parity_gap").save("tradeoff.pdf")`.

        Raises:
            BadInput: For another `good` or `kind`, for either of them with `x`, and for a metric that no run has.
        """
        import pandas as pd

        from ..drawing.figure import Figure
        from ..drawing.panels import plotly_panels
        from ..drawing.plotly_figure import plotly_figure
        from .sweep_scatter import sweep_scatter

        if x is not None and (kind or good):
            raise BadInput(f"x = {x!r:.60} draws one metric against another; leave out kind and good")
        read, kind = read or self.default_metric, kind or self.default_kind
        if good not in (None, "high", "low"):
            raise BadInput(f'good = {good!r} must be "high" or "low"')
        if kind not in KINDS:
            raise BadInput(f"kind = {kind!r} must be one of {', '.join(KINDS)}")
        for argument, name in {"read": read, "x": read if x is None else x}.items():
            if not isinstance(name, str):
                raise BadInput(f"{argument} = {name!r:.60} must be the name of one metric; for two, write "
                               'figure("accuracy", x="loss")')
            if not self.table(name).n.any():
                raise BadInput(f"no run has a value of {name}; choose another metric")
        if x is not None:
            chart = sweep_scatter(self.summary(x), self.summary(read))
            return Figure(f"{read}_against_{x}", plotly_figure(chart), self.table([x, read]))
        if kind == "curves":
            panels, rows = self._curves(read)
            drawn = plotly_figure(panels[""]) if "" in panels else plotly_panels(panels)
            return Figure(f"{read}_by_round", drawn, pd.DataFrame(rows))
        return Figure(f"{read}_by_{'_and_'.join(self.axes)}".replace(".", "_"),
                      plotly_figure(self.chart(read, kind, good)), self.table(read))

    plot = figure

    @property
    def default_metric(self) -> str:
        """The primary metric: on the clients' own validation samples if a method personalises, else on the test set."""
        measured = PERSONAL in self.data and self.data[PERSONAL][self.data.status == "finished"].notna().all()
        return PERSONAL if measured and personalises(self.headlines) else self.metric.name

    @property
    def default_kind(self) -> str:
        return "heatmap" if len(self.axes) == 2 and METHOD not in self.axes else "lines"

    def charts(self, read: str, kind: str) -> list[Chart]:
        """The panels that `figure` draws, for either renderer."""
        return titled(self._curves(read)[0]) if kind == "curves" else [self.chart(read, kind)]

    def chart(self, read: str, kind: str, good: str | None = None) -> Chart:
        """The same in a single chart."""
        from .sweep_chart import heat_map, lines

        if kind == "curves":
            return RecordedComparison(self._runs()[0], self.describe).overlay(read)[0]
        table = self.summary(read)
        if good is not None:
            table = replace(table, metric=replace(table.metric, higher_is_better=good == "high"))
        return heat_map(table) if kind == "heatmap" else lines(table)

    def summary(self, read: str | None = None) -> SweepTable:
        """What the exports, the figures and the lab's table are made from."""
        read = read or self.default_metric
        rows = self._cells(read).itertuples(index=False, name=None)
        results = {row[:-4]: Cell(*row[-4:]) for row in rows}
        titles = ["Method" if path == METHOD else self._axis_title(path) for path in self.axes]
        titles = [path if titles.count(title) > 1 else title for path, title in zip(self.axes, titles, strict=True)]
        rounds = set(self.data["round"][self.data.status == "finished"]) if len(self.data) else set()
        after = "" if "rounds" in self.axes or not rounds else (
            f" after {'at most ' * (len(rounds) > 1)}{max(rounds):,} round{'s' * (max(rounds) > 1)}")
        if self.private and METHOD in self.axes:
            after += " with differential privacy"
        methods = [*self.axes].index(METHOD) if METHOD in self.axes else None
        return SweepTable(dict(zip(titles, self.axes.values(), strict=True)), results, self.describe(read),
                          len(self.seeds), after, self.notes, methods, self.marks, trials=self._trial_counts(),
                          selected=self._selected_rounds(), verdicts=self._verdicts if "folder" in self.data else None,
                          automatic=self._automatic, rivals=self._rival_axis())

    def _rival_axis(self) -> int | None:
        """The position of the axis whose values compete: the methods, or else the parts that make up one."""
        slots = [METHOD, *METHOD_SLOTS, "local.correct"]
        has_privacy = "epsilon" in self.data and self.data.epsilon.notna().any()
        if self.private or not has_privacy:   # training without privacy is no rival of DP-SGD
            slots.append("local")
        return next(([*self.axes].index(slot) for slot in slots if len(self.axes.get(slot, ())) > 1), None)

    @cached_property
    def _verdicts(self) -> Verdicts:
        from .sweep_verdicts import Verdicts

        return Verdicts(self)

    def _trial_counts(self) -> Counter[Names]:
        return Counter(() if self.trials is None else self.trials[[*self.axes]].itertuples(index=False, name=None))

    def _selected_rounds(self) -> dict[Names, int]:
        rows = self._cells(SELECTED).itertuples(index=False, name=None) if SELECTED in self.data else ()
        return {row[:-4]: round(cell.mean) for row in rows if (cell := Cell(*row[-4:])).n}

    def label(self, axis: str, name: str) -> str:
        """The name of an axis's value as tables and figures show it."""
        return name + MARK if axis == METHOD and name in self.marks else name

    def _summaries(self, read: str | Sequence[str] | None) -> list[SweepTable]:
        names = [*read] if isinstance(read, Iterable) and not isinstance(read, str) else [read]
        if not names or not all(name is None or isinstance(name, str) for name in names):
            raise BadInput(f'read = {read!r:.60} must be a metric or a list of metrics, as in ["accuracy", "loss"]')
        names = [*dict.fromkeys(names), *(self._further_metrics() if read is None else ())]
        return [replace(self.summary(name), one_column=len(names) > 1) for name in names]

    def _further_metrics(self) -> list[str]:
        return [name for name in OF_SETTING if name in self.data and self.data[name].notna().any()]

    def _cells(self, read: str) -> pd.DataFrame:
        return cells(self._with_column(self.data, read), tuple(self.axes), read)

    def _with_column(self, data: pd.DataFrame, read: str) -> pd.DataFrame:
        if not len(data) or self.missing and read not in (*data, *APART):   # the missing runs may record it
            data = data.reindex(columns=[*self.axes, "status", read])
        elif read == "epsilon" and read in data:   # a run without privacy has recorded none
            data = data.assign(epsilon=data.epsilon.mask((data.status == "finished") & data.epsilon.isna(), math.inf))
        elif read not in data and (read in APART or stem(read) in OVERALL):   # any pair of groups can be asked for
            finished = data.folder[data.status == "finished"]
            values = finished.map(lambda at: _from_rows(Run(self.path / at), read))
            data = data.assign(**{read: values.astype(float)}) if read in APART or values.notna().any() else data
        return data

    def describe(self, read: str) -> Metric:
        """How a column of `data` is shown. Beside accuracy, other scores between 0 and 1 are percentages too."""
        metric = describe(read, self.metric, self.headlines)
        is_share = (self.metric.in_percent and not metric.unit and metric.higher_is_better is not False
                    and read in self.data and self.data[read].dropna().between(0, 1).all())
        return replace(metric, unit="%") if is_share else metric

    def _axis_title(self, path: str) -> str:
        return self.titles.get(path) or path_label(self.experiment or Experiment(), path)

    def _title(self, values: Mapping[str, str]) -> str:
        return ", ".join(self._choice(path, values[path]) for path in self.axes if path in values)

    def _choice(self, axis: str, name: str) -> str:
        if axis == METHOD:
            return self.label(axis, name)
        gap = " " if name[:1].isdigit() else ": "
        return self._axis_title(axis) + gap + name

    def _runs(self) -> tuple[dict[str, Run], dict[str, dict[str, str]]]:
        """The finished runs of each combination, and its values, by title."""
        runs, cell_of = {}, {}
        for names, group in self.data[self.data.status == "finished"].groupby(list(self.axes), sort=False):
            cell, (first, *others) = dict(zip(self.axes, names, strict=True)), (self.path / at for at in group.folder)
            runs[self._title(cell)], cell_of[self._title(cell)] = Run(first, [Run(at) for at in others]), cell
        return runs, cell_of

    def _curves(self, read: str) -> tuple[dict[str, Chart], list[dict[str, Any]]]:
        """One chart per setting, by title, with the same colours and y axis; and their numbers."""
        (runs, cell_of), title = self._runs(), self._title
        compared = METHOD if METHOD in self.axes else next(iter(self.axes))
        rest = {path: names for path, names in self.axes.items() if path != compared}
        comparison, panels, rows = RecordedComparison(runs, self.describe), {}, []
        marked = {key for key, cell in cell_of.items() if " with ".join(cell.values()) in self.marks}
        for names in itertools.product(*rest.values()):
            setting = dict(zip(rest, names, strict=True))
            keys = {title({compared: name}): title(setting | {compared: name}) for name in self.axes[compared]}
            lines = {label.removesuffix(MARK) + MARK if key in marked else label: key for label, key in keys.items()}
            panels[title(setting)], numbers = comparison.overlay(read, lines=lines)
            rows += [row | cell_of[row["run"]] for row in numbers]
        limits = [end for chart in panels.values() if chart.legend for end in chart.y.limits]
        marks = [*self._curve_notes]
        if len(self.seeds) == 1:   # with more, the charts name the metric and the seeds
            marks.insert(0, f"{self.describe(read).title}: one seed.")
        marks += [f"No values for {name}." for name, chart in panels.items() if not chart.legend]
        rows.sort(key=lambda row: [*runs].index(row["run"]))
        return {name: replace(chart, y=Axis((min(limits), max(limits)), chart.y.title),
                              note=" ".join([chart.note, *marks]).strip())
                for name, chart in panels.items() if chart.legend}, rows

    def methods_text(self, latex: bool = False) -> str:
        """The sweep in words for a methods section, from its finished runs. `latex` is as in `Run.methods_text`."""
        from .sweep_text import sweep_text

        text = self.text or sweep_text(self)
        return paragraphs(text) if latex else text

    def save_page(self, path: str | Path, title: str = "") -> Path:
        """Save the runs as one offline HTML file with the lab's plots, and a menu for each axis and for the seed.

        An axis of three or more ascending numbers gets a slider instead.
        If no run has the chosen combination, the page shows the closest one. *Compare with* adds another run as a
        dashed line, and an address that ends in `#updates` opens the round picture. Twelve default runs take 0.7 MB.

        Args:
            path: A file ending in .html. An existing one is replaced.
            title: The page's heading.

        Returns:
            The path. Example: `results.save_page("sweep.html")`.

        Raises:
            BadInput: If the file cannot be written, or for more than 200 runs or 50 MB of event logs.
        """
        from ..widgets.share.page import save_sweep

        return save_sweep(path, self, title)


def _from_rows(run: Run, name: str) -> float:
    if name in BYTE_COLUMNS["megabytes"]:
        return sum(row[name] for row in run.rows)
    gap = derived_gaps(run, name).get(name)
    return reported_value(run, name, gap or [math.nan if row.get(name) is None else row[name] for row in run.rows])


def written(path: str | Path | None, text: str, encoding: str) -> str:
    if path is not None:
        write_files({Path(path).expanduser(): text.encode(encoding)})
    return text
