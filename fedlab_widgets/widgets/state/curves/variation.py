"""One figure of a lab's history: an axis, its curves, and the value that is chosen."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from ....core.errors import BadInput
from ....core.events import Event
from ....core.language import translate
from ....core.types import Stop
from ....core.user_code.user_objects import has_changed
from ....experiments.experiment import Experiment
from ....runs.run import Run
from ....studies.response.curve import Curve
from ..run_names import curve_names
from ..settings.client_roles import included_count
from ..settings.derivation import Choices
from ..settings.settings import Settings
from .axis import Axis
from .code import as_python
from .curve_sweep import CurveSweep
from .training import Training

MOST_CURVES, MOST_SEEDS = 4, 50
Planner = Callable[[CurveSweep, Sequence[CurveSweep], Stop], None]  # finds a curve's folder, given the other curves


class Variation:
    """As a selection, it stands for the first seed's run of its last curve, at the chosen value.

    Args:
        axis: The control and its values.
        sweeps: The curves.
        seeds: The number of runs at each value.

    Attributes:
        value: The chosen value. Until the user chooses one, it is near the middle of those with results.
        metrics: Those of the plots, once the user has chosen one.
        typed: The text of the boxes "values" and "seeds" while it is refused, which blocks Start.
        training: The latest attempt to complete the curves.
    """

    def __init__(self, axis: Axis, sweeps: Iterable[CurveSweep], seeds: Any) -> None:
        self.axis, self.sweeps, self.seeds = axis, [*sweeps], _checked_seeds(seeds)
        self.value = next(iter(axis.values))
        self.metrics: list[str] = []
        self.typed: dict[str, str] = {}
        self.training: Training | None = None
        self._is_chosen = False
        self._ended: Training | None = None  # the last one whose end `advance` has seen
        self._duplicate: CurveSweep | None = None  # found by the training thread, and removed by `advance`
        self._names: tuple[object, list[str]] = None, []

    @property
    def experiment(self) -> Experiment | None:
        """That of the chosen value, unless it is refused or has yet to be planned."""
        return self.sweeps[-1].cells.get(self.value)

    @property
    def run(self) -> Run | None:
        return self.sweeps[-1].run(self.value)

    @property
    def events(self) -> Sequence[Event]:
        return self.run.events if self.run else ()

    @property
    def settings(self) -> list[Experiment]:
        """Those of each curve."""
        return [each.settings for each in self.sweeps]

    @property
    def choices(self) -> Choices:
        """Those of the last curve, which the controls show."""
        return self.sweeps[-1].draft.choices

    @property
    def named(self) -> dict[str, CurveSweep]:
        """The curves by name."""
        sweeps, (planned, names) = self.sweeps, self._names
        if planned != (now := [(each, len(each.cells)) for each in sweeps]):
            names = curve_names(sweeps)
            self._names = now, names
        return dict(zip(names, sweeps, strict=True))

    @property
    def curves(self) -> list[Curve]:
        """The results so far."""
        return [sweep.curve(name, self.axis.values) for name, sweep in self.named.items()]

    @property
    def is_busy(self) -> bool:
        """Whether it trains, or `advance` has yet to see the end of that."""
        return self.training is not self._ended

    @property
    def problem(self) -> str:
        """The error that ended its training."""
        return self.training.problem if self.training else ""

    @property
    def version(self) -> object:
        """Changes whenever its code does."""
        return self.axis, self.seeds, self.metrics, [(each, len(each.cells)) for each in self.sweeps]

    def code(self) -> str:
        return as_python(self.named, self.seeds, self.metrics)

    def choose(self, value: str) -> None:
        if value in self.axis.values:
            self.value, self._is_chosen = value, True

    def add(self, draft: Settings, axis: Axis, seeds: Any) -> None:
        """Add the curve of other settings."""
        kept = [each for each in self.sweeps if each.settings != draft.experiment]
        if len(kept) == MOST_CURVES:
            raise BadInput(translate("At most {n} curves fit. Remove one first; its runs are kept.", n=MOST_CURVES))
        self.change(axis, seeds, [*kept, CurveSweep(axis, draft)])

    def change(self, axis: Axis, seeds: Any, sweeps: Sequence[CurveSweep] | None = None) -> None:
        """Take other values, seeds or curves. Raises BadInput, and changes nothing, if they do not fit."""
        seeds, sweeps = _checked_seeds(seeds), sweeps or self.sweeps
        for each in sweeps if axis.clients else ():
            axis.check_clients(included_count(each.settings))
        self.axis, self.seeds = axis, seeds
        self.sweeps = [
            each if each.axis == axis or each.is_outdated else CurveSweep(axis, each.draft) for each in sweeps
        ]
        if self.value not in axis.values:
            self.value, self._is_chosen = next(iter(axis.values)), False

    def train(self, planner: Planner, patience: float, previous: Training | None) -> None:
        """Complete the curves after `previous` has stopped, unless that takes more than `patience` seconds."""
        self.stop()
        current = [each for each in self.sweeps if not each.is_outdated]
        self.training = Training(current, self.seeds, partial(self._plan, planner), patience, previous)

    def stop(self) -> None:
        if self.training:
            self.training.stop()

    def advance(self) -> str:
        """Take up new results. Returns the error with which training has ended since the last call, or ""."""
        has_ended = self.is_busy and not (self.training and self.training.busy)  # first, so that no result is missed
        if self._duplicate in self.sweeps and len(self.sweeps) > 1:
            self.sweeps = [each for each in self.sweeps if each is not self._duplicate]
        if not self._is_chosen:
            self.value = self._middle()
        if not has_ended:
            return ""
        self._ended = self.training
        return self.problem

    def _middle(self) -> str:
        """Of the values with results, the one nearest to the middle. It must not depend on what they show."""
        values, points = [*self.axis.values], self.sweeps[-1].curve("", self.axis.values).points
        trained = [i for i, value in enumerate(values) if points[value].records]
        middle = len(values) // 2
        return values[min(trained, key=lambda i: (values[i] == self.axis.reference, abs(i - middle)), default=0)]

    def _plan(self, planner: Planner, curve: CurveSweep, stop: Stop) -> None:
        for name, e in () if curve.axis.key else curve.axis.values.items():
            if has_changed(e):
                raise BadInput(translate("Your code has changed since “{name}” was trained.", name=name))
        others = [each for each in self.sweeps if each is not curve]
        planner(curve, others, stop)
        if curve.cells and any(each.cells == curve.cells for each in others):
            self._duplicate = curve
            text = "No curve was added, because every value of {setting} replaces your change. Vary another control."
            raise BadInput(translate(text, setting=self.axis.title))


def _checked_seeds(seeds: Any) -> int:
    if str(seeds) not in map(str, range(1, MOST_SEEDS + 1)):
        words = {"most": MOST_SEEDS, "value": str(seeds)[:20]}
        raise BadInput(translate("Seeds must be a whole number from 1 to {most}, not “{value}”.", **words))
    return int(seeds)
