"""A sweep as a panel: a table and a plot that fill in while it runs, and their export."""

from __future__ import annotations

import asyncio
import math
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from html import escape
from pathlib import Path
from typing import Any

import ipywidgets as w
from IPython.display import HTML, display

from ...core.data.lazy_inputs import LazyInputs
from ...core.errors import BadInput
from ...core.language import language, speaking, translate
from ...core.random import turns
from ...core.text import span
from ...drawing.svg import svg
from ...engine.build_world import rows_of
from ...engine.execution.executors import Executor
from ...experiments.experiment import Experiment
from ...parts.attack.backdoor import Backdoor
from ...runs.report.run_metrics import NO_METRICS, column_of, in_order
from ...studies.attack_success import attack_success
from ...studies.sweep import Grid, Read, Sweep
from ...studies.sweep_aliases import with_our_paths
from ...studies.sweep_calls import last_tuned_call
from ...studies.sweep_marks import described, shared_setting
from ...studies.sweep_tuning import Search, tuned_paths
from ..kit.explain import explained, files
from ..kit.field_texts import Word
from ..kit.ipywidgets_7 import show
from ..kit.style import Names
from ..state.phase import AT_WORK, Phase
from ..state.sweep_runner import SweepRunner
from .sweep_export import SweepExport, sweep_code
from .sweep_grid import SweepGrid, table_html
from .tune_control import TuneControl

TICK = 1.0         # seconds between two looks at the runs; each sends five messages at most
PATIENCE = 5.0     # seconds between two pictures for the saved notebook
PLOTS = {"Lines": "lines", "Heat map": "heatmap", "Learning curves": "curves"}
WORDS = {
    "start and stop": Word(
        "Start trains every combination with every seed, one run after the other. Stop keeps the finished runs, and "
        "Resume trains the rest.",
        "8 attacks by 6 aggregators with 3 seeds are 144 runs. If you stop at 60, the same cell with the same out= "
        "resumes there.",
        "Stop once every cell has one run: about which cells could more seeds change your mind?"),
    "metric": Word("The table shows this metric after each run's last round, as mean ± standard deviation over seeds.",
                   "If 93.1 and 92.6 are both bold, neither is clearly better.",
                   "Click a cell, or move with the arrow keys, to see its runs."),
    "plot": Word("Lines have error bars of one standard deviation. The heat map adds the worst mean of each column. "
                 "Learning curves show every round.",
                 "Two methods may end alike although one gets there in half the rounds.",
                 "Export writes the plot that is shown."),
}
# A page shows the panel or the picture of it; one without a kernel would else say that it found no model.
STILL = """.jp-OutputArea:has(.fl-sweep) .fl-sweep-still,
.jp-OutputArea:has(.fl-sweep-still):not(:has(.fl-sweep)) .jupyter-widgets{display:none}"""
_LIVE: list[SweepPanel] = []   # one a folder: two would write the same runs


