"""The lab: the main settings, the stage and three live plots on one screen. Everything else opens from it."""

from __future__ import annotations

import asyncio
import functools
import math
import re
import time
import traceback
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from html import escape
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ...core.errors import BadInput
from ...core.events import Event, Started, Warned
from ...core.federation import Connection
from ...core.language import language, speaking, translate
from ...core.machine import give_back
from ...core.spec.part import parts_in
from ...core.threads import aside, ending
from ...core.user_code.user_objects import edited_parts, runs_user_code
from ...drawing.stage.stage import Stage
from ...engine.build_world import pack_rows, rows_of
from ...engine.execution.executors import Executor
from ...experiments.experiment import Experiment
from ...experiments.supplied import is_supplied
from ...runs.preparation import check_executor
from ...runs.privacy.standing_notes import standing_notes
from ...runs.quick_try import cut
from ...runs.report.headline_metric import headline_of
from ...runs.report.primary_metric import PrimaryMetric
from ...runs.run import Run
from ...runs.session import stream
from ..form.form import Form
from ..form.main_controls import AXES
from ..form.menu_words import in_menu_words
from ..form.partition_preview import Preview
from ..form.quick_starts import QuickStart
from ..form.search import Search
from ..kit.closing import Descendants
from ..kit.explain import explained
from ..kit.ipywidgets_7 import show
from ..kit.style import Names
from ..runs.baselines import BaselineFirst
from ..runs.phase import AT_WORK, Phase
from ..runs.runner import Runner
from . import board_controls, board_feed, front_end, open_labs
from .backbone_notice import BackboneNotice
from .board import Board
from .branching import Branching
from .client_panel import ClientPanel
from .earlier_session import EarlierSession
from .examples_menu import ExamplesMenu
from .forecast_line import SETTLE, SETTLED
from .live_feed import LiveFeed
from .panels import Panels
from .run_bar import PATIENCE, RunBar
from .run_views import RunViews
from .saved_output import SavedOutput
from .scenes import Scene, scene_of
from .setup_panel import SetupPanel

if TYPE_CHECKING:
    from ...studies.sweep_results import Sweep
    from .vary.axis import Axis
    from .vary.variation import Variation

HERTZ = 10             # flushes a second, at most
FULL_SPEED_HERTZ = 4   # during a run that is not slowed down for watching, with which drawing competes
SEEDS = 3              # at each value of a varied control
NUMBERED = re.compile(r"(\d+)-(?!\d\d-\d\dT)")   # run folders of a lab; others begin with a date


def said(handler: Callable[..., Any]) -> Callable[..., Any]:
    """A button's handler whose errors are said in the lab: elsewhere nobody would see them."""
    @functools.wraps(handler)
    def guarded(self: Lab, *args: Any) -> Any:
        try:
            return handler(self, *args)
        except BadInput as error:
            self.say_problem(str(error))
        except Exception as error:   # noqa: BLE001
            self.say_problem(f"{type(error).__name__}: {error}", traceback.format_exc())
    return guarded


