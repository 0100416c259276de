"""The experiment of each combination of a sweep, and what must be said about it before anything trains."""

from __future__ import annotations

import itertools
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from ..core.errors import BadInput
from ..core.spec.aliases import renamed
from ..core.spec.problem import Problem, UnusedSetting, refuse
from ..core.text import listed
from ..core.user_code.user_objects import refreshed
from ..engine.execution.executors import Executor
from ..experiments.automatic import automatic_changes
from ..experiments.experiment import Experiment
from ..experiments.labels import path_label
from ..experiments.methods.algorithm import as_method
from ..experiments.no_effect import ineffective
from ..experiments.path_aliases import our_path
from ..experiments.paths import has_path, value_at
from ..runs.preparation import ready
from ..runs.quick_try import cut
from ..runs.report.primary_metric import PrimaryMetric
from .sweep_aliases import path_in, rows_with
from .sweep_marks import marks_of, shared_setting
from .sweep_methods import METHOD, changed
from .sweep_table import Names
from .sweep_titles import is_title


class Rows:
    """The combinations of a sweep's axes. Raises BadInput, which names the combination, if one is invalid.

    Args:
        setting: What they share.
        axes: The values of each axis, by name.
        tuned: The paths that tuning will set.
        executor: Where they will train, like `device`.
        keys: What the user wrote for a path, if its meaning depends on the row.

    Attributes:
        cells: The experiment of each combination.
        marks: How each departs from the setting.
        notes: Sentences for the caption, on axes that some methods lack.
    """

    def __init__(
        self,
        setting: Experiment,
        axes: Mapping[str, Mapping[str, Any]],
        tuned: Collection[str],
        executor: Executor | None,
        device: str | None,
        keys: Mapping[str, str],
    ) -> None:
        self.setting, self._axes, self._tuned, self._keys = setting, axes, tuned, keys
        self._executor, self._device = executor, device
        self._methods = axes.get(METHOD, {})
        self.cells: dict[Names, Experiment] = {}
        self.marks: dict[Names, tuple[str, ...]] = {}
        for names in itertools.product(*axes.values()):
            changes = {path: axes[path][name] for path, name in zip(axes, names, strict=True)}
            with blaming(names):
                changes = self._resolved(changes)
                self.cells[names] = self._cell(changes)
                self.marks[names] = self._marks(changes, self.cells[names])
        self.notes = tuple(self._notes())

    @property
    def own(self) -> frozenset[Names]:
        """The combinations whose method is no recipe's name, so that its fields may be edited between calls."""
        if not self._methods:
            return frozenset()
        return frozenset(names for names in self.cells if not isinstance(self._methods[self._title(names)], str))

    @property
    def shared(self) -> str:
        """In words, the setting on which the methods are compared; "" without a method axis."""
        if not self._methods:
            return ""
        adjusted = [path for cell in self.cells.values() for path in automatic_changes(self.setting, cell)]
        meant = [our_path(key, [self.setting]) for key in self._keys.values()]
        return shared_setting(self.setting, [*self._axes, *self._tuned, *meant, *adjusted])

    def primary_metric(self) -> PrimaryMetric:
        """The metric that heads the table. This tries each experiment on its data, and so runs the user's code."""
        metrics = []
        for names, cell in self.cells.items():
            with blaming(names):
                world = ready(cell, self._executor, self._device)[0].world
                problems = ineffective_in_all(cell, world.clients, self.cells.values())
                refuse(problem for problem in problems if not {*problem.paths} & {*self._tuned})
                metrics.append(PrimaryMetric.of_task(cell.net.own_task or cell.task, world.data))
                del world  # or the device would hold two copies while the next is made
        if len({each.positives for each in metrics}) > 1:  # no one class can head the table
            metrics = [replace(each, positives=()) for each in metrics]
        labels = sorted({each.label for each in metrics})
        is_ranked = self._tuned or (self._methods and "task" not in self._axes)
        if len(labels) > 1 and is_ranked:
            raise BadInput(
                f"the runs have different primary metrics ({listed(labels)}), so they cannot be ranked or tuned "
                "together; use one sweep for each"
            )
        return metrics[0]

    def warnings(self) -> list[str]:
        """Where the rows are not what their names say."""
        texts = []
        for names, marks in self.marks.items():
            texts += [f"{self._title(names)} {mark}, so its row is marked" for mark in marks]
        return [*dict.fromkeys(texts)]

    def _title(self, names: Names) -> str:
        """The name of a combination's method or, without that axis, all its names."""
        return names[[*self._axes].index(METHOD)] if self._methods else " with ".join(names)

    def _resolved(self, changes: dict[str, Any]) -> dict[str, Any]:
        """The changes under the paths that their keys have in this row."""
        keys = {path: key for path, key in self._keys.items() if path in changes}
        try:
            row = self._cell({path: value for path, value in changes.items() if path not in keys}) if keys else None
        except BadInput:  # it is reported with all its changes, unless these mend it
            return changes
        return renamed(changes, {path: path_in(row, path, key) or path for path, key in keys.items() if row})

    def _cell(self, changes: Mapping[str, Any]) -> Experiment:
        return up_to_date(cut(changed(self.setting, changes, others=self._methods.values())))

    def _marks(self, changes: Mapping[str, Any], cell: Experiment) -> tuple[str, ...]:
        """Lost privacy is refused, unless the row asks for it or is a baseline that sends nothing."""
        if not self._methods:
            return ()
        marks = marks_of(self.setting, changes, cell, self._tuned)
        lost = [mark for mark in marks if mark.lost_privacy]
        if lost and as_method(cell.method)._federates and not isinstance(changes[METHOD], (Experiment, Mapping)):
            raise BadInput(
                f"the method {lost[0].text}, which the setting has. Remove the row, or give it as an experiment "
                "without that protection, as in setting.changed(method=..., privatise=None); it is then marked"
            )
        return tuple(mark.text for mark in marks)

    def _notes(self) -> Iterator[str]:
        for path in self._axes if self._methods else ():
            if path == METHOD or is_title(path):
                continue
            having = rows_with(self.cells, path, self._keys, self.setting)
            if without := dict.fromkeys(self._title(names) for names in self.cells if names not in having):
                yield f"{path_label(self.setting, path)} does not apply to {listed([*without])}."


def ineffective_in_all(e: Experiment, clients: int, rows: Collection[Experiment]) -> Iterator[Problem]:
    """Like `ineffective` for one of a sweep's rows, which may hold a value that only another row uses."""
    for problem in ineffective(e, clients):
        path = problem.paths[0]
        alike = (row for row in rows if has_path(row, path) and value_at(row, path) == value_at(e, path))
        if not isinstance(problem, UnusedSetting) or not any(_uses(row, path, clients) for row in alike):
            yield problem


def _uses(e: Experiment, path: str, clients: int) -> bool:
    is_idle = any(problem.paths[0] == path for problem in ineffective(e, e.stated_clients or clients))
    return not is_idle and (e.active_attack is not None or not path.startswith("attack."))


@contextmanager
def blaming(names: Names) -> Iterator[None]:
    """Name a combination in any BadInput."""
    try:
        yield
    except BadInput as error:
        raise BadInput(f"{' with '.join(names)}: {error}") from None


def up_to_date(experiment: Experiment) -> Experiment:
    """The experiment with the user's code as it is now."""
    return refreshed(experiment.changed())  # `changed` takes up redefined classes
