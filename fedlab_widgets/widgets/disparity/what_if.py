"""Drag who holds whom, and watch what moves and what does not. No retraining: predictions are frozen."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from html import escape
from importlib import import_module
from threading import Thread

import ipywidgets as w
from IPython.display import HTML, display

from ...disparity import reading, reading_html
from ...disparity.criteria import CRITERIA
from ...disparity.predictions import ATOMS, Predictions
from ...disparity.private_tables import Private
from ...disparity.rates_chart import Extent, Panel, rates_html
from ...parts.partition.by_group import ByGroup
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.partition.masked import Masked
from ...parts.partition.natural import Natural
from ..kit.controls import Slider
from ..kit.explain import explained
from ..kit.field_texts import spelled
from ..kit.field_types import Scale
from ..kit.ipywidgets_7 import show
from ..kit.pages import Folded
from ..kit.style import Names

PINNED = "The model did not change. Nobody's prediction changed."
OWN = ("<p role=note>Each client has a personalised model here. A sample that moves keeps the prediction of its former "
       "client's model; the new client's model might predict differently.</p>")
AS_IS, ALIKE, BY_GROUP, MASKED, LABELS = "as it was", "alike", "by group", "masked", "by label"
NAMES = {AS_IS: "Original", ALIKE: "IID", BY_GROUP: "By group", MASKED: "Masked disparity", LABELS: "Dirichlet"}
ANEW = "the samples are reassigned at random, so the result differs slightly from an original partition of this kind"
HELP = {AS_IS: "the partition as it was evaluated",
        ALIKE: "every client has the same distribution",
        BY_GROUP: "each group is concentrated at its own clients, which hold the fraction given by the skew",
        MASKED: "half of the clients hold samples whose label equals their group, and λ is the fraction placed so",
        LABELS: "every client has its own label distribution, and smaller α is more non-IID"}
TERM = {BY_GROUP: "group skew", MASKED: "masked disparity", LABELS: "Dirichlet α"}
DRAWS = 200      # tables that the band of the clients as they were is made from: the one in a run's record
FEW_DRAWS = 20   # tables a band is made from with three groups or more: each one is an optimisation, 2 ms and more
FEW_SAID = (f" With three or more groups the null range uses {FEW_DRAWS} permutations for a new "
            f"partition, and up to {DRAWS} for the original one.")
REST = 0.3       # seconds without a move after which these are drawn, and the picture that stays in the notebook
# A page shows the panel or the picture of it; one without a kernel would else say that it found no model.
STILL = """<style>.jp-OutputArea:has(.fl-what-if) .fl-what-if-still,
.jp-OutputArea:has(.fl-what-if-still):not(:has(.fl-what-if)) .jupyter-widgets{display:none}
.fl-what-if-still .fl-pinned{font-weight:600}</style>
<figure class=fl-what-if-still style="margin:8px 0" aria-label="A picture of the panel"><figcaption><b>Saved picture:
group fairness and disparity decomposition; partition: """


class Strength(w.Box):
    """How strong a split is: a number box, and a slider that stands for the number on a scale."""

    def __init__(self, name: str, scale: Scale, value: float):
        self.scale = scale
        self.box = w.BoundedFloatText(value=value, min=scale.low, max=scale.high, step=0.01, description=name,
                                      style={"description_width": "initial"}, layout={"width": "11em"})
        self.slider = Slider(label=f"{name}, slider", layout={"width": "auto", "min_width": "0"})
        self.slider.add_class("fl-slider").observe(self._dragged, "position")
        self.box.observe(self._follow, "value")
        self._follow()
        super().__init__([self.box, self.slider], layout={"width": "auto"})
        self.add_class("fl-strength")

    @property
    def value(self) -> float:
        return self.box.value

    def _dragged(self, change) -> None:
        self.box.value = self.scale.number(change.new)

    def _follow(self, _=None) -> None:
        self.slider.follow(self.scale, self.value)


class WhatIf(w.VBox):
    """Interactive what-if analysis: repartition a model's predictions and watch the disparity decomposition change.

    Use `WhatIf.of(run)` to create it from a run, an audit or a canonical example. The attributes `reading` and
    `partition` hold the fairness report and the partition that are shown, and `frozen` the original predictions.
    `criterion` is the switch between demographic parity, equal opportunity and equalised odds.

    Args:
        counts: Prediction counts, shape [client, group, label, prediction], or a `Predictions` object, which also
            supplies the names, `favourable`, `held_out` and `private`.
        groups: Names of the groups.
        labels: Names of the classes.
        favourable: Index of the favourable label.
        clients: Names of the clients.
        on_train: Called with the partition when the training button is pressed. Without it, the button is hidden.
        seed: Random seed of the repartitioning.
        own: Whether each client's samples were predicted by its personalised model.
        held_out: Whether the counts are from held-out samples.
        private: The noise of differentially private counts. Counts for other partitions get the same noise, so they
            show what a private release would have shown.

    Raises:
        BadInput: If the counts are invalid or do not match the names.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.WhatIf.of(fl.run(fl.Experiment()))  # doctest: +SKIP
    """

    def __init__(self, counts, groups=(), labels=(), favourable: int | None = None, clients=None,
                 on_train: Callable[[object], None] | None = None, seed: int = 0, own: bool = False,
                 held_out: bool = False, private: Private | None = None):
        self.frozen = counts if isinstance(counts, Predictions) else Predictions(
            counts, groups, labels, favourable, clients, held_out, private)
        self.on_train, self.seed = on_train, seed
        self.reading: reading.Reading | None = None
        self._draws = max(20, min(DRAWS, 10_000 // len(self.frozen.counts)))    # a slider must not wait
        self._timer: asyncio.TimerHandle | None = None
        self._still = None   # where the picture stands, beneath the panel
        self._pinned = f"<p role=note class=fl-pinned>{PINNED}</p>{OWN * own}"
        self._many = len(self.frozen.groups) > 2
        if self._many:
            self._draws = FEW_DRAWS
        known, binary = self.frozen.truth_known, len(self.frozen.labels) == len(self.frozen.groups) == 2
        splits = [AS_IS, ALIKE, BY_GROUP, *[MASKED] * (known and binary), *[LABELS] * known]
        self.choice = w.ToggleButtons(options=[(NAMES[split], split) for split in splits], description="Partition",
                                      tooltips=[HELP[split] for split in splits],
                                      style={"button_width": "auto", "description_width": "initial"},
                                      layout={"width": "auto"})
        self.criterion = w.ToggleButtons(options=[(CRITERIA[key].name, key) for key in self.frozen.criteria],
                                         value=self.frozen.criterion, description="Criterion", layout={"width": "auto"},
                                         style={"button_width": "auto", "description_width": "initial"})
        self.criterion.layout.display = None if len(self.frozen.criteria) > 1 else "none"
        self.details = w.HTML()
        self.report = w.VBox([self.details])
        self._strengths = _strengths(len(self.frozen.groups))
        self.strength = w.VBox(layout={"min_height": "36px"})
        self.standing, self.hint, self.view = w.HTML(), w.HTML(), w.HTML(layout={"width": "auto"})
        self.train = w.Button(description="Train on this partition", icon="play", layout={"width": "max-content"},
                              tooltip="Start a run with this partition")
        train = explained(self.train, "train on this partition")
        train.layout.display = None if on_train else "none"
        Thread(target=lambda: import_module("scipy.special"), daemon=True).start()   # Dirichlet needs it: 0.1 s
        self._scale = self._widest()
        self.choice.observe(self._chosen, "value")
        self.criterion.observe(self._judged, "value")
        for strength in self._strengths.values():
            strength.box.observe(self._moved, "value")
        self.train.on_click(self._train)
        super().__init__([
            _heading("Group fairness", "fairness report", "demographic parity difference", "confidence interval",
                     "demographic parity", "hidden attribute"),
            explained(self.criterion, "demographic parity", "equal opportunity", "equalised odds"), self.standing,
            _heading("What if the partition were different?", "what-if analysis"),
            w.HTML(self._pinned), explained(self.choice, "what-if partition"),
            self.hint, self.strength, train,
            _heading("Disparity decomposition", "disparity decomposition", "redundant disparity", "unique disparity",
                     "masked disparity", "global disparity", "local disparity", "bits", "null range"), self.view,
            Folded("Full report", self.report), Names()])
        self.add_class("fl-what-if")
        self._chosen()
        self.standing.value = reading_html.standing(self.reading)

    @classmethod
    def of(cls, source, on_train: Callable[[object], None] | None = None) -> WhatIf:
        """Create the panel for a run (its last held-out counts), an `Audit` or a canonical example.

        Raises:
            BadInput: If the run has no groups, no favourable label or no recorded counts.
        """
        e = getattr(source, "experiment", None)
        how = {"seed": e.seed, "own": e.own_models} if e else {}
        return cls(source.predictions(), on_train=on_train, **how)

    @property
    def partition(self):
        """The partition that is shown, as a part that an experiment accepts."""
        n, kind = len(self.frozen.counts), self.choice.value
        strength = self._strengths[kind].value if kind in self._strengths else None
        return {AS_IS: lambda: Natural(), ALIKE: lambda: IID(clients=n),
                BY_GROUP: lambda: ByGroup(clients=n, skew=strength),
                MASKED: lambda: Masked(clients=max(n, 2), lam=strength),
                LABELS: lambda: Dirichlet(clients=n, alpha=strength)}[kind]()

    @property
    def _shown(self) -> Predictions:
        """The same people, held as is chosen."""
        judged = self.frozen.under(self.criterion.value)
        return judged if self.choice.value == AS_IS else judged.split(self.partition, self.seed)

    def _judged(self, _=None):
        self._scale = self._widest()
        self._moved()
        self.standing.value = reading_html.standing(self.reading)

    def _chosen(self, _=None):
        kind = self.choice.value
        held = self._strengths.get(kind)
        self.strength.children = [explained(held, TERM[kind])] if held else []
        said = "." if kind == AS_IS else f"; {ANEW}."
        said += FEW_SAID * (self._many and kind != AS_IS)
        self.hint.value = f"<p class=fl-hint>{NAMES[kind]}: {HELP[kind]}{said}</p>"
        self.train.disabled = kind == AS_IS
        self.strength.layout.display = None if held else "none"
        self._moved()

    def _moved(self, _=None):
        """Show the parts; bands that take long, and the picture in the notebook, wait until the slider rests."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:   # nobody could call back
            return self._show()
        if self._timer:
            self._timer.cancel()
        self._timer = loop.call_later(REST, self._rested)
        self._show(ranges=not self._many)

    def _rested(self):
        if self._many:
            self._show()
        if self._still is not None:
            self._still.update(HTML(self.picture()))

    def _show(self, ranges: bool = True):
        draws = DRAWS if self.choice.value == AS_IS else self._draws   # the original has the reports' null range
        self.reading = reading.read(self._shown, draws if ranges else 0)
        self.details.value = reading_html.details(self.reading)
        panels = [_panel(self._shown, draws if ranges else 0, NAMES[self.choice.value])]
        if self.choice.value != AS_IS:
            panels.insert(0, _panel(self.frozen.under(self.criterion.value), DRAWS if ranges else 0, NAMES[AS_IS]))
        explanation = reading_html.framed(f"<p>{escape(self.reading.explanation)}</p>")
        self.view.value = rates_html(panels, Extent(bits=self._scale)) + explanation

    def picture(self) -> str:
        """Return the panel as static HTML that needs no kernel."""
        held = self._strengths.get(self.choice.value)
        split = NAMES[self.choice.value] + (f", {held.box.description} = {spelled(held.value)}" if held else "")
        return (f"{STILL}{split}</b><br>Run the cell to change the partition.</figcaption>"
                f"{reading_html.standing(self.reading)}{self._pinned}"
                f"{self.view.value}<details><summary>Full report</summary>{self.details.value}</details></figure>")

    def _ipython_display_(self) -> None:
        """The panel, and beneath it the picture that a notebook shows when nobody runs it."""
        if self._many:
            self._show()
        show(self)
        self._still = display(HTML(self.picture()), display_id=True)

    def _train(self, _):
        if self.on_train:
            self.on_train(self.partition)

    def _widest(self) -> float:
        """Bits of the longest bar to be met, at the end of a slider: on one scale, what stays is seen to stay."""
        judged = self.frozen.under(self.criterion.value)
        n, ends = len(judged.counts), [judged]
        if (NAMES[MASKED], MASKED) in self.choice.options:
            ends.append(judged.split(Masked(clients=max(n, 2), lam=1.0), self.seed))
        if len(self.frozen.groups) == 2:
            ends.append(judged.split(ByGroup(clients=n, skew=0.9), self.seed))
        found = (end.decomposition for end in ends)
        return max(d.unique + d.redundant + d.masked for d in found)


def _panel(found: Predictions, draws: int, title: str) -> Panel:
    bits = {atom: getattr(found.decomposition, atom) for atom in ATOMS}
    return Panel(found, bits | {f"{atom}_hi": found.chance(draws)[atom][1] for atom in ATOMS}, title)


def _strengths(groups: int) -> dict[str, Strength]:
    """For each split that has one."""
    return {BY_GROUP: Strength("Skew", Scale(round(1 / groups, 2), 1, False), 0.9),
            MASKED: Strength("λ", Scale(0.5, 1, False), 0.9),
            LABELS: Strength("α", Scale(0.01, 100, True), 0.5)}


def _heading(text: str, *terms: str) -> w.Widget:
    return explained(w.HTML(f"<h3>{text}</h3>").add_class("fl-heading"), *terms)
