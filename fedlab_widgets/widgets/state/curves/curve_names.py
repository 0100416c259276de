"""Names curves after what their runs trained with. The lab's settings can differ from that, since a value sets some."""

from __future__ import annotations

from collections.abc import Sequence

from ....drawing.short_names import elided
from ....runs.report.run_names import with_number
from ..run_changes import worded_choices
from ..run_names import LONGEST
from ..settings.main_controls import controls
from ..settings.trial import USUAL
from .curve_sweep import CurveSweep

MENUS = ("method", "aggregate", "fairness", "privatise", "encode")


def curve_names(curves: Sequence[CurveSweep]) -> list[str]:
    """Each curve is named after what tells it from the first, and the first after what tells it from the second."""
    names: list[str] = []
    for curve in curves:
        others = [other for other in curves if other is not curve]
        words = _differences(others[0], curve) if others else []
        name = elided(", ".join(words or _common_choices(curve)), LONGEST)
        names.append(with_number(name, len(names) + 1) if name in names else name)
    return names


def _differences(other: CurveSweep, curve: CurveSweep) -> list[str]:
    shared = [value for value in curve.cells if value in other.cells]
    pairs = [(other.cells[value], curve.cells[value]) for value in shared if other.cells[value] != curve.cells[value]]
    before, after = pairs[(len(pairs) - 1) // 2] if pairs else (other.settings, curve.settings)
    return [change.name for change in worded_choices(before, after)]


def _common_choices(curve: CurveSweep) -> list[str]:
    """The entries other than the defaults that all values share; or else their method or dataset."""
    usual = controls(USUAL, None)
    first, *rest = (controls(e, None) for e in curve.cells.values() or [curve.settings])
    shared = [key for key in MENUS if key != curve.axis.key and all(each[key] == first[key] for each in rest)]
    chosen = [first[key].text for key in shared if first[key].value not in ("", usual[key].value)]
    return [*dict.fromkeys(chosen)] or [first["method" if {"method", "aggregate"} <= {*shared} else "task"].text]
