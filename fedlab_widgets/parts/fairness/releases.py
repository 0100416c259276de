"""Which statistics an experiment releases under its privacy mechanism. This needs no data."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from ...core.accounting.budget import Demand, Timing
from ...core.messages import Protection
from ...core.world import World
from ..partition.changing import changing
from .base import Fairness, message_kinds, statistic_of
from .statistic import Statistic

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

# By unit of privacy. There are far fewer clients than samples, so their statistics need more of the budget.
SHARES = {"sample": 0.1, "client": 0.3, "": 0.0}


class Release(NamedTuple):
    """A part's statistic as a run releases it: with noise for a `unit` of privacy, `masked`, or both."""

    part: Fairness
    statistic: Statistic
    unit: str
    masked: bool
    demand: Demand

    @property
    def per_client(self) -> bool:
        """Whether the part's reply gets each client's own sum."""
        return self.statistic.per_client or self.part.stays

    @property
    def from_all_clients(self) -> bool:
        """Whether every client reports. Without noise, post-processing needs only the evaluation clients."""
        if self.demand.timing is Timing.LAST:
            return bool(self.unit) and not self.per_client
        return self.demand.timing is Timing.FIRST

    @property
    def protection(self) -> frozenset[Protection]:
        applies = {Protection.PRIVATE_TRAINING: self.unit == "sample", Protection.CENTRAL_DP: self.unit == "client",
                   Protection.SECURE_AGGREGATION: self.masked}
        return frozenset(protection for protection, holds in applies.items() if holds)


def mechanisms(e: Experiment) -> dict[str, Any]:
    """The parts that train with differential privacy, by slot."""
    found: dict[str, Any] = {"local": e.local.optimiser_in_force} if e.local.protected_unit else {}
    return found if e.privatise is None else found | {"privatise": e.privatise}


def accounts_for_statistics(mechanism: Any) -> bool:
    """Whether its own class sets `releases_statistics`. A subclass may have changed the noise or the accountant."""
    return vars(type(mechanism)).get("releases_statistics") is True


def privacy_unit(e: Experiment) -> str:
    """The unit for which statistics are noised, or "" if no single mechanism can account for them."""
    found = [*mechanisms(e).values()]
    if len(found) != 1 or not accounts_for_statistics(found[0]) or e.per_architecture:
        return ""
    return found[0].protected_unit


def releases_of(e: Experiment) -> tuple[Release, ...]:
    """The statistics that are noised or masked. Any others are sent as they are, or refused."""
    if not e.fairness:
        return ()
    unit, found = privacy_unit(e), []
    masks = e.encode.sums and "neighbours" in dict(e.encode)
    for part in e.fairness:
        if (statistic := statistic_of(part, unit)) is None:
            continue
        summed = not (part.stays or statistic.per_client)
        if unit == "sample":   # even a statistic that stays local lets one sample change the others' gradients
            released = not (part.stays and part.post_processes)
        elif unit == "client":
            released = summed
        else:   # the sum of a single client could not be unmasked
            released = summed and masks and not (part.post_processes and e.evaluate.clients == 1)
        if released:
            found.append((part, statistic, masks and summed))
    return tuple(Release(part, statistic, unit, masked,
                         Demand(message_kinds(part)[0], _timing(e, part, statistic, unit),
                                (statistic.share or SHARES[unit]) / len(found)))
                 for part, statistic, masked in found)


def _timing(e: Experiment, part: Fairness, statistic: Statistic, unit: str) -> Timing:
    if part.post_processes:
        return Timing.LAST
    return Timing.FIRST if statistic.once and unit and not changing(e.partition) else Timing.EACH


def demands_of(releases: tuple[Release, ...]) -> tuple[Demand, ...]:
    """What the noised ones among these releases ask of the privacy budget."""
    return tuple(release.demand for release in releases if release.unit)


def ledger_of(e: Experiment, clients: int) -> Any:
    """The accountant of an experiment's `privatise`, with any statistics; None without a mechanism."""
    if e.privatise is None:
        return None
    known = e.participation(clients)
    alone = e.privatise.ledger(known.sampling, len(known.eligible), e.rounds)
    if not (demands := demands_of(releases_of(e))):
        return alone
    from ...core.accounting.joint_ledger import with_statistics

    target = dict(e.privatise)["epsilon"]
    return with_statistics(alone, target, demands, e.rounds)


def release_for(part: Fairness, world: World) -> Release | None:
    """How the run releases this part's statistic, if it does."""
    return next((release for release in world.releases if release.part.name == part.name), None)


def fairness_phrase(part: Fairness, e: Experiment) -> str:
    """What the part did in this experiment, for a methods section."""
    for release in releases_of(e):
        if release.unit and release.part.name == part.name:
            return (f"{part.private_phrase()}; its statistics were bounded and released with Gaussian noise "
                    f"{release.demand.timing.value}, within the same epsilon as training")
    return part.phrase()
