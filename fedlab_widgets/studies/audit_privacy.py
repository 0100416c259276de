"""`fl.audit_privacy`: an attack on a privacy mechanism, and whether it contradicts the reported epsilon."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from html import escape
from typing import Literal

import torch
from torch import Tensor

from ..core.errors import BadInput
from ..core.random.rng import seeded
from ..core.spec.guarantee import epsilon_text
from ..core.threads import one_thread
from ..core.types import VALUES
from ..core.world import seed_of
from ..engine.plan import Plan
from ..engine.privacy.privacy_record import PrivacyRecord
from ..experiments.experiment import Experiment
from ..experiments.no_effect import refuse_ineffective
from ..runs.preparation import ready
from ..runs.quick_try import cut
from .audit.canary_clients import central_scores, local_scores, noiseless_coordinates
from .audit.canary_samples import canary_experiment, sample_scores, without_any_noise
from .audit.evidence import Evidence

PRESENT, ABSENT = 700, 10_000  # canaries that are collected at least, if MOST_RUNS runs have as many
ABSENT_CLIENTS = 70_000  # they need no training, and client sampling hides much of a leak
PER_SQUARED_SHARE = 200  # absent canaries, so that one share of the noise is ten standard errors of its variance
LARGEST_CLAIM = 8.0  # for which further absent canaries are collected
MOST_RUNS = 30
USUAL_DELTA = 1e-5  # without a mechanism
Verdict = Literal["contradicted", "consistent", "inconclusive"]
Scores = Callable[[Plan], tuple[Tensor, Tensor]]


@dataclass(frozen=True)
class PrivacyAudit:
    """The result of `audit_privacy`.

    Attributes:
        epsilon_lower: A lower bound on the true epsilon, with 95% confidence.
        epsilon: The claim: the accountant's value, infinite without noise.
        delta: The delta of all three epsilons.
        canaries: The number of canaries, present or absent.
        guesses: How many of them the best attack took to be present.
        correct: How many of those were.
        qualification: The caveats of the claim, which the audit does not test.
        epsilon_estimate: The epsilon that best explains the attack's scores. It is no bound.
        verdict: "contradicted" if the lower bound exceeds the claim; "consistent" if the estimate agrees with the claim
            and a quarter of the noise would have been caught; otherwise "inconclusive".
        reason: The grounds for the verdict.
        unit: What a canary is, and what the claim protects.
    """

    epsilon_lower: float
    epsilon: float
    delta: float
    canaries: int
    guesses: int
    correct: int
    qualification: str = ""
    epsilon_estimate: float = math.nan
    verdict: Verdict = "inconclusive"
    reason: str = ""
    unit: str = "client"

    def __str__(self) -> str:
        lines = (
            f"{self.verdict.capitalize()}: {self.reason}.",
            f"Claimed ε:   {epsilon_text(self.epsilon)} at δ = {self.delta:.2g} per {self.unit}{self.qualification}",
            f"Lower bound: {_rounded_down(self.epsilon_lower)} (95% confidence, {self.canaries:,} canaries)",
            f"Estimate:    {epsilon_text(self.epsilon_estimate)} (not a bound)",
        )
        return "\n".join(lines)

    def _repr_html_(self) -> str:
        return f"<pre>{escape(str(self))}</pre>"


def audit_privacy(experiment: Experiment) -> PrivacyAudit:
    """Attack an experiment's privacy mechanism, and say whether that contradicts the epsilon that it reports.

    The attacker tells present from absent canaries, over up to 30 runs. Under client-level DP, a canary is a client
    that sends a huge update along a coordinate of its own; sampling, clipping, aggregation and noise are the
    experiment's. A mechanism on the clients gets updates of eight coordinates. Under DP-SGD, a canary is a sample or a
    person with a feature of its own, and the experiment's local training fits a linear model on a client of the
    smallest size (at most 3,000), in every round; the claim is that client's. With `shared_by`, so many clients hold
    the canaries, and the noise of their sum is also measured, which reveals one missing share of ten. Your
    data, model, fairness statistics and the masking of DP-SGD's updates are not tested.

    An audit can refute a guarantee, but never prove one. Its bound assumes that the canaries' scores are independent.

    Source: Steinke et al. (2023) for many canaries in a run; Andrew et al. (2024) for canary clients and the estimate.

    Args:
        experiment: An experiment with DP-SGD, or with a built-in or your own mechanism under `privatise`.

    Returns:
        A `PrivacyAudit` with the `verdict`, the claimed `epsilon`, `epsilon_lower` and `epsilon_estimate`.

    Raises:
        BadInput: If the experiment has two mechanisms, or one that protects something other than updates.

    Example:
        >>> import fedlab_widgets as fl
        >>> audit_privacy(fl.recipe("dp-fedavg")).verdict
        'consistent'
    """
    plan, _ = ready(e := cut(experiment), None, "cpu")
    refuse_ineffective(plan)
    for problem in _incompatibilities(plan):
        raise BadInput(problem)
    claim = stated = PrivacyRecord(e).of_training()
    scores: Scores = central_scores if e.privatise is None or e.privatise.central else local_scores
    if e.local.protected_unit:
        plan, executor = ready(canary_experiment(plan), None, "cpu", workers=1)
        scores, claim = partial(sample_scores, executor=executor), PrivacyRecord(plan.experiment).of_training()
    epsilon, delta = (claim.epsilon or 0.0, claim.delta or 0.0) if claim else (math.inf, USUAL_DELTA)
    evidence, *others = _collected(plan, scores, epsilon, delta)
    lower, hits, mistakes = max(each.best_attack() for each in (evidence, *others))
    if plan.world.noise_shares > 1 and epsilon < math.inf:
        lower = max(lower, evidence.bound_from_noise(_signal(plan.experiment)))
    canaries = len(evidence.present) + len(evidence.absent)
    found = PrivacyAudit(lower, epsilon, delta, canaries, hits + mistakes, hits, stated.qualification if stated else "")
    verdict, reason = _verdict(evidence, lower, epsilon)
    if plan.world.noise_shares > 1 and epsilon < math.inf:
        reason += "; the bound rests on the noise measured in the sum"
    with one_thread(), seeded(e.seed, shared=True):
        if verdict == "consistent" and (count := noiseless_coordinates(plan)):
            verdict, reason = "inconclusive", f"{count:,} coordinates got no noise, which leaks unless they are dropped"
    estimate, unit = max(evidence.estimate(), lower), stated.unit if stated else "client"
    return replace(found, epsilon_estimate=estimate, verdict=verdict, reason=reason, unit=unit)


def _signal(canaries: Experiment) -> float:
    """What a present canary adds to its score."""
    plan, executor = ready(without_any_noise(canaries), None, "cpu", workers=1)
    with one_thread(), seeded(canaries.seed, shared=True):
        return float(sample_scores(plan, executor)[0].mean())


def _collected(plan: Plan, scores: Scores, claim: float, delta: float) -> list[Evidence]:
    least = ABSENT if plan.experiment.local.protected_unit else ABSENT_CLIENTS
    needed = max(least, 12 * math.exp(min(claim, LARGEST_CLAIM)))  # to show a false positive rate below e^-claim
    if (shares := plan.world.noise_shares) > 1:
        needed = max(needed, PER_SQUARED_SHARE * shares**2)
    present, absent = torch.empty(0), torch.empty(0)
    for run in range(MOST_RUNS):
        seed = seed_of(plan.world.keys("audit", 0, run))
        e = plan.experiment.model_copy(update={"seed": seed})
        with one_thread(), seeded(seed, shared=True):
            found = scores(replace(plan, experiment=e, world=replace(plan.world, seed=seed)))
        present, absent = torch.cat([present, found[0]]), torch.cat([absent, found[1]])
        if len(present) >= PRESENT and len(absent) >= needed:
            break
    if not (present.isfinite().all() and absent.isfinite().all()):
        raise BadInput("the mechanism gave NaN or infinite values for the canaries; check its noise and clipping")
    attacks = present.shape[1]
    return [Evidence(present[:, i].numpy(), absent[:, i].numpy(), delta, attacks) for i in range(attacks)]


def _verdict(evidence: Evidence, lower: float, claim: float) -> tuple[Verdict, str]:
    if claim == math.inf:
        return "inconclusive", "there is no claim to test, because no noise is added"
    if lower > claim:
        return "contradicted", "the lower bound exceeds the claim, so check the clipping and the noise"
    if evidence.estimate(standard_errors=3) > claim:
        return "inconclusive", "the estimate exceeds the claim, but the audit is too weak to prove it"
    if evidence.with_noise_divided(4).best_attack().epsilon <= claim:
        return "inconclusive", "the audit is too weak to catch a quarter of the noise; try ε = 3, or more clients"
    return "consistent", "these canaries found no leak, and would have caught a quarter of this noise"


def _rounded_down(epsilon: float) -> str:
    return "∞" if epsilon == math.inf else f"{math.floor(100 * epsilon) / 100:g}"


def _incompatibilities(plan: Plan) -> Iterator[str]:
    """Why canaries would say nothing about what the experiment promises."""
    e = plan.experiment
    if e.local.protected_unit and e.privatise is not None:
        yield f"local = {e.local._title} and privatise = {e.privatise._title} each have an epsilon; audit one at a time"
    if e.local.protected_unit not in ("", "sample") or plan.local_training is not e.local:
        yield f"local = {e.local._title} sends no updates that hide samples or clients; audit FedAvg with DP-SGD"
    for reading in () if e.privatise or e.local.protected_unit else e.evaluate.readings:
        if reading.protected_unit:
            yield (
                f"evaluate.readings: the epsilon of {reading._title} protects the evaluation tables, but the audit "
                "tests the model; unset it, or set privatise to 'CentralDP'"
            )
    if not plan.space.kinds <= VALUES:
        yield (
            f"local = {e.local._title} sends {' and '.join(sorted(plan.space.kinds))}, but the audit requires "
            "real-valued updates; choose another method, such as the recipe 'dp-fedavg'"
        )
    if e.local._server_trains_on_uploads:
        yield (
            f"local = {e.local._title} sends data for the server to train on, but the audit requires updates that are "
            "summed; choose another method, such as the recipe 'fedmd'"
        )
    if not e.local.protected_unit and plan.space.blocks[0].width < 2:
        yield f"net = {e.net._title} transmits fewer than two parameters; choose a larger model"
