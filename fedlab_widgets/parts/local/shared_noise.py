"""DP-SGD whose noise the clients share, so that only the sum of their updates is private.

Client k takes one step with all its m_k protected units, and adds 1 / h of the noise's variance. Weighted by m_k, the
updates of any h clients or more add up to -lr * (all clipped gradients + at least the whole noise). That is one step
of private gradient descent on their pooled data, so T rounds are one Gaussian mechanism. The settings that break this
argument are refused in `experiments/shared_noise_conflicts.py`.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import numpy as np
import torch

from ...core.errors import BadInput
from ...core.spec.auto import auto_names
from ...core.spec.problem import Problem
from ...core.stages import Point, Stage, StageOrder
from ...core.types import Cohort
from .auto_rule import rounded
from .noise_level import tolerable_shared_noise
from .private_weights import private_class_weights

if TYPE_CHECKING:
    from ...core.round_state import RoundContext
    from ...engine.plan import Plan
    from ...experiments.experiment import Experiment
    from .private_sgd import PrivateSGD

# Rounding a share with a deviation of s steps changes the sum's probabilities by a factor of 1 ± 2 exp(-π² s²) per
# value, compared with a function of the exact sum. At three steps that is 1 ± 1e-38, which no run adds up to a digit.
LEAST_STEPS = 3
TRIAL_COHORTS = 200
TOLERATED_EXCESS = 3  # of the noise over its limit, which is itself only a rule of thumb
OWN_NOISE = {"local.shared_by": None}


def is_federated(e: Experiment) -> bool:
    """Whether clients' updates are combined. The baselines have one client, or send nothing."""
    return e.distribute.shares_weights and not e.distribute.pools


def certain_clients(e: Experiment, clients: int) -> int:
    """How many of so many clients take part in at least 19 of 20 rounds."""
    known = e.participation(clients)
    if known.exact:
        return max(round(known.rate * len(known.eligible)), 1)
    from scipy.stats import binom  # slow to import

    return max(int(binom.ppf(0.05, len(known.eligible), known.rate)), 1)


def automatic_shares(e: Experiment, clients: int) -> int:
    """The clients of nearly every round, or more if a secure sum opens no round with so few."""
    known = e.participation(clients)
    certain, eligible = certain_clients(e, clients), len(known.eligible)
    if not e.encode.sums or known.sampled < eligible:
        return certain
    least_opened = 1 + (eligible + 1) // 2  # a client, and more than half of the others
    return max(certain, min(least_opened, eligible))


def stages() -> Iterator[Stage]:
    yield Stage(Point.COHORT, _weighted_by_units, StageOrder.LAST)
    yield Stage(Point.SUM, _only_with_all_shares, StageOrder.FIRST)


def _weighted_by_units(cohort: Cohort, ctx: RoundContext) -> Cohort:
    """The mean weights by samples, but a client has divided its gradients by its number of persons."""
    if not ctx.world.protects_persons:
        return cohort
    return replace(cohort, weights=cohort.weights * ctx.world.protected_counts[cohort.ids] / cohort.sizes.clamp(min=1))


def _only_with_all_shares(total: Any, ctx: RoundContext) -> Any:
    world, ids = ctx.world, ctx.cohort.ids
    units = world.protected_counts[ids].double()
    if not torch.allclose(ctx.weights * units.sum(), units):
        raise BadInput(
            "local.shared_by needs each update weighted by its client's size, but the schedule or a mitigation has "
            "changed the weights; remove that part, or clear local.shared_by"
        )
    if not world.lacks_noise(ids):
        return total
    text = f"rounds with fewer than local.shared_by = {world.noise_shares:,} clients are discarded, because their sum"
    problem = Problem(f"{text} lacks noise", "lower it, or let more clients take part", "local.shared_by")
    ctx.warn(problem, mark="rounds discarded")
    return None


def refusal(need: str, fix: str, paths: str, *changes: dict[str, Any]) -> Problem:
    """What shared noise needs, with its fix, and own noise as the other way out."""
    own_noise = "clear local.shared_by, so that each client adds all the noise"
    return Problem(
        f"local.shared_by needs {need}",
        f"{fix}, or {own_noise}" if fix else own_noise,
        f"{paths} local.shared_by",
        [*changes, OWN_NOISE],
    )


