"""A finished run as the lab's three plots in inline SVG, which needs no kernel, no widget and no network."""

from __future__ import annotations

from html import escape

from ...core.errors import BadInput
from ...drawing.chart import Chart
from ...drawing.svg import svg
from ...drawing.view_html import page
from ...engine.forecast import size
from ...runs.figures import over_rounds
from ...runs.privacy.privacy_guarantees import privacy_guarantees
from ...runs.report.summaries import Summary, convergence_summary, disparity_summary
from ...runs.run import Run
from ..form.form_state import TRAINING, USUAL
from ..kit import field_texts

WIDTH = 300
# A page without the lab would otherwise begin with "model not found".
STYLE = ("<style>.jp-OutputArea:has(.fedlab-still):not(:has(.fedlab-lab)) .jupyter-widgets{display:none}"
         ".fedlab-still.fedlab-still{margin:8px 0;font-size:13px;line-height:1.4}"
         ".fedlab-still>.fl-plots{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,260px),1fr));"
         "gap:8px 16px;margin-top:8px}.fedlab-still.fedlab-still .fl-plots p{margin:0 0 2px;text-align:left}</style>")


def still(run: Run) -> str:
    """The plots with their headlines, and the method's own views, as HTML. Empty for a run without an evaluation."""
    if all(row.get(run.metric) is None for row in run.rows):
        return ""
    e, name = run.experiment, escape(run.experiment.name)
    up, down = (size(sum(row[column] for row in run.rows)) for column in ("bytes_up", "bytes_down"))
    sent = Summary("Communication", f"{up} upload, {down} download", "; ".join(map(str, privacy_guarantees(run))))
    cards = [_card(convergence_summary(e, run.events), over_rounds.convergence(run).chart),
             _card(disparity_summary(e, run.events), _decomposition(run)),
             _card(sent, over_rounds.communication(run).chart)]
    views = page(run.views)
    return (f'<figure class="fedlab-still" aria-label="Saved picture of the last run, {name}">{STYLE}<figcaption><b>'
            f"Saved picture of the last run, {name}.</b> Run the cell for the live lab.<br>{_caption(run)}</figcaption>"
            f'<div class="fl-plots">{"".join(cards)}</div></figure>'
            + f'<section class="fedlab-still" aria-label="Method state">{views}</section>' * bool(views))


def _decomposition(run: Run) -> Chart | None:
    try:
        return over_rounds.disparity(run).chart
    except BadInput:   # no groups
        return None


def _card(summary: Summary, chart: Chart | None) -> str:
    """A plot under its headline; without a plot, the headline's sentences."""
    if not summary.label:
        return ""
    body = svg(chart, f"{summary.label} {summary.value}", WIDTH) if chart else f"<p>{escape(summary.text)}</p>"
    return (f"<div><p><b>{escape(summary.label)} {escape(summary.value)}</b><br>{escape(summary.note) or '&nbsp;'}</p>"
            f"{body}</div>")


def _caption(run: Run) -> str:
    e = run.experiment
    said = [field_texts.brief(e.task), field_texts.brief(e.partition, everything=True),
            f"{len(run.rows):,} rounds", f"seed {e.seed}"]
    said += [f"{field_texts.label(type(e), slot)} {field_texts.brief(getattr(e, slot), everything=True)}"
             for slot in ("net", *TRAINING, "attack") if getattr(e, slot) != getattr(USUAL, slot)]
    return escape("; ".join(said)) + f'.<br>Run folder: <code>{escape(str(run.path))}</code>'
