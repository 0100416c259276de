"""Canary clients, which send the most conspicuous update in place of training (Andrew et al., 2024)."""

from __future__ import annotations

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor
from torch.nn.functional import normalize

from ...core.accounting.accountant import Everyone, InTurnSampling
from ...core.random import seeds
from ...core.round_state import Round, RoundContext
from ...core.stages import Point
from ...core.types import Cohort, PartState
from ...engine.plan import Plan, begin
from ...engine.server_side import combine

PRESENT, ALL = 1000, 20_000  # canaries in one run, at most
PRESENT_IN_SUM = 80  # under secure aggregation, where each draws a share of the noise, which is slow
LOUD = 1e9  # longer than any clip, so that the mechanism has to cut it
LOCAL_WIDTH = 8  # coordinates of the updates that test a mechanism on the clients


def central_scores(plan: Plan) -> tuple[Tensor, Tensor]:
    """The scores of present and of absent canaries in one run, as [canaries, attacks].

    Each has a coordinate of the noisy means to itself. The first attack is the best one against Gaussian noise.
    """
    eligible, width, key = plan.world.eligible, plan.space.blocks[0].width, plan.world.keys("canaries", 0, 0)
    count = min(len(eligible), math.ceil(width / 4), PRESENT_IN_SUM if plan.experiment.encode.sums else PRESENT)
    ids = torch.tensor([eligible[i] for i in seeds.subset(key, len(eligible), count).tolist()])
    columns = seeds.permutations(seeds.fold(key, 1), width)[:ALL]
    released, turns = _releases(plan, ids, columns, plan.experiment.rounds)
    means = normalize(released)  # the clip may move
    if not isinstance(plan.participation.sampling, (Everyone, InTurnSampling)):
        turns = torch.ones_like(turns)  # who was sampled is a secret that the accountant relies on
    # Correlated noise is also in the rounds before and after, and what all coordinates have in common says how much of
    # it. The diagonal makes up for few coordinates.
    common = means @ means.T + torch.eye(len(means)) * len(means) / len(columns)
    scores = (turns[:, torch.arange(len(columns)) % count] * torch.linalg.solve(common, means)).sum(0)
    scores = torch.column_stack([scores, *_against_own_variation(released)])
    return scores[:count], scores[count:]


def noiseless_coordinates(plan: Plan) -> int:
    """How many coordinates the server leaves at zero in the first rounds. Random canaries would miss a few of them."""
    e = plan.experiment
    if e.privatise is None or not e.privatise.central or e.encode.sums:
        return 0
    columns = torch.arange(plan.space.blocks[0].width)
    released, _ = _releases(plan, torch.tensor(plan.world.eligible[:1]), columns, min(e.rounds, 3))
    return int((released == 0).all(0).sum())


def _against_own_variation(released: Tensor) -> tuple[Tensor, Tensor]:
    """Each coordinate's level and peak. They stand out where it has no noise, or the same in every round."""
    level = released.median(0).values
    variation = (released - level).abs().median(0).values + 1e-9 * released.abs().mean() + 1e-30
    return level / variation, (released.amax(0) - level) / variation


def local_scores(plan: Plan) -> tuple[Tensor, Tensor]:
    """The same for a mechanism on the clients, whose every update the attacker sees."""
    e, state, ids = plan.experiment, begin(plan), torch.arange(ALL)
    updates = torch.zeros(ALL, LOCAL_WIDTH, dtype=plan.world.dtype)
    if plan.ledger and plan.ledger.relation.startswith("replace"):
        updates[:, 0] = -LOUD
    updates[:PRESENT, 0] = LOUD
    stages = [stage for stage in plan.pipeline.stages[Point.UPDATE] if stage.part == e.privatise]
    sampling, scores = getattr(plan.ledger, "sampling", None), torch.zeros(ALL, dtype=torch.float64)
    for number in range(1, e.rounds + 1, getattr(sampling, "separation", 1)):
        ones, sent = torch.ones_like(ids), updates
        round = Round(plan, state, Cohort(number, ids, ones, ones.double(), ones * (number - 1), ALL, 0.0))
        for stage in stages:
            sent = stage.function(sent, RoundContext(round, stage, slice(None)))
        scores += sent[:, 0]
    return scores[:PRESENT, None], scores[PRESENT:, None]


def _releases(plan: Plan, ids: Tensor, columns: Tensor, rounds: int) -> tuple[Tensor, Tensor]:
    """Each round's noisy mean at these columns, and which of the canaries `ids` it sampled."""
    e, state = plan.experiment, begin(plan)
    released, sampled = [], []
    for _ in range(rounds):
        cohort, clock = e.schedule.next(plan.world, state)
        if _claims_every_round(plan):
            cohort = replace(plan.cohort_of(state, ids), round=cohort.round, time=cohort.time)
        sampled.append(torch.isin(ids, cohort.ids))
        cohort = cohort[torch.isin(cohort.ids, ids)]
        updates = _updates(plan, columns[torch.searchsorted(ids, cohort.ids)])
        uploads = _summed(plan, cohort, updates) if e.encode.sums else updates
        combined, _, private, _ = combine(plan, state, cohort, uploads)
        released.append(torch.zeros(len(columns)) if combined is None else combined.value[columns])
        memory = state.memory | {"schedule": clock, "privatise": private}
        state = replace(state, round=cohort.round, time=cohort.time, memory=memory)
    return torch.stack(released).double(), torch.stack(sampled).double()


def _claims_every_round(plan: Plan) -> bool:
    """Whether epsilon is that of a client who always takes part, as in distributed DP, whose server sees who does."""
    mechanism = plan.experiment.privatise
    return mechanism is not None and mechanism.noise_added_by == "clients" and not hasattr(plan.ledger, "sampling")


def _updates(plan: Plan, columns: Tensor) -> Iterator[Tensor]:
    """What the canaries with these coordinates send, a few at a time."""
    for some in columns.split(16):
        yield torch.zeros(len(some), plan.space.width, dtype=plan.world.dtype).scatter_(1, some[:, None], LOUD)


def _summed(plan: Plan, cohort: Cohort, updates: Iterator[Tensor]) -> Iterator[Tensor]:
    """Their sum, clipped and noised by the clients, which is all that the server gets under secure aggregation."""
    codec: Any = plan.experiment.encode
    mechanism: Any = plan.experiment.privatise
    sums, done = [], 0
    for some in updates:
        keys = plan.world.keys("summand noise", cohort.round, cohort.ids[done : done + len(some)])
        clipped = some if mechanism is None else mechanism.bound(some, PartState())
        arrays, _ = codec.encode(clipped, plan.space, keys, PartState())
        if mechanism is not None:
            arrays["sum"] = mechanism._with_noise(arrays["sum"], keys, plan.ledger, 2.0**-codec.point, len(cohort))
        sums.append(codec.decode(arrays, plan.space).sum(0))
        done += len(some)
    if sums:
        yield torch.stack(sums).sum(0, keepdim=True)