class SweepPanel(w.VBox):
    """Run `fl.sweep` as a widget that trains in the background and shows the results as they arrive.

    The methods `start` and `stop` do what the buttons do, and `sweep` holds the results so far.

    Args:
        experiment: The experiment that all runs start from.
        changes: The sweep's axes: the values to try, by dotted path.
        seeds: Number of seeds per combination.
        out: The folder for the runs. Without it, rerunning the cell in the same kernel resumes in the same folder.
        executor: The executor, as in `fl.run`.
        device: The device, as in `fl.run`.
        workers: The number of runs that train at once, as in `fl.sweep`.
        tune: Candidates by setting, as in `fl.sweep`, like `tune_seeds`. Without it, a control tunes the learning rate.
            It starts with the learning rates that were last tuned in the folder.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.SweepPanel(fl.Experiment(), {"local.lr": [0.01, 0.1]}, seeds=2)  # doctest: +SKIP
    """

    def __init__(self, experiment: Experiment, changes: Mapping[str, Any], seeds: int = 3,
                 out: str | Path | None = None, *, executor: Executor | None = None, device: str | None = None,
                 workers: int | None = None, tune: Mapping[str, Any] | None = None, tune_seeds: int | None = None):
        experiment, changes, tune, keys = with_our_paths(experiment, changes, tune)
        self._grid_of = partial(Grid.of, experiment, changes, seeds, out, executor, device, workers, keys=keys)
        grid = self._grid_of(tuned_paths(tune))
        search = Search.of(grid, tune, tune_seeds)
        before = _former(grid, out)
        if before is not None and out is None:
            grid = replace(grid, path=before.grid.path)
        self._reserved: bool = out is not None or before is not None and before._reserved
        self._untuned, self._changes = grid, changes
        self.runner: SweepRunner = SweepRunner(grid, _reader(grid), before.runner if before else None, search)
        self.tuning = TuneControl(tune, tune_seeds)
        self._shown: tuple[Any, ...] | None = None
        self._still: Any = None
        self._loop: Any = None
        self._lock, self._language = turns.Lock(), language()
        self._pictured, self._offering, self._metric_chosen = 0.0, False, False
        self.buttons = {
            "start": w.Button(description=translate("Start"), icon="play", layout={"width": "auto"},
                              tooltip=translate("Train the runs that are missing")),
            "stop": w.Button(description=translate("Stop"), icon="stop", layout={"width": "auto"},
                             tooltip=translate("Stop training and keep the finished runs"))}
        # The click that leaves an invalid box is sent before the page hears that Start is disabled.
        self.buttons["start"].on_click(lambda button: None if button.disabled else self.start())
        self.buttons["stop"].on_click(lambda _: self.stop())
        auto: dict[str, Any] = {"layout": {"width": "auto"}, "style": {"description_width": "auto"}}
        self.metric = w.Dropdown(description=translate("Metric"), **auto)
        self.kind = w.Dropdown(options=[(translate(label), kind) for label, kind in PLOTS.items()],
                               value=grid.found([]).default_kind, description=translate("Plot"), **auto)
        self.table, self.plot = SweepGrid(), w.HTML(layout={"flex": "1 1 24rem"})
        self.bar, self.status, self.told, self._shared = w.HTML(), w.HTML(), w.HTML(), w.HTML()
        self.export = SweepExport(lambda: (self.sweep, self.metric.value, self.kind.value))
        controls = [explained(w.HBox([*self.buttons.values()]), WORDS["start and stop"]),
                    explained(self.metric, WORDS["metric"]),
                    explained(self.kind, WORDS["plot"]), self.export.button, self.export.page]
        super().__init__([w.HBox(controls).add_class("fl-sweep-row"), self.tuning, self.bar, self.export.status,
                          w.HBox([self.table, self.plot]).add_class("fl-sweep-results"), self.told,
                          self._shared, self.status, self.export.methods, self.export.code, Names()])
        self.add_class("fl-what-if").add_class("fl-sweep")
        self.metric.observe(self._choose_metric, "value")
        self.kind.observe(lambda _: self._flush(), "value")
        self.table.observe(lambda _: self._tell(), "chosen")
        was_tuned = self.tuning.take_up(last_tuned_call(grid.manifest, grid.path))
        for control in (self.tuning.tick, self.tuning.box):
            control.observe(self._choose_tuning, "value")
        _LIVE.append(self)
        if was_tuned:
            self._choose_tuning(None)
        else:
            self._look()

    @property
    def grid(self) -> Grid:
        """The reported runs; with their tuned values, once these are chosen."""
        return self.runner.grid

    def code(self) -> str:
        """Python code that reproduces the sweep, tuning included."""
        return sweep_code(self.grid, self._changes, self.runner.search)

    def _look(self) -> None:
        if self.grid.path.is_dir():
            self.runner.look()
            self._follow()
        else:
            self._flush()

    def _choose_tuning(self, _: Any) -> None:
        try:
            tune, seeds = self.tuning.arguments()
            grid = replace(self._grid_of(tuned_paths(tune)), path=self.grid.path)
            search = Search.of(grid, tune, seeds)
        except BadInput as error:
            self.status.value, self.buttons["start"].disabled = _alert(str(error)), True
            return
        with self._lock:
            self.runner.plan(grid, search)
            self._untuned, self.runner.phase, self.status.value = grid, Phase.IDLE, ""
        self._look()

    @property
    def sweep(self) -> Sweep:
        """The results so far. Raises BadInput until the first run has finished."""
        if not self.runner.rows:
            raise BadInput("no run has finished yet; press Start, or call start() and wait()")
        return self.grid.found(list(self.runner.rows.values()))

    def start(self) -> None:
        """Train the missing runs in the background."""
        if self.runner.phase not in AT_WORK:   # code may have been edited since the last start
            self._untuned = self._untuned.refreshed()
            if not self._reserved:
                self._untuned, self._reserved = self._untuned.reserved(), True
            with self._lock:
                self.runner.plan(self._untuned, self.runner.search)
        if self.runner.start():
            self._follow()

    def stop(self) -> None:
        """Stop training and keep the finished runs."""
        self.runner.stop()
        self._flush()

    def wait(self, seconds: float | None = None) -> Sweep:
        """Wait until the sweep has finished or was stopped, and return its results.

        Raises:
            TimeoutError: If it is still running after `seconds`.
            RuntimeError: If the sweep failed.
            BadInput: If no run has finished.
        """
        self.runner.join(seconds)
        if self.runner.phase in AT_WORK:
            raise TimeoutError(f"the sweep is still {self.runner.phase} after {seconds} s")
        if self.runner.phase is Phase.FAILED:
            raise RuntimeError(self.runner.problem)
        self._flush()
        return self.sweep

    def picture(self) -> str:
        """Return the panel as static HTML that needs no kernel. Empty until a run has finished."""
        if not self.runner.rows:
            return ""
        done = f"{len(self.runner.rows):,} of {len(self.grid.runs):,} runs"
        return (f'<style>{files("sweep.css")}{STILL}</style><div class=fl-sweep-still role=group '
                f'aria-label="A picture of the panel"><p><b>A picture of a sweep: {done}</b><br>To see other metrics, '
                f"run the cell.</p>{self.table.html}{self.plot.value}{self._shared.value}</div>")

    def _ipython_display_(self) -> None:
        """The panel, and beneath it the picture that a notebook shows when nobody runs it."""
        show(self)
        try:
            self._loop = asyncio.get_running_loop()
        except RuntimeError:   # nobody could call back
            return display(HTML(self.picture()))
        self._still = display(HTML(self.picture()), display_id=True)

    def _follow(self) -> None:
        self._flush()
        threading.Thread(target=self._flush_until_rest, daemon=True, name="fedlab sweep panel").start()

    def _flush_until_rest(self) -> None:
        """The only writer of live figures, until the runner rests."""
        thread = self.runner.thread
        try:
            while thread is not None and thread.is_alive():
                self._flush()
                thread.join(TICK)
            self._flush()
        except Exception as error:   # noqa: BLE001  (on a thread nobody else would see it)
            self.status.value = _alert(f"Training continues without this panel: {type(error).__name__}: {error}")

    def _flush(self) -> None:
        with self._lock, speaking(self._language):   # a choice on the page comes on another thread
            self._draw()

    def _draw(self) -> None:
        runner, phase = self.runner, self.runner.phase
        running = now[0][0] if (now := runner.now) and not runner.tuning else None
        self.bar.value = self._progress()
        rows = list(runner.rows.values())
        ranked = phase not in AT_WORK   # a verdict after every seed would find differences by chance
        if (grid := self.grid, len(rows), running, ranked, self.metric.value, self.kind.value) != self._shown:
            found = grid.found(rows)
            self._offer(found)
            self._shared.value = f"<p>{escape(_in_all_runs(grid))}</p>"   # tuning changes the settings
            self._shown = (grid, len(rows), running, ranked, self.metric.value, self.kind.value)
            if rows and self.metric.value not in found.data:   # all runs so far have failed
                found.data[self.metric.value] = math.nan
            self.table.html = table_html(found.summary(self.metric.value), running, ranked)
            self.plot.value = self._plot(found)
            self._tell()
        if self.status.value != (status := self._said(phase)):
            self.status.value = status
            done = phase is Phase.DONE and not runner.can_retry
            self.buttons["start"].disabled = phase in AT_WORK or done
            self.buttons["start"].description = translate("Resume" if runner.ended and not done else "Start")
            self.tuning.lock(phase in AT_WORK)
            self.buttons["stop"].disabled = phase not in AT_WORK or phase is Phase.STOPPING
            self._pictured = 0.0
            self.export.offer(self.sweep if phase not in AT_WORK and rows else None, self.code)
        if self._still is not None and time.monotonic() - self._pictured > PATIENCE:
            self._pictured = time.monotonic()
            self._loop.call_soon_threadsafe(self._still.update, HTML(self.picture()))

    def _choose_metric(self, _: Any) -> None:
        with self._lock:
            if not self._offering:
                self._metric_chosen = True
                self._flush()

    def _offer(self, found: Sweep) -> None:
        """List the metrics that the runs have. Until the user chooses, show a headline metric that all of them have."""
        primary, numbers = self.grid.metric.name, found.data.select_dtypes("number").dropna(axis=1, how="all")
        names = [primary, *(name for name in numbers if name not in (*NO_METRICS, "seed", "notes"))]
        chosen = self.metric.value if self._metric_chosen and self.metric.value in names else next(
            (name for name in map(column_of, self.grid.headlines) if name != primary and name in numbers
             and numbers[name][found.data.status == "finished"].notna().all()), primary)
        options = tuple((found.describe(name).label, name) for name in in_order(names, primary))
        self._offering = True
        with self.metric.hold_sync():
            if options != self.metric.options:
                self.metric.options = options
            self.metric.value = chosen
        self._offering = False

    def _plot(self, found: Sweep) -> str:
        if not len(found.data) or found.data[self.metric.value].isna().all():
            return ""
        try:
            charts = found.charts(self.metric.value, self.kind.value)
        except BadInput:   # learning curves of a metric that is computed only after a run
            return f"<p>{translate('This metric has no value per round. Choose another plot.')}</p>"
        columns = len(list(self.grid.axes.values())[-1])
        table, width = found.summary(self.metric.value), max(460, 150 + 62 * columns)
        return "".join(svg(replace(chart, note=chart.note.removeprefix(table.caption)),
                           f"{table.metric.title}; the table has the numbers", width, scroll=True) for chart in charts)

    def _progress(self) -> str:
        runner, stage = self.runner, self.runner.stage
        whole = len(stage.runs)
        text = translate("{done:,} of {n:,} runs", done=len(runner.ended), n=whole)
        if runner.tuning:
            text = translate("Tuning: {runs}", runs=text)
        if (now := runner.now) and now[0][0] in stage.cells:   # the stage may have just changed
            (names, seed), done = now
            text += "; " + translate("now {run}, seed {seed}, round {done:,} of {rounds:,}", run=_together(names),
                                     seed=seed, done=done, rounds=stage.cells[names].rounds)
        if (left := runner.left) is not None:
            text += "; " + translate("about {time} left", time=span(left))
        share = (len(runner.ended) + runner.share) / whole
        return f'<progress max=1 value="{share:.3f}" aria-label="{translate("Runs done")}"></progress>{escape(text)}'

    def _said(self, phase: Phase) -> str:
        """Where the sweep stands, said anew only when that changes."""
        done, whole = len(self.runner.ended), sum(len(grid.runs) for grid in {self.grid, self.runner.stage})
        if phase is Phase.FAILED:
            return _alert(translate("The sweep has stopped: {problem}", problem=self.runner.problem))
        failed = sum(row["status"] == "failed" for row in self.runner.rows.values()) if phase not in AT_WORK else 0
        folder = f"<code>{escape(str(self.grid.path))}</code>"
        text = {Phase.PREPARING: translate("Looking for existing runs …"),
                Phase.RUNNING: translate("Training; the runs are in {folder}.", folder=folder),
                Phase.STOPPING: translate("Stopping …"),
                Phase.DONE: translate("All runs have ended; they are in {folder}.", folder=folder),
                Phase.STOPPED: translate("Stopped. The finished runs are kept in {folder}; Resume trains the rest.",
                                         folder=folder),
                }.get(phase, translate("Resume trains the missing runs in {folder}.", folder=folder) if done else
                      translate("Press Start: {n:,} runs in {folder}.", n=whole, folder=folder))
        if failed:
            text += " " + translate("{n:,} failed; select a cell to see why.", n=failed)
        rows = [*self.runner.rows.values()] if phase not in AT_WORK else []
        for warning, names in self.grid.manifest.warnings(rows).items() if rows else ():
            text += f"<p>{escape(', '.join(names))}: {escape(warning)}</p>"
        return f"<div role=status>{text}</div>" + "".join(
            _alert(f"{doubt[0].upper()}{doubt[1:]}.") for doubt in self.runner.doubts)

    def _tell(self) -> None:
        if self.table.chosen:
            layout, (row, column) = self.grid.found([]).summary(), map(int, self.table.chosen.split(","))
            with speaking(self._language):
                self.told.value = self.runs(layout.rows[row] + layout.columns[column])

    def runs(self, names: tuple[str, ...]) -> str:
        """The result of each seed of one combination, and the code that opens a run, as HTML."""
        metric = self.grid.found(list(self.runner.rows.values())).describe(self.metric.value)
        pieces, first = [], None
        for seed in self.grid.seeds:
            row = self.runner.rows.get((names, seed))
            if row is None:
                training = (now := self.runner.now) and now[0] == (names, seed)
                pieces.append(translate("seed {seed} is training" if training else "seed {seed} is pending", seed=seed))
                continue
            first = first or row
            pieces.append(translate("seed {seed} failed: {reason}", seed=seed, reason=row["reason"])
                          if row["status"] == "failed" else translate(
                              "seed {seed}: {value}", seed=seed, value=metric.format(row.get(metric.name, math.nan))))
        said = f"<b>{escape(_together(names))}</b>. {escape(metric.title)}, {escape('; '.join(pieces))}."
        if first is None:
            return f"<div>{said}</div>"
        code = f"run = fl.open_run({str(self.grid.path / first['folder'])!r})\nrun.figure(\"convergence\")"
        how, label = translate("To open seed {seed}:", seed=first["seed"]), translate("Code that opens the run")
        return f'<div>{said} {how}<pre tabindex=0 aria-label="{label}">{escape(code)}</pre></div>'


