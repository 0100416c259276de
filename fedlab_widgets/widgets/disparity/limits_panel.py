"""What is possible at best: the accuracy that no strategy could exceed on a run's rows, within limits that are typed in
or clicked, and where the run stands."""

from __future__ import annotations

import asyncio
import html as markup
import threading
import time
from typing import NamedTuple

import ipywidgets as w
import numpy as np
import pandas as pd
import plotly.graph_objects as go
from IPython.display import HTML, display

from ...core.errors import BadInput
from ...core.random import turns
from ...core.threads import aside
from ...disparity.limits import Best, Frontier, frontier, limits, tables
from ...disparity.limits_figure import COLUMNS, figure, frontier_chart, roots
from ...disparity.limits_solver import Program
from ...disparity.reading import bits, percent
from ...disparity.reading_html import STYLE, framed
from ...drawing.svg import svg
from ...runs.report.predictions import recorded
from ..data.file_chooser import Status
from ..kit.explain import explained
from ..kit.field_texts import Word
from ..kit.ipywidgets_7 import show
from ..kit.style import Names
from .what_if import Strength

ANY, OWN, EACH = "Any model", "This model, labels randomised", "This model, labels randomised per client"
WIDE = 700               # pixels of the map; a narrower page scrolls it
PATIENCE = 5             # seconds that a cell waits for the map, for the picture beneath it
POINTS, MANY = 16, 30    # of the grid along each limit; with more clients than MANY it has 10
ABOUT = ("An upper bound on accuracy on these samples, within limits on global and local disparity. For any model, it "
         "assumes access to each sample's label, group and client, so a trained model will stay below it. Nothing is "
         "trained here.")
WORDS = {
    "the limits": Word(
        "The most information that predictions may carry about the group, in bits: over all samples (global) and "
        "within clients (local). 0 bits means independence.",
        "Global 0 and local 1: demographic parity holds overall, while individual clients may violate it.",
        "Set one of them to 0: does that cost as much accuracy as setting both?"),
    "classifier": Word(
        "Any model: all possible predictions. This model, labels randomised: the run's predicted labels, flipped at "
        "random with probabilities that depend on the group, so the false and true positive rates stay within the "
        "model's ROC parallelogram. Per client: the probabilities may also depend on the client, and each client's "
        "rates stay within its own parallelogram. Thresholds use the model's scores, and can do better than both.",
        "Randomising cannot raise a model with 10% false and 60% true positives to 90% true positives at the same "
        "false positive rate.",
        "Switch between them to see how much accuracy is lost by starting from this model."),
    "the map": Word(
        "Each contour joins limits with the same best accuracy; stronger blue is more accurate. The cross marks the "
        "chosen limits. The orange path shows the run's disparities, from the first round (circle) to the last "
        "(diamond).",
        "A path towards the lower left means that disparity decreases.",
        "Click the map to set both limits, or move the cross with the two sliders or their arrow keys."),
}
# The map is plotly's, which knows no theme: its words and lines take the page's ink here, its paper is clear.
LOOK = """<style>.fl-limits{--fl-ink:var(--jp-content-font-color1,var(--vscode-editor-foreground,#1f1f1f));
--fl-ground:var(--jp-layout-color1,var(--vscode-editor-background,#fff))}
.fl-limits .js-plotly-plot .main-svg{background:none!important}
.fl-limits .js-plotly-plot .main-svg text{fill:var(--fl-ink)!important}
.fl-limits .js-plotly-plot .hoverlayer text{fill:#1f1f1f!important}
.fl-limits .js-plotly-plot .contourlevel path{stroke:var(--fl-ink)!important;stroke-opacity:.45!important}
.fl-limits .js-plotly-plot .annotation-text-g .bg{fill:var(--fl-ground)!important}
.fl-limits .js-plotly-plot :is(.point,.scatterpts)[style*="rgb(31, 31, 31)"]{stroke:var(--fl-ink)!important;
fill:var(--fl-ink)!important}
.fl-limits .js-plotly-plot :is(.xlines-above,.ylines-above){stroke:var(--fl-ink)!important}
.fl-limits .fl-bits{display:flex;align-items:center;gap:6px;margin:0}.fl-limits .fl-bits>*{margin:0}
.fl-limits .fl-bits .widget-inline-hbox{flex-wrap:nowrap}.fl-limits .fl-bits .widget-label{min-width:4.6em}
.fl-limits .fl-map{overflow-x:auto}.fl-limits .fl-map:focus-visible{outline:2px solid var(--jp-brand-color1,#1976d2)}
</style>"""
# A page shows the panel or the picture of it; one without a kernel would else say that it found no model.
STILL = """<style>.jp-OutputArea:has(.fl-limits) .fl-limits-still,
.jp-OutputArea:has(.fl-limits-still):not(:has(.fl-limits)) .jupyter-widgets{display:none}</style>"""


