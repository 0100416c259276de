"""The pairs of a fairness mitigation and a privacy mechanism for which no epsilon would hold, in the menus' words."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..core.spec.part import parts_in
from ..core.spec.problem import Problem
from ..parts.fairness.base import Fairness, couples_samples, sends_statistics, statistic_of
from ..parts.fairness.releases import Release, accounts_for_statistics, mechanisms, releases_of
from .part_labels import part_label

if TYPE_CHECKING:
    from .experiment import Experiment

USE_DP_SGD = "use DP-SGD, which protects each sample instead of each client"


def lacks_groups(e: Experiment) -> bool:
    """Whether a part compares groups, but the task is not known to have any."""
    return not e.task.has_groups and any(part.fair_between == "groups" for part in parts_in(e))


def fairness_conflicts(e: Experiment) -> Iterator[Problem]:
    """Why a mitigation cannot run with the experiment's differential privacy."""
    private = mechanisms(e) if e.fairness else {}
    if not private:
        return
    releases = {release.part.name: release for release in releases_of(e) if release.unit}
    dp_sgd = accounts_for_statistics(private.get("local"))   # other local mechanisms state their own refusals
    for part in e.fairness:
        found = None
        if part.name in releases:
            found = _unsound(e, releases[part.name])
        elif (dp_sgd or e.privatise) and sends_statistics(part) or dp_sgd and couples_samples(part):
            found = _unreleased(e, part)
        if found:
            names = " and ".join(map(part_label, private.values()))
            yield Problem(f"{part_label(part)} cannot run with {names}, because epsilon would not hold: {found[0]}",
                          found[1], ("fairness", *private))


def _unreleased(e: Experiment, part: Fairness) -> tuple[str, str]:
    """Why the part's statistics would get no noise, and the fix."""
    private = mechanisms(e)
    if statistic_of(part, "sample") is None:
        if not sends_statistics(part):
            return "it lets a sample's loss depend on other samples", "choose another mitigation, or use central DP"
        return ("it makes clients send exact statistics",
                "choose another mitigation; a class of your own must define `declare_statistic`")
    if len(private) > 1:
        return "its statistics can be noised for one mechanism only", "keep only one of the two mechanisms"
    if e.per_architecture:
        return "its statistics are accounted for one architecture only", "give all clients the same model"
    if not all(map(accounts_for_statistics, private.values())):
        return "it makes clients send statistics that this mechanism does not protect", USE_DP_SGD
    return "it needs each client's own statistics, which client-level privacy must hide", USE_DP_SGD


def _unsound(e: Experiment, release: Release) -> tuple[str, str] | None:
    """Why the noise on a statistic would not be enough, and the fix."""
    if release.unit == "sample":
        if release.part.post_processes and e.personalised:
            return ("it counts the predictions of personalised models, which are trained without noise",
                    "remove the personalisation, or let each client choose its own thresholds with scope='local'")
        return None
    if e.privatise is not None and e.privatise.noise_added_by == "clients" and e.encode.sums and not release.masked:
        return f"encode = {e.encode._title} cannot mask its statistics", "set encode to 'SecureAggregation'"
    return None
