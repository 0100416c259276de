"""The record of a demonstration: a claim, and the runs that test it."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import Any

from ..editing import METHOD, Changes
from ..experiment import Experiment
from ..methods.identity import baseline_name
from ..recipes.book import BUILT_IN

AXES = {"time": "time", "simulated": "seconds"}  # the lab's horizontal axis for each metric that is a duration


@dataclass(frozen=True, eq=False)
class Demonstration:
    """A claim about a recipe or part, and the runs that test it. The lab, the catalogue and the tests read this.

    All changes are as `Experiment.changed` takes them. The runs are built when they are first needed.

    Attributes:
        name: The recipe's or the part's.
        start: The experiment that the changes apply to.
        claim: One sentence. It need not hold.
        rivals: The changes that turn the setting into each rival, by its label. The first is the strongest.
        metrics: Their names, separated by spaces. The first decides, and the second is usually its cost.
        setting: The changes that all runs share.
        own: The changes to the demonstrated run alone, such as its tuned learning rate.
        label: A few words on the setting, if it is not the recipe's own.
        is_claim: False if the sentence only describes a setting that was chosen to show an effect.
        grids: The values by path among which each run has its best, on the validation samples of seed 0.
        seeds: How many seeds are measured. With 0, that follows from the cost of the runs.
    """

    name: str
    start: Experiment
    claim: str
    rivals: Mapping[str, Changes]
    metrics: str = "accuracy"
    setting: Changes = field(default_factory=dict)
    own: Changes = field(default_factory=dict)
    label: str = ""
    is_claim: bool = True
    grids: Mapping[str, Sequence[float]] = field(default_factory=dict)
    seeds: int = 0

    @cached_property
    def experiment(self) -> Experiment:
        return self._in_setting.changed(**self.own)

    @cached_property
    def baselines(self) -> dict[str, Experiment]:
        """The rivals' experiments, by label."""
        name = baseline_name(self.experiment.name)
        return {label: _derived(self._in_setting, changes).changed(name=name) for label, changes in self.rivals.items()}

    @property
    def metric_names(self) -> list[str]:
        return self.metrics.split()

    @property
    def axis(self) -> str:
        """What the lab plots the runs over. Runs that report their simulated time differ in the length of a round."""
        return next((AXES[name] for name in self.metric_names if name in AXES), "rounds")

    @property
    def strongest(self) -> tuple[str, Experiment]:
        """The rival that the lab trains, with its label."""
        return next(iter(self.baselines.items()))

    @property
    def runs(self) -> list[Experiment]:
        return [self.experiment, *self.baselines.values()]

    @cached_property
    def _in_setting(self) -> Experiment:
        return self.start.changed(**self.setting)


def demonstrate(
    names: str, claim: str, rivals: Mapping[str, Changes], *args: Any, **fields: Any
) -> list[Demonstration]:
    """The same demonstration for each of some recipes, whose names are separated by spaces."""
    return [Demonstration(name, BUILT_IN[name].experiment, claim, rivals, *args, **fields) for name in names.split()]


@cache
def fingerprint(experiment: Experiment) -> str:
    """A digest of all settings, defaults included, so that equal runs are shared and changed ones are missed."""
    settings = experiment.model_dump(mode="json") | {"name": None}
    return hashlib.sha256(json.dumps(settings, sort_keys=True).encode()).hexdigest()[:12]


def _derived(e: Experiment, changes: Changes) -> Experiment:
    """The method goes first, so that the other changes address the parts that replace its own."""
    if METHOD in changes:
        e = e.changed(method=changes[METHOD])
    return e.changed(**{path: value for path, value in changes.items() if path != METHOD})