class Roots(NamedTuple):
    """Positions 0 to 1 along an axis of the map as bits: its scale is of square roots."""

    high: float
    low: float = 0.0

    def number(self, position: float) -> float:
        return float(f"{self.high * position**2:.3g}")

    def position(self, number: float) -> float:
        return min(number / self.high, 1.0) ** 0.5


class LimitsPanel(w.VBox):
    """Interactive plot of the best achievable accuracy within limits on global and local disparity.

    Use `LimitsPanel.of(run)` to create it from a run or an audit. It computes in a background thread: call `wait`, then
    read the results from `best` and `front`.

    Args:
        people: Sample counts, shape [group, label, client].
        of: A model's prediction counts, shape [group, label, prediction, client]. Enables the bounds for randomising
            its predicted labels.
        path: A run's trajectory on the same samples, with the columns `round`, `global_disparity`, `local_disparity`
            and `accuracy`.

    Raises:
        BadInput: If the counts are invalid, as in `fl.limits`.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.LimitsPanel.of(fl.run(fl.Experiment()))  # doctest: +SKIP
    """

    def __init__(self, people, of=None, path: pd.DataFrame | None = None):
        self.people, self.predicted, self.path = people, of, path
        self.best: Best | None = None
        self.front: Frontier | None = None
        self._lock, self._thread, self._asked, self._drawn = threading.Lock(), None, None, None
        self._grids: dict[str, Frontier] = {}
        self._paths: dict[str, pd.DataFrame | None] = {}
        self._still = self._loop = None   # where the picture stands beneath the panel, and who may draw it anew
        limits(people, 0, 0, of)     # what is wrong with the tables is said at once
        self._tops = self._ends()
        start = [0.01, 0.01]
        if path is not None:
            start = path.dropna().iloc[-1][["global_disparity", "local_disparity"]] / 2
        held = [_limit(name, top, at) for name, top, at in zip(("global", "local"), self._tops, start, strict=True)]
        self.boxes = [limit.box for limit in held]
        self.whose = w.ToggleButtons(options=[ANY, OWN, EACH], description="Classifier", style={
            "button_width": "auto", "description_width": "initial"}, layout={"width": "auto"})
        self.status, self.view, self.map = Status(), w.HTML(layout={"width": "auto"}), w.VBox()
        self.map.add_class("fl-map")
        whose = explained(self.whose, WORDS["classifier"])
        whose.layout.display = None if of is not None else "none"
        super().__init__([
            explained(w.HTML("<h3>Best achievable accuracy</h3>").add_class("fl-heading"), "global disparity",
                      "local disparity", "bits"),
            w.HTML(f"{LOOK}<p class=fl-hint>{ABOUT}</p>"),
            w.VBox([explained(limit, WORDS["the limits"]) for limit in held],
                   layout={"width": "40rem", "max_width": "100%"}),
            whose, self.view, self.status, explained(self.map, WORDS["the map"]), Names()])
        self.add_class("fl-what-if").add_class("fl-limits")
        for control in (*self.boxes, self.whose):
            control.observe(self._ask, "value")
        self._ask()

    @classmethod
    def of(cls, source) -> LimitsPanel:
        """Create the panel for a run (its held-out samples and its trajectory) or for an `Audit`.

        Raises:
            BadInput: If the run has no groups, no favourable label or no recorded counts.
        """
        people, predicted = tables(source)
        if predicted is None:
            raise BadInput(f"source is a {type(source).__name__}; pass a run or an Audit, or pass count tables to "
                           "LimitsPanel(…)")
        return cls(people, predicted, way(source) if hasattr(source, "events") else None)

    def wait(self, seconds: float = 60) -> None:
        """Wait up to `seconds` for the computation to finish."""
        end = time.monotonic() + seconds
        while self._thread is not None and time.monotonic() < end:
            turns.give_way()
            time.sleep(0.01)

    def _ask(self, _=None) -> None:
        with self._lock:
            self._asked = (*(box.value for box in self.boxes), self.whose.value)
            if self._thread is None:
                self._thread = aside(self._serve, name="fedlab limits")

    def _serve(self) -> None:
        """Answer what was asked for last, until nothing else was."""
        while True:
            with self._lock:
                asked, self._asked = self._asked, None
                if asked is None:
                    self._thread = None
                    return
            self.status.guarded(lambda asked=asked: self._answer(*asked))

    def _answer(self, most_global: float, most_local: float, whose: str) -> None:
        how = self._how(whose)
        self.best = limits(self.people, most_global, most_local, **how)
        if whose not in self._paths:
            self._paths[whose] = self._reached(how)
        rows = self._paths[whose]
        self.view.value = page(self.best, None if rows is None else rows.iloc[-1], whose)
        if whose not in self._grids:
            self._grids[whose] = self._grid(how)
        self.front = self._grids[whose]
        if self._drawn != whose:
            drawn = go.FigureWidget(figure(self.front, rows, (most_global, most_local)))
            drawn.update_layout(width=WIDE, paper_bgcolor="rgba(0,0,0,0)", plot_bgcolor="rgba(0,0,0,0)")
            drawn.data[0].on_click(self._clicked)
            self.map.children, self._drawn = (drawn,), whose
        else:
            x, y = roots(self.front, most_global, most_local)
            self.map.children[0].data[-1].update(x=[x], y=[y])
        self.status.say("")
        if self._still is not None:
            self._loop.call_soon_threadsafe(self._still.update, HTML(self.picture()))

    def picture(self) -> str:
        """Return the panel as static HTML that needs no kernel. Empty until the map is drawn."""
        if self._drawn is None:
            return ""
        chart = frontier_chart(self.front, self._paths[self._drawn], (self.best.most_global, self.best.most_local))
        title = "Best accuracy within limits on global and local disparity" + (
            "" if self.predicted is None else f": {self._drawn}")
        return (f"{STILL}<figure class=fl-limits-still style=\"margin:8px "
                f"0;max-width:640px;font-size:13px\"><figcaption><b>{title}</b><br>Saved image of the panel. Run the "
                f"cell to set limits.</figcaption>{svg(chart, title, 640, scroll=True)}{self.view.value}</figure>")

    def _ipython_display_(self) -> None:
        """The panel, and beneath it the picture that a notebook shows when nobody runs it."""
        show(self)
        self.wait(PATIENCE)   # what comes after the cell has ended is lost where nobody looks on
        try:
            self._loop = asyncio.get_running_loop()
        except RuntimeError:   # nobody could call back
            return display(HTML(self.picture()))
        self._still = display(HTML(self.picture()), display_id=True)

    def _how(self, whose: str) -> dict:
        """Whose answers, as arguments of `limits`."""
        return {} if whose == ANY else {"of": self.predicted, "each_client": whose == EACH}

    def _ends(self) -> list[float]:
        """How far the map goes, global and local: to where perfect predictions or the run are, whichever is further."""
        share = np.asarray(self.people) / np.sum(self.people)
        tops = Program(share).disparities(np.broadcast_to([[[0.0], [1.0]]], share.shape))
        if self.path is not None:
            tops = [max(top, 1.02 * self.path[f"{n}_disparity"].max())
                    for top, n in zip(tops, ("global", "local"), strict=True)]
        return [max(float(top), 1e-3) for top in tops]

    def _grid(self, how: dict) -> Frontier:
        """The map, and meanwhile how long it will take."""
        start, points = time.monotonic(), POINTS if np.shape(self.people)[2] <= MANY else 10
        axes = [top * np.linspace(0, 1, points) ** 2 for top in self._tops]

        def told(done: int, rows: int) -> None:
            left = (time.monotonic() - start) / done * (rows - done)
            if left > 0.5:
                self.status.say(f"Drawing the map: step {done} of {rows}, about {left:.0f} s left …")

        self.status.say("Drawing the map …")
        return frontier(self.people, *axes, **how, on_row=told)

    def _reached(self, how: dict) -> pd.DataFrame | None:
        """The path, with the best accuracy at the disparities of its first and its last round."""
        if self.path is None:
            return None
        rows = self.path.dropna().assign(best=np.nan)
        for i in rows.index[[0, -1]]:
            at = rows.loc[i]
            rows.loc[i, "best"] = limits(self.people, at.global_disparity, at.local_disparity, **how).accuracy
        return rows

    def _clicked(self, _, points, __) -> None:
        """Set both limits to where the map was clicked: its axes are of square roots."""
        if points.xs and points.ys:
            for box, root in zip(self.boxes, (points.ys[0], points.xs[0]), strict=True):
                box.value = float(f"{root**2:.3g}")


