"""The control that turns tuning on for a sweep."""

from __future__ import annotations

from collections.abc import Mapping
from numbers import Real
from typing import Any

import ipywidgets as w
import pandas as pd

from ...core.errors import BadInput
from ...core.language import translate
from ...studies.sweep_manifest import Manifest
from ..kit.explain import explained
from ..kit.field_texts import Word

RATE = "local.lr"
TUNING = Word("Each combination first trains all its candidates with separate seeds, and then uses the one "
              "with the best validation metric.",
              "Three learning rates with three tuning seeds add nine runs to each cell.",
              "Does the ranking of the methods change once each has its own learning rate?")


class TuneControl(w.HBox):
    """A tick box, and the learning rates to try unless `tune` gives the candidates. Arguments as in `fl.sweep`."""

    def __init__(self, tune: Mapping[str, Any] | None = None, tune_seeds: int | None = None):
        self._tune, self._seeds, auto = tune, tune_seeds, {"description_width": "auto"}
        self.tick = w.Checkbox(bool(tune), description=translate("Tune"), indent=False, layout={"width": "auto"})
        self.box = w.Text(", ".join(tune or ()) or "0.03, 0.1, 0.3", continuous_update=False, style=auto,
                          description=translate("Tuned settings") if tune else translate("Learning rates"))
        super().__init__([explained(self.tick, TUNING), self.box])
        self.add_class("fl-sweep-row")
        self.tick.observe(lambda _: self.lock(False), "value")
        self.lock(False)

    def arguments(self) -> tuple[Mapping[str, Any] | None, int | None]:
        """`tune` and `tune_seeds`. Raises BadInput for text that is not a list of numbers."""
        if not self.tick.value:
            return None, self._seeds
        return self._tune or {RATE: _rates(self.box.value)}, self._seeds

    def take_up(self, call: Manifest | None) -> bool:
        """Show the tuning of a stored call, if it tuned only the learning rate and `tune` asks for no other."""
        if self._tune or call is None or call.trials is None or [*call.tuned] != [RATE]:
            return False
        rates = [*filter(pd.notna, call.trials[RATE])]   # a method may have none
        if not all(isinstance(rate, Real) for rate in rates):   # such as "auto", which the box does not take
            return False
        self.box.value, self.tick.value = ", ".join(map(str, dict.fromkeys(rates))), True
        self._seeds = self._seeds or max(call.trials.get("n", [0])) or None
        return True

    def lock(self, locked: bool) -> None:
        self.tick.disabled, self.box.disabled = locked, locked or bool(self._tune) or not self.tick.value


def _rates(text: str) -> list[float]:
    try:
        rates = [float(word) for word in text.replace(";", ",").split(",") if word.strip()]
    except ValueError:
        rates = []
    if not rates:
        raise BadInput(f"Learning rates: {text!r:.60} must be numbers with commas between them, as in 0.1, 0.5")
    return [*dict.fromkeys(rates)]
