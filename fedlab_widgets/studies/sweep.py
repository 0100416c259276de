"""The same experiment with some fields changed, every choice with every other, and a few seeds of each: a table.

A run a folder, so that a sweep that was cut off goes on where it was, and a wider one takes over what is there.
"""

from __future__ import annotations

import itertools
import math
import re
import sys
import time
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Never

from ..core.data.headline import Headline
from ..core.errors import BadInput
from ..core.events import Event, Warned
from ..core.spec.data_fields import shown
from ..core.spec.keywords import refuse_unknown
from ..core.spec.part import Part, Spec
from ..core.spec.problem import problems_of
from ..core.text import listed
from ..core.types import Stop, never
from ..core.user_code.user_objects import UserObject, refreshed
from ..drawing.chart import Axis, Chart, titled
from ..drawing.spreadsheet import ENCODING, csv_text
from ..engine.executors import Executor, OneByOne
from ..engine.plan import begin
from ..experiments.changes import OPTIMISER
from ..experiments.experiment import Experiment
from ..experiments.labels import path_label
from ..experiments.paths import shown_at
from ..runs.parallel import Job, Runs
from ..runs.progress import bar_console
from ..runs.quick_try import cut
from ..runs.report.headline_metric import PERSONAL, headlines_of, personalises
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.report.run_metrics import Metric, describe, final_values, guarantee
from ..runs.run import Run
from ..runs.session import folder_for, ready, record, reopened
from ..runs.store.external_files import check_unchanged
from ..runs.store.folder_lock import new_folder
from ..runs.store.placement import resized
from ..runs.store.run_folder import PARENT, RunFolder
from ..runs.store.stale import Reuse, same_settings, with_stored_split
from .compare import Comparison
from .sweep_chart import heat_map, lines
from .sweep_marks import marks_of, shared_setting, unused_parts
from .sweep_methods import CONDITIONS, METHOD, changed, has_named_method, lacking, row_name, varied_parts
from .sweep_stored import earlier_row, with_earlier_defaults
from .sweep_table import MARK, Cell, Names, SweepTable, as_frame, as_latex, cells
from .sweep_tuning import FOLDER, Choices, Search, tuned_paths

if TYPE_CHECKING:
    import pandas as pd

    from ..drawing.figure import Figure

Read = Callable[[Run], Mapping[str, float]]   # more figures of a finished run
MOST = 2000   # runs in a sweep
KEEP = ("finished", "failed")   # runs that are not run again
KINDS = ("heatmap", "lines", "curves")
APART = ("time", "trips", "bytes_up", "bytes_down", "update_norm")   # of a last round, of no use in a table