def _limit(name: str, top: float, value: float) -> Strength:
    """A box for a limit, its unit, and a slider along its axis of the map: what a click does, from the keyboard."""
    held = Strength(f"{name} ≤", Roots(top), float(f"{value:.2g}"))
    held.box.max, held.box.step = 10, 0.001
    held.box.value = float(f"{value:.2g}")
    held.box.layout.width = "11.5em"
    held.children = [w.HBox([held.box, w.HTML("bits")]).add_class("fl-bits"), held.slider]
    return held


def way(run) -> pd.DataFrame:
    """A run's way: for each round read its disparities in bits and its accuracy (0 to 1), all on the held-out rows."""
    rows = []
    for event, counts in recorded(run):
        told = run.predictions().with_counts(counts).favoured
        people, ones = told.sum(2), told[:, :, 1]
        share = np.divide(ones, people, out=np.zeros(people.shape), where=people > 0)
        right = told[:, 0, 0].sum() + told[:, 1, 1].sum()
        rows.append((event.round, *Program(people / people.sum()).disparities(share), right / people.sum()))
    return pd.DataFrame(rows, columns=[*COLUMNS])


def page(best: Best, stands: pd.Series | None, whose: str = ANY) -> str:
    """The best accuracy, what the limits cost, and where a run stands, as HTML."""
    said = "".join(f"<li>{markup.escape(line)}" for line in (*best.sentences, *standing(best, stands, whose)))
    return STYLE + framed(f"<p><span class=big>{best.at_most:.2f}%</span> accuracy at best<small>certified to within "
                          f"{_points(best.gap)} points; global disparity is then {bits(best.global_disparity)} bits, "
                          f"local {bits(best.local_disparity)}</small></p><ul>{said}</ul>")


def standing(best: Best, stands: pd.Series | None, whose: str = ANY) -> tuple[str, ...]:
    """Where a run stands: against what its disparities allow, and against the limits."""
    if stands is None:
        return ()
    over = [f"its {name} disparity by {bits(found - most)} bits" for name, found, most in (
        ("global", stands.global_disparity, best.most_global), ("local", stands.local_disparity, best.most_local))
        if found > most]
    way = "at the same disparities" if whose == ANY else "by randomising its predicted labels"
    return (f"After round {stands['round']:.0f} the run has {percent(stands.accuracy, 2)} accuracy on these samples, "
            f"with {bits(stands.global_disparity)} bits of global and {bits(stands.local_disparity)} of local "
            f"disparity; {way} the best achievable accuracy is {percent(stands.best, 2)}.",
            f"It exceeds the limits: {' and '.join(over)}." if over else "It is within both limits.")


def _points(share: float) -> str:
    return f"{100 * share:.1g}" if share > 1e-6 else "0.0001"
