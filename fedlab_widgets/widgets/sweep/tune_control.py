"""The control that turns tuning on for a sweep."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import ipywidgets as w

from ...core.language import translate
from ..kit.explain import explained
from ..kit.field_texts import Word
from .sweep_settings import Setting

RATE = Setting("local.lr", "Learning rate", "", kinds=(float,))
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
        super().__init__([explained(self.tick, TUNING, name="Tune"), self.box])
        self.add_class("fl-sweep-row")
        self.tick.observe(lambda _: self.lock(False), "value")
        self.lock(False)

    def arguments(self) -> tuple[Mapping[str, Any] | None, int | None]:
        """`tune` and `tune_seeds`. Raises BadInput for text that is not a list of numbers."""
        if not self.tick.value:
            return None, self._seeds
        return self._tune or {RATE.path: [*RATE.values(self.box.value).values()]}, self._seeds

    def lock(self, locked: bool) -> None:
        self.tick.disabled, self.box.disabled = locked, locked or bool(self._tune) or not self.tick.value