@dataclass(frozen=True, eq=False)
class Sweep:
    """The results of a sweep.

    Attributes:
        data: One row per run: a column for each axis, `seed`, `status`, and the last value of each metric (NaN for a
            failed run).
        path: The folder of the runs.
        metric: The task's primary metric, which tables and figures show by default unless a method personalises.
        notes: Sentences that end the captions: the tuned values, and how each marked row differs.
        marks: By the name of each row that departs from the shared setting, how it does. Tables and figures add a * to
            these names, and `data` has a column `marks`.
        shared: With a method axis, a sentence on the setting that its rows share.
        trials: With `tune`, one row per candidate, with its `validation` metric and whether it was `chosen`.
    """

    experiment: Experiment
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

    def __repr__(self) -> str:
        shape = " x ".join(f"{len(names)} {axis}" for axis, names in self.axes.items())
        return f"<Sweep of {shape} x {len(self.seeds)} seeds in {self.path}>"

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
            read: A column of `data`, or a list of them; by default `default_metric`.
            formatted: Return the table as a paper prints it: mean ± standard deviation, with the last axis across.

        Returns:
            One row per combination with `mean`, `std` (dividing by n - 1), `n` and `failed`; for a list, one per
            combination and `metric`. Failed runs count only in `failed`. Example: `results.table("worst_client")`.
        """
        import pandas as pd

        if formatted:
            return as_frame(self._summaries(read))
        if read is None or isinstance(read, str):
            table = cells(self.data, tuple(self.axes), read or self.default_metric)
            if not self.marks:
                return table
            return table.assign(marks=self.data.groupby([*self.axes], sort=False).marks.max().to_numpy())
        tables = {table.metric.name: self.table(table.metric.name) for table in self._summaries(read)}
        return pd.concat(tables, names=["metric"]).reset_index("metric").reset_index(drop=True)

    def to_csv(self, path: str | Path | None = None, read: str | Sequence[str] | None = None) -> str:
        """The table of mean ± standard deviation as CSV, with the last axis across.

        Args:
            path: A file to write it to.
            read: As in `table`.

        Returns:
            The text. Example: `results.to_csv("accuracy.csv")`.
        """
        return _written(path, csv_text(self.table(read, formatted=True)), ENCODING)

    def to_latex(self, path: str | Path | None = None, read: str | Sequence[str] | None = None) -> str:
        """The same table for LaTeX's booktabs, with a caption and the best means in bold.

        Args:
            path: A file to write it to.
            read: As in `table`.

        Returns:
            The text. Example: `print(results.to_latex(read=["accuracy", "loss"]))`.
        """
        return _written(path, as_latex(self._summaries(read)), "utf-8")

    def figure(self, read: str | None = None, good: str | None = None, kind: str | None = None) -> Figure:
        """A metric as a figure whose `data` are the numbers drawn.

        Args:
            read: As in `table`.
            good: Whether "high" or "low" values are better; by default the metric's own direction.
            kind: "lines" over the last axis with error bars, "heatmap", or "curves" over the rounds, with one line
                per method (or value of the first axis) and one panel per setting of the other axes. By default a heat
                map for two axes, unless one is the method, and lines otherwise.

        Returns:
            The figure. Example: `results.figure(kind="lines").save("accuracy.pdf")`.

        Raises:
            BadInput: For another `good` or `kind`, and for a metric that no run has.
        """
        import pandas as pd

        from ..drawing.figure import Figure
        from ..drawing.panels import plotly_panels
        from ..drawing.plotly_figure import plotly_figure

        read, kind = read or self.default_metric, kind or self.default_kind
        if good not in (None, "high", "low"):
            raise BadInput(f'good = {good!r} must be "high" or "low"')
        if kind not in KINDS:
            raise BadInput(f"kind = {kind!r} must be one of {', '.join(KINDS)}")
        if not isinstance(read, str):
            raise BadInput(f"read = {read!r:.60} must be the name of one metric; draw one figure for each")
        if not (numbers := self.table(read)).n.any():
            raise BadInput(f"no run has a value of {read}; choose another metric")
        if kind == "curves":
            panels, rows = self._curves(read)
            drawn = plotly_figure(panels[""]) if "" in panels else plotly_panels(panels)
            return Figure(f"{read}_by_round", drawn, pd.DataFrame(rows))
        return Figure(f"{read}_by_{'_and_'.join(self.axes)}".replace(".", "_"),
                      plotly_figure(self.chart(read, kind, good)), numbers)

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
        if kind == "curves":
            return Comparison(self._runs()[0]).overlay(read)[0]
        table = self.summary(read)
        if good is not None:
            table = replace(table, metric=replace(table.metric, higher_is_better=good == "high"))
        return heat_map(table) if kind == "heatmap" else lines(table)

    def summary(self, read: str | None = None) -> SweepTable:
        """What the exports, the figures and the lab's table are made from."""
        read = read or self.default_metric
        rows = cells(self.data, tuple(self.axes), read).itertuples(index=False, name=None) if len(self.data) else ()
        results = {row[:-4]: Cell(*row[-4:]) for row in rows}
        titles = ["Method" if path == METHOD else path_label(self.experiment, path) for path in self.axes]
        titles = [path if titles.count(title) > 1 else title for path, title in zip(self.axes, titles, strict=True)]
        rounds = set(self.data["round"][self.data.status == "finished"]) if len(self.data) else set()
        after = "" if "rounds" in self.axes or not rounds else (
            f" after {'at most ' * (len(rounds) > 1)}{max(rounds):,} round{'s' * (max(rounds) > 1)}")
        if self.private and METHOD in self.axes:
            after += " with differential privacy"
        methods = [*self.axes].index(METHOD) if METHOD in self.axes else None
        return SweepTable(dict(zip(titles, self.axes.values(), strict=True)), results, self.describe(read),
                          len(self.seeds), after, self.statements, methods, self.marks)

    @property
    def statements(self) -> tuple[str, ...]:
        """What the rows share, and where they differ."""
        return (self.shared, *self.notes) if self.shared else self.notes

    def label(self, axis: str, name: str) -> str:
        """The name of an axis's value as tables and figures show it."""
        return name + MARK if axis == METHOD and name in self.marks else name

    def _summaries(self, read: str | Sequence[str] | None) -> list[SweepTable]:
        names = [*read] if isinstance(read, Iterable) and not isinstance(read, str) else [read]
        if not names or not all(name is None or isinstance(name, str) for name in names):
            raise BadInput(f'read = {read!r:.60} must be a metric or a list of metrics, as in ["accuracy", "loss"]')
        return [self.summary(name) for name in dict.fromkeys(names)]

    def describe(self, read: str) -> Metric:
        """How a column of `data` is shown. Beside accuracy, other scores between 0 and 1 are percentages too."""
        metric = describe(read, self.metric, self.headlines)
        is_share = (self.metric.in_percent and not metric.unit and metric.higher_is_better is not False
                    and read in self.data and self.data[read].dropna().between(0, 1).all())
        return replace(metric, unit="%") if is_share else metric

    def _title(self, values: Mapping[str, str]) -> str:
        return ", ".join(self.label(path, values[path]) if path == METHOD else
                         f"{path_label(self.experiment, path)} {values[path]}" for path in self.axes if path in values)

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
        comparison, panels, rows = Comparison(runs), {}, []
        for names in itertools.product(*rest.values()):
            setting = dict(zip(rest, names, strict=True))
            panels[title(setting)], numbers = comparison.overlay(read, lines={
                title({compared: name}): title(setting | {compared: name}) for name in self.axes[compared]})
            rows += [row | cell_of[row["run"]] for row in numbers]
        limits = [end for chart in panels.values() if chart.legend for end in chart.y.limits]
        marks = [note for note in self.notes if note.startswith(MARK)]
        return {name: replace(chart, y=Axis((min(limits), max(limits)), chart.y.title),
                              note=" ".join([chart.note, *marks]).strip())
                for name, chart in panels.items()}, sorted(rows, key=lambda row: [*runs].index(row["run"]))

    def methods_text(self) -> str:
        """The sweep in words for a methods section, from the records of the runs that finished."""
        from .sweep_text import sweep_text

        return sweep_text(self)

    def save_page(self, path: str | Path, title: str = "") -> Path:
        """Save the runs as one offline HTML file with the lab's plots, and a menu for each axis and for the seed.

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


@dataclass(frozen=True, eq=False)
class Grid:
    """What a sweep runs: `cells`, each an experiment by the names of its changes, with each of `seeds`. A run has a
    folder of its own under `path`, so that one that is there is not run again."""

    experiment: Experiment
    axes: dict[str, tuple[str, ...]]
    seeds: tuple[int, ...]
    cells: dict[tuple[str, ...], Experiment]
    path: Path
    executor: Executor | None = None
    device: str | None = None
    metric: PrimaryMetric = PrimaryMetric()
    workers: int | None = None
    notes: tuple[str, ...] = ()
    own: frozenset[Names] = frozenset()   # the cells of the user's own methods
    tuned: Choices = Choices()
    marks: Mapping[Names, tuple[str, ...]] = field(default_factory=dict)   # those that are known before training
    shared: str = ""

    @classmethod
    def of(cls, experiment: Experiment, axes: Mapping[str, Any], seeds: int = 3, out: str | Path | None = None,
           executor: Executor | None = None, device: str | None = None, workers: int | None = None,
           tune: Iterable[str] = ()) -> Grid:
        """Arguments and errors as in `sweep`."""
        if not isinstance(experiment, Experiment):
            raise BadInput(f"experiment = {experiment!r:.60} is not an Experiment; use fl.Experiment() or "
                           'fl.recipe("fedavg")')
        if not isinstance(axes, Mapping) or not axes:
            raise BadInput(f"axes = {axes!r:.60} must map at least one field to its values, as in "
                           f'{{"aggregate": [fl.Mean(), fl.Median()]}}')
        if "seed" in axes:
            raise BadInput("axes: seed cannot be an axis, because every combination runs with the same seeds; set "
                           "their number with seeds=")
        if not isinstance(seeds, int) or not 1 <= seeds <= 1000:
            raise BadInput(f"seeds = {seeds!r} is not allowed: expected an integer from 1 to 1000")
        resized(executor or OneByOne(), workers, None)   # refuses an invalid number, and any for a cluster
        axes = {path: by_name(path, values, experiment, out=out) for path, values in axes.items()}
        experiment = cut(experiment)
        many = seeds * math.prod(map(len, axes.values()))
        if many > MOST:
            raise BadInput(f"axes and seeds make {many:,} runs, but the limit is {MOST:,}. Use fewer values")
        methods, tune = axes.get(METHOD, {}), [*tune]
        common = varied_parts(experiment, axes, methods.values()) if methods else {}
        changes = {names: common | {path: axes[path][name] for path, name in zip(axes, names, strict=True)}
                   for names in itertools.product(*axes.values())}
        cells, metrics, notes, marks = {}, [], [], {}
        for names, each in changes.items():
            with blaming(names):
                cells[names] = _cell(experiment, each, methods.values(), executor, device)
                if out is not None:
                    cells[names] = _as_stored(cells[names], experiment, each, Path(out).expanduser(), names, tune)
                if methods:
                    marks[names] = _marks(experiment, each, cells[names], methods.values(), tune)
        method_of = {names: names[[*axes].index(METHOD)] for names in cells if methods}
        for path in [path for path in axes if methods and path != METHOD]:
            if without := lacking(cells, path, experiment):
                notes.append(f"{path_label(experiment, path)} does not apply to "
                             f"{listed([*dict.fromkeys(method_of[names] for names in without)])}.")
        for names, cell in cells.items():   # after all fingerprints are taken, since this runs the user's code
            with blaming(names):
                task = cell.net.own_task or cell.task
                metrics.append(PrimaryMetric.of_task(task, ready(cell, executor, device)[0].world.data))
        if len(judged := sorted({each.label for each in metrics})) > 1 and (tune or methods and "task" not in axes):
            raise BadInput(f"the runs have different primary metrics ({listed(judged)}), so they cannot be ranked or "
                           "tuned together; use one sweep for each")
        said = [f"{slot} stays in the rows of the method axis, so they are not the published methods alone"
                for slot in common]
        said += [f"{method_of[names]} {mark}, so its row is marked" for names in marks for mark in marks[names]]
        for text in dict.fromkeys([*said, *unused_parts(experiment, cells.values(), axes)]) if methods else ():
            warnings.warn(text, stacklevel=3)
        own = frozenset(names for names, name in method_of.items() if not isinstance(methods[name], str))
        return cls(experiment, {path: tuple(values) for path, values in axes.items()},
                   tuple(range(experiment.seed, experiment.seed + seeds)), cells, folder_for(experiment, out),
                   executor, device, metrics[0], workers, tuple(notes), own, marks=marks,
                   shared=shared_setting(experiment, [*axes, *tune]) if methods else "")

    def reserved(self) -> Grid:
        """The same sweep in a new folder, which no sweep that starts at the same time can get."""
        return replace(self, path=new_folder(self.path, numbered=True))

    @cached_property
    def headlines(self) -> tuple[Headline, ...]:
        return tuple(dict.fromkeys(headline for cell in self.cells.values()
                                   for headline in headlines_of(cell, metric=self.metric)))

    def refreshed(self) -> Grid:
        """The same sweep with the user's code as it is now."""
        return replace(self, cells={names: up_to_date(cell) for names, cell in self.cells.items()})

    @property
    def runs(self) -> list[tuple[tuple[str, ...], int]]:
        """Every (names, seed), seed by seed: the data of a seed are made once, and a cut sweep has whole maps."""
        return [(names, seed) for seed in self.seeds for names in self.cells]

    def folder(self, names: tuple[str, ...], seed: int) -> Path:
        return self.reuse.folders[names] / f"seed-{seed}"

    @cached_property
    def reuse(self) -> Reuse:
        """Which stored runs may be reused. It is decided once, before any training."""
        return Reuse(self.cells, {names: self.path.joinpath(*map(_slug, (*names, *self.tuned.folder(names))))
                                  for names in self.cells}, self.own, CONDITIONS)

    def ended(self, names: tuple[str, ...], seed: int) -> Run | None:
        """A run that is there and not to be run again. Raises BadInput where another experiment's is."""
        folder = self.folder(names, seed)
        if not folder.exists():
            return None
        found = Run(folder)
        if not same_settings(found.experiment, self.cells[names].changed(seed=seed)) or (folder / PARENT).exists():
            raise BadInput(f"{folder} contains a different experiment than this sweep's; choose another folder for out")
        return found if found.status in KEEP else None

    def train(self, runs: Iterable[tuple[tuple[str, ...], int]], here: Callable[[Job, int | None], None],
              on_event: Callable[[Job, Event | None], None], stop: Stop = never) -> None:
        """Train these runs, several at once where that is asked for or pays. A job's `name` is its (names, seed)."""
        jobs = [Job((names, seed), self.folder(names, seed), self.cells[names], seed) for names, seed in runs]
        with self.reuse.recording(job.name[0] for job in jobs):
            Runs(here, on_event, self.executor, self.device, self.workers, stop=stop).train(jobs)

    def events(self, names: tuple[str, ...], seed: int, stop: Stop = never,
               workers: int | None = None) -> Iterator[Event]:
        """The events of a run as it goes, from the start or from where it was cut off; it is recorded in its folder.

        Warnings are events here: `warnings` belongs to the whole process, and a panel trains on a thread.
        """
        place, e = self.folder(names, seed), self.cells[names].changed(seed=seed)
        folder = RunFolder.open(place) if place.exists() else RunFolder.create(place, e)
        known = folder.events()
        if known:
            check_unchanged(folder.path, e, strict=True)
            plan, state, executor = reopened(folder, known, self.executor, self.device, workers, experiment=e)
        else:
            plan, executor = ready(e, self.executor, self.device, workers)
            state = begin(plan)
        yield from record(folder, plan, state, executor, stop, known)

    def row(self, names: tuple[str, ...], seed: int, its: Run, read: Read | None = None) -> dict[str, Any]:
        """What a run came to, as a row of `Sweep.data`."""
        finished = its.status == "finished"
        last = {**its.history.iloc[-1], **final_values(its)} if finished else {}
        last = {name: value for name, value in last.items() if name not in APART}
        warned = [event.mark for event in its.events if isinstance(event, Warned)]
        caveats = [f"has a caveat on ε ({kind})" for kind in spent.caveat_kinds] if (spent := guarantee(its)) else []
        return {**dict(zip(self.axes, names, strict=True)), "seed": seed, "status": its.status, "reason": its.reason,
                "notes": len(warned), "marks": (*self.marks.get(names, ()), *filter(None, warned), *caveats),
                **last, "round": len(its.history),
                **{name: float(its.history[name].sum()) for name in ("seconds", "simulated") if name in its.history},
                **(read(its) if read and finished else {}),
                "folder": str(its.path.relative_to(self.path))}

    def found(self, rows: list[dict[str, Any]]) -> Sweep:
        """The sweep of the rows of some or all runs, in the order of the axes."""
        import pandas as pd

        place = {names: i for i, names in enumerate(self.cells)}
        rows = sorted(rows, key=lambda row: (place[tuple(row[axis] for axis in self.axes)], row["seed"]))
        private = all(cell.privatise is not None or cell.local.protected_unit for cell in self.cells.values())
        clauses: dict[str, dict[str, str]] = {}
        for names, its in [*self.marks.items(), *((tuple(map(row.get, self.axes)), row["marks"]) for row in rows)]:
            name = names[[*self.axes].index(METHOD)] if METHOD in self.axes else " with ".join(names)
            for mark in its:   # seeds may differ in a figure
                clauses.setdefault(name, {}).setdefault(re.sub(r"\d+%", "", mark), mark)
        marks = {name: listed([*its.values()]) for name, its in clauses.items()}
        data = pd.DataFrame([row | {"marks": "; ".join(row["marks"])} for row in rows])
        notes = (*(f"{MARK} {name} {mark}." for name, mark in marks.items()), *self.notes)
        return self.tuned.added_to(Sweep(
            self.experiment, self.axes, self.seeds, data if marks else data.drop(columns="marks", errors="ignore"),
            self.path, self.metric, self.headlines, private, notes, marks=marks, shared=self.shared))


