"""What is made only when somebody opens it: a section that folds, and pages of which one is shown.

Buttons and boxes alone, since Google Colab draws no `Tab` and no `Accordion`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

import ipywidgets as w
import traitlets

from ...core.language import language, speaking, translate

WIDE = {"width": "auto", "min_width": "0"}


class Folded(w.VBox):
    """A section behind a button with its title. `selected_index` is 0 while it is open, else None, as that of an
    `Accordion` with one section."""

    selected_index = traitlets.Int(None, allow_none=True)

    def __init__(self, title: str, inside: w.Widget, selected_index: int | None = None):
        self.button = w.Button(description=title, layout=WIDE).add_class("fl-section")
        self.inside = inside
        super().__init__([self.button], layout={"width": "100%"})
        self.add_class("fl-folded")
        self.button.on_click(lambda _: self.set_trait("selected_index", 0 if self.selected_index is None else None))
        self.observe(self._turned, "selected_index")
        self.selected_index = selected_index

    def _turned(self, _: object) -> None:
        is_open = self.selected_index is not None
        (self.button.add_class if is_open else self.button.remove_class)("fl-is-open")
        self.children = (self.button, self.inside) if is_open else (self.button,)


class Pages(w.VBox):
    """A row of tabs, and beneath it the chosen page, which is created when it is first chosen.

    `chosen` is the title of the page shown, or "" for none. Setting it to the title of a tab opens the page that was
    last open in that tab. `made` holds the pages created so far, and `hidden` the tabs that are listed only while open.

    Args:
        makers: The function that creates each page, by its title.
        name: What screen readers call the row of tabs.
        shared: Tabs that hold several pages, with the label of each page by its title. Other pages have their own tab.
    """

    chosen = traitlets.Unicode("")
    hidden = traitlets.Set()

    def __init__(self, makers: Mapping[str, Callable[[], w.Widget]], name: str,
                 shared: Mapping[str, Mapping[str, str]] | None = None):
        self.makers, self.made = dict(makers), dict[str, w.Widget]()
        self._shared, self._language, self._listing = shared or {}, language(), False
        self._tab_of = {title: title for title in makers} | {
            title: tab for tab, labels in self._shared.items() for title in labels}
        self._rows: dict[str, w.ToggleButtons] = {}   # the second row of each shared tab that has been opened
        self.titles = self._row(name, {tab: tab for tab in self._tab_of.values()})
        super().__init__([self.titles], layout={"width": "100%"})
        self.add_class("fl-pages")
        self.titles.observe(self._tab_clicked, "value")
        self.observe(self._turned, "chosen")
        self.observe(lambda _: self._list_tabs(), "hidden")

    @traitlets.validate("chosen")
    def _page_of_tab(self, proposal: Any) -> str:
        title = proposal.value
        if title in self.makers or title not in self._shared:
            return title
        return self._last_page(title)

    def _last_page(self, tab: str) -> str:
        return self._rows[tab].value if tab in self._rows else next(iter(self._shared.get(tab, [tab])))

    def _tab_clicked(self, change: Any) -> None:
        if not self._listing:
            self.chosen = self._last_page(change.new or "")

    def _row(self, name: str, labels: Mapping[str, str], value: str | None = None) -> w.ToggleButtons:
        return w.ToggleButtons(options=[(translate(label), title) for title, label in labels.items()], value=value,
                               description=translate(name), layout=WIDE,
                               style={"button_width": "auto", "description_width": "0"})

    def _list_tabs(self) -> None:
        current = self._tab_of.get(self.chosen)
        with speaking(self._language):
            options = tuple((translate(tab), tab) for tab in dict.fromkeys(self._tab_of.values())
                            if tab == current or tab not in self.hidden)
        self._listing = True   # new options select the first of them for a moment
        with self.titles.hold_sync():
            if options != tuple(self.titles.options):
                self.titles.options = options
            self.titles.value = current
        self._listing = False

    def _turned(self, _: object) -> None:
        title, tab = self.chosen, self._tab_of.get(self.chosen, "")
        with speaking(self._language):
            if title and title not in self.made:
                self.made[title] = self.makers[title]()
            if len(self._shared.get(tab, ())) > 1 and tab not in self._rows:
                self._rows[tab] = self._row(tab, self._shared[tab], title).add_class("fl-second-row")
                self._rows[tab].observe(lambda change: self.set_trait("chosen", change.new), "value")
        shown = [self.made[title]] if title else []
        if tab in self._rows:
            self._rows[tab].value = title
            shown.insert(0, self._rows[tab])
        self._list_tabs()
        self.children = (self.titles, *shown)
