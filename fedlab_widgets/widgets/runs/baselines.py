"""Baselines that the lab trains before a run, so that its plots show a fair comparison."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.events import Event
from ...core.spec.sharing import on_setting
from ...experiments.editing import replace
from ...experiments.experiment import Experiment
from ...experiments.methods.recipes import centralised_decay
from ...experiments.methods.swap import separate
from ...experiments.privacy_choice import without_dp_sgd
from ...experiments.remedies import remedies, taken_out
from ...parts.distribute.keep_layers import KeepLayers
from ...parts.distribute.pooled_training import PooledTraining
from ...parts.partition.iid import IID
from ...runs.quick_try import cut
from ...runs.store.lineage import branchings, experiment_in
from ..form.form_state import TRAINING, USUAL
from .phase import AT_WORK, Phase
from .runner import Runner


class Baseline(NamedTuple):
    """An entry of the *Baseline* menu, and the changes that turn an experiment into that baseline."""

    label: str
    changes: Callable[[Experiment], dict[str, Any]]
    recipe: str = ""   # its method, if that is neither FedAvg nor the experiment's


def _iid(e: Experiment) -> dict[str, Any]:
    clients = e.stated_clients
    return {"partition": IID(clients=clients)} if isinstance(clients, int) and clients > 1 else {}


def _fedavg(e: Experiment) -> dict[str, Any]:
    """The same data, clients, model, attack and learning rate, trained with FedAvg."""
    if not (e.local.heeds_fairness or e.local.needs_plain):   # such a method may not train a model at all
        return {}
    setting = separate(e)[1]
    plain = {slot: getattr(USUAL, slot) for slot in TRAINING} | {"probe": (), "schedule": setting.schedule}
    if setting.partition.splits_columns:
        plain["partition"] = IID()
    local = on_setting(USUAL.local, setting.local, USUAL.local) if setting.local.protected_unit else setting.local
    return plain | {"net": setting.net, "local": local}


def _centralised(e: Experiment) -> dict[str, Any]:
    """The same model and optimiser on all data in one place, as in the recipe "centralised"."""
    return _pooled(e) if _fedavg(e) and _iid(e) else {}


def _alone(e: Experiment) -> dict[str, Any]:
    return _fedavg(e) | {"distribute": KeepLayers(), "schedule": USUAL.schedule, "attack": None}


def _pooled(e: Experiment) -> dict[str, Any]:
    plain = _alone(e) | {"distribute": PooledTraining()}
    return plain | centralised_decay(replace(e, plain))


def without_federation(e: Experiment) -> list[Experiment]:
    """The local-only and the centralised baseline; none if they are not valid, or `e` is not federated."""
    try:
        if not _fedavg(e) or e.distribute in (KeepLayers(), PooledTraining()) or e.stated_clients == 1:
            return []
        return [replace(e, changes(e)) for changes in (_alone, _pooled)]
    except BadInput:
        return []


BASELINES = {"no attack": Baseline("No attack", lambda e: {"attack": None}),
             "no privacy": Baseline("No privacy",
                                    lambda e: {"privatise": None, "local": without_dp_sgd(e.local) or e.local}),
             "no mitigation": Baseline("No mitigation", lambda e: taken_out(e, remedies(e))),
             "iid": Baseline("IID clients", _iid), "fedavg": Baseline("Plain FedAvg", _fedavg),
             "centralised": Baseline("Centralised training", _centralised, "centralised")}


def baseline_of(e: Experiment, key: str) -> Experiment | None:
    """A baseline of an experiment; None if it is the experiment itself, or not a valid one."""
    try:
        changes = BASELINES[key].changes(e)
        if all(getattr(e, path, ...) == value for path, value in changes.items()):
            return None
        return replace(e, changes | {"name": f"{BASELINES[key].recipe or e.name[:51]}-baseline"})
    except BadInput:
        return None


class Reference(NamedTuple):
    """A baseline that has been trained."""

    label: str
    experiment: Experiment
    events: list[Event]
    path: Path | None


class BaselineFirst:
    """Runs an experiment after its baseline, on one runner. The last baseline is kept and not trained twice."""

    def __init__(self, runner: Runner) -> None:
        self.runner = runner
        self._queued: Callable[[], object] | None = None
        self._follows = -1   # the runner's number of the baseline that the queued run waits for
        self.label = ""   # that baseline's
        self._reference: Reference | None = None
        self._compared = -1   # the runner's number of the run that the reference belongs to

    @property
    def waiting(self) -> bool:
        """Whether the current run is a baseline, with the experiment still to follow."""
        return self._queued is not None

    @property
    def reference(self) -> Reference | None:
        """The baseline of the current run, if it has one. A branch is compared with its parent."""
        runner = self.runner
        if runner.parent and runner.experiment and runner.path and (points := branchings(runner.events)):
            return Reference("Parent run", experiment_in(points[-1].round, runner.experiment, points), runner.parent,
                             runner.path.parent / Path(points[-1].parent).name)
        return self._reference if self._compared == self.runner.runs else None

    def start(self, e: Experiment, key: str, launch: Callable[[Experiment, bool], object],
              baseline: Experiment | None = None) -> None:
        """Start `e`, after the baseline `key` unless that is empty. `launch(experiment, paced)` starts one run.

        If `baseline` is given, it is trained instead, and `key` is its label.
        """
        label = key
        if baseline is None and key:
            label, baseline = BASELINES[key].label, baseline_of(e, key)
        if baseline is None:
            launch(e, True)
            return
        baseline = cut(baseline)

        def compare(events: list[Event], path: Path | None) -> None:
            self._reference, self._compared = Reference(label, baseline, events, path), self.runner.runs + 1
            launch(e, True)

        if self._reference is not None and self._reference.experiment == baseline:
            compare(self._reference.events, self._reference.path)
        else:
            self.label = label
            self._follows, self._queued = self.runner.runs + 1, lambda: compare(self.runner.events, self.runner.path)
            try:
                launch(baseline, False)
            except BaseException:
                self._queued = None
                raise

    def stop(self) -> None:
        """Stop the current run, and with a baseline also the experiment that would follow it."""
        self._queued = None
        self.runner.stop()

    def advance(self, number: int, phase: Phase) -> bool:
        """Start the experiment if run `number` is its finished baseline; forget it if that was stopped or failed."""
        queued = self._queued
        if queued is None or number != self._follows or phase in AT_WORK:
            return False
        try:
            if phase is Phase.DONE:
                queued()
        finally:
            self._queued = None
        return phase is Phase.DONE