def problems_with_data(private: PrivateSGD, plan: Plan) -> Iterator[Problem]:
    """A person at several clients, too few clients for the shares, and a secure sum that is too coarse for them."""
    e, world = plan.experiment, plan.world
    if not is_federated(e):
        return
    assert private.shared_by is not None
    if world.noise_shares > 1 and world.protects_persons and (places := world.shards.persons.most_clients) > 1:
        need = f"each person at one client, but one is at {places:,}, and so moves the sum {places:,} times as far"
        yield refusal(need, "give each person one client", "partition")
    known = plan.participation
    most = world.contributors(torch.tensor(known.eligible))
    most = min(most, round(known.sampled)) if known.exact else most
    if private.shared_by > most:
        text = f"local.shared_by = {private.shared_by:,} exceeds the {most:,} clients with samples in a round"
        yield Problem(text, f"set it to {most:,} or less", "local.shared_by", [{"local.shared_by": most}])
    elif e.encode.sums:
        yield from _grid_problems(private, plan, e.encode)


def _grid_problems(private: PrivateSGD, plan: Plan, secure_sum: Any) -> Iterator[Problem]:
    steps = _smallest_share(private, plan) * 2**secure_sum.point
    if 0 < steps < LEAST_STEPS:
        fraction = secure_sum.point + math.ceil(math.log2(LEAST_STEPS / steps))
        yield Problem(
            f"with encode.fraction = {secure_sum.point}, secure aggregation would round away part of a client's noise",
            f"set encode.bits to 32 and encode.fraction to {fraction}, or raise the learning rate or its final factor",
            "encode.fraction local.lr",
            [{"encode.bits": 32, "encode.fraction": fraction}],
        )


def _smallest_share(private: PrivateSGD, plan: Plan) -> float:
    """The smallest deviation of a client's noise in any round, as the secure sum scales it."""
    return min(filter(None, _shares_by_round(private, plan)), default=0) / plan.world.shards.largest


def _shares_by_round(private: PrivateSGD, plan: Plan) -> list[float]:
    """The deviation of a client's noise in each round, before it is divided by the number of units."""
    world = plan.world
    deviation = float(private._noise(world, torch.tensor([0]), world.protected_counts[:1]))
    if weights := private_class_weights(world):
        deviation *= float(weights.per_sample.max())
    return [private.rate(round, world.rounds) * deviation for round in range(1, world.rounds + 1)]


def _noise_with_data(private: PrivateSGD, plan: Plan) -> float:
    """The deviation of all the noise in a weight, given the clients' real sizes. Small cohorts dominate it."""
    known = plan.participation
    sizes = plan.world.protected_counts[list(known.eligible)].numpy()
    sizes = sizes[sizes > 0]
    count = max(round(known.rate * len(sizes)), 1)
    generator = np.random.default_rng(0)
    totals = np.array([generator.choice(sizes, count, replace=False).sum() for _ in range(TRIAL_COHORTS)])
    gain = math.sqrt(count * np.mean(totals**-2.0))
    return gain * math.hypot(*_shares_by_round(private, plan))


def _rate_remarks(private: PrivateSGD, plan: Plan) -> Iterator[Problem]:
    """The automatic rate is computed without the data, as if all clients were equally large."""
    if "lr" not in auto_names(private):
        return
    excess = _noise_with_data(private, plan) / tolerable_shared_noise(plan.experiment)
    if excess > TOLERATED_EXCESS:
        lr = rounded(private.lr / excess)
        yield Problem(
            f"the automatic local.lr = {private.lr:g} adds about {excess:.2g} times the noise that the model "
            "tolerates, because some rounds have fewer samples than it assumes",
            f"set it to {lr:g}",
            "local.lr",
            [{"local.lr": lr}],
        )


def remarks(private: PrivateSGD, plan: Plan) -> Iterator[Problem]:
    """A warning if many rounds will lack a share, if "auto" has found nobody to share with, or if the rate is high."""
    e = plan.experiment
    if not is_federated(e):
        return
    assert private.shared_by is not None
    automatic = automatic_shares(e, plan.world.clients)
    if automatic == 1 and plan.world.clients > 1:
        yield Problem(
            "too many rounds have at most one client, so the clients cannot share the noise: each must add all of it, "
            "or those rounds are discarded",
            "let more clients take part in each round, or clear local.shared_by",
            "local.shared_by schedule",
            [OWN_NOISE],
        )
    elif private.shared_by > automatic:
        yield Problem(
            f"fewer than local.shared_by = {private.shared_by:,} clients will often take part; such rounds are "
            "discarded, and still count towards epsilon",
            f"set it to {automatic:,}",
            "local.shared_by",
            [{"local.shared_by": automatic}],
        )
    elif automatic > certain_clients(e, plan.world.clients):
        yield Problem(
            f"a secure sum needs {automatic:,} of these clients, but fewer will often report; such rounds are "
            "discarded, and still count towards epsilon",
            "lower the dropout, or trust the server and set encode to 'Uncompressed'",
            "schedule encode",
        )
    else:
        yield from _rate_remarks(private, plan)
