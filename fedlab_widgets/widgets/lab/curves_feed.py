"""Keeps the board on the selected curves of a lab's state."""

from __future__ import annotations

from typing import Any

from ...core.language import translate
from ...core.text import span
from ..state.curves.actions import further_axis
from ..state.curves.variation import Variation
from ..state.lab_state import LabState
from . import curve_page
from .board import Board


class CurvesFeed:
    """Computes each part of the page's state again only if its source has changed. For the clock's thread."""

    def __init__(self, state: LabState, board: Board) -> None:
        self._state, self._board = state, board
        self._drawn: dict[str, object] = {}
        self._start_label = ""

    def flush(self) -> None:
        with self._state.mutex, self._board.hold_sync():
            shown = self._state.selected_curves
            if self._drawn.get("figure") != (figure := shown and (shown, shown.axis)):
                self._drawn = {"figure": figure}
            self._board.curves = self._board.curves | self._news(shown) | self._status(shown) if shown else {}

    def _is_new(self, part: str, source: object) -> bool:
        is_new = self._drawn.get(part) != source
        self._drawn[part] = source
        return is_new

    def _news(self, shown: Variation) -> dict[str, Any]:
        versions = [each.version for each in shown.sweeps]  # before the curves, which may be newer by then
        curves, axis, value, e = shown.curves, shown.axis, shown.value, shown.experiment
        news: dict[str, Any] = {"at": value}
        if self._is_new("plots", versions):
            news |= curve_page.plots_state(axis, curves)
        compared = [curve.points[each] for curve in curves for each in (value, axis.reference)]
        if self._is_new("sentence", (value, shown.sweeps, [(len(point.rows), point.gap) for point in compared])):
            news["sentence"] = curve_page.sentence_state(axis, curves, shown.settings, value)
        if self._is_new("stage", (value, e, shown.run)):
            self._board.curve_stage = curve_page.stage_state(e, shown.run)
            news["brought"] = curve_page.brought(axis, shown.settings[-1], e)
        return news

    def _status(self, shown: Variation) -> dict[str, Any]:
        training = shown.training
        assert training is not None
        done, total = training.progress
        text = "" if training.problem else translate("{done:,} of {n:,} runs", done=done, n=total)
        if seconds := training.seconds_left:
            text += ", " + translate("about {time} left", time=span(seconds))
        for work, batches, all_batches in training.activity.loops:
            if work == "computing features":
                text = translate("computing features: {share:.0%}", share=batches / all_batches)
        start = ""
        if self._state.is_edited:
            if self._is_new("start", self._state.settings.experiment):
                self._start_label = translate("Add a curve") if further_axis(self._state, shown) else translate("Start")
            start = self._start_label
        elif done < total and not shown.is_busy:
            start = translate("Start") if training.is_waiting else translate("Resume")
        return {
            "shown": True,
            "seeds": shown.seeds,
            "typed": dict(shown.typed),
            "busy": shown.is_busy,
            "waiting": training.is_waiting,
            "status": text if total or training.problem else "",
            "start": start,
        }
