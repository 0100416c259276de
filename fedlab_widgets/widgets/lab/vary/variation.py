"""The curves of a lab: what its clicks do to them, and what the board is told of them."""

from __future__ import annotations

import math
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ....core.errors import BadInput
from ....core.language import speaking, translate
from ....core.text import span
from ....core.types import Stop
from ....core.user_code.user_objects import refreshed
from ....experiments.experiment import Experiment
from ....runs.run import Run
from ....studies.response.curve import Curve
from ..run_bar import PATIENCE
from ..run_changes import data
from . import page_state
from .axis import Axis
from .code import as_python
from .curve_names import curve_names
from .curve_sweep import CurveSweep
from .draft_choices import DraftChoices
from .training import Training

if TYPE_CHECKING:
    from ..lab import Lab

MOST_CURVES, MOST_SEEDS = 4, 50


class Variation:
    """One axis with its curves. Callers hold the form's mutex.

    Args:
        lab: The lab, whose settings give the first curve.
        axis: The control and its values.
        seeds: The number of runs at each value.
        patience: A job of more seconds states its time, and waits for a click.

    Attributes:
        is_shown: Whether the board shows the curves, and not a single run.
        experiment: That of the value on the stage, unless it is refused.
        run: Its first run, once that has ended.
        replaced_menus: The keys of the other menus that this value sets.
    """

    def __init__(self, lab: Lab, axis: Axis, seeds: int, patience: float = PATIENCE) -> None:
        self._lab, self.axis, self.seeds = lab, axis, _checked_seeds(seeds)
        self.is_shown = True
        self.run: Run | None = None
        self.experiment: Experiment | None = None
        self.replaced_menus: list[str] = []
        self._value = ""  # of the slider, once the user has moved it
        self._duplicate: CurveSweep | None = None  # found by the training thread, and removed by the lab's
        self._metrics: list[str] = []  # of the plots, once the user has chosen one
        self._drawn: dict[str, object] = {}  # what each part of the page's state was computed from
        self._set_curves([self._new_curve()])
        previous = lab.variation.training if lab.variation else None
        self.training: Training = Training(self._sweeps, self.seeds, self._plan, patience, previous)

    @property
    def curves(self) -> list[Curve]:
        """The results so far."""
        return [sweep.curve(name, self.axis.values) for name, sweep in self._named.items()]

    @property
    def _named(self) -> dict[str, CurveSweep]:
        if self._is_new("names", [len(each.cells) for each in self._sweeps]):
            with speaking(self._lab.language):
                self._names = curve_names(self._sweeps)
        return dict(zip(self._names, self._sweeps, strict=True))

    @property
    def settings(self) -> list[Experiment]:
        """Those of each curve."""
        return [each.settings for each in self._sweeps]

    @property
    def is_edited(self) -> bool:
        """Whether the lab's settings would give another curve."""
        return self._lab.experiment != self._sweeps[-1].settings

    @property
    def busy(self) -> bool:
        """Whether it trains, or has yet to draw the end of that."""
        return self.training.busy or self._drawn.get("ended") is not self.training

    def code(self) -> str:
        return as_python(self._named, self.seeds, self._metrics)

    def add(self, axis: Axis, seeds: int, patience: float = PATIENCE) -> None:
        """Add the curve of the lab's settings. The others stay if they have the same data and setting."""
        seeds, new = _checked_seeds(seeds), self._new_curve()
        kept = [each for each in self._sweeps if data(each.settings) == data(new.settings)]
        kept = [each for each in kept if each.settings != new.settings and axis.title == self.axis.title]
        if len(kept) == MOST_CURVES:
            raise BadInput(translate("At most {n} curves fit. Remove one first; its runs are kept.", n=MOST_CURVES))
        for each in (*kept, new):
            axis.check_clients(each.choices.clients)
        self.axis, self.seeds = axis, seeds
        self._set_curves([*kept, new])
        self._train(patience)

    def handle(self, message: dict[str, Any]) -> None:
        """Carry out a click on the page."""
        action, value, place = message.get("action"), message.get("value"), message.get("curve")
        curve = self._sweeps[place] if isinstance(place, int) and 0 <= place < len(self._sweeps) else None
        if action == "start":
            self._start()
        elif action == "stop":
            self.training.stop()
        elif action == "at" and str(value) in self.axis.values:
            self._value = str(value)
        elif action == "metrics" and isinstance(value, list):
            self._metrics = [*map(str, value)]
        elif action == "values" and self.axis.key:
            self._change(self.axis.with_values(str(value)), self.seeds)
        elif action == "seeds":
            self._change(self.axis, _checked_seeds(value))
        elif action == "open" and curve:
            self._open(curve, str(value))
        elif action == "remove" and curve and len(self._sweeps) > 1:
            self._remove(curve)
        elif action == "close":
            self.close()
        elif action == "show" and not self._lab.busy:
            self.show()

    def show(self) -> None:
        """Return to the curves, and to the settings of the last one."""
        self.is_shown = True
        self._drawn.clear()
        self._show_settings()

    def close(self) -> None:
        """Stop, and leave the board to single runs. A chip leads back."""
        self.training.stop()
        self.is_shown = False

    def _new_curve(self) -> CurveSweep:
        return CurveSweep(self.axis, DraftChoices(self._lab.setup.choices))

    def _set_curves(self, sweeps: Iterable[CurveSweep]) -> None:
        self._sweeps = [
            each if each.axis == self.axis or each.is_outdated else CurveSweep(self.axis, each.choices)
            for each in sweeps
        ]
        self._drawn.clear()

    def _start(self) -> None:
        self._lab._check_settings()
        if not self.is_edited:
            self._train(patience=math.inf)
        elif self.axis.key in self._lab.setup.axes:
            proposed = Axis.of(self._lab.setup, self.axis.key)
            is_same = proposed.title == self.axis.title and data(self._lab.experiment) == data(self._sweeps[0].settings)
            self.add(self.axis if is_same else proposed, self.seeds)
        else:
            self._lab.start()

    def _change(self, axis: Axis, seeds: int) -> None:
        if axis.key and self._sweeps[-1].is_outdated:
            self._lab._check_settings()
            self.add(axis, seeds)
            return
        for each in self._sweeps:
            axis.check_clients(each.choices.clients)
        self.axis, self.seeds = axis, seeds
        self._set_curves(self._sweeps)
        self._train()

    def _remove(self, curve: CurveSweep) -> None:
        was_training = self.training.busy
        self._set_curves([each for each in self._sweeps if each is not curve])
        self._show_settings()
        self._train(patience=math.inf if was_training else 0)

    def _show_settings(self) -> None:
        before, was_edited = self._lab.experiment, self._lab.board.edited
        self._lab.form.show(self._sweeps[-1].settings)
        if was_edited and before != self._lab.experiment:
            self._lab.setup.replaced(before)

    def _open(self, curve: CurveSweep, value: str) -> None:
        if (run := curve.run(value)) and not self._lab.busy:
            words = [self.axis.label(value)]
            words += [[*self._named][self._sweeps.index(curve)]] * (len(self._sweeps) > 1)
            run.tell(label=", ".join(words))
            self._lab.runner.show(run, curve.cells[value])
            self._lab.form.show(curve.cells[value])
            self._lab.setup.choices.last = ""
            self._value, self.is_shown = value, False

    def _train(self, patience: float = PATIENCE) -> None:
        current = [each for each in self._sweeps if not each.is_outdated]
        self.training = Training(current, self.seeds, self._plan, patience, self.training)

    def _plan(self, curve: CurveSweep, stop: Stop) -> None:
        lab = self._lab
        for name, e in () if curve.axis.key else curve.axis.values.items():
            if refreshed(e) != e:
                raise BadInput(translate("Your code has changed since “{name}” was trained.", name=name))
        others = [each for each in self._sweeps if each is not curve]
        taken = [each.runner.grid.path for each in others if each.runner]
        curve.plan(Path(lab.out or "runs").expanduser(), lab.bar.where, taken, stop)
        if curve.cells and any(each.cells == curve.cells for each in others):
            self._duplicate = curve
            text = "No curve was added, because every value of {setting} replaces your change. Vary another control."
            raise BadInput(translate(text, setting=self.axis.title))
        curve.adopt((run.made, run.path) for run in lab.board.runs() if run.path)

    def follow(self) -> None:
        """Bring the board up to date."""
        board, training = self._lab.board, self.training
        is_training = training.busy  # first, so that its last results are drawn before it counts as ended
        if self._duplicate in self._sweeps and len(self._sweeps) > 1:
            self._set_curves([each for each in self._sweeps if each is not self._duplicate])
        try:
            with board.hold_sync():
                news = self._news() if self.is_shown else {}
                board.curves = board.curves | news | self._status(is_training)
            planned = [len(each.cells) for each in self._sweeps]
            if self._is_new("code", (self.is_shown, self.seeds, self._metrics, planned)):
                self._lab._follow_code()
            if not is_training and self._is_new("picture", (training, self.is_shown)):
                self._lab._runs_changed()
        finally:
            if not is_training and self._is_new("ended", training) and training.problem:
                self._lab.say_problem(training.problem)

    def _is_new(self, part: str, source: object) -> bool:
        is_new = self._drawn.get(part) != source
        self._drawn[part] = source
        return is_new

    def _news(self) -> dict[str, Any]:
        versions = [each.version for each in self._sweeps]  # before the curves, which may be newer by then
        curves, last = self.curves, self._sweeps[-1]
        value = self._value if self._value in self.axis.values else self._middle(curves[-1])
        news: dict[str, Any] = {"at": value}
        if self._is_new("plots", versions):
            news |= page_state.plots_state(self.axis, curves)
        compared = [curve.points[each] for curve in curves for each in (value, self.axis.reference)]
        if self._is_new("sentence", (value, [(len(point.rows), point.gap) for point in compared])):
            news["sentence"] = page_state.sentence_state(self.axis, curves, self.settings, value)
        if self._is_new("stage", (value, value in last.cells, last.folder(value))):
            self.experiment, self.run = last.cells.get(value), last.run(value)
            self._lab.board.curve_stage = page_state.stage_state(self.experiment, self.run)
            self.replaced_menus = page_state.replaced_menus(self.axis, last.settings, self.experiment)
            news["brought"] = page_state.brought(self.axis, last.settings, self.experiment)
        return news

    def _middle(self, curve: Curve) -> str:
        """Of the values with results, the one nearest to the middle. It must not depend on what they show."""
        values = [*self.axis.values]
        trained = [i for i, value in enumerate(values) if curve.points[value].records]
        middle = len(values) // 2
        return values[min(trained, key=lambda i: (values[i] == self.axis.reference, abs(i - middle)), default=0)]

    def _status(self, is_training: bool) -> dict[str, Any]:
        done, total = self.training.progress
        text = "" if self.training.problem else translate("{done:,} of {n:,} runs", done=done, n=total)
        if seconds := self.training.seconds_left:
            text += ", " + translate("about {time} left", time=span(seconds))
        for work, batches, all_batches in self.training.activity.loops:
            if work == "computing features":
                text = translate("computing features: {share:.0%}", share=batches / all_batches)
        start = ""
        if self.is_edited:
            start = translate("Add a curve") if self.axis.key in self._lab.setup.axes else translate("Start")
        elif done < total and not is_training:
            start = translate("Start") if self.training.is_waiting else translate("Resume")
        return {
            "shown": self.is_shown,
            "title": self.axis.title,
            "seeds": self.seeds,
            "busy": is_training,
            "waiting": self.training.is_waiting,
            "status": text,
            "start": start,
        }


def _checked_seeds(seeds: Any) -> int:
    if str(seeds) not in map(str, range(1, MOST_SEEDS + 1)):
        words = {"most": MOST_SEEDS, "value": str(seeds)[:20]}
        raise BadInput(translate("Seeds must be a whole number from 1 to {most}, not “{value}”.", **words))
    return int(seeds)
