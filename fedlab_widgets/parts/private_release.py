"""The one way in which a declared statistic leaves the clients: bounded, noised, masked and counted."""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor

from ..core.accounting.budget import Timing
from ..core.errors import BadInput
from ..core.messages import TransferLog
from ..core.random import secret
from ..core.random.noise import normals
from ..core.round_state import Question
from ..core.types import Cohort, PartState, RunState, ServerReply, payload_bytes
from ..core.world import World
from .encode.secure_aggregation import record_keys
from .encode.secure_protocol import Session, unsigned
from .fairness.releases import Release
from .fairness.sample_sums import sample_sums, width
from .fairness.statistic import Sums

if TYPE_CHECKING:
    from ..engine.plan import Plan

GRID = 2**26   # steps per bound of a masked value; 64 bits then hold the sum of 10^11 samples


def all_clients(plan: Plan, state: RunState) -> Cohort:
    """Those who report before the first round or after the last."""
    return plan.cohort_of(state, torch.tensor(plan.world.eligible))


def released(release: Release, plan: Plan, cohort: Cohort, ask: Callable[[Question], Tensor],
             log: TransferLog) -> Tensor:
    """Release a statistic of a cohort, whose clients answer through `ask`.

    Returns:
        The answers for the part's `reply`: a row per client, or one row for all.
    """
    world, statistic = plan.world, release.statistic
    exact = partial(sample_sums, statistic) if release.unit else release.part.answer
    if len(cohort):
        values = ask(exact).cpu().double()
    else:   # under central DP, even that nobody was sampled must stay hidden
        values = torch.zeros(0, width(statistic, world), dtype=torch.float64)
    if not release.part.stays:
        log.record(release.demand.name, upload_bytes(release, world, values.shape[1]), cohort.ids)
    if release.masked:
        record_keys(_codec(plan), cohort, log)
    if not release.unit:
        return _total(release, plan, cohort, values).to(world.device, world.dtype)
    with world._drawing_noise():
        sums = (_for_samples if release.unit == "sample" else _for_clients)(release, plan, cohort, values)
    return statistic.answers(world, sums)


def secret_sums(release: Release, plan: Plan, start: Tensor, ids: Tensor) -> Tensor:
    """At a real site: the statistic's sums [1, A] under the weights `start`, with noise that no seed reproduces."""
    exact = sample_sums(release.statistic, plan.world, start, ids)
    return exact + deviation(release, plan) * secret.normals(ids, exact.shape[1], exact)


def upload_bytes(release: Release, world: World, values: int) -> int:
    """The size of one client's message."""
    return payload_bytes(values, torch.int64 if release.masked else world.dtype)


def deviation(release: Release, plan: Plan) -> float:
    """The standard deviation of the noise: on each client's sum under DP-SGD, and otherwise on the total."""
    if release.unit == "sample":
        return deviation_at_clients(release, plan.experiment.local, plan.world)
    ledger: Any = plan.ledger
    return ledger.statistics[release.demand] * release.statistic.bound


def deviation_at_clients(release: Release, local: Any, world: World) -> float:
    """Under DP-SGD: a share of the noise if only the total is used and clients share theirs, and else all of it."""
    whole = local.optimiser_in_force.account_in(world).statistics[release.demand] * release.statistic.bound
    return whole if release.per_client else whole / math.sqrt(world.noise_shares)


def final_deviations(local: Any, world: World) -> dict[str, float]:
    """Under DP-SGD, by part: the deviation of each value that it gets after the last round."""
    return {release.part.name: deviation_at_clients(release, local, world)
            * math.sqrt(1 if release.per_client else len(world.eligible))
            for release in world.releases if release.demand.timing is Timing.LAST}


def expected_weight(release: Release, plan: Plan) -> float:
    """Under client-level DP, the total weight of the clients in a release, which is public."""
    sampled = 1.0 if release.demand.timing is Timing.EACH else plan.participation.rate
    return plan.expected / sampled / (plan.experiment.aggregate.sensitivity or 1.0)


