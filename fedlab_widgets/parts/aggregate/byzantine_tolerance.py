"""How many Byzantine clients an aggregator tolerates, and how many updates it needs for that.

An aggregator with a field `f`, the number of Byzantine clients tolerated in a round, has `room = (a, b)`: it needs
a f + b updates. A round with fewer uses the largest f that they allow. Too few expected updates are refused. Too many
attackers only cause a warning, so that a defence can be watched as it fails.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import ceil, floor
from typing import TYPE_CHECKING, Any

from ...core.spec.problem import Problem

if TYPE_CHECKING:
    from ...engine.plan import Plan


def needs(rule: Any) -> int:
    """The number of updates that an aggregator needs for its f."""
    times, more = rule.room
    return times * rule.f + more


def largest_f(rule: Any, updates: float) -> int:
    """The largest f that this many updates allow; negative if they allow none."""
    times, more = rule.room
    return floor((updates + 1e-9 - more) / times)


def fits(rule: Any, count: int) -> int:
    """The f that is used in a round with `count` updates."""
    return max(0, min(rule.f, largest_f(rule, count)))


def small(rule: Any, count: int) -> str | None:
    """The warning for a round with `count` updates; None if they are enough."""
    if count >= needs(rule):
        return None
    return Problem(f"{rule._title} with f = {rule.f} requires at least {needs(rule)} client updates, but received "
                   f"{count}; f is reduced to {fits(rule, count)} in this round", "lower f, or sample more clients")


def lacking(rule: Any, plan: Plan) -> Iterator[Problem]:
    """The problem if fewer updates are expected than f requires."""
    updates = coming(plan)[0]
    if (most := largest_f(rule, updates)) >= rule.f:
        return
    fix, changes = "sample more clients, or choose another aggregator", []
    if most >= 0:
        fix, changes = f"set f to {most}, or sample more clients", [{".f": most}]
    yield Problem(f"aggregate: {rule._title} with f = {rule.f} requires at least {needs(rule)} client updates per "
                  f"round ({rule.room[0]}f + {rule.room[1]}), but expects only {updates:g}", fix,
                  "partition.clients schedule", changes)


def exceeded(rule: Any, plan: Plan) -> Iterator[Problem]:
    """The warning if more than f attackers are expected in a round."""
    updates, attackers = coming(plan)
    if attackers <= rule.f + 1e-9:
        return
    fix, changes = "use fewer attackers or more clients", []
    if (best := min(ceil(attackers - 1e-9), largest_f(rule, updates))) > rule.f:
        changes = [{".f": best}]
    if best >= attackers - 1e-9:
        fix = f"set f to {best}"
    yield Problem(f"{rule._title} with f = {rule.f} may fail, since {attackers:g} of {updates:g} clients per round are "
                  "expected to be malicious", fix, "attack.malicious", changes)


def coming(plan: Plan) -> tuple[float, float]:
    """The expected number of updates in a round, and how many of them come from malicious clients."""
    eligible, rate = plan.world.eligible, plan.participation.rate
    among = eligible if isinstance(eligible, range) else set(eligible)
    return rate * len(eligible), rate * sum(i in among for i in plan.liars.tolist())
