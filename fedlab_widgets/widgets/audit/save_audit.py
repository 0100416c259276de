"""Beneath an audit's reading: a summary to print, as a file, and the pictures of it in sections that begin closed."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import ipywidgets as w

from ...core.errors import BadInput
from ...core.user_files import free_path
from ...disparity.audit import Audit
from ..data.file_chooser import Status
from ..kit.download import content_link
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.pages import Folded
from ..kit.style import Names

SUMMARY = Word(
    "A printable two-page report of the audit: findings, rates by group and client, the disparity decomposition, "
    "fairness criteria and when each applies, and limitations. Counts below ten people are suppressed.",
    "HTML opens and prints in any browser. PDF needs Chrome or Chromium on the kernel's machine.",
    "Save it, mark every sentence that could be misread, and find the limitation that addresses it.")
HULL = Word(
    "Each curve shows how well a person's group can be inferred, from the prediction or from the client: the higher, "
    "the better. Where the prediction's curve lies above the client's, there is unique disparity.",
    "If the clients' curve is the diagonal, all have the same group mix, and all disparity is unique.",
    "Hover over a corner to see which client it adds, and how many people of the group that client has.")
ABOUT = ("For the original clients, whatever partition is chosen above. The shaded area is what predictions reveal "
         "about the group beyond the client.")
# The picture is plotly's, which knows no theme: its words take the page's ink here, its paper is clear.
LOOK = """<style>.fl-hull .js-plotly-plot .main-svg{background:none!important}
.fl-hull .js-plotly-plot .main-svg text{fill:var(--jp-content-font-color1,#1f1f1f)!important}
.fl-hull .js-plotly-plot :is(.hovertext,.hoverlayer) text{fill:#fff!important}</style>"""
BESIDE = Path("runs") / "audits"


class Summary(w.VBox):
    """Two buttons that save the summary of an audit, and a line that says where. out: the folder (`./runs/audits`)."""

    def __init__(self, out: str | Path | None = None):
        self.audit: Audit | None = None
        self.name, self.out = "", BESIDE if out is None else Path(out)
        self.status = Status()
        self.buttons = {kind: w.Button(description=f"Summary ({kind.upper()})", icon=icon, layout={"width": "auto"},
                                       tooltip=f"Save a two-page report as {kind.upper()}")
                        for kind, icon in (("html", "file-text-o"), ("pdf", "file-pdf-o"))}
        for kind, button in self.buttons.items():
            button.on_click(lambda _, kind=kind: self.status.work(lambda: self._work(kind), "Writing the summary …"))
        row = w.HBox([*self.buttons.values()], layout={"flex_flow": "row wrap", "grid_gap": "4px"})
        super().__init__([explained(row, SUMMARY), self.status, Names()], layout={"width": "auto"})
        self.add_class("fl-what-if")

    def show(self, audit: Audit, name: str) -> None:
        """Take another audit; name: of its table, for the file."""
        self.audit, self.name = audit, name
        self.status.say("")

    def save(self, kind: str) -> Path:
        """Write the summary as "html" or "pdf" into the folder, which is made, under a name that is free; the path.

        Raises BadInput as `Audit.save` does, and where the folder cannot be made.
        """
        try:
            self.out.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise BadInput(f"the folder {self.out} cannot be created ({error.strerror}); start the notebook in a "
                           "writable folder") from None
        path = self.audit.save(free_path(self.out / f"{_stem(self.name)}.{kind}"))
        self.status.say(f"Saved in {path.parent}: {path.name}. Two A4 pages; counts below ten people are suppressed.")
        self.status.value += content_link(f"Download {path.name}", path.name, path.read_bytes())
        return path

    def _work(self, kind: str) -> None:
        self.disable(True)
        try:
            self.save(kind)
        finally:
            self.disable(False)

    def disable(self, disabled: bool) -> None:
        for button in self.buttons.values():
            button.disabled = disabled


def pictures(source) -> list[Folded]:
    """The hull of an audit or a run, and the best accuracy within limits; each is made when it is first opened."""
    return [Closed("What the prediction reveals beyond the client", lambda: _hull(source)),
            Closed("Best achievable accuracy", lambda: _limits(source))]


class Closed(Folded):
    """A section that begins closed; what it holds is made on a thread when it is opened for the first time."""

    def __init__(self, title: str, make: Callable[[], w.Widget]):
        self.make, self.status = make, Status()
        self.made = w.VBox(layout={"width": "100%", "overflow": "auto"})
        super().__init__(title, w.VBox([self.status, self.made]))
        self.observe(self._opened, "selected_index")

    def _opened(self, change) -> None:
        if change.new is not None and not self.made.children:
            self.status.work(self._fill, "Drawing …")

    def _fill(self) -> None:
        self.made.children = [self.make()]
        self.status.say("")


def _hull(source) -> w.Widget:
    """The picture beneath its "?"; what it finds stands in it. It keeps its width: a narrow window scrolls it."""
    import plotly.graph_objects as go  # slow to import

    drawn = go.FigureWidget(source.figure("hull").figure)
    drawn.update_layout(paper_bgcolor="rgba(0,0,0,0)", plot_bgcolor="rgba(0,0,0,0)")
    drawn.update_xaxes(gridcolor="rgba(128,128,128,0.3)").update_yaxes(gridcolor="rgba(128,128,128,0.3)")
    drawn._config = {**drawn._config, "displayModeBar": False}   # its bar would lie over the title
    about = explained(w.HTML(f"{LOOK}<p class=fl-hint>{ABOUT}</p>"), HULL)
    scrolls = w.Box([drawn], tabbable=True, layout={"overflow": "auto", "max_width": "100%"})
    return w.VBox([about, scrolls], layout={"width": "auto"}).add_class("fl-what-if").add_class("fl-hull")


def _limits(source) -> w.Widget:
    from ..disparity.limits_panel import LimitsPanel  # with pandas, plotly and scipy: a second that no lab need wait

    return LimitsPanel.of(source)


def _stem(name: str) -> str:
    """A name for a file: letters, digits and dashes of the table's name."""
    return "audit-" + (re.sub(r"\W+", "-", Path(name).stem).strip("-") or "table")
