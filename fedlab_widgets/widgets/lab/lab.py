"""The lab: it creates one state, arranges the views of it, and gives Python access to both."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import speaking, translate
from ...core.threads import aside
from ...engine.execution.executors import Executor
from ...experiments.experiment import Experiment
from ...experiments.path_aliases import equal_sampler_for, our_path, rooted
from ...runs.preparation import check_executor
from ...runs.run import Run
from ..form.form import Form
from ..form.search import Search
from ..kit.closing import Descendants, close_all
from ..kit.ipywidgets_7 import show as show_widget
from ..kit.style import Names
from ..state import actions
from ..state.clock import Clock
from ..state.lab_state import LabState
from ..state.run_options import RunOptions
from ..state.session import Session
from ..state.settings.quick_starts import QuickStart
from ..state.settings.settings import Settings
from ..state.warm_up import warm_up
from . import front_end, open_labs
from .backbone_notice import BackboneNotice
from .board_view import BoardView, checked_views
from .examples_menu import ExamplesMenu
from .notices import ExamplePoint, ProblemLine, WarningLines
from .panels import Panels
from .run_views import RunViews
from .saved_output import SavedOutput
from .setup_panel import SetupPanel
from .shared_runs import sweeps_of
from .state_traits import Notifier, StateTrait

if TYPE_CHECKING:
    from ...studies.sweep_results import Sweep
    from ..runs.take_home import ShowCode
    from .all_settings import AllSettings
    from .edit_method import EditMethod
    from .run_bar import RunBar


def _forwarded(holder: str, name: str, description: str) -> Any:
    """A property for a panel that another object creates when it is first needed."""
    return property(lambda lab: getattr(getattr(lab, holder), name), doc=description)


class Lab(w.VBox):
    """The interactive lab: choose clients, partition, method, fairness, privacy and attack, and watch the training.

    `experiment`, `run`, `round` and `client` are traits. You can assign them, and use them with `observe` and
    `ipywidgets.link`. `control` and `view` give single parts of the lab for your own layout.

    Args:
        experiment: The initial settings. Defaults to those of the lab that it replaces, or else `fl.Experiment()`.
        out: The folder in which runs are saved. Defaults to `./runs`.
        device: The initial device. Defaults to "auto", as in `fl.run`.
        name: A lab replaces the earlier lab of the same name or, without a name, the one that the same cell created.
            If both have the same `out`, it takes over that lab's runs and curves. Eight labs without a name stay open;
            a ninth closes the oldest, unless that is training.
        show: The only settings that have controls, such as `("partition", "local.lr")`.
        fixed: Settings that cannot be changed, such as `{"rounds": 20}`.
        question: A line of text above the lab.
        projector: Enlarge everything, and hide the search box, *All settings* and the pages.
        round_picture: Open with the picture of the clients' updates beside the stage.
        executor: As in `fl.run`. With that of an `fl.Sites` study, the stage shows which sites are connected.
        views: The only views to show, by their names in `view`. Each number in `show` then has a slider.
        live: Train at once, and again after each change. A change deletes the run in progress, and settings that
            were trained before are shown without training.

    Raises:
        BadInput: If the experiment, a setting, a view or the device is invalid.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.Lab(fl.recipe("fedprox"), fixed={"rounds": 20})  # doctest: +SKIP
        >>> fl.Lab(show=["local.lr"], views=["convergence"], live=True)  # doctest: +SKIP
    """

    experiment = StateTrait(
        lambda lab: lab._state.settings.experiment,
        lambda lab, e: lab._state.set_experiment(e),
        "The settings that Start would train.",
    )
    run = StateTrait(
        lambda lab: lab._notifier.run(),
        lambda lab, run: lab.open_run(run),
        "The selected run; None before the first, and during training. Observers are called only with runs.",
    )
    round = StateTrait(
        lambda lab: lab._state.round,
        lambda lab, round: lab._state.rewind(round),
        "The round that is shown. Assign an earlier one to rewind, or None to follow the latest.",
    )
    client = StateTrait(
        lambda lab: lab._state.client,
        lambda lab, client: lab._state.open_client(client),
        "The ID of the client whose samples and scores are shown, or None.",
    )

    pages = _forwarded("_panels", "pages", "The pages beneath the plots. `lab.pages.chosen = 'Privacy'` opens one.")
    table = _forwarded("_panels", "table", "Each client's data, and whether it participates or is malicious.")
    contributions = _forwarded("_panels", "contributions", "Each client's leave-one-out and Shapley value.")
    groups = _forwarded("_panels", "groups", "The gap between groups, and its decomposition under other partitions.")
    keep = _forwarded("_panels", "keep", "The text, the figures and the model of the selected run.")
    inside = _forwarded("_panels", "inside", "What the method remembers, round by round.")
    recorded = _forwarded("_panels", "recorded", "All runs of the folder, to compare, name, delete and open.")
    border = _forwarded("_views", "border", "The decision boundary of each model, for two-dimensional data.")
    made = _forwarded("_views", "made", "The samples that a model generates, or the prompt that it writes.")
    server_view = _forwarded("_views", "server_view", "What a curious server sees, with a tick for each defence.")
    remedy_view = _forwarded("_views", "remedy_view", "What a fairness mitigation changed, and what it cost.")
    undo = _forwarded("_all_settings", "reset", "The button that restores the initial settings.")

    def __init__(
        self,
        experiment: Experiment | None = None,
        out: str | Path | None = None,
        device: str | None = None,
        name: str | None = None,
        *,
        show: Sequence[str] | None = None,
        fixed: Mapping[str, Any] | None = None,
        question: str = "",
        projector: bool = False,
        round_picture: bool = False,
        executor: Executor | None = None,
        views: Sequence[str] | None = None,
        live: bool = False,
    ) -> None:
        _check_arguments(experiment, executor, live)
        show, views = [show] if isinstance(show, str) else show, checked_views(views)
        if show:
            shown = experiment or Experiment()
            if sampler := equal_sampler_for(shown, [*map(rooted, show)]):
                experiment = shown.changed(**sampler)
            show = [our_path(rooted(path), [shown]) for path in show]
        old = open_labs.predecessor(name)
        self.name, self.out, self.opened = name or "lab", out, False
        self._had_more = False  # whether More was open before All settings
        self._initial = (experiment or Experiment()).changed(**fixed or {})
        self._is_lesson, self._is_plain = show is not None, show is not None or views is not None or projector
        start = experiment or (old.experiment if old is not None else Experiment())
        settings = Settings(start.changed(**fixed) if fixed else start, fixed)
        self.form = Form(settings, tuple(show or ()))
        options = RunOptions(device, executor)
        identities = open_labs.identities(name)
        self._state = state = LabState(settings, options, out, live, old._hand_over(out) if old is not None else None)
        self._clock, session = Clock(state), Session(state, open_labs.notebook(), identities)

        self._board_view = BoardView(state, session, self._is_lesson, round_picture)
        self.board, self._panels, self._views = (
            self._board_view.board,
            Panels(state),
            RunViews(state, is_wanted=views is None),
        )
        self.setup = SetupPanel(
            state, self._initial, self._open_at, show, is_bare=self._is_lesson and views is not None
        )
        self.examples = ExamplesMenu(self._run_example)
        self._saved = SavedOutput(state, self.board, views)
        self._problem, self._point, self._backbone = ProblemLine(state), ExamplePoint(state), BackboneNotice(state)
        self._warned = WarningLines(state, has_privacy_page=not self._is_plain)
        self._own_views, self._handed_out = views, list[w.Widget]()
        self.screen = w.Box(layout={"width": "100%"}).add_class("fedlab-screen")
        self._tools = w.HBox().add_class("fedlab-tools")
        super().__init__(self._rows(question))
        self.add_class("fedlab-lab")
        if projector:
            self.add_class("fedlab-projector")
        self._arrange()
        self._descendants = Descendants(self)

        self._observe_parts()
        # The board is drawn after the panels, so that they are ready when it says "done".
        flushes = [self._warned.flush, self._backbone.flush, self._panels.flush, self._views.flush]
        for flush in (*flushes, self._board_view.flush, self._saved.flush, session.save):
            self._clock.on_tick(flush)
        open_labs.register(self, old, named=name is not None)
        self._clock.start()

    def __repr__(self) -> str:
        return f"Lab({self.name!r})"

    @property
    def busy(self) -> bool:
        """Whether a run or curves are training, or about to start."""
        return self._notifier.is_busy()

    def start(self) -> None:
        """Start a run with the current settings, as the Start button does. `wait` raises if that is refused."""
        with self._state.reporting():
            actions.press(self._state, "start")

    async def wait(self, timeout: float | None = None) -> Run | None:
        """Await the end of training, and return `run`. Raises its error, or TimeoutError after `timeout` seconds."""
        return await self._clock.wait(timeout)

    def vary(self, control: str, values: Iterable[Any] | None = None, seeds: int | None = None) -> None:
        """Make a setting the horizontal axis of the plots, as its ↔ button does, and train in the background.

        If it is the axis already, the current settings are added as a further curve. After `await lab.wait()`, see
        `sweeps`.

        Args:
            control: Any number, named as in `changed`, such as "lr"; or "clients", "partition", "method",
                "aggregate", "fairness", "epsilon", "participation", "attack", "malicious" or "encode"; or its label.
            values: Numbers as the control shows them, or the names of its entries. By default, the lab proposes some.
            seeds: The number of runs at each value; 3 for a first curve.

        Raises:
            BadInput: If a run is in progress, the settings cannot run, or an argument is invalid.

        Example:
            >>> lab.vary("malicious", [0, 20, 40])  # doctest: +SKIP
        """
        from ..state.curves.actions import vary

        vary(self._state, control, values, seeds)

    def control(self, setting: str) -> w.Widget:
        """A slider or menu that shows and changes one setting, for your own layout.

        Args:
            setting: The dotted path of a number, such as "partition.alpha", or a control's key, as in `vary`.

        Returns:
            A widget, whose trait `value` is the number or the name of the entry.

        Raises:
            BadInput: If the experiment has no such setting, or it is fixed.

        Example:
            >>> ipywidgets.HBox([lab.control("local.lr"), lab.control("aggregate")])  # doctest: +SKIP
        """
        from .control import Control

        self._check_open()
        with speaking(self._state.language):
            return self._hand_out(Control(self._state, self._notifier, self._initial, setting))

    def view(self, name: str) -> w.Widget:
        """One picture of the lab, for your own layout. It stays live, in any number of cells.

        Args:
            name: "stage", "convergence", "disparity", "communication", "partition" (the table of clients), or "client"
                (the samples and scores of `client`).

        Returns:
            A widget.

        Raises:
            BadInput: For another name.

        Example:
            >>> ipywidgets.HBox([lab.view("stage"), lab.view("convergence")])  # doctest: +SKIP
        """
        self._check_open()
        checked_views([name], "name")
        return self.table if name == "partition" else self._hand_out(self._board_view.tiles([name]))

    @property
    def sweeps(self) -> dict[str, Sweep]:
        """The results so far of the selected or else the latest curves, by name, as `fl.plot_sweeps` takes them."""
        state = self._state
        with state.changing():
            return sweeps_of(state.selected_curves or next(reversed(state.history.variations), None))

    def open_run(self, run: Run) -> None:
        """Show a saved run and load its settings. Raises BadInput while another run is in progress."""
        if not isinstance(run, Run):
            raise BadInput(f"run = {run!r:.60} is not a Run; use the result of fl.run, or fl.open_run(folder)")
        self._state.open_run(run)
        self._notifier.deliver()

    def settings(self, wanted: bool = True) -> None:
        """Open or close *All settings*."""
        with self._state.changing():
            is_new, self.opened = wanted != self.opened, wanted
            if is_new and not self._is_lesson:  # the row of More would push the plots out of sight
                had_more, self._had_more = self._had_more, self.setup.expanded
                self.setup.expanded = had_more and not wanted
            for widget in (self._more, self.screen):
                _set_class(widget, "fl-is-open", wanted)
            if wanted:
                self._state.is_shown = True
                self.form.unfold()
            self._problem.leave_to_fields(wanted)
            self._arrange()
            self._follow_state()

    def retire(self) -> None:
        """Close this view, because a newer view of the same lab has replaced it."""
        self._hand_over(None)
        self._board_view.close()
        self.close()
        self._descendants.close()
        close_all(self._handed_out)

    @cached_property
    def bar(self) -> RunBar:
        """The controls for the speed and the device."""
        from .run_bar import RunBar

        with speaking(self._state.language):
            return RunBar(self._state)

    @cached_property
    def drawer(self) -> w.VBox:
        """The *All settings* panel, with the forecast."""
        return w.VBox([self.form]).add_class("fedlab-drawer") if self._is_lesson else self._all_settings

    @cached_property
    def wish_line(self) -> Search:
        """The box for searches and natural-language requests."""
        return Search(self._state.settings, self._reveal, self._state.options)

    @cached_property
    def code(self) -> ShowCode:
        """The Python for what the screen shows, on request."""
        from ..runs.take_home import ShowCode

        panel = ShowCode(self._state.code, lambda: self.form.task_field.uploads if self.form.task_field else [])
        self._state.observe(lambda _: panel.follow(), ["changes", "subject"])
        return panel

    @cached_property
    def edit_method(self) -> EditMethod:
        """The chosen method as plain PyTorch, on request."""
        from .edit_method import EditMethod

        panel = EditMethod(lambda: self._state.subject.experiment)
        self._state.observe(lambda _: panel.follow(), "subject")
        return panel

    @cached_property
    def _all_settings(self) -> AllSettings:
        from .all_settings import AllSettings

        with speaking(self._state.language):
            return AllSettings(self._state, self.form, self.bar, self._initial)

    @cached_property
    def _more(self) -> w.Button:
        with speaking(self._state.language):
            label, tooltip = translate("All settings"), translate("Every setting, in the order of a round")
        button = w.Button(description=label, tooltip=tooltip, icon="sliders", layout={"width": "auto"})
        button.on_click(lambda _: self.settings(not self.opened))
        return button.add_class("fl-opens")

    def _rows(self, question: str) -> list[w.Widget]:
        head = w.HBox([self.setup] if self._is_lesson else [self.setup, self.examples]).add_class("fedlab-head")
        rows = [head, self._tools, self._problem, self._backbone, self._point, self.screen, self._warned]
        if question:
            rows.insert(0, w.HTML(f"<p class=fedlab-question>{escape(question)}</p>"))
        if "partition" in (self._own_views or ()):
            rows.append(self.table)
        return [*rows, *([] if self._is_plain else [self.pages]), Names()]

    @cached_property
    def _centre(self) -> w.Widget:
        return self.board if self._own_views is None else self._board_view.tiles(self._own_views, has_foot=True)

    def _arrange(self, _: object = None) -> None:
        upload, side = self.form.upload, self._views.side  # the upload takes the place of the board and All settings
        first = upload or (self.drawer if self.opened else None)
        self.screen.children = (*filter(None, [first]), self._centre, *self._views.panels)
        _set_class(self.screen, "fl-uploading", upload is not None)
        for panel in self._views.panels:
            _set_class(panel, "fl-side", panel is side)
        has_tools = (self.setup.expanded or self.opened) and not self._is_plain
        with speaking(self._state.language):
            self.board.side = self._views.side_title
            self._tools.children = (self.wish_line, self._more, self.code, self.edit_method) if has_tools else ()

    def _observe_parts(self) -> None:
        state = self._state
        self.form.observe(self._arrange, "upload")
        self._views.observe(self._arrange, ["panels", "side"])
        self.setup.observe(self._toggle_more, "expanded")
        self.board.observe(self._list_method_state, "views")
        state.observe(self._follow_state, "changes")
        state.observe(self._uncover_demonstration, "example")
        self._notifier = Notifier(state, self)
        for name in ("experiment", "round", "client"):
            self._notifier.watch(self, name, trigger=name)

    def _uncover_demonstration(self, change: Any) -> None:
        """The search box that led to it lies over the plots."""
        if change.new and change.new.reference is not None:
            self.setup.expanded = False

    def _follow_state(self, _: object = None) -> None:
        self.examples.disabled = self._state.settings.is_locked
        _set_class(self.screen, "fl-varied", self._state.selected_curves is not None)
        self._list_method_state()
        if self.opened and not self._is_lesson:
            self._all_settings.follow()

    def _list_method_state(self, _: object = None) -> None:
        # Not at Start: the tab would vanish until the first evaluation.
        if not self._is_plain and (self.board.views or not self._state.is_training):
            self.pages.hidden = set() if self.board.views else {"Method state"}

    def _toggle_more(self, _: object) -> None:
        """In a lesson, More opens the remaining fields of its settings, since there is nothing else to show."""
        if self._is_lesson:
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

    def _run_example(self, example: QuickStart) -> None:
        with self._state.reporting():
            actions.run_example(self._state, example)
            if not example.baseline:  # a published setting may take long, and the settings show the expected time
                self.settings(True)

    def _check_open(self) -> None:
        if self.comm is None:
            raise BadInput("this lab was closed or replaced by a newer one; use that, or give each lab its own name=")

    def _hand_out(self, widget: w.Widget) -> w.Widget:
        self._handed_out.append(widget)
        return widget

    def _hand_over(self, out: str | Path | None) -> LabState | None:
        """Stop following the state, and return it if a lab with this folder can take over its history."""
        self._clock.close()
        if curves := self._state.selected_curves:
            curves.stop()
        is_same = Path(out or "runs").expanduser().resolve() == self._state.folder.resolve()
        return self._state if is_same or self._state.trainer.current else None

    def _ipython_display_(self) -> None:
        """The lab, above it a place to say that no page shows it, beneath it one for the picture a run leaves."""
        front_end.watch(self.board, lambda: self.experiment.to_python())
        show_widget(self)
        aside(warm_up, self._state, lambda: self.comm is None)
        self._saved.display()


def _check_arguments(experiment: Any, executor: Executor | None, live: Any) -> None:
    check_executor(executor)
    if experiment is not None and not isinstance(experiment, Experiment):
        raise BadInput(
            f"experiment = {experiment!r:.60} is not an Experiment; use fl.Experiment() or fl.recipe('fedavg')"
        )
    if executor and executor.remote and not (experiment and experiment.task.at_sites):
        raise BadInput("this executor trains on real sites; pass an experiment with task=study.task")
    if live and experiment and experiment.task.at_sites:
        raise BadInput("live = True would spend the sites' budgets on every change; leave it out, and press Start")


def _set_class(widget: w.DOMWidget, name: str, is_wanted: bool) -> None:
    (widget.add_class if is_wanted else widget.remove_class)(name)
