"""How an entry leaves a leaderboard's setting, so that its result cannot be ranked."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from ...core.spec.part import parts_in
from ...experiments.experiment import Experiment
from ...experiments.methods.swap import METHOD
from ...parts.fairness.base import PARTIAL
from ...runs.notices import Notices
from ...runs.report.run_metrics import guarantee
from ...runs.run import Run
from ..sweep_marks import OWN_RULE, marks_of

FREE_PATHS = ("local.lr", "privatise", "aggregate", "server")  # privacy is compared by its guarantee


def planned_departures(setting: Experiment, method: Any, tuned: Experiment) -> Iterator[str]:
    """A clause for each way in which a method's tuned experiment leaves the setting."""
    for mark in marks_of(setting, {METHOD: method}, tuned, FREE_PATHS):
        if mark != OWN_RULE:
            yield mark.text
    if tuned.distribute.pools:
        yield "pools the clients' samples"
    # A method may add a phase, such as fine-tuning, but none that is longer than the setting's training.
    most = dict(setting.local).get("epochs") or 1
    for part in parts_in(tuned):
        for name in part.phase_epochs:
            if (epochs := getattr(part, name)) > most:
                yield f"does more work ({name} = {epochs})"


def observed_departures(setting: Experiment, runs: Sequence[Run]) -> Iterator[str]:
    """The same for what only runs show: what the user's code did, and the privacy that was accounted for."""
    notices = Notices(event for run in runs for event in run.events)
    yield from (mark for mark in notices.marks if mark != PARTIAL)
    if setting.privatise is None:
        return
    for spent in filter(None, map(guarantee, runs)):  # without privacy, a run's epsilon is infinite
        if spent.unit != setting.privatise.protected_unit:
            yield f"protects each {spent.unit} instead of each {setting.privatise.protected_unit}"
        if spent.delta is not None and spent.delta > dict(setting.privatise)["delta"]:
            yield f"has a weaker δ ({spent.delta:g})"
        for kind in spent.caveat_kinds:
            yield f"has a caveat on ε ({kind})"
