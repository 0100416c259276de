"""The account of central privacy held against an attack: epsilon from below, beside what the ledger reports."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import dataclass, replace

import torch
from torch import Tensor
from torch.nn.functional import normalize

from ..core.accounting.accountant import Everyone, InTurnSampling, suggested_delta
from ..core.errors import BadInput
from ..core.random import seeds
from ..core.threads import one_thread
from ..core.types import VALUES, Cohort, Memory
from ..engine.plan import Plan, begin
from ..engine.server_side import combine
from ..experiments.experiment import Experiment
from ..runs.privacy.privacy_guarantees import privacy_guarantees
from ..runs.quick_try import cut
from ..runs.session import ready

FEWEST, MOST = 200, 1000   # canaries; of fewer, at the usual delta, no wrong guess at all would say little
CONFIDENCE = 0.95
LOUD = 1e9                 # longer than any clip, so that the server has to cut it


@dataclass(frozen=True)
class PrivacyAudit:
    """The result of `audit_privacy`.

    `epsilon_lower` is a lower bound with 95% confidence and `epsilon` the accountant's value (inf without noise), both
    at `delta`. The attacker made `guesses` guesses about `canaries` clients, of which `correct` were correct.
    `qualification` names the caveats of `epsilon`, which the audit does not test.
    """

    epsilon_lower: float
    epsilon: float
    delta: float
    canaries: int
    guesses: int
    correct: int
    qualification: str = ""

    def __str__(self) -> str:
        reported = f"{self.epsilon:.3g}" if math.isfinite(self.epsilon) else "infinite, because no noise is added"
        return (f"An attacker who saw every model correctly inferred participation for {self.correct:,} of "
                f"{self.guesses:,} clients; random guessing gets {self.guesses // 2:,}. So epsilon is at least "
                f"{math.floor(10 * self.epsilon_lower) / 10:g} (reported: {reported}{self.qualification}).")

    def _repr_html_(self) -> str:
        return f"<p>{self}</p>"


def audit_privacy(experiment: Experiment) -> PrivacyAudit:
    """Estimate a lower bound on epsilon from one run, to compare with the epsilon that the accountant reports.

    Up to 1000 clients are canaries, and all others are excluded. Each canary participates with probability 1/2. Instead
    of training, it sends an update of the largest allowed norm along a coordinate of its own. Client sampling,
    clipping,
    aggregation and noise are the experiment's. The attacker observes the noisy aggregates, and guesses that the quarter
    of the canaries with the highest scores participated and that the lowest quarter did not.

    At the usual delta the bound cannot exceed 1.6 with 200 canaries or 3.6 with 1000, even if every guess is correct.
    The audit can therefore detect missing noise when a smaller epsilon is reported, but cannot prove a guarantee.

    Source: Steinke et al. (2023); canary clients, Andrew et al. (2024).

    Args:
        experiment: An experiment with client-level central DP. With `privatise=None` the reported epsilon is infinite.

    Returns:
        A `PrivacyAudit` with `epsilon_lower` and `epsilon`.

    Raises:
        BadInput: If there are too few clients, or the guarantee is not client-level DP of the released models.

    Example:
        >>> import fedlab_widgets as fl
        >>> found = audit_privacy(fl.recipe("dp-fedavg"))
        >>> 0 < found.epsilon_lower < found.epsilon
        True
    """
    plan, _ = ready(experiment := cut(experiment), None, "cpu")
    for problem in _misfits(plan):
        raise BadInput(problem)
    able, key = plan.world.eligible, plan.world.keys("canaries", 0, 0)
    m = min(len(able), plan.space.blocks[0].width, MOST)
    ids = torch.tensor([able[i] for i in seeds.subset(key, len(able), m).tolist()])
    there = seeds.uniforms(seeds.fold(key, 1), m) < 0.5
    with one_thread():
        order = _scores(plan, ids, there).argsort()
    side = m // 4   # fixed beforehand: the best of several numbers of guesses would not have this confidence
    correct = int(there[order[-side:]].sum() + (~there[order[:side]]).sum())
    ledger = plan.ledger
    delta = suggested_delta(m) if ledger is None else ledger.delta
    return PrivacyAudit(epsilon_lower_bound(m, 2 * side, correct, delta),
                        math.inf if ledger is None else ledger.epsilon(experiment.rounds), delta, m, 2 * side, correct,
                        next((each.qualification for each in privacy_guarantees(experiment)), ""))


def epsilon_lower_bound(canaries: int, guesses: int, correct: int, delta: float) -> float:
    """The largest epsilon that so many correct guesses refute with 95 % confidence; 0.0 where they refute none.

    Under (epsilon, delta)-privacy they are binomial at most, with chance e^epsilon / (1 + e^epsilon) each, but for what
    delta lets through.

    >>> round(epsilon_lower_bound(canaries=1000, guesses=100, correct=95, delta=1e-5), 3)
    2.165
    """
    import numpy as np
    from scipy.optimize import brentq
    from scipy.stats import binom  # slow to import

    fewer = np.arange(1, correct + 1)

    def excess(epsilon: float) -> float:
        chance = 1 / (1 + math.exp(-epsilon))
        reached = binom.sf(correct - 1, guesses, chance)
        nearly = (binom.sf(correct - 1 - fewer, guesses, chance) - reached) / fewer
        return float(reached + 2 * canaries * delta * nearly.max(initial=0)) - (1 - CONFIDENCE)

    return 0.0 if excess(0) >= 0 else float(brentq(excess, 0, 50))


def _misfits(plan: Plan) -> Iterator[str]:
    """Why these canaries would say nothing of what the experiment promises: sentences with the way out."""
    e, clients, weights = plan.experiment, len(plan.world.eligible), plan.space.blocks[0].width
    if e.privatise is not None and not e.privatise.central:
        yield (f"privatise = {e.privatise.name} protects clients from the server itself, but the audit tests what the "
               "server releases; set privatise to 'gaussian'")
    if e.local.protected_unit:
        yield (f"local = {e.local.name} protects single samples or users, but the audit tests client-level privacy; "
               "set local to 'sgd' and privatise to 'gaussian'")
    for reading in e.evaluate.readings if e.privatise is None else ():
        if (epsilon := getattr(reading, "epsilon", None)) is not None:
            yield (f"evaluate.readings: epsilon = {epsilon:g} of {reading.name} protects the evaluation tables, but "
                   "the audit tests the model; unset it, or set privatise to 'gaussian'")
    if not plan.space.kinds <= VALUES:
        yield (f"local = {e.local.name} sends {' and '.join(sorted(plan.space.kinds))}, but the audit requires "
               "real-valued updates; choose another method, such as the recipe 'dp-fedavg'")
    if e.local.replies(plan.world):
        yield (f"local = {e.local.name} sends data for the server to train on, but the audit requires updates that are "
               "summed; choose another method, such as the recipe 'fedmd'")
    if clients < FEWEST:
        yield (f"partition = {e.partition.name} has {clients} eligible clients, but the audit requires {FEWEST} or "
               f"more; add clients, as in experiment.changed(**{{'partition.clients': 1000}})")
    if weights < FEWEST:
        yield (f"net = {e.net.name} has {weights} transmitted parameters, but the audit requires {FEWEST} or more; "
               "choose a larger model")


def _scores(plan: Plan, ids: Tensor, there: Tensor) -> Tensor:
    """How much the noised means of all rounds speak for it [m] that canaries ids [m] took part; `there` [m] did."""
    e, world, state = plan.experiment, plan.world, begin(plan)
    released, asked = [], []
    for _ in range(e.rounds):
        cohort, clock = e.schedule.next(world, state)
        asked.append(torch.isin(ids, cohort.ids))
        cohort = cohort[torch.isin(cohort.ids, ids[there])]
        rows = _rows(plan, cohort, ids)
        combined, _, private, _ = combine(plan, state, cohort, _summed(plan, cohort, rows) if e.encode.sums else rows)
        released.append(torch.zeros(plan.meant.width) if combined is None else combined.value)
        state = replace(state, round=cohort.round, time=cohort.time,
                        memory=state.memory | {"schedule": clock, "privatise": private})
    means, turns = normalize(torch.stack(released).double()), torch.stack(asked).double()   # the clip may move
    if not isinstance(e.participation(world.clients).sampling, (Everyone, InTurnSampling)):
        turns = torch.ones_like(turns)   # who was drawn is a secret that the ledger counts on
    # Correlated noise is in the rounds before and after, too: what all columns have in common says how much of it. The
    # diagonal makes up for columns that are few.
    common = means @ means.T + torch.eye(e.rounds) * e.rounds / means.shape[1]
    return (turns * torch.linalg.solve(common, means[:, :len(ids)])).sum(0)


def _rows(plan: Plan, cohort: Cohort, ids: Tensor) -> Iterator[Tensor]:
    """What the canaries of a cohort send, a few at a time: each a column of its own."""
    for columns in torch.searchsorted(ids, cohort.ids).split(16):
        yield torch.zeros(len(columns), plan.space.width, dtype=plan.world.dtype).scatter_(1, columns[:, None], LOUD)


def _summed(plan: Plan, cohort: Cohort, rows: Iterator[Tensor]) -> Iterator[Tensor]:
    """The same as one row, which is all that the server gets of a secure sum: bounded and noised by the clients."""
    e, total, at = plan.experiment, None, 0
    for some in rows:
        keys = plan.world.keys("summand noise", cohort.round, cohort.ids[at:at + len(some)])
        short = some if e.privatise is None else e.privatise.bound(some, Memory())
        arrays, _ = e.encode.encode(short, plan.space, keys, Memory())
        if e.privatise is not None:
            arrays["sum"] = e.privatise.summand(arrays["sum"], keys, plan.ledger, 2.0**-e.encode.point, len(cohort))
        one, at = e.encode.decode(arrays, plan.space).sum(0, keepdim=True), at + len(some)
        total = one if total is None else total + one
    if total is not None:
        yield total