def sweep(experiment: Experiment, axes: Mapping[str, Any], seeds: int = 3, out: str | Path | None = None,
          executor: Executor | None = None, device: str | None = None, *,
          read: Read | None = None, progress: bool | None = None, workers: int | None = None,
          tune: Mapping[str, Any] | None = None, tune_seeds: int | None = None, **unknown: Never) -> Sweep:
    """Run an experiment with every combination of changes, each with seeds seed, seed + 1, …

    Args:
        experiment: The settings that all runs share. `executor` and `device` are as in `fl.run`.
        axes: For each setting (`"attack"`, `"local.lr"`) a list of values, or a dictionary that names them. The
            values of `"method"` are methods such as `fl.FedProx(mu=0.1)` or an `fl.Method`; also names of recipes,
            parts, functions, experiments, or dictionaries of changes. Each replaces the experiment's method and keeps
            its setting. A row that cannot is marked, or refused if it would lose privacy. A method ignores an axis that
            it lacks.
        seeds: The number of runs of each combination.
        out: The folder of the runs. The same call resumes a sweep, and a wider one reuses its runs. Combinations
            whose code was edited since are trained again, in new folders.
        read: Returns further metrics of a finished run, which become columns.
        progress: Draw a bar with the time left; by default in a terminal or notebook.
        workers: The number of runs that train at once, each in a process of its own, with the same results. By
            default one per core, once the first runs show that this pays. On GPUs they take turns over the cards
            from `device` upwards.
        tune: Candidates by setting, as in `{"local.lr": [0.01, 0.1, 1]}`. Each combination first trains candidates,
            and then uses the one with the best mean validation metric.
        tune_seeds: The number of runs of each candidate, by default 3. Their seeds are never among the reported ones.

    Returns:
        A `Sweep`. Its `data` counts each run's warnings in `notes` and says in `reason` why a run failed.

    Raises:
        BadInput: Before the first run, for invalid arguments and combinations; for a folder of another experiment.

    >>> import fedlab_widgets as fl, tempfile
    >>> quick = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=4), rounds=1)
    >>> found = sweep(quick, {"attack": {"none": None, "sign flip": fl.SignFlip(liars=(0,))},
    ...                       "aggregate": [fl.Mean(), fl.Median()]}, seeds=2, out=tempfile.mkdtemp() + "/sweep")
    >>> found.axes["aggregate"], len(found.data), set(found.data.status)
    (('mean', 'median'), 8, {'finished'})
    """
    refuse_unknown(sweep, unknown)
    grid = Grid.of(experiment, axes, seeds, out, executor, device, workers, tuned_paths(tune))
    search = Search.of(grid, tune, tune_seeds)
    grid = grid.reserved() if out is None else grid
    if search is not None:
        grid = search.applied(grid, _trained(search.trials(grid), "tuning", progress, may_raise=True))
        for text in grid.tuned.doubts:
            warnings.warn(text, stacklevel=2)
    return grid.found(_trained(grid, experiment.name, progress, read))


