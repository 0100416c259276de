"""What a run with the current settings will cost, under All settings."""

from __future__ import annotations

from collections.abc import Callable
from html import escape

import ipywidgets as w

from ...core.advice import advising
from ...core.threads import aside, ending
from ...experiments.experiment import Experiment
from ..state.settings.screen_advice import ON_SCREEN

SETTLE = 0.7    # seconds without a change before a forecast is measured
SETTLED = 5.0   # the same after a run, whose panels are still being made


class ForecastLine(w.HTML):
    """A forecast trains a few steps, so it is measured on a thread, and only while `idle()` holds."""

    def __init__(self, device: Callable[[], str], idle: Callable[[], bool]) -> None:
        super().__init__()
        self._device, self._idle = device, idle
        self._wanted: Experiment | None = None
        self._shown: Experiment | None = None

    def follow(self, e: Experiment | None, settle: float = SETTLE) -> None:
        """Show the forecast of an experiment; None for one that cannot run."""
        self._wanted = e
        if e is not None and e == self._shown:
            return
        self._shown = None
        if e is None:
            self.value = "<p><b>Forecast</b>: not available, because the settings are invalid.</p>"
        elif not self._idle():
            self.value = "<p><b>Forecast</b>: not available during a run.</p>"
        else:
            self.value = "<p><b>Forecast</b>: …</p>"
            aside(self._measure, e, settle)

    @advising(ON_SCREEN)
    def _measure(self, e: Experiment, settle: float) -> None:
        if ending(settle) or e is not self._wanted or not self._idle() or self.comm is None:
            return
        from ...engine.samples.features import lacks_features

        if lacks_features(e):
            self.value = "<p><b>Forecast</b>: available once a run has computed the features.</p>"
            return
        try:
            text = f"<p><b>Forecast</b>: at full speed {escape(str(e.forecast(self._device())))}.</p>"
        except Exception as error:   # noqa: BLE001   the forecast runs the user's model and functions
            text = f'<p role="alert"><b>This cannot run: {escape(str(error))}</b></p>'
        if e is self._wanted:
            self.value, self._shown = text, e