def _for_samples(release: Release, plan: Plan, cohort: Cohort, values: Tensor) -> Sums:
    """Every client adds its noise, so no server sees an exact value."""
    noise, sizes = deviation(release, plan), cohort.sizes.double()
    if plan.world.protects_persons:
        sizes = plan.world.protected_counts[cohort.ids].double()
    noisy = values
    if len(cohort) and not plan.world.task.at_sites:   # real sites answer with `secret_sums`
        noisy = values + noise * normals(_keys(release, plan, cohort, cohort.ids), values.shape[1], values)
    if release.per_client:
        return Sums(noisy, noise, sizes)
    total = noisy.new_zeros(1, noisy.shape[1])
    if not plan.world.lacks_noise(cohort.ids):
        total = _total(release, plan, cohort, noisy)
    return Sums(total, noise * math.sqrt(len(cohort)), sizes.sum()[None])


def _for_clients(release: Release, plan: Plan, cohort: Cohort, values: Tensor) -> Sums:
    """A client contributes the mean of its terms, which has their bound, times its aggregation weight of at most 1."""
    e, noise, count = plan.experiment, deviation(release, plan), values.shape[1]
    assert e.privatise is not None and e.aggregate.sensitivity is not None
    weights = (e.aggregate.weigh(cohort.sizes) / e.aggregate.sensitivity).clamp(0, 1)
    means = values * (weights / cohort.sizes.clamp(min=1))[:, None]
    if e.privatise.noise_added_by == "clients":
        from .privatise.discrete_gaussian import discrete_gaussian

        steps = noise / release.statistic.bound * GRID / math.sqrt(max(len(cohort), 1))
        shares = discrete_gaussian(_keys(release, plan, cohort, cohort.ids), count, steps)
        total = _masked_total(release, plan, cohort, means, shares)
    else:
        total = _total(release, plan, cohort, means)
        total += noise * normals(_keys(release, plan, cohort, 0), count, total)
    return Sums(total, noise, total.new_tensor([expected_weight(release, plan)]))


def _keys(release: Release, plan: Plan, cohort: Cohort, ids: Tensor | int) -> Tensor:
    return plan.world.private_keys(f"noise on {release.demand.name}", cohort.round, ids)


def _codec(plan: Plan) -> Any:
    return plan.experiment.encode


def _total(release: Release, plan: Plan, cohort: Cohort, values: Tensor) -> Tensor:
    return _masked_total(release, plan, cohort, values) if release.masked else values.sum(0, keepdim=True)


def _masked_total(release: Release, plan: Plan, cohort: Cohort, values: Tensor, noise: Tensor | int = 0) -> Tensor:
    """The sum [1, A] by secure aggregation, or zeros if too few clients are left to unmask it.

    Its neighbours are those of the round's updates, so the two sums are withheld together.
    """
    step, opened = release.statistic.bound / GRID, None
    session = Session(plan.world, cohort.round, cohort.sampled, _codec(plan).neighbours, release.demand.name)
    if len(cohort):
        masked = session.masked((values / step).long() + noise, cohort.ids)   # rounding towards zero keeps the bound
        opened = session.opened(unsigned(masked).sum(0), cohort.ids)
    return values.new_zeros(1, values.shape[1]) if opened is None else opened[None].double() * step


def reply_to_total(release: Release, world: World, total: Tensor, shared: dict[str, Tensor]) -> ServerReply:
    """The part's reply to the one row of all clients."""
    reply = release.part.reply(world, total, torch.ones(1, dtype=torch.float64), PartState(shared=shared))
    if reply.memory.own or bool((torch.as_tensor(reply.factor) != 1).any()):
        raise BadInput(f"fairness = {release.part._title} replies to individual clients, but its statistic is only "
                       "their total; pass per_client=True to fl.Statistic")
    return reply