def _trained(grid: Grid, name: str, progress: bool | None, read: Read | None = None,
             may_raise: bool = False) -> list[dict[str, Any]]:
    """Train the missing runs, and return the rows of all. With `may_raise`, an exception fails only its own run."""
    for text in grid.reuse.doubts:
        warnings.warn(text, stacklevel=3)
    rows = []
    with _bar(name, len(grid.runs), progress) as done:
        def add(names: tuple[str, ...], seed: int) -> None:
            rows.append(grid.row(names, seed, Run(grid.folder(names, seed)), read))
            done(f"{' with '.join(names)}, seed {seed}")

        def here(job: Job, workers: int | None) -> None:
            try:
                for _ in grid.events(*job.name, workers=workers):
                    pass
            except Exception:   # the user's code may raise when a candidate diverges
                if not (may_raise and grid.ended(*job.name)):
                    raise
            add(*job.name)

        missing = []
        for run in grid.runs:
            if grid.ended(*run):
                add(*run)
            else:
                missing.append(run)
        grid.train(missing, here, lambda job, event: add(*job.name) if event is None else None)
    return rows


@contextmanager
def blaming(names: Names) -> Iterator[None]:
    try:
        yield
    except BadInput as error:
        raise BadInput(f"{' with '.join(names)}: {error}") from None


