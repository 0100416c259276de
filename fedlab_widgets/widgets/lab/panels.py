"""The lab's pages and panels. Each is created, and its modules imported, when it is first needed."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ..form.menu_words import in_menu_words
from ..kit.explain import explained
from ..kit.pages import Pages
from .forecast_line import ForecastLine
from .run_chips import relate_runs, shared_runs

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment
    from ...runs.run import Run
    from ..form.form import Form
    from ..memory.method_memory import Inside
    from ..runs.runner import Runner
    from ..runs.runs_table import RunsTable
    from ..runs.take_home import Keep, ShowCode
    from .board import Board
    from .boundary import Boundary
    from .client_table import ClientTable
    from .contributions_panel import ContributionsPanel
    from .edit_method import EditMethod
    from .groups_page import GroupsPage
    from .live_feed import LiveFeed
    from .made_view import MadeView
    from .remedy_view import RemedyView
    from .run_bar import RunBar
    from .server_view import ServerView

SHARED_TABS = {"Fairness": {"Fairness": "Last run", "Audit": "Audit"},
               "Compare": {"Runs": "Runs", "Sweep": "Sweep", "Tuning": "Tuning"}}


class Panels(w.VBox):
    """The base of `Lab` that makes them. The attributes below are the lab's."""

    experiment: Experiment
    run: Run | None
    busy: bool
    out: str | Path | None
    form: Form
    bar: RunBar
    board: Board
    runner: Runner
    open_run: Callable[[Run], None]
    _feed: LiveFeed
    vary: Callable[..., None]
    _source: Callable[[], str]
    _folder: Callable[[Experiment], Path | None]
    _try: Callable[[dict[str, Any]], None]
    _changed: Callable[[], None]

    @cached_property
    def pages(self) -> Pages:
        """The pages beneath the plots."""
        pages = Pages({"Clients": self._clients_page, "Fairness": lambda: self.groups, "Privacy": self._privacy_page,
                       "Runs": lambda: self.recorded, "Sweep": self._sweep_page, "Tuning": self._tune_page,
                       "Audit": self._audit_page, "Export": lambda: self.keep, "Method state": self._inside_page},
                      "Pages", SHARED_TABS)
        pages.replaced = {"Trade-off": lambda: self.vary("epsilon")}
        pages.hidden = {"Method state"}
        pages.observe(lambda _: self._page_opened(), "chosen")
        return pages

    def _page_opened(self) -> None:
        self._report_privacy()
        if self.pages.chosen == "Runs":   # a sweep or another lab may have added some
            self.recorded.refresh()

    @cached_property
    def code(self) -> ShowCode:
        from ..runs.take_home import ShowCode

        return ShowCode(self._source, lambda: self.form.task_field.uploads if self.form.task_field else [])

    def _follow_code(self) -> None:
        if "code" in vars(self):
            self.code.follow()

    @cached_property
    def edit_method(self) -> EditMethod:
        """The chosen method as plain PyTorch, on request."""
        from .edit_method import EditMethod

        return EditMethod(lambda: self.experiment)

    @cached_property
    def _forecast(self) -> ForecastLine:
        return ForecastLine(lambda: self.bar.device, lambda: not self.busy)

    @cached_property
    def table(self) -> ClientTable:
        """Each client's data, and whether it participates or is malicious."""
        from .client_table import ClientTable

        return ClientTable(lambda changes: in_menu_words(self.form.submit(changes), self.experiment))

    @cached_property
    def contributions(self) -> ContributionsPanel:
        """Each client's leave-one-out and Shapley value, on request."""
        from .contributions_panel import ContributionsPanel

        return ContributionsPanel(self.form, self.table, self.out, lambda: self.bar.device)

    @cached_property
    def groups(self) -> GroupsPage:
        """The gap between groups client by client, and its decomposition under other partitions."""
        from .groups_page import GroupsPage

        page = GroupsPage(lambda partition: self._try({"partition": partition}))
        if self.run is not None:
            page.show(self.run)
        return page

    @cached_property
    def border(self) -> Boundary:
        """The decision boundary of each model, for two-dimensional data."""
        from .boundary import Boundary

        return Boundary()

    @cached_property
    def made(self) -> MadeView:
        """The samples that a model generates, or the prompt that it writes."""
        from .made_view import MadeView

        return MadeView(lambda: self.runner.experiment or self.experiment)

    @cached_property
    def server_view(self) -> ServerView:
        """What a curious server sees of a run, with a tick for each defence."""
        from .server_view import ServerView

        return ServerView(lambda: self.experiment, self._try)

    @cached_property
    def remedy_view(self) -> RemedyView:
        """What the fairness mitigation of a run changed, and what it cost."""
        from .remedy_view import RemedyView

        return RemedyView(lambda: self.experiment,
                          lambda runner, e: runner.start(e, self._folder(e), self.bar.device, numbered=True))

    @cached_property
    def inside(self) -> Inside:
        """What the method remembers, round by round."""
        from ..memory.method_memory import Inside

        panel = Inside()
        for event in self.runner.events[:self._feed.seen]:
            panel.hear(event)
        panel.flush(now=True)
        return panel

    @cached_property
    def recorded(self) -> RunsTable:
        """All runs of the folder, to compare, name, delete and open."""
        from ..runs.runs_table import RunsTable

        table = RunsTable(self.out or "runs", self.open_run)
        table.observe(lambda _: relate_runs(self.board), "table")   # a run may have been renamed there
        return table

    @cached_property
    def keep(self) -> Keep:
        """The text and the figures of the last run."""
        from ..runs.take_home import Keep

        page = Keep(lambda: shared_runs(self.board))
        if self.run is not None and not self.busy:
            page.show(self.run)
        return page

    def _clients_page(self) -> w.Widget:
        self.table   # noqa: B018   now there is one to be filled
        self._changed()
        return w.VBox([explained(w.HTML("<b>Data per client</b>"), "partition picture", "heterogeneity"), self.table,
                       self.contributions])

    def _privacy_page(self) -> w.Widget:
        from .privacy_page import PrivacyPage

        return PrivacyPage()

    def _report_privacy(self) -> None:
        """Of the last run while the settings are still its own, else of the settings."""
        if self.pages.chosen == "Privacy":
            own = not self.busy and self.runner.experiment == self.experiment
            self.pages.made["Privacy"].show(self.experiment, self.runner.events if own else ())

    def _inside_page(self) -> w.Widget:
        nothing = w.HTML("<p>Some methods keep state from round to round and show it here. "
                         "Try <i>RFFL</i>, <i>Gossip</i> or <i>FedBuff</i> under Method.</p>")
        w.dlink((self.inside.layout, "display"), (nothing.layout, "display"), lambda gone: None if gone else "none")
        return w.VBox([nothing, self.inside])

    def _sweep_page(self) -> w.Widget:
        from ..sweep.sweep_page import SweepPage

        return SweepPage(self.form.current, self.out, lambda: self.bar.device)

    def _tune_page(self) -> w.Widget:
        from ..sweep.tune_page import TunePage

        return TunePage(self.form, lambda: self.bar.device)

    def _audit_page(self) -> w.Widget:
        from ..audit.audit_tab import AuditTab

        return AuditTab(Path(self.out).expanduser() / "audits" if self.out else None)
