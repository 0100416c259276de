"""The sweep behind one curve, and the folder in which it finds and keeps its runs."""

from __future__ import annotations

import os
import shutil
import warnings
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache
from itertools import count
from pathlib import Path
from typing import Any

from ....core.errors import BadInput
from ....core.language import translate
from ....core.spec.part import parts_in
from ....core.types import Interrupted, Stop
from ....core.user_code.user_objects import has_changed, runs_user_code
from ....experiments.experiment import Experiment
from ....runs.quick_try import cut
from ....runs.run import Run
from ....runs.store.continuation import why_run_is_outdated
from ....runs.store.folder_lock import new_folder
from ....runs.store.private_folder import is_confidential, make_folder
from ....runs.store.run_folder import DATA, INITIAL
from ....runs.store.stale import same_settings
from ....studies.response.curve import Curve, Point, points_of, stored_record
from ....studies.response.plots import NO_PRIVACY
from ....studies.sweep_grid import Grid, by_name, slug, why_sweep_is_outdated
from ....studies.sweep_open import open_sweep
from ....studies.sweep_results import Sweep
from ..settings.client_roles import client_count, ids, keeps_roles, malicious
from ..settings.first_screen import outcome
from ..settings.menu_words import in_menu_words
from ..settings.settings import Settings
from ..sweep_runner import SweepRunner
from .axis import Axis


class CurveSweep:
    """An axis on the settings that the lab had when the curve was added.

    Attributes:
        cells: The experiment of each value that can run, once `plan` has ended.
        refusals: Why each other value cannot.
        runner: Trains them; None if there are none.
    """

    def __init__(self, axis: Axis, draft: Settings, known: Mapping[str, Experiment] | None = None) -> None:
        """`draft` is a copy of the lab's settings, on which all values are tried but those that are `known`."""
        self._known = known or {}
        self.axis, self.draft, self.settings = axis, draft, draft.experiment
        self.cells: dict[str, Experiment] = {}
        self.refusals: dict[str, str] = {}
        self.runner: SweepRunner | None = None
        self._runs: dict[str, Run] = {}
        self._record = cache(stored_record)
        self._curve: tuple[object, Curve] = None, Curve("", {})

    def experiment(self, name: str) -> Experiment:
        """What setting the control to a value gives. Raises BadInput if that is refused, or loses a client's role."""
        if not self.axis.key:
            return self.axis.values[name]
        if name in self._known:
            return self._known[name]
        key, value = ("privatise", "") if name == NO_PRIVACY else (self.axis.key, self.axis.values[name])
        e = outcome(self.draft, key, value).experiment
        if key != "method" and not keeps_roles(self.settings, client_count(e)):  # a baseline may pool the clients
            raise BadInput(translate("Too few clients are left to keep the excluded and malicious ones."))
        return e

    @property
    def path(self) -> Path | None:
        """Its folder, once it has one."""
        return self.runner.grid.path if self.runner else None

    def plan(self, out: Path, where: Mapping[str, Any], taken: Collection[Path], stop: Stop) -> None:
        """Try each value, and choose a folder that is not `taken`. Raises Interrupted if it is stopped."""
        if self.cells or self.refusals:
            return
        cells: dict[str, Experiment] = {}
        trained: list[Experiment] = []
        refusals = {}
        for name in self.axis.values:
            if stop():
                raise Interrupted
            try:
                cell = cut(self.experiment(name)).changed(seed=self.settings.seed)
                if (drawn := _with_attackers_drawn(cell)) in trained and name not in self._known:
                    raise BadInput(translate("It trains the same as “{name}”.", name=[*cells][trained.index(drawn)]))
                cells[name] = cell
                trained.append(drawn)
            except BadInput as error:
                refusals[name] = in_menu_words(str(error), self.settings)
        if cells:
            folder = _folder(out, f"vary-{self.axis.key.replace('.', '-') or 'runs'}", cells, taken)
            grid = self._grid(cells, folder, where)
            make_folder(folder, grid.is_confidential)  # or the next curve would take it too
            self.runner = SweepRunner(grid)
        self.cells, self.refusals = cells, refusals

    def _grid(self, cells: Mapping[str, Experiment], folder: Path, where: Mapping[str, Any]) -> Grid:
        """Every value has been checked. To check all again, `Grid.of` would partition the data once more for each."""
        title, last = self.axis.title, [*cells][-1]
        names = tuple(by_name(title, cells, self.settings))
        executor, device, workers = map(where.get, ("executor", "device", "workers"))
        grid = Grid.of(self.settings, {title: {last: cells[last]}}, 1, folder, executor, device, workers)
        return replace(grid, axes={title: names}, cells={(name,): cells[name] for name in names}).refreshed()

    def adopt(self, finished: Iterable[tuple[Experiment, Path]]) -> None:
        """Copy the lab's own runs that the sweep would only repeat. Only a sweep can tell if users' code was edited."""
        for made, source in finished:
            for name, cell in self.cells.items():
                assert self.runner is not None
                target = self.runner.grid.folder((name,), cell.seed)
                if made == cell and not target.exists() and not runs_user_code(*parts_in(cell)):
                    with suppress(BadInput, OSError):  # it is then trained
                        _copy(Run(source), target)

    def use_seeds(self, seeds: int) -> None:
        """Set how many seeds the runner trains next. It must be at rest."""
        if self.runner:
            wanted = tuple(range(self.settings.seed, self.settings.seed + seeds))
            self.runner.rows = {job: row for job, row in self.runner.rows.items() if job[1] in wanted}
            self.runner.plan(replace(self.runner.grid, seeds=wanted), None)

    def folder(self, name: str) -> Path | None:
        """That of the first seed's run at a value, once it has ended."""
        job = (name,), self.settings.seed
        return self.runner.grid.folder(*job) if self.runner and job in self.runner.rows else None

    def run(self, name: str) -> Run | None:
        """The run in that folder, with the user's objects."""
        if name not in self._runs and (folder := self.folder(name)):
            self._runs[name] = Run(folder)._holding(self.cells[name])
        return self._runs.get(name)

    @property
    def is_outdated(self) -> bool:
        """Whether the user's code has changed since. The curve then keeps its points, but can get no more."""
        return has_changed(self.settings)

    @property
    def ended(self) -> int:
        """The number of runs that have ended."""
        return len(self.runner.rows) if self.runner else 0

    @property
    def version(self) -> object:
        """Changes whenever the `curve` does."""
        return id(self), self.ended, len(self.cells), len(self.refusals), self.runner and self.runner.grid.seeds

    def curve(self, name: str, values: Iterable[str]) -> Curve:
        """The results so far at these values."""
        if self._curve[0] != (version := self.version):
            points = {value: Point(refusal=self.refusals.get(value, "")) for value in self.axis.values}
            sweep = self._sweep()
            self._curve = version, Curve("", points | (points_of(sweep, self._record) if sweep else {}), sweep)
        known = self._curve[1]
        return replace(known, name=name, points={value: known.points.get(value, Point()) for value in values})

    def _sweep(self) -> Sweep | None:
        return self.runner.grid.found([*self.runner.rows.values()]) if self.runner and self.ended else None