def _written(path: str | Path | None, text: str, encoding: str) -> str:
    if path is not None:
        from ..drawing.figure import write_files

        write_files({Path(path).expanduser(): text.encode(encoding)})
    return text


def up_to_date(experiment: Experiment) -> Experiment:
    return refreshed(experiment.changed())   # `changed` takes up redefined classes


def _cell(e: Experiment, changes: Mapping[str, Any], methods: Collection[Any], executor: Executor | None,
          device: str | None) -> Experiment:
    """The experiment of one combination. An `fl.Method` that cannot train with the setting's optimiser loses it."""
    try:
        cell = up_to_date(cut(changed(e, changes, others=methods)))
        if methods and cell.local.holds_setting and cell.is_private:   # only a trial shows what its code reads
            ready(cell, executor, device)
        return cell
    except BadInput as error:
        if not methods or all(f"local.{OPTIMISER}" not in problem.paths for problem in problems_of(error)):
            raise
        return up_to_date(cut(changed(e, changes, hold=False, others=methods)))


def _marks(e: Experiment, changes: Mapping[str, Any], cell: Experiment, methods: Collection[Any],
           tuned: Collection[str]) -> tuple[str, ...]:
    """Lost privacy is refused, but for a row that asks for it, and in sweeps that earlier versions could run."""
    marks = marks_of(e, changes, cell, tuned)
    asked = isinstance(changes[METHOD], (Experiment, Mapping))
    if (lost := [mark for mark in marks if mark.lost_privacy]) and not asked and has_named_method(methods):
        raise BadInput(f"the method {lost[0].text}, which the setting has. Remove the row, or give it as an experiment "
                       "without that protection, as in setting.changed(method=..., local=fl.SGD()); it is then marked")
    return tuple(mark.text for mark in marks)


