"""The runs of a privacy trade-off: each level of privacy, with and without the mitigation."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass
from numbers import Real
from typing import Any

from ..core.errors import BadInput
from ..core.spec.auto import as_written
from ..core.spec.part import Part, paths_in
from ..core.text import listed
from ..disparity.criteria import CRITERIA, criterion_key
from ..engine.metrics.evaluation import LARGEST_TABLE
from ..engine.plan import Plan
from ..experiments.changes import OPTIMISER
from ..experiments.experiment import Experiment
from ..experiments.paths import value_at
from ..experiments.privacy_choice import budget_of, with_dp_sgd, without_dp_sgd
from ..experiments.remedies import remedies, taken_out
from ..parts.evaluate.accuracy import Accuracy
from ..parts.evaluate.gaps import Gaps
from ..parts.fairness.fair_thresholds import FairThresholds
from ..parts.fairness.parity_penalty import ParityPenalty
from ..parts.fairness.parity_prices import ParityPrices
from ..parts.fairness.reweigh import Reweigh
from ..parts.local.private_sgd import PrivateSGD
from ..runs.preparation import ready

NO_PRIVACY, CLIPPING = "no privacy", "clipping only"
WITHOUT, WITH = "without mitigation", "with mitigation"
CLIENTS = "clients"   # the criterion of fairness between clients
USUAL_EPSILON = PrivateSGD.model_fields["epsilon"].default


@dataclass(frozen=True, eq=False)
class Design:
    """The arguments of the sweep, and what is needed to read its runs."""

    experiment: Experiment
    axes: dict[str, dict[str, Any]]   # the mitigation, then the privacy
    epsilons: dict[str, float]        # by the name of each level but NO_PRIVACY, from the largest
    mechanism: Part
    mitigations: tuple[Part, ...]
    criterion: str
    groups: tuple[str, ...]
    favourable: int | None

    @classmethod
    def of(cls, e: Experiment, epsilons: Iterable[float] | None = None, gap: str | None = None,
           device: str | None = None) -> Design:
        """Arguments and errors as in `privacy_tradeoff`."""
        if not isinstance(e, Experiment):
            raise BadInput(f"experiment = {e!r:.60} is not an Experiment; use fl.Experiment()")
        privacy_path, mechanism, plain = _mechanism(e)
        levels = _levels(epsilons, mechanism)
        privacy = {NO_PRIVACY: plain} | {name: _at_epsilon(mechanism, epsilon) for name, epsilon in levels.items()}
        e = _evaluated_once(e.changed(**{privacy_path: plain, "privatise": None}))
        criterion = _criterion(e, gap)
        plan = ready(e, None, device)[0]
        _check_data(plan, criterion)
        if not remedies(e):
            private = e.changed(**{privacy_path: privacy[next(iter(levels))]})
            e = e.changed(fairness=(*e.fairness, _usual_mitigation(private, criterion)))
        removal = taken_out(e, remedies(e))
        if len(removal) > 1:
            raise BadInput(f"the experiment has mitigations in {listed(sorted(removal))}, and the trade-off varies "
                           "one of these settings; remove the others")
        (path, without), = removal.items()
        axes = {path: {WITHOUT: without, WITH: value_at(e, path)}, privacy_path: privacy}
        data = plan.world.data
        return cls(e, axes, levels, mechanism, tuple(remedies(e).values()), criterion, tuple(data.groups),
                   data.favourable)


def _mechanism(e: Experiment) -> tuple[str, Part, Part | None]:
    """The path of the privacy mechanism, the mechanism, and what stands there without privacy."""
    optimiser = e.local.optimiser_in_force
    path = f"local.{OPTIMISER}" if e.local.holds_setting == OPTIMISER else "local"
    varied = "local" if e.privatise is None else "privatise"
    for at, part in paths_in(e):
        # Secure aggregation and private evaluation add no noise to the model.
        if part.protected_unit not in ("", "update") and at.partition(".")[0] not in (varied, "evaluate"):
            raise BadInput(f"{at} = {part._title} has an epsilon of its own, and the trade-off varies only "
                           f"that of {varied}; remove the part or its epsilon")
    if e.privatise is not None:
        if "epsilon" not in dict(e.privatise):
            raise BadInput(f"privatise = {e.privatise._title} has no target epsilon to vary; use a "
                           "mechanism that has one, such as fl.CentralDP()")
        return "privatise", e.privatise, None

    fix = f"set {path}=fl.PrivateSGD(...), or choose a mechanism under privatise"
    if (plain := without_dp_sgd(optimiser)) is not None:
        return path, optimiser, plain
    if (private := with_dp_sgd(optimiser)) is None:
        raise BadInput(f"{path} = {optimiser._title} cannot be trained both with and without DP-SGD; {fix}")
    return path, private, optimiser


def _levels(epsilons: Iterable[float] | None, mechanism: Part) -> dict[str, float]:
    if epsilons is None:
        own = budget_of(mechanism).get("epsilon", USUAL_EPSILON)
        epsilons = [own, float(f"{own / 3:.1g}"), float(f"{own / 10:.1g}")]
        if "noise_multiplier" in dict(mechanism):
            epsilons.append(math.inf)
    values: list[Any] = [*epsilons] if isinstance(epsilons, Iterable) else []
    if not values or not all(isinstance(v, Real) and not isinstance(v, bool) and float(v) > 0 for v in values):
        raise BadInput(f"epsilons = {epsilons!r:.60} must be a list of positive numbers, such as [1, 3, 8]; runs "
                       "without privacy are always included")
    return {CLIPPING if math.isinf(v) else f"epsilon={v:g}": v for v in sorted(map(float, values), reverse=True)}


def _at_epsilon(mechanism: Part, epsilon: float) -> Part:
    fields = as_written(mechanism)
    fields.pop("budget_rounds", None)   # of an extended run, whose epsilon covers only its first rounds
    for names in mechanism.alternatives:
        if "epsilon" in names:
            fields |= dict.fromkeys(names)
    fields |= {"noise_multiplier": 0.0} if math.isinf(epsilon) else {"epsilon": epsilon}
    try:
        return type(mechanism)(**fields)
    except BadInput as error:
        raise BadInput(f"epsilons contains {epsilon:g}, which {mechanism._title} does not accept: {error}") from None


def _evaluated_once(e: Experiment) -> Experiment:
    """Only the final accuracy and gaps are read, unless early stopping needs more."""
    needed = (Accuracy(), Gaps())
    if e.evaluate.monitored:
        missing = [part for part in needed if part not in e.evaluate.readings]
        return e.changed(**{"evaluate.readings": (*e.evaluate.readings, *missing)})
    return e.changed(**{"evaluate.readings": needed, "evaluate.every": e.rounds, "evaluate.record_updates": False})


def _criterion(e: Experiment, gap: str | None) -> str:
    if gap is not None:
        try:
            return criterion_key(gap)
        except BadInput:
            raise BadInput(f"gap = {gap!r:.60} must be one of {', '.join(CRITERIA)}") from None
    for part in remedies(e).values():
        if part.fair_between != CLIENTS:
            own = str(dict(part).get("gap"))
            return own if own in CRITERIA else "parity"
    return CLIENTS if remedies(e) else "parity"


def _check_data(plan: Plan, criterion: str) -> None:
    data, shards, task = plan.world.data, plan.world.shards, plan.experiment.task
    if data.kind != "classification":
        raise BadInput(f"task = {task._title} is a {data.kind} task, and the trade-off needs classification; compare "
                       "other metrics over epsilon with fl.sweep")
    if criterion != CLIENTS and (len(data.groups) < 2 or data.favourable is None):
        raise BadInput(f"task = {task._title} has no groups or no favourable label, so there is no gap between groups; "
                       "give it a sensitive attribute (sensitive= or group=), or choose a mitigation between clients, "
                       "such as fairness=fl.AFL()")
    if not (shards.rows > shards.train).any():
        raise BadInput("gaps are measured on the clients' validation samples, and there are none; set "
                       "evaluate.validation above 0")
    per_client = len(data.groups) * len(data.labels) ** 2
    if len(plan.panel) * per_client > LARGEST_TABLE:
        raise BadInput(f"a run records at most {LARGEST_TABLE:,} prediction counts, and each of the "
                       f"{len(plan.panel):,} evaluation clients has {per_client:,}; lower evaluate.clients")


def _usual_mitigation(e: Experiment, criterion: str) -> Part:
    """The first that can run. If none can, the sweep explains why thresholds cannot."""
    thresholds = FairThresholds.model_validate({"gap": criterion})
    candidates = thresholds, Reweigh(), ParityPrices(), ParityPenalty()
    return next((part for part in candidates if not e.problems(fairness=part)), thresholds)
