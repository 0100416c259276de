"""The stage that leaves out the clients that an aggregator has excluded."""

from dataclasses import replace

from ...core.round_state import RoundContext
from ...core.stages import Point, Stage
from ...core.types import Cohort


def _without_excluded(cohort: Cohort, ctx: RoundContext) -> Cohort:
    if not bool((excluded := ctx.state["excluded"][:, 0].cpu() > 0).any()):
        return cohort
    return replace(cohort[~excluded], invited=cohort.invited - int(excluded.sum()))


EXCLUSION = Stage(Point.COHORT, _without_excluded)
