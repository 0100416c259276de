"""In which step of a request a site answers each fairness part. The site and the server derive it alike."""

from __future__ import annotations

from ..core.accounting.budget import Timing
from ..engine.plan import Plan
from ..parts.fairness.base import Fairness
from ..parts.fairness.releases import Release
from ..parts.fairness.sample_sums import width
from .messages import Step

STEPS: dict[Timing, Step] = {Timing.FIRST: "initial", Timing.EACH: "answer", Timing.LAST: "final"}


def asked(plan: Plan, step: Step) -> list[tuple[Fairness, Release | None]]:
    """The parts that are answered in a step. Under DP-SGD each has a release, so that nothing exact leaves."""
    world = plan.world
    if plan.experiment.is_private:
        return [(release.part, release) for release in world.releases if STEPS[release.demand.timing] == step]
    if step == "final":
        return [(part, None) for part in world.fairness if part.post_processes]
    return [(part, None) for part in world.fairness if step == "answer" and part.asks(world)]


def widths(plan: Plan, step: Step) -> list[int]:
    """The number of values in each of those answers."""
    world, found = plan.world, []
    for part, release in asked(plan, step):
        if release:
            found.append(width(release.statistic, world))
        elif part.post_processes:
            model = world.layout.flatten(world.net, world.dtype, world.device)[None]
            found.append(part.answer(world.for_trial(), model, plan.panel[:1]).shape[1])
        else:
            found.append(part.asks(world))
    return found