def _in_all_runs(grid: Grid) -> str:
    """The shared setting, unless the caption has it, and the strength of each attack that an axis names."""
    varied = [*grid.axes, *grid.tuned.values]
    attacks = {f"{described(cell.attack, 'attack', varied)}.": None
               for cell in grid.cells.values() if cell.attack is not None and "attack" in varied}
    return " ".join(attacks if grid.shared else [shared_setting(grid.experiment, varied), *attacks])


def _together(names: tuple[str, ...]) -> str:
    return f" {translate('with')} ".join(names)


def _alert(text: str) -> str:
    return f"<div role=alert class=fl-alert>{escape(text)}</div>"


def _reader(grid: Grid) -> Read | None:
    """The attack success of a run, where a cell has a backdoor; of runs without one, with the trigger of the first."""
    doors = [e.attack for e in grid.cells.values() if isinstance(e.attack, Backdoor)]
    if not doors or any(isinstance(rows_of(e.task).x, LazyInputs) for e in grid.cells.values()):
        return None
    return lambda run: {"attack_success": attack_success(
        run, run.experiment.attack if run.experiment.attack in doors else doors[0]).rate}


def _former(grid: Grid, out: str | Path | None) -> SweepPanel | None:
    """The panel that this one replaces, told to stop: of the same folder or, where none was named, the same cells."""
    found = None
    for panel in list(_LIVE):
        like = panel.grid.path.resolve() == grid.path.resolve() if out is not None else (
            panel._untuned.cells == grid.cells and panel.grid.seeds[0] == grid.seeds[0])
        if like:
            panel.stop()
            _LIVE.remove(panel)
            found = panel
    return found
