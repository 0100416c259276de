"""The pages beneath the plots. Each is created, and its modules imported, when it is first needed."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property, partial
from html import escape
from typing import TYPE_CHECKING, Any

import ipywidgets as w
import traitlets

from ...core.language import speaking, translate
from ...runs.run import Run
from ..kit.explain import explained
from ..kit.pages import Pages
from ..state import actions
from ..state.event_cursor import EventCursor
from ..state.lab_state import LabState
from ..state.run_names import name_alone
from .shared_runs import shared_runs

if TYPE_CHECKING:
    from ..memory.method_memory import Inside
    from ..runs.runs_table import RunsTable
    from ..runs.take_home import Keep
    from .client_table import ClientTable
    from .contributions_panel import ContributionsPanel
    from .groups_page import GroupsPage

SHARED_TABS = {"Fairness": {"Fairness": "Selected run", "Audit": "Audit"}, "Compare": {"Runs": "Runs"}}


class Panels:
    """Makes the pages, and keeps those that exist on the state's subject."""

    def __init__(self, state: LabState) -> None:
        self._state = state
        self._flushes: list[Callable[[], object]] = []  # of the pages that exist, for the clock's thread
        self._cursor = EventCursor()  # of the Method state page

    def flush(self) -> None:
        for flush in self._flushes:
            flush()

    @cached_property
    def pages(self) -> Pages:
        makers: dict[str, Callable[[], w.Widget]] = {
            "Clients": self._clients_page,
            "Fairness": lambda: RunPage(self._state, self.groups),
            "Privacy": self._privacy_page,
            "Runs": lambda: self.recorded,
            "Audit": self._audit_page,
            "Export": lambda: RunPage(self._state, self.keep),
            "Method state": self._inside_page,
        }
        pages = Pages(makers, "Pages", SHARED_TABS)
        pages.hidden = {"Method state"}
        pages.observe(self._refresh_runs, "chosen")
        return pages

    @cached_property
    def table(self) -> ClientTable:
        from .clients_feed import client_table_of

        return client_table_of(self._state)

    @cached_property
    def contributions(self) -> ContributionsPanel:
        from .contributions_panel import ContributionsPanel

        state = self._state
        return ContributionsPanel(state.settings, self.table, state.folder, lambda: state.options.local_device)

    @cached_property
    def groups(self) -> GroupsPage:
        from .groups_page import GroupsPage

        page = GroupsPage(lambda partition: actions.start_with(self._state, {"partition": partition}))
        traitlets.link((self._state, "criterion"), (page, "criterion"))
        self._follow_run(page.show)
        self._state.observe(lambda _: self._entitle(page), ["changes", "run"])
        self._entitle(page)
        return page

    def _entitle(self, page: GroupsPage) -> None:
        if run := self._state.run:
            entry = self._state.selected_run
            page.entitle(entry.name if entry else name_alone(run.experiment), run.experiment.task)

    @cached_property
    def keep(self) -> Keep:
        from ..runs.take_home import Keep

        page = Keep(self._shared_runs, partial(actions.start_with, self._state))
        self._follow_run(page.show)
        return page

    @cached_property
    def inside(self) -> Inside:
        from ..memory.method_memory import Inside

        panel = Inside()
        self._feed_inside(panel)
        self._flushes = [*self._flushes, partial(self._feed_inside, panel)]
        return panel

    @cached_property
    def recorded(self) -> RunsTable:
        from ..runs.runs_table import RunsTable

        table = RunsTable(self._state.folder, lambda run: self._state.open_run(run, label=table._name_of(run)))
        table._lab_names = self._state.history.names
        table.refresh()
        table.observe(self._read_titles, "table")
        self._state.observe(lambda _: table.refresh(), "run")
        return table

    def _follow_run(self, show: Callable[[Run], None]) -> None:
        """Show the selected run now, and each later one before anybody can use the page."""

        def follow(_: object = None) -> None:
            if self._state.run is not None:
                with self._state.reporting(), speaking(self._state.language):
                    show(self._state.run)

        self._state.observe(follow, "run")
        follow()

    def _shared_runs(self) -> Any:
        with self._state.mutex:
            return shared_runs(self._state)

    def _refresh_runs(self, change: Any) -> None:
        if change.new == "Runs":  # a sweep or another lab may have added some
            self.recorded.refresh()

    def _read_titles(self, _: object) -> None:
        with self._state.changing():
            self._state.history.read_titles()

    def _feed_inside(self, panel: Inside) -> None:
        is_at_rest, selection = not self._state.is_training, self._state.selection
        is_other, fresh = self._cursor.advance(selection.events if selection else ())
        if is_other:
            panel.clear()
        for event in fresh:
            panel.hear(event)
        panel.flush(now=is_at_rest)

    def _clients_page(self) -> w.Widget:
        heading = explained(w.HTML("<b>Data per client</b>"), "client data", "heterogeneity")
        return w.VBox([heading, self.table, self.contributions])

    def _privacy_page(self) -> w.Widget:
        from .privacy_page import PrivacyPage

        state, page = self._state, PrivacyPage()

        def follow(_: object = None) -> None:
            """A report takes time, so only the open page has one."""
            e, run = state.subject
            if self.pages.chosen == "Privacy":
                with state.reporting(), speaking(state.language):
                    page.show(e, run.events if run else ())

        state.observe(follow, "subject")
        self.pages.observe(follow, "chosen")
        follow()
        return page

    def _inside_page(self) -> w.Widget:
        nothing = w.HTML(
            "<p>Some methods keep state from round to round and show it here. "
            "Try <i>RFFL</i>, <i>Gossip</i> or <i>FedBuff</i> under Method.</p>"
        )
        w.dlink((self.inside.layout, "display"), (nothing.layout, "display"), lambda gone: None if gone else "none")
        return w.VBox([nothing, self.inside])

    def _audit_page(self) -> w.Widget:
        from ..audit.audit_tab import AuditTab

        return AuditTab(self._state.folder / "audits" if self._state.trainer.out else None)


class RunPage(w.VBox):
    """A page about a run. It gives way to a note while the screen shows settings that have no run."""

    children: tuple[w.Widget, ...]

    def __init__(self, state: LabState, page: w.Widget) -> None:
        self._state, self._page, self._note = state, page, w.HTML()
        self._back = w.Button(layout={"width": "max-content"}, tooltip=translate("Restore the settings of this run"))
        self._back.on_click(self._return)
        super().__init__()
        state.observe(self._follow, ["subject", "changes"])
        self._follow()

    def _follow(self, _: object = None) -> None:
        state = self._state
        if state.subject.run is not None:
            self.children = (self._page,)
            return
        with speaking(state.language):
            can_return = state.is_edited and state.run is not None
            text = translate("These settings have not been trained. Press Start.")
            if state.is_busy and not state.is_edited:
                text = translate("This page is filled when the run has ended.")
            elif state.selected_curves and not state.is_edited:
                text = translate("This value has no run.")
            name = state.selected_run.name if state.selected_run else translate("the curves")
            self._back.description = translate("Return to {name}", name=name)
        self._note.value = f"<p>{escape(text)}</p>"
        self.children = (self._note, self._back) if can_return else (self._note,)

    def _return(self, _: object) -> None:
        with self._state.reporting():
            self._state.select(self._state.selection)
