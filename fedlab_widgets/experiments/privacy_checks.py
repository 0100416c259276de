"""Combinations of parts under which a privacy mechanism would not deliver what its accountant reports.

New runs with them are refused. Stored runs still open and resume, with a warning, so these are not `misfits`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import numpy as np

from ..core.accounting.accountant import PoissonSampling, is_too_little
from ..core.spec.noise_multiplier import TOO_LITTLE
from ..core.spec.part import Part, parts_in, paths_in
from ..core.spec.problem import Problem
from ..parts.encode.secure_sum import SecureAggregation
from ..parts.partition.reuse import Reuse
from ..parts.privatise.discrete_gaussian import DistributedDP

if TYPE_CHECKING:
    from ..engine.plan import Plan
    from .experiment import Experiment


def privacy_problems(plan: Plan) -> Iterator[Problem]:
    """Why the reported epsilon would not hold."""
    e, ledger = plan.experiment, plan.ledger
    yield from budget_problems(e)
    for path, part in paths_in(e):   # only a saved spec gets this far
        if is_too_little(multiplier := dict(part).get("noise_multiplier")):
            yield Problem(f"{path}.noise_multiplier = {multiplier} {TOO_LITTLE}", paths=f"{path}.noise_multiplier")
    if ledger is None or ledger.noise_multiplier:
        yield from spec_problems(e)
    if ledger is not None and ledger.noise_multiplier:
        yield from withheld_sums(e, plan.world.clients, ledger)


def budget_problems(e: Experiment) -> Iterator[Problem]:
    """More rounds than the noise was calibrated for."""
    planned = e.local.optimiser_in_force.rounds_of_budget(e.rounds)
    if planned is not None and planned < e.rounds:
        yield Problem(f"rounds = {e.rounds} would spend more than local.epsilon, which is the budget for {planned} "
                      "rounds", "start a new run with local.budget_rounds = None", "rounds local.budget_rounds")


def spec_problems(e: Experiment) -> Iterator[Problem]:
    """The problems that can be seen without the data."""
    if e.privatise is not None and e.privatise.central and e.attack is not None and e.attack.needs_all:
        yield Problem(f"attack = {e.attack._title} builds its updates from those of the honest clients, so one honest "
                      f"client can move the sum by more than the clipping norm that privatise = {e.privatise._title} "
                      "accounts for",
                      "choose an attack that does not see other updates, or local DP (privatise='local_dp')",
                      "attack privatise")
    if any(isinstance(each, Reuse) and each.clients != getattr(each.of, "clients", 0) for each in parts_in(e)):
        # Label DP reuses its noise wherever a sample is used.
        for part in (part for part in sample_guarantees(e) if part.protected_unit != "label"):
            yield Problem(f"partition = Reuse gives each sample to several clients, and {part.slot} = {part._title} "
                          "accounts for one use of it", "choose a partition that gives every sample to one client",
                          ("partition", part.slot))


def sample_guarantees(e: Experiment) -> Iterator[Part]:
    """The parts that promise a finite epsilon for each sample, user or label."""
    for part in parts_in(e):
        if part.protected_unit in ("sample", "user", "label") and dict(part).get("noise_multiplier") != 0:
            yield part


def withheld_sums(e: Experiment, clients: int, ledger: Any) -> Iterator[Problem]:
    """Secure aggregation withholds a sum if too few clients remain, so one client can decide on all others' updates.

    Amplification by Poisson sampling does not cover that. If it happens with probability p, it adds up to
    (1 + e^epsilon) p to delta, which is accepted up to 1% of delta.
    """
    sampling = e.participation(clients).sampling
    if not (isinstance(e.encode, SecureAggregation) and isinstance(sampling, PoissonSampling)
            and e.privatise is not None
            and e.privatise.central and not isinstance(e.privatise, DistributedDP)):
        return
    from scipy.stats import binom  # slow to import

    eligible, dropout = len(e.participation(clients).eligible), getattr(e.schedule, "dropout", 0.0)
    drawn = np.arange(1, eligible + 1)
    cohort = np.minimum(drawn, sampling.cap or eligible)
    neighbours = np.minimum(cohort - 1, 2 * (e.encode.neighbours // 2))
    fails = np.minimum(cohort * binom.cdf(neighbours // 2, neighbours, 1 - dropout), 1)
    chance = min(e.rounds * float(binom.pmf(drawn, eligible, sampling.q) @ fails), 1.0)
    if chance and math.log(chance) + np.logaddexp(0, ledger.epsilon(e.rounds)) > math.log(ledger.delta / 100):
        also = ", lower schedule.dropout, raise encode.neighbours" if dropout else ""
        yield Problem("encode = SecureAggregation withholds the sum of a round with too few clients, here with "
                      f"probability {chance:.1g} in the run, which the accountant of privatise = {e.privatise._title} "
                      "cannot cover under Poisson sampling",
                      f"raise schedule.sampler.q (now {sampling.q:g}){also}, or use the sampler 'UniformSampler'",
                      "encode privatise schedule.sampler")
