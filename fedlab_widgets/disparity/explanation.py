"""What a decomposition means, in one sentence, and which kind of mitigation can help."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from ..core.language import translate

if TYPE_CHECKING:
    from .reading import Reading

MINORITY = 0.1   # share of the clients that must clearly favour each group before their gaps are called opposite
MARGIN = 0.25    # of a null range's width: the best of three parts exceeds it by that much in under 5% of fair tables


class Explanation(NamedTuple):
    """`scope` is the gap that a mitigation must close: "global", "both" (every client's too), or "" for none."""

    text: str
    scope: str


def explain(r: Reading) -> Explanation:
    """Interpret the parts that exceed their null ranges. Directions come from the clients' gaps, never from a part."""
    above = {atom.name: atom.bits - atom.high for atom in r.atoms if atom.above}
    found = any(atom.above and above[atom.name] > MARGIN * (atom.high - atom.low) for atom in r.atoms)
    if not found and r.gap.clear:
        return Explanation(translate("The gap is significant, but {n:,} samples are too few to tell which part it "
                                     "belongs to; a global mitigation can reduce it.", n=r.n), "global")
    if not found:
        return Explanation(translate("No part clearly exceeds its null range with {n:,} samples; more samples could "
                                     "still reveal disparity.", n=r.n), "")
    clear = [client.direction for client in r.clients if client.gap and client.gap.clear]
    ways, largest = [client.direction for client in r.clients], max(above, key=above.__getitem__)
    first, second = r.gap.first.group, r.gap.second.group
    if "masked" in above and min(clear.count(1), clear.count(-1)) >= MINORITY * len(ways):
        return Explanation(translate(
            "Of {n:,} clients, {up:,} favour “{first}” and {down:,} “{second}”, so pooling masks disparity; a global "
            "mitigation would leave it, and each client needs its own.", n=len(ways), up=ways.count(1),
            down=ways.count(-1), first=first, second=second), "both")
    if largest == "masked":
        return Explanation(translate("Mostly masked: the pooled gap understates the disparity within clients, so each "
                                     "client needs its own mitigation."), "both")
    if largest == "unique":
        return Explanation(translate("Mostly unique: the client does not explain the gap, so a global or a per-client "
                                     "mitigation can reduce it."), "global")
    if "masked" in above and -1 not in clear and ways.count(1) > len(ways) / 2:
        return Explanation(translate(
            "{up:,} of {n:,} clients favour “{first}”, and as the client reveals the group, this common gap counts as "
            "redundant plus masked; per-client mitigation can leave the redundant part, so use a global one.",
            up=ways.count(1), n=len(ways), first=first), "global")
    return Explanation(translate("Mostly redundant: the client reveals as much about the group as the predictions do, "
                                 "so per-client mitigation can leave the gap; use a global one."), "global")
