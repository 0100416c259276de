"""A small comparison that shows what a part or recipe is for."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True, eq=False)
class Scenario:
    """Two short runs, with and without a part or recipe, in which its effect is visible.

    The lab's menus feature the entries that have one. All settings are dotted paths and values, as
    `Experiment.changed` takes them, and are applied to the `problem`'s setting or the default experiment, or to the
    recipe. Assign it to a part's class attribute `scenario`, or pass it to a recipe's `enter`.

    Built-in scenarios are tuned on seed 0, and a baseline gets its best learning rate of 0.01, 0.03, 0.1, 0.3, 1 and 3.
    `pytest -m release tests/experiments/test_scenarios.py` checks each effect on at least five other seeds, by the
    paired 95% interval of `fl.difference`. For "similar" accuracies, that interval lies within 2 points of zero.

    Args:
        look: One sentence that says what to look at.
        baseline_label: The baseline's label in the plots.
        shared: The settings of both runs.
        changes: Further settings of the run with the entry. A part is put into its slot without being named here.
        baseline: Further settings of the baseline, such as its own tuned learning rate.
        expect: How the final value of each history column compares with the baseline's: "higher", "lower" or "similar".
        featured: False to leave the entry behind "More…"; the lab still offers its scenario.
        problem: The name of a leaderboard, whose standard setting both runs start from.

    Example:
        >>> Scenario("The mean follows the attackers; this rule does not.", "Mean",
        ...          shared={"task": "digits", "partition": "iid", "attack": "sign_flip"}).expect
        {'accuracy': 'higher'}
    """

    look: str
    baseline_label: str
    shared: Mapping[str, Any] = field(default_factory=dict)
    changes: Mapping[str, Any] = field(default_factory=dict)
    baseline: Mapping[str, Any] = field(default_factory=dict)
    expect: Mapping[str, Literal["higher", "lower", "similar"]] = field(default_factory=lambda: {"accuracy": "higher"})
    featured: bool = True
    problem: str = ""