def _as_stored(cell: Experiment, experiment: Experiment, changes: dict[str, Any], out: Path, names: Names,
               tuned: Collection[str]) -> Experiment:
    """A combination as an earlier version began it, if `out` has such runs."""
    cell, folder = with_stored_split(cell, out), Path(*map(_slug, names))
    folders = out / folder, out / FOLDER / folder
    earlier = with_earlier_defaults(cell, folders)
    row = earlier_row(earlier, folders, tuned) if METHOD in changes else earlier
    # Any other difference in a row of the user's own is an edit, which is trained in a new folder.
    if row != earlier and (isinstance(changes[METHOD], str) or same_settings(row, with_earlier_defaults(
            with_stored_split(cut(changed(experiment, changes, hold=False)), out), folders))):
        earlier = row
    if earlier == cell:
        return cell
    slots = ", ".join(slot for slot, value in cell if value != getattr(earlier, slot))
    warnings.warn(f"{' with '.join(names)} continues as an earlier version stored it, which differs from today's "
                  f"in {slots}; choose a new folder for out to train that", stacklevel=4)
    return earlier


def by_name(path: str, values: Any, e: Experiment, argument: str = "axes",
            out: str | Path | None = None) -> dict[str, Any]:
    """The values of an axis by name. Data are named by their shape, unless `out` has runs under their full text."""
    if isinstance(values, Mapping):
        found = {str(name): value for name, value in values.items()}
    elif isinstance(values, (str, Spec)) or not isinstance(values, Iterable):
        raise BadInput(f"{argument}: {path} = {values!r:.60} must be a list of values, as in "
                       f"{{{path!r}: [{values!r:.60}]}}")
    else:
        values, found = list(values), {}
        for i, value in enumerate(values, 1):
            if path == METHOD:
                name, safe = row_name(e, value, hide=False), row_name(e, value)
            else:
                name, safe = _name_of(value, hide=False), _name_of(shown_at(e, path, value))
            stored = (folder.name for folder in Path(out).expanduser().glob("**")) if out else ()
            found[name if name == safe or _slug(name) in stored else f"{safe} ({i})"] = value
        if len(found) < len(values):
            raise BadInput(f"{argument}: two values of {path} have the same name; pass names and values, as in "
                           f'{{{path!r}: {{"first": …, "second": …}}}}')
    if not found:
        raise BadInput(f"{argument}: {path} has no values; give at least one")
    if len({_slug(name).lower() for name in found}) < len(found):
        raise BadInput(f"{argument}: names of {path} differ only in characters that folder names ignore, such as "
                       f'capitals; pass other names, as in {{{path!r}: {{"first": …, "second": …}}}}')
    return found


