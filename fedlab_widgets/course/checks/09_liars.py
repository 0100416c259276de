"""Checks for lesson 9, Byzantine-robust aggregation."""

from __future__ import annotations

from collections.abc import Callable

import torch

from ...parts.aggregate.base import Aggregate
from ...parts.aggregate.krum import Krum
from ..built_in import aggregated
from ..expect import as_array, close, expect, explanation, in_short
from ..try_code import Unwritten


def trimmed_mean(answer: Callable) -> str | None:
    """`trimmed_mean(numbers, cut)`, of lists in any order."""
    return (expect(answer, ([9, 1, 2, 3], 1), 2.5, "the mean of 2 and 3 is")
            or expect(answer, ([4, -1000, 3, 2, 1], 1), 2, "the mean of 1, 2 and 3 is")
            or expect(answer, ([9, 0, 4, 7, 4, 1, 100], 2), 5, "the mean of 4, 4 and 7 is")
            or expect(answer, ([1, 2, 6], 0), 3, "without trimming the mean is"))


def my_rule(answer: type[Aggregate]) -> str | None:
    """`MyRule`, a part that cuts four of twenty lines at either end."""
    if not (isinstance(answer, type) and issubclass(answer, Aggregate)):
        return "this is not an aggregator; start it with class MyRule(fl.Aggregate)"
    sent = torch.arange(20.0).square()[:, None].repeat(1, 2)   # skewed, so that the median is another number
    sent[:4, 0], sent[16:, 1] = -1000.0, 1000.0   # four liars low in one column, four high in the other
    sent = sent[torch.randperm(20, generator=torch.Generator().manual_seed(0))]
    found, right = aggregated(answer(), sent, [2] * 20), sent.sort(0).values[4:-4].mean(0)
    if close(found, right):
        return None
    if close(found, sent.mean(0)):
        raise Unwritten("`MyRule` still averages all 20 updates; change it and run both cells again")
    slips = {"it trims the four lowest values but not the four highest": sent.sort(0).values[4:].mean(0),
             "it trims the four highest values but not the four lowest": sent.sort(0).values[:-4].mean(0),
             "it trims unsorted values; slice ordered, not updates": sent[4:-4].mean(0)}
    why = explanation(found, slips) or "12 values should remain in each coordinate"
    return f"with four malicious clients it returns {in_short(found)}, not {in_short(right)}: {why}"


def krum(answer: Callable) -> str | None:
    """Compare `krum(updates, f, select)` with the built-in aggregator."""
    random = torch.Generator().manual_seed(0)
    cases = [(torch.tensor([[1.0], [2.0], [4.0], [8.0], [100.0]]), 1, 1)]
    for n, f, select in [(7, 2, 1), (9, 1, 1), (9, 2, 3), (12, 3, 5)] * 6:
        updates = torch.randn(n, 3, generator=random)
        if len(cases) % 3 == 0:
            updates[:f] = 1.5   # colluding attackers send the same update
        cases.append((updates, f, select))
    for updates, f, select in cases:
        expected = Krum(f=f, select=select).finish([updates.clone()], torch.ones(len(updates)), len(updates))
        found = as_array(answer(updates.clone(), f, select))
        if not close(found, expected, atol=1e-5):
            return (f"for {len(updates)} updates with f={f} and select={select} it returns {in_short(found)}, but "
                    f"fl.Krum returns {in_short(expected)}; a score sums the squared distances to the "
                    f"{len(updates) - f - 2} nearest other updates")
    return None


def my_krum(answer: Callable) -> str | None:
    """`MyKrum` against the built-in aggregator, also with two further updates that are not finite."""
    def finish(updates: torch.Tensor, f: int, select: int) -> torch.Tensor:
        return answer(f=f, select=select).finish([*updates.split(4)], torch.ones(len(updates)), len(updates))

    def with_invalid(updates: torch.Tensor, f: int, select: int) -> torch.Tensor:
        invalid = torch.zeros_like(updates[:2])
        invalid[:, 0] = torch.tensor([torch.nan, torch.inf])
        try:
            return finish(torch.cat([invalid, updates]), f, select)
        except ValueError:  # enough updates remain, so a refusal is a wrong result
            return invalid[0]

    if wrong := krum(finish):
        return wrong
    if krum(lambda updates, f, select: with_invalid(updates, f + 2, select)):
        return "it fails if updates contain NaN or infinity; discard those, and lower f by their number"
    updates = torch.tensor([[9.0, 0.0], [1.0, 0.0], [2.0, 0.0], [4.0, 0.0]])
    if not close(with_invalid(updates, 0, 1), [2, 0]):
        return "it fails if more than f updates are not finite; discard them all, and do not lower f below 0"
    try:
        finish(updates, 1, 1)
    except ValueError:
        return None
    return "it accepts 4 updates with f = 1, and might select an attacker; refuse the round unless n > 2f + 2"
