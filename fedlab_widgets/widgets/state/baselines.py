"""Baselines that the lab trains before a run, so that its plots show a fair comparison."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...experiments.editing import replace
from ...experiments.experiment import Experiment
from ...experiments.methods.identity import baseline_name
from ...experiments.methods.recipes import centralised_decay
from ...experiments.methods.swap import separate
from ...experiments.privacy_choice import without_dp_sgd
from ...experiments.remedies import remedies, taken_out
from ...parts.distribute.keep_layers import LocalLayers
from ...parts.distribute.pooled_training import PooledTraining
from ...parts.partition.iid import IID
from .settings.trial import TRAINING, USUAL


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
    return plain | {"net": setting.net, "local": without_dp_sgd(setting.local) or setting.local}


def _centralised(e: Experiment) -> dict[str, Any]:
    """The same model and optimiser on all data in one place, as in the recipe "centralised"."""
    return _pooled(e) if _fedavg(e) and _iid(e) else {}


def _alone(e: Experiment) -> dict[str, Any]:
    return _fedavg(e) | {"distribute": LocalLayers(), "schedule": USUAL.schedule, "attack": None}


def _pooled(e: Experiment) -> dict[str, Any]:
    plain = _alone(e) | {"distribute": PooledTraining()}
    return plain | centralised_decay(replace(e, plain))


def without_federation(e: Experiment) -> list[Experiment]:
    """The local-only and the centralised baseline; none if they are not valid, or `e` is not federated."""
    try:
        if not _fedavg(e) or e.distribute in (LocalLayers(), PooledTraining()) or e.stated_clients == 1:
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
        return replace(e, changes | {"name": baseline_name(BASELINES[key].recipe or e.name)})
    except BadInput:
        return None


def baselines_for(e: Experiment) -> dict[str, str]:
    """The labels of the baselines that differ from an experiment, by key."""
    return {key: baseline.label for key, baseline in BASELINES.items() if baseline_of(e, key)}
