"""Updates in two dimensions, of which the student drags the attacker's. The page aggregates, so nothing lags."""

from __future__ import annotations

import anywidget
import traitlets as t

from ..core.errors import BadInput
from ..widgets.kit.explain import files
from .stand_in import show_with_stand_in

HONEST = [[3.6, 0.5], [4.4, 1.7], [2.1, 1.5], [3.3, 3.4], [1.0, 2.7], [2.3, 4.3], [4.5, 2.9], [0.3, 4.0]]
MOST_ATTACKERS = 9   # one more than the honest clients, so that every rule can be broken


class AttackPlayground(anywidget.AnyWidget):
    """Drag an attacker's update, and watch the mean, the coordinate-wise median and Krum respond.

    Eight honest clients send the two-dimensional updates `honest`. All attackers send the update `attack`. The three
    aggregates equal those of `fl.Mean(weights="uniform")`, `fl.Median()` and `fl.Krum(f=2)`.

    Args:
        attackers: The initial number of attackers, from 1 to 9.

    Raises:
        BadInput: For another number of attackers.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.AttackPlayground(attackers=3).attackers
        3
    """

    _esm, _css = files("course/attack_playground.js"), files("course/attack_playground.css")
    _most_attackers = t.Int(MOST_ATTACKERS).tag(sync=True)
    honest = t.List(HONEST).tag(sync=True)
    attack = t.List(t.Float(), [3.0, -4.5], minlen=2, maxlen=2).tag(sync=True)
    attackers = t.Int(2, min=1, max=MOST_ATTACKERS).tag(sync=True)

    def __init__(self, attackers: int = 2):
        if type(attackers) is not int or not 1 <= attackers <= MOST_ATTACKERS:
            raise BadInput(f"attackers = {attackers!r:.60} must be an integer from 1 to {MOST_ATTACKERS}")
        super().__init__(attackers=attackers)

    def __repr__(self) -> str:
        return f"AttackPlayground(attackers={self.attackers})"

    def _ipython_display_(self) -> None:
        show_with_stand_in(self, "fl-playground", "Run the cell to drag an attacker's update.")