class StoredCurve(CurveSweep):
    """A curve of an earlier kernel whose code this one lacks, or of an earlier version. It can get no more points."""

    def __init__(self, axis: Axis, draft: Settings, cells: dict[str, Experiment], path: Path) -> None:
        super().__init__(axis, draft)
        self.cells, self._path = cells, path
        with warnings.catch_warnings(action="ignore"):  # of missing runs, which the plots show
            self._stored = open_sweep(path)

    @property
    def path(self) -> Path:
        return self._path

    @property
    def is_outdated(self) -> bool:
        return True

    @property
    def ended(self) -> int:
        return len(self._stored.data)

    def folder(self, name: str) -> Path | None:
        folder = self._path / slug(name) / f"seed-{self.settings.seed}"
        return folder if name in self.cells and folder.exists() else None

    def _sweep(self) -> Sweep | None:
        return self._stored if self.ended else None


def _with_attackers_drawn(e: Experiment) -> Experiment:
    """For comparisons only: two shares that round to the same clients train the same."""
    if e.attack is None or not (clients := client_count(e)):
        return e
    return e.model_copy(update={"attack": e.attack.model_copy(update={"malicious": ids(malicious(e, clients))})})


def _copy(run: Run, target: Path) -> None:
    def fill(draft: Path) -> None:
        shutil.copytree(run.path, draft, copy_function=_copy_or_link, dirs_exist_ok=True)

    if run.status == "finished" and not run.branch_points and not why_run_is_outdated(run):
        Run(new_folder(target, False, fill, is_confidential(run.experiment))).tell(title="", label="", colour=0)


def _copy_or_link(source: str, target: str) -> None:
    """Samples and initial weights are large and never change, so they are stored once."""
    if Path(source).name in (DATA, INITIAL):
        with suppress(OSError):
            return os.link(source, target)
    shutil.copy2(source, target)


def _folder(out: Path, stem: str, cells: Mapping[str, Experiment], taken: Collection[Path]) -> Path:
    """An earlier folder of the same curve, even from another kernel, or else a new one."""
    earlier = sorted({*out.glob(f"{stem}-*")} - {*taken})
    shared = {folder: _shared_values(folder, cells) for folder in earlier}
    if any(shared.values()):
        return max(shared, key=shared.__getitem__)
    return next(folder for number in count(1) if not (folder := out / f"{stem}-{number}").exists())


def _shared_values(folder: Path, cells: Mapping[str, Experiment]) -> int:
    """How many of these values a folder has runs of; 0 if any of those has other settings, or is outdated."""
    paths = {folder / slug(name) / f"seed-{cell.seed}": cell for name, cell in cells.items()}
    stored = [path for path in paths if path.exists()]
    if why_sweep_is_outdated(folder):
        return 0
    try:
        return len(stored) * all(same_settings(Run(path).experiment, paths[path]) for path in stored)
    except BadInput:  # it is damaged, or needs a class that is not defined
        return 0
