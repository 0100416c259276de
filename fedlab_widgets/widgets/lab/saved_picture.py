"""The lab's stage and plots as an image, which needs no kernel, no widget, no network and no trust in the notebook."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from dataclasses import replace
from html import escape
from itertools import cycle
from typing import TYPE_CHECKING

from ...core.data.headline import Headline
from ...core.errors import BadInput
from ...core.language import numerals, translate, translate_label
from ...core.text import size, without_folders
from ...disparity.rates_chart import rates_html
from ...drawing.chart import DASHES, Axis, Band, Line, Mark, last_of
from ...drawing.overview import Panel, overview
from ...drawing.stage.stage import Stage
from ...drawing.svg import as_images, img
from ...drawing.view_html import page
from ...runs.figures import over_rounds
from ...runs.figures.group_rates import panel_of
from ...runs.privacy.privacy_guarantees import guarantees_of
from ...runs.report.federation_history import FederationHistory
from ...runs.report.headline_metric import formatted, headline_of
from ...runs.report.primary_metric import PrimaryMetric
from ...runs.report.summaries import convergence_summary, disparity_summary
from ...runs.store.lineage import marker
from ...runs.store.stored_run import StoredRun
from ..kit import field_texts
from ..state.settings.trial import TRAINING, USUAL

if TYPE_CHECKING:
    from ...studies.sweep_results import Sweep

PLOTS = ("convergence", "disparity", "communication")
OTHER_RUNS = ("soft", "green", "purple", "sky")   # warm colours are for the kinds of disparity
# A page without the lab would otherwise begin with "model not found".
STYLE = "<style>.jp-OutputArea:has(.fedlab-still):not(:has(.fedlab-lab)) .jupyter-widgets{display:none}</style>"


def still(runs: Sequence[tuple[str, StoredRun]], views: Sequence[str] | None = None) -> dict[str, str]:
    """A MIME bundle of the first run's last round, beside the other named runs. Empty without an evaluation.

    It has the `views`, by default the stage and all plots, and at least one plot.
    """
    if not runs or not any(row.get(name) is not None for row in runs[0][1].rows
                           for name in (runs[0][1].metric, "mean_client")):
        return {}
    name, run = runs[0]
    wanted = views or ("stage", *PLOTS)
    if {*PLOTS}.isdisjoint(wanted):
        wanted = ("stage", "convergence")
    own_views = as_images(page(run.views)) if "disparity" in wanted else ""
    # Asked for by name, the disparity has the room for its large picture.
    large = (_rates(run) or own_views) if "disparity" in (views or ()) else ""
    plots = {"convergence": _convergence(runs), "disparity": _disparity(run), "communication": _communication(run)}
    panels = {view: panel for view, panel in plots.items() if panel and view in wanted}
    said = [f"{p.title}: {p.label} {p.value}." for p in panels.values() if p.value]
    marks, summary = _stage(run) if "stage" in wanted else ([], "")
    if large and not marks:
        panels.pop("disparity", None)
    about = " ".join([summary, *said]).strip()
    rounds = Axis.between(run.rows[0]["round"], run.rows[-1]["round"], translate("Round"), True)
    picture = img(overview(marks, rounds, [*panels.values()]), f'alt="{escape(about)}"') if panels else ""
    title = translate("Saved picture of the last run, {name}.", name=name)
    return {"text/plain": f"{title} {about}", "text/html": (
        f'<div class="fedlab-still tex2jax_ignore mathjax_ignore">{STYLE}{picture}{large}<p><b>{escape(title)}</b> '
        f'{"<br>".join(map(escape, _caption(run)))}</p>{"" if large else own_views}</div>')}


def _stage(run: StoredRun) -> tuple[Sequence[str], str]:
    """The marks of the last round, and what they show."""
    history = FederationHistory(run.experiment)
    for event in run.events:
        history.hear(event)
    federation, exchange = history.at(run.rows[-1]["round"])
    stage = Stage(federation)
    return stage.marks(exchange), stage.summary(exchange)


def _rates(run: StoredRun) -> str:
    try:
        return as_images(rates_html([panel_of(run.experiment, run.events)]))
    except BadInput:   # no groups, or no classes
        return ""


def still_of_curves(sweeps: Mapping[str, Sweep]) -> dict[str, str]:
    """The same for the curves of a varied control. Empty unless a run has finished."""
    from ...studies.response.plot_sweeps import plot_sweeps

    try:
        charts = as_images(plot_sweeps(sweeps)._svg())
    except BadInput:
        return {}
    title = f"{translate('Saved picture of the last curves.')} {translate('Run the cell for the live lab.')}"
    return {"text/plain": title, "text/html": (
        f'<div class="fedlab-still tex2jax_ignore mathjax_ignore">{STYLE}<p><b>{title}</b></p>{charts}</div>')}


def _line(run: StoredRun, headline: Headline, name: str, until: float = math.inf) -> Line:
    """A metric over the rounds in which it is known, named with its last value."""
    known = {row["round"]: value for row in run.rows
             if row["round"] <= until and math.isfinite(value := headline.value(row))}
    last = formatted(headline, last_of([*known.values()]))
    if known and max(known) < until < math.inf:   # or it would read as a comparison of equal rounds
        last += f" ({translate('round')} {max(known)})"
    return Line([*known], [*known.values()], name=f"{last} {name}")


def _convergence(runs: Sequence[tuple[str, StoredRun]]) -> Panel:
    (name, run), *others = runs
    headline, summary = headline_of(run.experiment, run.events), convergence_summary(run.experiment, run.events)
    own = replace(_line(run, headline, name), width=3, colour="blue")
    lines = [replace(_line(other, headline, called, max(own.x, default=0)), width=1.6, colour=colour, dash=dash)
             for (called, other), colour, dash in zip(others, cycle(OTHER_RUNS), cycle(DASHES[1:]))] + [own]
    if headline.beside and (second := _line(run, headline.beside, translate(headline.beside.label))).x[1:]:
        lines.insert(0, replace(second, width=1.2, dash=DASHES[1]))
    y = Axis.around([value for line in lines for value in line.y], percent=headline.scale == "percent")
    branches = [Line([point.round] * 2, y.limits, 1, colour="soft") for point in run.branch_points]
    return Panel(translate_label("Convergence"), summary.label, summary.value, summary.note, y, branches + lines)


def _disparity(run: StoredRun) -> Panel | None:
    label, value, note, text = disparity_summary(run.experiment, run.events)
    try:
        chart, columns = over_rounds.disparity(run)
    except BadInput:   # no groups, or no classes
        return _spread(run, label, value, "" if label else text) if label or text else None
    bands = []
    for band in (mark for mark in chart.marks if isinstance(mark, Band)):
        bits = last_of(columns[band.name])
        name = f"{numerals(f'{bits:.3f}')} {translate(band.name)}"
        if bits <= last_of(columns[f"chance, {band.name}"]):
            name = translate("{name} (chance?)", name=name)
        bands.append(replace(band, name=name))
    y = Axis.around(bands[-1].high, zero=True)
    return Panel(translate("Disparity decomposition (bits)"), label, value, note, y, bands)


def _spread(run: StoredRun, label: str, value: str, note: str) -> Panel:
    percent = PrimaryMetric.of(run.events).in_percent
    names = {"worst": translate("worst client"), "best": translate("best client"), "mean": translate("mean")}
    worst, best, mean = (_line(run, Headline(f"{which}_client", "", scale="percent" if percent else "number"), name)
                         for which, name in names.items())
    marks: list[Mark] = []
    if label and worst.x and worst.x == best.x:
        marks = [Band(worst.x, worst.y, best.y, colour="sky", opacity=0.25), replace(best, colour="blue", width=1.2),
                 replace(mean, width=1.2, dash=DASHES[1]), replace(worst, colour="blue", width=3)]
    y = Axis.around([*worst.y, *best.y], percent=percent)
    return Panel(translate("Spread across clients"), label, value, note, y, marks)


def _communication(run: StoredRun) -> Panel:
    rounds, total = over_rounds.positions(run, "rounds"), over_rounds.positions(run, "MB")
    down = over_rounds.communication(run).columns["down, to the clients"]
    sent, received = (sum(row[column] for row in run.rows) for column in ("bytes_up", "bytes_down"))
    bands = [Band(rounds, [0] * len(rounds), down, colour="blue", opacity=0.3,
                  name=translate("{size} down", size=numerals(size(received)))),
             Band(rounds, down, total, colour="blue", name=translate("{size} up", size=numerals(size(sent))))]
    return Panel(f"{translate_label('Communication')} (MB)", translate("total"), numerals(size(sent + received)), "",
                 Axis.around(total, zero=True), bands)


def _caption(run: StoredRun) -> list[str]:
    """The settings, and each privacy guarantee with its caveats, which the image has no room for."""
    e = run.experiment
    said = [field_texts.brief(e.task), field_texts.brief(e.partition, everything=True),
            translate("{n:,} rounds", n=len(run.rows)), f"seed {e.seed}"]
    said += [f"{field_texts.label(type(e), slot)} {field_texts.brief(getattr(e, slot))}"
             for slot in ("net", *TRAINING, "attack") if getattr(e, slot) != getattr(USUAL, slot)]
    said += [f"{translate('after round {round}', round=at.round)}: {marker(at, e)}" for at in run.branch_points]
    spent = [f"{guarantee}. {translate(guarantee.randomness)}" for guarantee in guarantees_of(run)]
    if spent:
        spent.append(translate("ε does not cover the sample counts and metrics in this picture."))
    return [translate("Run the cell for the live lab."), without_folders("; ".join(said)) + ".", *spent]
