"""Checks for lesson 16, the project."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy as np
import torch

from ...runs.comparison.rule import Effect, t_interval
from ...runs.report.run_metrics import describe
from ..expect import close, expect, in_short

ACCURACIES = (([93.0, 94.0, 95.0], [96.0, 95.0, 97.0]),
              ([93.0, 88.0, 87.0, 95.0, 84.0, 92.0], [91.0, 85.0, 88.0, 90.0, 80.0, 86.0]))


def standard_error(answer: Callable) -> str | None:
    """Compare `standard_error(first, second)` with that of the paired differences."""
    for first, second in ACCURACIES:
        expected = np.subtract(second, first).std(ddof=1) / np.sqrt(len(first))
        if wrong := expect(answer, [*torch.tensor([first, second], dtype=torch.float64)], expected, "it should be"):
            return wrong
    return None


def verdict(answer: Callable[[float, float], Any]) -> str | None:
    """Compare `verdict(low, high)`, for an interval in points, with the library's."""
    for low, high in (1, 3), (-3, -1), (-1, 3), (-0.2, 0.3), (0.1, 0.3), (0.2, 0.9), (-0.9, -0.2), (-2, 0.3), (-0.3, 2):
        expected = Effect(describe("accuracy"), 0, (high + low) / 200, low / 100, high / 100).verdict
        if str(found := answer(low, high)) != expected:
            return f"for {low:g} to {high:g} it gives {in_short(found)}, and it should be {expected!r}"
    return None


def paired_interval(answer: Callable) -> str | None:
    """Compare `paired_interval(first, second, comparisons)` with the library's interval."""
    for comparisons in 1, 4:
        for first, second in ACCURACIES:
            effect = t_interval(describe("accuracy"), first, second, comparisons)
            given = [*torch.tensor([first, second], dtype=torch.float64), comparisons]
            if wrong := expect(answer, given, [effect.low, effect.high], "the library gives"):
                return wrong
    return None


# The remaining checks serve earlier copies of the lesson.


def clearly_better(answer: Callable[[list[float], list[float]], Any]) -> str | None:
    """`clearly_better(first, second)`: whether each number of the first list is above each of the second."""
    for first, second in (([0.95, 0.93, 0.94], [0.9, 0.92, 0.91]), ([0.95, 0.91, 0.94], [0.9, 0.92, 0.89]),
                          ([0.9, 0.91], [0.93, 0.94]), ([0.92, 0.95], [0.9, 0.92])):
        found, right = answer([*first], [*second]), min(first) > max(second)
        if not close(found, right):
            why = "the first list is entirely higher" if right else f"{min(first):g} is not above {max(second):g}"
            return f"for {in_short(first)} and {in_short(second)} it gives {in_short(found)}, and {why}"
    return None


def chance_of_luck(answer: Callable[[int], Any]) -> str | None:
    """`chance_of_luck(seeds)`: that of all runs of two equal choices the best half are those of the first."""
    for seeds, ways in (3, 20), (1, 2), (2, 6), (5, 252):
        if wrong := expect(answer, [seeds], 1 / ways, f"{2 * seeds} runs give {ways} ways, so it should be"):
            return wrong
    return None


def paired_p_value(answer: Callable) -> str | None:
    """Compare `paired_p_value(first, second)` with SciPy's exact test, also where differences tie or are zero."""
    from scipy.stats import permutation_test  # slow to import

    for first, second in (([0.96, 0.95, 0.97], [0.93, 0.94, 0.95]),
                          ([0.91, 0.85, 0.88, 0.9, 0.8, 0.86], [0.93, 0.88, 0.87, 0.95, 0.84, 0.92]),
                          ([0.5, 0.75, 0.25, 1.0, 0.5], [0.25, 0.5, 0.5, 0.5, 0.5])):
        expected = permutation_test((np.subtract(first, second).round(6),), np.mean, permutation_type="samples").pvalue
        given = [torch.tensor(values, dtype=torch.float64) for values in (first, second)]
        if wrong := expect(answer, given, expected, "SciPy gives"):
            return wrong
    return None