def _name_of(value: Any, hide: bool = True) -> str:
    if isinstance(value, UserObject):
        return value.title
    if isinstance(value, type) and issubclass(value, Part) or isinstance(value, Part):
        return value.name.replace("_", " ")
    if isinstance(value, partial):
        arguments = [*(("", item) for item in value.args), *((f"{key}=", item) for key, item in value.keywords.items())]
        return " ".join([_name_of(value.func),
                         *(key + _name_of(shown(item) if hide else item, hide) for key, item in arguments)])
    if callable(value):
        return getattr(value, "__name__", type(value).__name__).strip("<>")
    return "none" if value is None else str(value)


def _slug(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9.+=-]+", "-", name).strip("-.") or "empty"


@contextmanager
def _bar(name: str, runs: int, wanted: bool | None) -> Iterator[Callable[[str], None]]:
    """A bar of runs with the time left, which follows from how long those so far took."""
    if not (sys.stderr.isatty() or "ipykernel" in sys.modules if wanted is None else wanted):
        yield lambda note: None
        return
    from rich import progress as rich

    text = rich.TextColumn
    columns = (text("{task.description}"), rich.BarColumn(bar_width=None), rich.MofNCompleteColumn(),
               text("runs,"), text("{task.fields[left]}"), text("{task.fields[note]}"))
    console = bar_console()
    # In a notebook the result takes the place of the bar.
    with rich.Progress(*columns, console=console, expand=True, transient=console.is_jupyter) as progress:
        task, began, count = progress.add_task(name, total=runs, left="", note=""), time.monotonic(), itertools.count(1)

        def draw(note: str) -> None:
            done = next(count)
            spent = time.monotonic() - began
            if done < runs:
                left = spent / done * (runs - done)
                progress.update(task, completed=done, note=note, left=f"about {left:.0f} s left;")
            else:
                progress.update(task, completed=done, note="", left=f"done in {spent:.0f} s")

        yield draw