class Lab(Panels):
    """The interactive lab: choose clients, partition, method, fairness, privacy and attack, and watch the training.

    `lab.experiment` holds the current settings and `lab.run` the last run. `await lab.wait()` waits for a run to end
    and raises its error if it failed. `lab.vary("clients")` makes a control the axis of the plots, and
    `lab.pages.chosen = "Sweep"` opens a page.

    Args:
        experiment: The initial settings. Defaults to `fl.Experiment()`.
        out: The folder in which runs are saved. Defaults to `./runs`.
        device: The initial device. Defaults to a GPU if one is available.
        name: A lab replaces the earlier lab of the same name, and takes over its run in progress. Without a name, it
            replaces only the lab that the same cell created before. Eight labs without a name stay open; a ninth
            closes the oldest, unless that is training.
        show: For a lesson, the only settings that can be changed, such as `("partition", "aggregate")`. The first
            screen then has only their controls.
        fixed: Settings that cannot be changed, such as `{"rounds": 20}`.
        question: A line of text above the lab.
        projector: Enlarge everything, and hide the search box, *All settings* and the pages.
        round_picture: Open with the picture of the clients' updates beside the stage.
        executor: As in `fl.run`. With that of an `fl.Sites` study, the stage shows which sites are connected.

    Raises:
        BadInput: If the experiment, a setting or the device is invalid.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.Lab(fl.recipe("fedprox"), fixed={"rounds": 20})  # doctest: +SKIP
    """

    def __init__(self, experiment: Experiment | None = None, out: str | Path | None = None, device: str | None = None,
                 name: str | None = None, *, show: Sequence[str] | None = None,
                 fixed: Mapping[str, Any] | None = None, question: str = "", projector: bool = False,
                 round_picture: bool = False, executor: Executor | None = None):
        check_executor(executor)
        if experiment is not None and not isinstance(experiment, Experiment):
            raise BadInput(f"experiment = {experiment!r:.60} is not an Experiment; use fl.Experiment() or "
                           "fl.recipe('fedavg')")
        if executor and executor.remote and not (experiment and experiment.task.at_sites):
            raise BadInput("this executor trains on real sites; pass an experiment with task=study.task")
        self._executor = executor
        old = open_labs.predecessor(name)
        begin = experiment or (old.experiment if old is not None else None)
        self.name, self.out, self.lesson, self.language = name or "lab", out, show is not None, language()
        self._training = old._training if old is not None and old.busy else BaselineFirst(Runner())
        self.runner = self._training.runner
        self._initial = (experiment or Experiment()).changed(**fixed or {})
        self._example: QuickStart | None = None   # whose description is on the screen
        self._read: Run | None = None   # the last run that has ended
        self._view_closed = self.opened = False

        self.form = Form((begin or Experiment()).changed(**fixed) if fixed else begin, tuple(show or ()), fixed,
                         search=False, hands_over_upload=True)
        self.bar, self.board, self.names = RunBar(self._pressed, device), Board(inside=round_picture), Names()
        self.setup = SetupPanel(self.form, self.bar.devices, self._open_at, show, self._initial,
                                demonstrate=None if self.lesson else self._run_example, start=self.start)
        self.examples = ExamplesMenu(self._run_example)
        self.more = w.Button(description=translate("All settings"), icon="sliders", layout=w.Layout(width="auto"),
                             tooltip=translate("Every setting, in the order of a round")).add_class("fl-opens")
        self.more.on_click(lambda _: self.settings(not self.opened))
        self._problem, self._warned, self._point = w.HTML(), w.HTML(), w.HTML().add_class("fedlab-point")
        self._backbone = BackboneNotice()
        self.screen = w.Box(layout=w.Layout(width="100%")).add_class("fedlab-screen")
        self._tools, self._plain = w.HBox().add_class("fedlab-tools"), self.lesson or projector
        self._views = RunViews(self, self.screen, self._arrange)
        self._branching = Branching(self)
        self.variation: Variation | None = None
        self._variations: dict[str, Variation] = {}   # the last one of each control
        self._session, self._saved = EarlierSession(self, self._initial), SavedOutput(self.board)
        self._feed = LiveFeed(self.board, self._training, self._hear, self._flush_panels, self._turned)
        self._arrange()
        self.client_panel = ClientPanel(self.board, self._run_on_stage, self._settings_on_stage, lambda: self.bar.where)

        head = w.HBox([self.setup] if self.lesson else [self.setup, self.examples]).add_class("fedlab-head")
        super().__init__([*([w.HTML(f"<p class=fedlab-question>{escape(question)}</p>")] if question else []),
                          head, self._tools, self._problem, self._backbone, self.screen, self._warned,
                          *([] if self._plain else [self.pages]), self.names])
        self.add_class("fedlab-lab")
        if projector:
            self.add_class("fedlab-projector")
        self._descendants = Descendants(self)

        self.form.observe(self._edited, "experiment")
        self.form.observe(lambda _: self._say_forms_problem(), "problem")
        self.setup.observe(lambda _: self._changed(), "loaded")
        self.setup.observe(self._toggle_more, "expanded")
        self.setup.on_msg(lambda _widget, message, _buffers: self._vary_clicked(message))
        self.form.observe(lambda _: self._arrange(), "upload")
        self.board.observe(lambda _: self._runs_changed(), "all_runs")
        self.board.on_msg(lambda _widget, message, _buffers: self._clicked(message))
        self.bar.compare.observe(lambda _: self._offer_controls(), ["value", "options"])
        if show:
            self.form.check_shown()
        self._buttons_follow()
        self._edited()
        open_labs.register(self, old, named=name is not None)
        aside(self._flush_for_ever, name="fedlab board")

    def __repr__(self) -> str:
        return f"Lab({self.name!r})"

    @property
    def experiment(self) -> Experiment:
        return self.form.experiment

    @property
    def run(self) -> Run | None:
        return self.runner.run

    @property
    def busy(self) -> bool:
        """Whether a run is in progress, or about to follow its baseline."""
        return self._training.waiting or self.runner.phase in AT_WORK

    @property
    def _locked(self) -> bool:
        """Whether the settings are locked: during a run, unless it is paused or rewound."""
        return self.busy and self._branching.round is None

    async def wait(self, timeout: float | None = None) -> Run:
        "Wait for the run to end and return it. Raises the run's error, or TimeoutError after `timeout` seconds."
        end = time.monotonic() + (timeout or float("inf"))
        while self.busy or (self._feed.behind or self.variation and self.variation.busy) and not self._view_closed:
            if time.monotonic() > end:
                raise TimeoutError(f"the run is still {self.runner.phase} after {timeout} s")
            await asyncio.sleep(0.05)
        if curves := self._shown_variation:
            if curves.training.problem:
                raise BadInput(curves.training.problem)
            return curves.run or self.runner.run
        if self.runner.error is not None:
            raise self.runner.error
        if self.runner.phase is Phase.FAILED:
            raise RuntimeError(self.runner.problem)
        return self.runner.run

    def start(self) -> None:
        """Start a run with the current settings, as the Start button does."""
        self._pressed("start")

    def vary(self, control: str, values: Iterable[Any] | None = None, seeds: int | None = None) -> None:
        """Make a control the horizontal axis of the plots, as its ↔ button does, and train in the background.

        If it is the axis already, the current settings are added as a further curve. See `wait` and `sweeps`.

        Args:
            control: "clients", "partition", "parameter" (the partition's slider), "method", "aggregate", "fairness",
                "epsilon", "participation", "rounds", "epochs", "attack", "malicious" or "encode"; or its label.
            values: Numbers as the control shows them, or the names of its entries. By default, the lab proposes some.
            seeds: The number of runs at each value; 3 for a first curve.

        Raises:
            BadInput: If a run is in progress, the settings cannot run, or an argument is invalid.

        Example:
            >>> lab.vary("malicious", [0, 20, 40])  # doctest: +SKIP
        """
        with self.form.host.mutex, speaking(self.language):
            axis, shown = self._proposed_axis(control), self._shown_variation
            is_further = shown is not None and shown.axis.title == axis.title
            axis = shown.axis if shown and is_further else axis
            axis = axis if values is None else axis.with_values(values)
            if shown and is_further:
                shown.add(axis, shown.seeds if seeds is None else seeds, patience=math.inf)
            else:
                self._vary(axis, SEEDS if seeds is None else seeds, patience=math.inf)

    @property
    def sweeps(self) -> dict[str, Sweep]:
        """The results so far of each curve, by its name, as `fl.plot_sweeps` takes them."""
        with self.form.host.mutex:
            curves = self.variation.curves if self.variation else []
        return {curve.name: curve.sweep for curve in curves if curve.sweep}

    @property
    def repeats(self) -> SimpleNamespace:
        """The button *Repeat with more seeds*: `toggle()` presses it or stops its training, and `busy` tells which."""
        busy = bool(self.variation and self.variation.busy)
        toggle = self._close_variation if busy else functools.partial(board_controls.repeat, self)
        return SimpleNamespace(busy=busy, toggle=toggle, close=self._close_variation)

    @property
    def _shown_variation(self) -> Variation | None:
        return self.variation if self.variation and self.variation.is_shown else None

    def _proposed_axis(self, key: str) -> Axis:
        from .vary.axis import Axis

        if self.busy:
            raise BadInput("A run is in progress. Stop it first, or wait until it ends.")
        self.setup.handle({"op": "load"})
        self._check_settings()
        return Axis.of(self.setup, key)

    def _vary(self, axis: Axis, seeds: int, patience: float = PATIENCE) -> None:
        from .vary.variation import Variation

        with self.form.host.mutex:
            self.say_problem("")
            self.board.round = None
            self.variation = self._variations[axis.key] = Variation(self, axis, seeds, patience)

    @said
    def _vary_clicked(self, message: object) -> None:
        if not isinstance(message, dict) or message.get("op") != "vary":
            return
        with self.form.host.mutex, speaking(self.language):
            key, shown = str(message.get("key")), self._shown_variation
            if shown and shown.axis.key == AXES.get(key):
                shown.close()
            elif (former := self._variations.get(AXES.get(key, key))) and self.form.current() in former.settings:
                self._close_variation()
                self.variation = former
                former.show()
            else:
                self._vary(self._proposed_axis(key), SEEDS)

    def _follow_variation(self) -> None:
        if self.variation is None:
            return
        if self.busy:   # a single run takes the board
            self.variation.close()
        self.variation.follow()
        self.setup.varied = self.variation.axis.key if self.variation.is_shown else ""
        self.setup.struck = self.variation.replaced_menus if self.variation.is_shown and not self.board.edited else []
        (self.screen.add_class if self.variation.is_shown else self.screen.remove_class)("fl-varied")

    def _source(self) -> str:
        return (self._shown_variation or self._branching).code()

    def open_run(self, run: Run) -> None:
        """Show a saved run and load its settings. Raises BadInput while another run is in progress."""
        if self.busy or not self.runner.show(run):
            raise BadInput("A run is in progress. Stop it first, or wait until it ends.")
        self._close_variation()
        self.form.show(run.experiment)

    def _close_variation(self) -> None:
        if self.variation:
            self.variation.close()

    def settings(self, wanted: bool = True) -> None:
        """Open or close *All settings*."""
        self.opened = wanted
        for widget in (self.more, self.screen):
            (widget.add_class if wanted else widget.remove_class)("fl-is-open")
        if wanted:
            self.form.unfold()
            self._buttons_follow()
        self._arrange()
        if self.form.problem:
            self._say_forms_problem()
        self._changed()

    def _toggle_more(self, _: object) -> None:
        """In a lesson, More opens the remaining fields of its settings, since there is nothing else to show."""
        if self.lesson:
            self.settings(self.setup.expanded)
        self._arrange()

    def _open_at(self, path: str) -> None:
        """Open *All settings* at a setting."""
        self.settings(True)
        self.form.reveal(path)

    def _reveal(self, path: str) -> None:
        """Show what the search found: a plot, a control of the first screen, or a line of *All settings*."""
        if path in ("convergence", "disparity", "communication"):
            self.board.send({"op": "focus", "card": path}, [])
        elif not self.setup.focus(path):
            self._open_at(path)

    def _arrange(self) -> None:
        upload = self.form.upload   # it takes the place of the stage, the plots and All settings
        (self.screen.add_class if upload else self.screen.remove_class)("fl-uploading")
        first = upload or (self.drawer if self.opened else None)
        self.screen.children = (*([first] if first else []), self.board, self._point, *self._views.made())
        wanted = (self.setup.expanded or self.opened) and not self._plain
        with speaking(self.language):
            self._tools.children = (self.wish_line, self.more, self.code, self.edit_method) if wanted else ()

    def retire(self) -> None:
        """Close this view, because a newer view of the same lab has replaced it."""
        self._view_closed = True
        self._close_variation()
        self.close()
        self._descendants.close()
        self.client_panel.close()

    def say_problem(self, text: str, details: str = "", user_frames: str = "") -> None:
        """Show an error above the plots, with the frames of user code. `details`, a traceback, is collapsed."""
        if text and not user_frames:
            with speaking(self.language):
                text = in_menu_words(text, self.experiment)
        frames = f'<pre class=fl-code tabindex="0">{escape(user_frames)}</pre>' if user_frames else ""
        more = f"<details><summary>Details</summary><pre>{escape(details)}</pre></details>" if details else ""
        alert = '<div role="alert" style="border-left:4px solid #D55E00;padding:4px 8px">'
        self._problem.value = f"{alert}{escape(text)}{frames}{more}</div>" if text else ""

    @property
    def _problem_is_shown(self) -> bool:
        """Whether the form's problem stands beside its field, or is shown as a conflict."""
        return bool(self.opened and self.form.host.waiting or self.setup.shows_conflict)

    def _say_forms_problem(self) -> None:
        self.say_problem("" if self._problem_is_shown else self.form.problem)
        self.setup.draw()

    @functools.cached_property
    def drawer(self) -> w.VBox:
        """The *All settings* panel, with the forecast."""
        if self.lesson:
            return w.VBox([self.form]).add_class("fedlab-drawer")
        return w.VBox([self.form, self.undo, explained(self._forecast, "forecast"),
                       self.bar.pace]).add_class("fedlab-drawer")

    @functools.cached_property
    def undo(self) -> w.Button:
        """The button that restores the initial settings."""
        with speaking(self.language):
            button = w.Button(description=translate("Reset the settings"), icon="undo",
                              tooltip=translate("Restore the initial settings; saved runs are kept"),
                              disabled=self.busy, layout={"width": "max-content", "margin": "8px 0"})
        button.on_click(lambda _: self._undo())
        return button

    @said
    def _undo(self) -> None:
        self._example, self._point.value, self.form.before = None, "", None
        self.form.show(self._initial)

    @functools.cached_property
    def wish_line(self) -> Search:
        """The box for searches and natural-language requests."""
        return Search(self.form, reveal=self._reveal, devices=self.bar.devices, compare=self.bar.compare)

    def _fetch(self) -> None:
        """Read the rows and begin a round, for two seconds at most: the first run would else begin a second later."""
        if runs_user_code(*parts_in(self.experiment)) or self.experiment.net.cached_backbone:
            return   # these may print, log or take long, so they run on Start only
        end = time.monotonic() + 2
        busy = lambda: self.busy or self._view_closed or time.monotonic() > end  # noqa: E731
        try:
            for _ in stream(self.experiment.changed(rounds=1), stop=busy):
                pass
        except Exception:   # noqa: BLE001   whatever a user's part raises is said when a run is started
            pass

    # Starting and steering runs.

    @said
    def _run_example(self, example: QuickStart) -> None:
        if not self.busy or self._branching.round and self.runner.halt():
            self.form.show(example.experiment.changed(**self.form.host.fixed))
            self._example = example
            with speaking(self.language):
                self._point.value = f"<p>{escape(translate(example.point))}</p>"
            if example.baseline:
                self._training.start(self.experiment, example.baseline, self._launch, example.reference)
            else:   # a published setting may take long, and the settings show the expected time
                self.settings(True)

    @said
    def _clicked(self, message: object) -> None:
        if isinstance(message, dict):
            board_controls.handle(self, message)

    @said
    def _pressed(self, name: str) -> None:
        with speaking(self.language):
            self._branching.follow()
        if name in ("start", "step", "branch") and not self._locked:
            try:
                self._check_settings()
            except BadInput as error:   # else `wait` would return an earlier run
                reason = self.setup.shows_conflict and self.setup.state["notice"].get("reason")
                self.runner.error = BadInput(reason) if reason else error
                raise
        if name == "pause" and self.runner.unfinished:   # the button says Resume
            self.form.show(self.runner.experiment)
            self._resume()
        elif name == "start" and (not self.busy or self._branching.edited and self.runner.halt()):
            self._training.start(self.experiment, self.bar.compare.value, self._launch)
        elif name != "start":
            {"step": self._branching.step, "branch": self._branching.branch, "pause": self._branching.pause,
             "stop": self._training.stop, "reset": self._reset}[name]()

    def _check_settings(self) -> None:
        """Take up edits of the user's code. Raises BadInput unless what the screen shows is what would run."""
        if self.setup.shows_conflict:
            raise BadInput("Nothing was started. Resolve the conflict first.")
        if self.form.problem:
            raise BadInput(f"Nothing was started. {self.form.problem}")
        self.form.current()

    def _launch(self, e: Experiment, paced: bool) -> None:
        self._close_variation()
        self.runner.seconds_a_round = paced * self.bar.seconds / e.rounds
        self.runner.start(e, self._folder(e), numbered=True, **self.bar.where)

    def _resume(self, paused: bool = False) -> None:
        self.say_problem("")
        recorded = next((event.settings for event in self.runner.events if isinstance(event, Started)), {})
        if edited := edited_parts(self.form.current().changed(), recorded):
            raise BadInput(f"This run cannot be resumed: {', '.join(edited)} changed since it started. Press Start for "
                           "a new run.")
        self.runner.seconds_a_round = self.bar.seconds / self.experiment.rounds
        if self.runner.resume(paused, **self.bar.where):
            self._feed.expect_news()

    def _reset(self) -> None:
        self.runner.reset()
        self.board.reset()
        self._feed.views.clear()
        self._views.clear()
        if "inside" in vars(self):
            self.inside.clear()
        self._warned.value = ""
        self._changed()
        self._runs_changed()

    def _folder(self, e: Experiment | None = None) -> Path | None:
        if self.out is None:
            return None
        out = Path(self.out).expanduser()
        there = [NUMBERED.match(path.name) for path in out.glob("*-*")]
        last = max((int(found[1]) for found in there if found), default=0)   # not how many: some may have been deleted
        return out / f"{last + 1:03d}-{(e or self.experiment).name.replace(' ', '-')}"

    # Following the settings.

    def _edited(self, _: object = None) -> None:
        """Another experiment is in the form: what was said of the one before is taken back."""
        e, example = self.experiment, self._example
        simulated = self._executor and self._executor.remote and not e.task.at_sites   # such as an example
        self.bar.given = None if simulated else self._executor
        if example is not None and not example.describes(e):
            self._example, self._point.value = None, ""
        self.say_problem("" if self._problem_is_shown else self.form.problem)
        with speaking(self.language):
            self.bar.offer_baselines(e)
        self._follow_code()
        if "edit_method" in vars(self):
            self.edit_method.follow()
        self._changed()

    def _changed(self, settle: float = SETTLE) -> None:
        """Partition the data for whoever shows it: the stage, the table of clients and the forecast."""
        e, wanted, preview, problem = self.experiment, self._needs_preview, None, ""
        scene: Scene = []
        if wanted:
            try:
                with speaking(self.language):
                    federation = replace(Preview.federation(e), connections=self._connections(e))
                    preview, scene = Preview.of(e), scene_of(Stage(federation))
            except Exception as error:   # noqa: BLE001   a user's partition may raise anything
                problem = str(error) if isinstance(error, ValueError) else f"{type(error).__name__}: {error}"
        with self.form.host.mutex:
            if (e, wanted) != (self.experiment, self._needs_preview):   # another thread has made a newer preview
                return
            self.board.preview = scene
            self._choose_scene()
            self._show_preview(e, preview, problem)
        self._report_privacy()
        self._offer_controls()
        if self.opened and not self.lesson:
            self._forecast.follow(preview and self.experiment, settle)

    def _connections(self, e: Experiment) -> tuple[Connection, ...]:
        remote = self.bar.given and self.bar.given.remote
        return remote.connections(dict(e.task)["clients"]) if remote and e.task.at_sites else ()

    @property
    def _needs_preview(self) -> bool:
        return self.setup.loaded or self.opened or "table" in vars(self)

    def _show_preview(self, e: Experiment, preview: Preview | None, problem: str) -> None:
        if problem and not self.setup.shows_conflict:
            self.say_problem(problem)
        self._label_empty_board(e, preview)
        if "table" in vars(self) and preview is None:
            self.table.refuse(in_menu_words(problem, e))
        elif "table" in vars(self):
            values, metric = None, PrimaryMetric.of(self._read.events if self._read else ())
            if self._read is not None and not preview.by_columns and (
                    _clients_of(self._read.experiment) == _clients_of(e)):
                known = self._read.clients.get(metric.name)   # NaN for those that were not evaluated
                values = None if known is None else known.reindex(range(len(preview.sizes))).tolist()
            self.table.show(e, preview, values, locked=self._locked, metric=metric)
        self.setup.show(preview)

    def _choose_scene(self) -> None:
        """The stage shows the run while the settings are its own, and else what Start or Branch would train."""
        if curves := self._shown_variation:
            self.board.edited = curves.is_edited
        elif self._branching.round is not None:
            self.board.edited = self._branching.edited
        elif self.busy:
            self.board.edited = not self.runner.events
        else:
            self.board.edited = bool(board_feed.outdated(self.board.shown(), cut(self.experiment)))

    def _run_on_stage(self) -> Run | None:
        """The run whose clients the stage shows, once it has ended."""
        return None if self.busy or self.board.edited else (self._shown_variation or self).run

    def _settings_on_stage(self) -> Experiment:
        curves = None if self.board.edited else self._shown_variation
        return curves and curves.experiment or self.experiment

    def _label_empty_board(self, e: Experiment, preview: Preview | None) -> None:
        """Shipped data are not loaded for this: until a page shows the lab, their metric is taken to be accuracy."""
        if self.runner.events:
            return
        metric = PrimaryMetric()
        if preview is not None or is_supplied(e.task):
            with suppress(BadInput):   # missing data are reported on Start
                metric = PrimaryMetric.of_task(e.net.own_task or e.task, rows_of(e.task))
        with speaking(self.language):
            self.board.expect(metric, headline_of(e, metric=metric), preview.group_names if preview else ())

    def _buttons_follow(self) -> None:
        busy = self.examples.disabled = self.busy
        with speaking(self.language):
            self.bar.follow(self.runner, busy, self._branching.edited, self._branching.offered)
        if "undo" in vars(self):
            self.undo.disabled = busy
        was_locked = self.form.host.locked
        self.form.lock(self._locked)
        if "table" in vars(self) and was_locked != self._locked:
            self._changed()
        self._follow_code()
        self.setup.draw()
        self._offer_controls()

    def _offer_controls(self) -> None:
        with self.form.host.mutex:
            self.board.controls = board_controls.offered(self)

    # Following the run.

    def _flush_for_ever(self) -> None:
        with speaking(self.language):
            hertz = HERTZ
            while not (ending(1 / hertz) or self._view_closed):
                self._flush()
                unpaced = self.runner.phase is Phase.RUNNING and not self.runner.seconds_a_round
                unpaced |= bool(self.variation and self.variation.training.busy)
                hertz = FULL_SPEED_HERTZ if unpaced else HERTZ

    @said
    def _flush(self) -> None:
        settings = self._branching.shows_run and self.runner.experiment or self.experiment
        if (connections := self._connections(settings)) != self.board.connections:
            self.board.show_connections(connections)
            self._changed()
        self._feed.flush(settings, lambda: self.say_problem(""))
        self.client_panel.follow()
        self._backbone.follow(self.experiment, self.busy or bool(self.variation and self.variation.busy))
        self._branching.follow()
        with self.form.host.mutex:
            self._choose_scene()
            self._follow_variation()
            self._session.follow()

    def _hear(self, event: Event) -> None:
        if "inside" in vars(self):
            self.inside.hear(event)
        self._views.hear(event, self.experiment)
        if isinstance(event, (Started, Warned)):
            events = self.runner.events
            on_page = standing_notes(events) if self.pages in self.children else []   # a lesson has no Privacy page
            notes = [translate("Note: {text}.", text=in_menu_words(text, self.experiment))
                     for text in board_feed.warnings(events) if text not in on_page]
            self._warned.value = "".join(f'<p role="status">{escape(note)}</p>' for note in notes)

    def _flush_panels(self, final: bool) -> bool:
        self._views.flush()
        if self.board.views or final:   # not at Start: the tab would vanish until the first evaluation
            self.pages.hidden = set() if self.board.views else {"Method state"}
        return "inside" in vars(self) and self.inside.flush(now=final)

    def _turned(self, phase: Phase, drawn: bool) -> None:
        """The runner is in another phase. drawn: whether the board shows it already."""
        if not drawn:
            self._buttons_follow()
            return
        if phase is Phase.FAILED:
            self.say_problem(self.runner.problem, self.runner.details, self.runner.user_frames)
        if not self.runner.events:
            self._warned.value = ""
        if phase in (Phase.DONE, Phase.STOPPED) and self.runner.run is not None:
            self._ended(self.runner.run)
        elif phase not in (Phase.PAUSED, Phase.STOPPING):
            self._changed()   # the table of clients is locked during a run
        if "recorded" in vars(self) and phase not in (Phase.PAUSED, Phase.STOPPING):
            self.recorded.refresh()

    def _ended(self, run: Run) -> None:
        self._read = run
        self._changed(settle=SETTLED)
        if "keep" in vars(self):
            self.keep.show(run)
        if "groups" in vars(self):
            self.groups.show(run)
        if "remedy_view" in vars(self):
            self.remedy_view.show(run)
        self._runs_changed()
        pack_rows()
        give_back()

    def _runs_changed(self) -> None:
        """Renew the picture that a saved notebook keeps."""
        if not self.busy:
            self._saved.renew(self.sweeps if self._shown_variation else {})

    @said
    def _try(self, changes: dict[str, Any]) -> None:
        """Run the experiment in the form with some changes."""
        self.form.show(self.experiment.changed(**changes))
        self._pressed("start")

    def _ipython_display_(self) -> None:
        """The lab, above it a place to say that no page shows it, beneath it one for the picture a run leaves."""
        front_end.watch(self.board, lambda: self.experiment.to_python())
        show(self)
        aside(self._fetch)
        self._saved.display()


def _clients_of(e: Experiment) -> tuple:
    """What decides who the clients are."""
    return e.task, e.partition, e.seed
