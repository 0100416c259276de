"""What is known about released statistics before a run, from public sizes: their bytes, errors and noise."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ...core.accounting.budget import Timing
from ...core.spec.problem import Problem
from ...core.text import listed
from ...core.user_code.user_objects import implements
from ...parts.encode.secure_aggregation import KEYS_DOWN, KEYS_UP, key_bytes
from ...parts.fairness.releases import Release
from ...parts.fairness.sample_sums import width
from ...parts.private_release import deviation, expected_weight, upload_bytes

if TYPE_CHECKING:
    from ..plan import Plan

NOISY = 0.05   # noise, as a fraction of all that is counted, from which the user is warned


def with_releases(plan: Plan, sizes: dict[str, float], invited: float, participants: float) -> dict[str, float]:
    """Correct the forecast of the bytes per round, by kind, for the statistics that are released."""
    world, sizes = plan.world, dict(sizes)
    codec: Any = plan.experiment.encode
    for release in (release for release in world.releases if not release.part.stays):
        name, often, clients = release.demand.name, 1.0, (invited, participants)
        if release.demand.timing is not Timing.EACH:
            often, clients = 1 / world.rounds, (_reporting(release, plan),) * 2
        if release.unit:
            sizes[name] = often * clients[1] * upload_bytes(release, world, width(release.statistic, world))
        else:   # the same values as without masks
            sizes[name] *= upload_bytes(release, world, 1) / world.dtype.itemsize
        if release.masked:
            for kind, size in zip((KEYS_UP, KEYS_DOWN), key_bytes(codec.neighbours, *clients), strict=True):
                sizes[kind] += often * size
    return sizes


def _reporting(release: Release, plan: Plan) -> float:
    if release.demand.timing is Timing.EACH:
        return plan.participants
    return len(plan.world.eligible if release.from_all_clients else plan.panel)


def release_problems(plan: Plan) -> Iterator[Problem]:
    """Why a declared statistic cannot be released."""
    world = plan.world
    for release in (release for release in world.releases if release.unit):
        part, statistic, who = release.part, release.statistic, f"fairness = {release.part._title}"
        if release.unit == "sample" and implements(part, "rows") and world.data.kind != "classification":
            yield Problem(f"{who} weights samples, which DP-SGD can bound only by group and class, and task = "
                          f"{world.task._title} has no classes", "remove one of them", "fairness local")
        capped = getattr(plan.participation.sampling, "cap", None)
        if capped and release.unit == "client" and release.demand.timing is Timing.EACH:
            yield Problem(f"{who} makes clients send a second message in every round, which the accountant of a capped "
                          "Poisson cohort does not cover", "clear schedule.sampler.cap", "fairness schedule.sampler",
                          [{"schedule.sampler.cap": None}])
        try:
            values = width(statistic, world)
        except RuntimeError as error:
            if "vmap" not in str(error):
                raise
            yield Problem(f"{who} has a statistic whose term does not run under torch.vmap ({error!s:.120})",
                          "use torch.where instead of `if`, and no .item() or in-place writes", "fairness")
            continue
        in_rounds = release.demand.timing is not Timing.LAST
        if in_rounds and part.asks(world) != values and not (statistic.estimate and part.asks(world)):
            yield Problem(f"{who} has a statistic of {values} values, but its `asks` returns {part.asks(world)}",
                          f"return {values} from `asks`", "fairness")


def release_warnings(plan: Plan) -> Iterator[Problem]:
    """The statistics that their noise is likely to drown."""
    world = plan.world
    for release in (release for release in world.releases if release.unit):
        if (hidden := release.part._hidden_groups(world)) is not None:
            yield from _about_hidden_groups(release, plan, hidden)
            continue
        if release.unit == "client":
            counted, slot, more = expected_weight(release, plan), "privatise", "more clients"
        else:
            counted, slot, more = float(world.protected_counts.double().mean()), "local", "larger clients"
            counted *= 1 if release.per_client else math.sqrt(_reporting(release, plan))
        noise = deviation(release, plan) / release.statistic.bound / max(counted, 1e-9)
        if noise > NOISY:
            yield Problem(f"the privacy budget is small for fairness = {release.part._title}: the noise on each of its "
                          f"statistics is {noise:.0%} of their total, so it may have little effect",
                          f"use a larger epsilon, or {more}", ("fairness", slot))


def _about_hidden_groups(release: Release, plan: Plan, hidden: list[str]) -> Iterator[Problem]:
    if not hidden:
        return
    names, compares_others = listed(map(repr, hidden)), len(plan.world.data.groups) - len(hidden) > 1
    result = "may leave them as they are" if compares_others else "may spend its budget without acting"
    can_share = plan.world.noise_shares == 1 < plan.world.clients and not release.per_client
    fix = "set local.shared_by, " * can_share + "use a larger epsilon, or merge small groups"
    yield Problem(f"the privacy noise is likely to hide the counts of {names}, so fairness = {release.part._title} "
                  f"{result}", fix, ("fairness", "local"))
