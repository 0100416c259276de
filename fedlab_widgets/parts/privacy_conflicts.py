"""Checks every message and stage of an experiment against the privacy claims that it makes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..core.messages import Protection
from ..core.spec.problem import Problem
from ..core.stages import Point, Stage, StageOrder
from .contributions import part_stages, side_messages

if TYPE_CHECKING:
    from ..experiments.experiment import Experiment

PER_CLIENT = (Point.RECEIVE, Point.CONTRIBUTION)   # where the server sees individual updates


def privacy_conflicts(e: Experiment) -> Iterator[Problem]:
    """Why a guarantee of the experiment would not hold, or a stage could not work under it."""
    claims = {}
    if e.privatise is not None:
        noise = Protection.CENTRAL_DP if e.privatise.central else Protection.LOCAL_DP
        claims[noise] = f"privatise = {e.privatise._title}"
    if e.local.protected_unit:
        claims[Protection.PRIVATE_TRAINING] = f"local = {e.local._title}"
    for message in side_messages(e) if claims else ():
        for protection, claim in claims.items():
            if protection not in message.protection:
                yield Problem(f"{message.declared_by} makes clients send {message.content or message.kind}, which "
                              f"{claim} does not protect, so its epsilon would not hold", "remove one of them",
                              (message.declared_by.split()[0], claim.split()[0]))
    for stage in part_stages(e) if e.privatise is not None or e.encode.sums else ():
        assert stage.part is not None
        if stage.place in ("privatise", "attack", "probe"):   # the mechanism itself, and its adversaries
            continue
        who = f"{stage.part.slot} = {stage.part._title}"
        if e.encode.sums and stage.point in PER_CLIENT and stage.place != "encode":
            yield Problem(f"{who} reads individual updates, and with encode = {e.encode._title} the server sees only "
                          "their sum", "remove one of them", (stage.place, "encode"))
        elif e.privatise is not None and not stage.dp_safe and _may_bypass(stage, e.privatise.central):
            yield Problem(f"{who} has a stage at Point.{stage.point.name}, where it can bypass the clipping and noise "
                          f"of privatise = {e.privatise._title}, so epsilon might not hold",
                          "remove one of them, or pass dp_safe=True if the stage preserves the guarantee",
                          (stage.place, "privatise"))


def _may_bypass(stage: Stage, central: bool) -> bool:
    """Whether a stage runs between the first clipping and the last noise, or can change a client's weight."""
    if stage.point.on_client:
        return stage.point is Point.SEND or stage.point is Point.UPDATE and stage.order >= StageOrder.PRIVACY
    return central and stage.point in (Point.COHORT, *PER_CLIENT, Point.SUM)
