"""What `static/board/vary.js` draws: the plots of the curves, and the stage and sentence of one value."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from ...core.events import Started
from ...core.language import translate
from ...drawing.stage.stage import Stage
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised
from ...experiments.paths import within
from ...runs.comparison.contrast import Contrast
from ...runs.comparison.rule import SEEDS_FOR_INTERVAL
from ...runs.notices import Notices
from ...runs.report.client_results import ClientResults
from ...runs.report.primary_metric import PrimaryMetric
from ...runs.run import Run
from ...studies.response.curve import Curve, Point
from ...studies.response.plots import main_metrics, places, plots_of
from ..state.curves.axis import Axis, replaced_menus
from ..state.run_changes import nearest, relation
from ..state.settings.main_controls import CONTROLS, controls
from ..state.settings.menu_words import in_menu_words
from ..state.settings.partition_preview import Preview
from ..state.settings.setting_chips import chips
from ..state.settings.side_effects import automatic_numbers
from .plotted_run import PlottedRun
from .scenes import Scenes, scene_of
from .sentence import sentence


def plots_state(axis: Axis, curves: Sequence[Curve]) -> dict[str, Any]:
    """The axis, the curves' names and gaps, and the plots that each card offers."""
    values = [*axis.values]
    at, scale = places(values)
    cards = [[_as_json(vars(plot)) for plot in plots] for plots in plots_of(curves, values)]
    gaps = [[curve.points[value].gap for value in values] for curve in curves]
    seeds = [len(point.rows) for curve in curves for point in curve.points.values() if point.rows]
    return {
        "title": axis.title,
        "values": values,
        "labels": [*map(axis.label, values)],
        "text": axis.text if axis.key else "",
        "places": at,
        "scale": scale,
        "curves": [curve.name for curve in curves],
        "gaps": gaps,
        "finished": [[bool(curve.points[value].records) for value in values] for curve in curves],
        "cards": cards,
        "trained": [min(seeds, default=0), max(seeds, default=0)],
    }


def _as_json(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _as_json(each) for name, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [*map(_as_json, value)]
    return None if isinstance(value, float) and not math.isfinite(value) else value


def stage_state(e: Experiment | None, run: Run | None) -> dict[str, Any]:
    """The last round of a run, or the clients of an experiment that has none yet."""
    if e is None:
        return {"scene": [], "run": {}}
    start = run and next((event for event in run.events if isinstance(event, Started)), None)
    if not run or not start:
        return {"scene": scene_of(Stage(Preview.federation(e))), "run": {}}
    scenes, results = Scenes(e), ClientResults(e, start)
    for event in run.events:
        scenes.hear(event)
        results.hear(event)
    metric = PlottedRun(metric=PrimaryMetric.of([start])).meta()["metric"]
    return {"scene": scenes.latest(), "run": {"metric": metric, "results": results.of_rounds()[-1:]}}


def brought(axis: Axis, settings: Experiment, e: Experiment | None) -> str:
    """What a value has set that the controls do not show, such as the attack of malicious clients."""
    if e is None or not axis.key:
        return ""
    before, after = controls(settings, None), controls(e, None)
    menus = replaced_menus(axis, settings, e)
    words = [f"{translate(CONTROLS[key][0])} → {after[key].text}" for key in menus]
    varied = before[axis.key].path if axis.key in before else axis.key  # the page hides its chip
    shown = [chip for chip in chips(settings) if not within(varied, chip.path)]
    words += [chip.text for chip in chips(e) if chip not in shown]
    return translate("This value sets: {settings}.", settings="; ".join(words)) if words else ""


def sentence_state(axis: Axis, curves: Sequence[Curve], settings: Sequence[Experiment], value: str) -> dict[str, Any]:
    """The last curve at a value, against the curve that differs least from it, or else against the reference value."""
    own, heading = curves[-1].points[value], f"{axis.label(value)}."
    if len(curves) > 1:
        relations = {i: relation(other, settings[-1]) for i, other in enumerate(settings[:-1])}
        closest = curves[nearest(relations, len(relations)) or 0]
        name, reference = closest.name, closest.points[value]
        heading = f"{heading[:-1]}, {curves[-1].name}."
    else:
        name, reference = axis.label(axis.reference), curves[0].points[axis.reference]
    seeds = sorted(own.records.keys() & reference.records.keys())
    notes = _notes(own, settings[-1])
    if reference is not own and reference.gap:
        notes.append(f"“{name}”: {reference.gap}.")
    if reference is own or not seeds:
        return {"heading": heading, "against": "", "clauses": [], "notes": notes}
    before, after = ([point.records[seed] for seed in seeds] for point in (reference, own))
    former, e = before[0].experiment, after[0].experiment
    if former and e and (adjusted := automatic_numbers(former, e)):
        notes.insert(0, adjusted)
    is_private = math.isfinite(own.summary("epsilon")[0])  # then its unit and caveats must be stated
    also = main_metrics(curves)[:1] + ["epsilon"] * is_private
    clauses, reasons = sentence(Contrast(before, after).at(), after[0], also=also)
    against = translate("Against “{name}”, over {n} seeds [95% CI]:", name=name, n=len(seeds))
    if len(seeds) == 1:
        against = translate("Against “{name}”, on one seed:", name=name)
    elif len(seeds) < SEEDS_FOR_INTERVAL:
        against = translate("Against “{name}”, over {n} seeds [their range]:", name=name, n=len(seeds))
    return {"heading": heading, "against": against, "clauses": clauses, "notes": [*reasons, *notes]}


def _notes(point: Point, e: Experiment) -> list[str]:
    """Why runs are missing, and where the others did not train as their settings say."""
    notes = [f"{capitalised(point.gap)}: {in_menu_words(point.reason, e).rstrip('.')}."] if point.gap else []
    if point.has_error:
        notes.append(translate("Click the curve's name to see the traceback."))
    events = (event for record in point.records.values() for event in record.events)
    warnings = [each.text for each in Notices(events).warnings if not each.caveat]
    return notes + [translate("Note: {text}.", text=in_menu_words(text, e)) for text in warnings[-1:]]
