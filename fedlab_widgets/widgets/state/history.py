"""The runs and curves of a lab, with each run's name, colour and reference."""

from __future__ import annotations

import sys
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING

from ...core.errors import BadInput, DiskProblem
from ...experiments.experiment import Experiment
from ...runs.report.run_names import with_number
from ...runs.run import Run
from ...runs.store.about import About
from ...runs.store.lineage import branchings, experiment_in
from ...runs.store.stored_run import StoredRun
from .phase import AT_WORK, Phase
from .run_changes import Relation, are_comparable, nearest, relation
from .run_entry import RunEntry
from .run_names import name_against, names_for
from .runner import Runner
from .settings.derivation import Choices

if TYPE_CHECKING:
    from .curves.variation import Variation
    from .session import Note

MAX_RUNS = 6  # that can be drawn together, each in a style of its own


class History:
    """It outlives its lab when the cell is run again. The tuples are replaced, so any thread may read them.

    Attributes:
        runs: The oldest first.
        recent: Those that have a style to themselves, the most recently used first.
        variations: One for each figure of curves, the oldest first.
        pinned: The reference that the user has chosen.
        unrestored: What earlier kernels have left, until it is restored.
    """

    def __init__(self) -> None:
        self.runs: tuple[RunEntry, ...] = ()
        self.recent: tuple[RunEntry, ...] = ()
        self.variations: tuple[Variation, ...] = ()
        self.pinned: RunEntry | None = None
        self.unrestored: Note | None = None
        self._places = count(1)
        self._relations: dict[tuple[int, int], Relation] = {}

    def add(
        self, runner: Runner, choices: Choices | None = None, label: str = "", baseline: RunEntry | None = None
    ) -> RunEntry:
        """Add a run. Without a `label`, it is named after what differs from the first run on its data."""
        for empty in [each for each in self.runs if not each.last_round and each.runner.phase not in AT_WORK]:
            self.remove(empty)
        about = _about(runner.path) if runner.phase not in AT_WORK else About()
        entry = RunEntry(runner, next(self._places), choices, title=about.title, baseline=baseline)
        entry.style = max(about.colour - 1, 0)
        if baseline:
            self.pinned = None
        self._name(entry, about.label or label, is_stored=runner.phase not in AT_WORK)
        self.runs = (*self.runs, entry)
        self.use(entry)
        return entry

    def add_stored(self, run: Run, experiment: Experiment | None = None, label: str = "") -> RunEntry:
        """The entry of a recorded run, which is added unless it is there. A branch brings its parent."""
        if known := self.find(run.path):
            if known.runner.phase not in AT_WORK and len(run.rows) != known.last_round:  # it went on elsewhere
                known.runner.read(run, known.experiment)
            return known
        runner = Runner()
        runner.read(run, experiment)
        return self.add(runner, label=label, baseline=self._parent(runner))

    def add_variation(self, variation: Variation) -> None:
        self.variations = (*self.variations, variation)

    def remove(self, entry: RunEntry) -> None:
        """Forget a run. Its folder stays."""
        self.runs = tuple(each for each in self.runs if each is not entry)
        self.recent = tuple(each for each in self.recent if each is not entry)
        self.pinned = None if self.pinned is entry else self.pinned

    def clear(self) -> None:
        self.runs, self.recent, self.variations, self.pinned = (), (), (), None

    def use(self, entry: RunEntry) -> None:
        """Make a run the most recent one. The least recent one gives up its style."""
        others = [each for each in self.recent if each is not entry][: MAX_RUNS - 1]
        free = {*range(MAX_RUNS)} - {each.style for each in others}
        entry.style = entry.style if entry.style in free else min(free)
        self.recent = (entry, *others)

    def find(self, path: Path) -> RunEntry | None:
        return next((each for each in self.runs if each.path == path.resolve()), None)

    def names(self) -> dict[Path, str]:
        """The runs' names by their folders, for pages that list or read these."""
        return {each.path: each.name for each in self.runs if each.path}

    def finished(self, e: Experiment) -> RunEntry | None:
        """The latest run that has trained exactly this experiment to its end."""
        for entry in reversed(self.runs):
            is_stored = entry.is_finished and entry.path and entry.path.exists()
            if is_stored and entry.experiment == e and not entry.branch_points and not entry.edited_code(e):
                return entry
        return None

    def comparable(self, entry: RunEntry) -> list[RunEntry]:
        """The other runs that have results on the same data."""
        others = [each for each in self.runs if each is not entry and each.last_round]
        return [each for each in others if are_comparable(each.experiment, entry.experiment)]

    def reference(self, entry: RunEntry) -> RunEntry | None:
        """What a run is compared with: the pinned run, its baseline, or else the `nearest` run.

        An unfinished baseline, such as the paused parent of a branch, gives way to a finished run of its settings.
        """
        others = {each.place: each for each in self.comparable(entry)}
        if self.pinned and self.pinned.place in others:
            return self.pinned
        if (baseline := entry.baseline) and baseline.place in others:
            if baseline.is_finished:
                return baseline
            finished = (each for each in others.values() if each.is_finished)
            return next((each for each in finished if not self.relation(each, baseline).distance), baseline)
        relations = {place: self.relation(other, entry) for place, other in others.items()}
        unfinished = [place for place, other in others.items() if not other.is_finished]
        return others.get(nearest(relations, entry.place, unfinished) or 0)

    def drawn_with(self, entry: RunEntry) -> list[RunEntry]:
        """The recent runs that can be drawn beside a run, its reference first. That becomes recent if it is not."""
        reference, comparable = self.reference(entry), self.comparable(entry)
        if reference and reference not in self.recent:
            self.use(reference)
            self.use(entry)
        return sorted((each for each in self.recent if each in comparable), key=lambda each: each is not reference)

    def relation(self, other: RunEntry, entry: RunEntry) -> Relation:
        """How a run differs from another."""
        key = other.place, entry.place
        found = self._relations.get(key)
        if found is None:
            found = relation(other.experiment, entry.experiment, other.branch_points, entry.branch_points)
            if entry.events:  # until then, its branch points are unknown
                self._relations[key] = found
        return found

    def rename(self, entry: RunEntry, title: str) -> None:
        if entry.path:
            StoredRun(entry.path).tell(title=title)
            self.read_titles()

    def name_origin(self, entry: RunEntry) -> None:
        """Name the first run on a new run's data after what differs too, such as "α 0.5" beside "α 0.1"."""
        if not (earlier := self.comparable(entry)) or (origin := earlier[0]).branch_points:
            return
        twins = [each for each in earlier if each.experiment == origin.experiment and not each.branch_points]
        others = [each.experiment for each in self.recent if each is entry or each in earlier]
        if name := name_against(origin.experiment, others):
            for twin in twins:
                twin.label = ""
            for twin in twins:
                self._name(twin, name)
                if _about(twin.path).label not in ("", twin.label):  # a run that was only opened has none
                    self.store_label(twin)

    def read_titles(self) -> None:
        """Follow runs that were renamed in their folders."""
        for entry in self.runs:
            entry.title = _about(entry.path).title

    def store_label(self, entry: RunEntry) -> None:
        """Write a run's name and colour into its folder, where Compare and shared pages find them."""
        if entry.path:
            with suppress(BadInput, DiskProblem):  # the run itself reports a folder that cannot be written
                StoredRun(entry.path).tell(label=entry.label, colour=entry.style + 1)

    def _name(self, entry: RunEntry, label: str, is_stored: bool = False) -> None:
        """Give a run a label that no other has. A stored label may end in a number, so it never gets another."""
        taken = {each.name for each in self.runs}
        if is_stored and label and label not in taken:
            entry.label = label
            return
        origin = next(iter(self.comparable(entry)), None)
        names = [label] if label and not is_stored else names_for(entry, origin, self.reference(entry))
        entry.stem = next((name for name in names if name not in taken), names[0])
        numbered = (with_number(entry.stem, n, sys.maxsize) for n in count(1))
        entry.label = next(name for name in numbered if name not in taken)

    def _parent(self, branch: Runner) -> RunEntry | None:
        """A branch's parent. The branch has a copy of its events, so its folder need not exist."""
        if not (branch.parent and branch.path and (points := branchings(branch.events))):
            return None
        path = branch.path.parent / Path(points[-1].parent).name
        if known := self.find(path):
            return known
        parent, e = Runner(), experiment_in(points[-1].round, branch.experiment, points)
        try:
            parent.read(Run(path), e)
        except BadInput:
            parent.experiment, parent.events, parent.phase = e, branch.parent, Phase.STOPPED
        return self.add(parent)


def _about(path: Path | None) -> About:
    with suppress(BadInput):  # the folder may have been deleted
        return StoredRun(path).about if path else About()
    return About()
