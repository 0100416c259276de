"""Empty plotly figures, their axes, and text that plotly must not interpret."""

from __future__ import annotations

from html import escape

import plotly.graph_objects as go

from .theme import CARD, GRID, INK, SOFT


def _legend(y: float = 1.0) -> dict:
    return {"orientation": "h", "x": 0, "xanchor": "left", "y": y, "yanchor": "bottom", "bgcolor": "rgba(0,0,0,0)",
            "traceorder": "normal"}


def literal(text: str) -> str:
    """Text that plotly draws as it is, without reading tags, TeX between dollar signs, or template variables.

    >>> literal("$5 to $9\\n%{x}")
    '&#36;5 to &#36;9<br>%&#123;x}'
    """
    return escape(text, quote=False).replace("$", "&#36;").replace("%{", "%&#123;").replace("\n", "<br>")


def _blank() -> go.Figure:
    """An empty figure on white, in ink that prints."""
    axis = {"title": {"text": "", "standoff": 6}, "gridcolor": GRID, "linecolor": SOFT, "zeroline": False,
            "automargin": True, "ticks": "outside", "tickcolor": GRID, "ticklen": 4}
    return go.Figure(layout={
        "template": {"layout": {"height": 360}}, "paper_bgcolor": CARD, "plot_bgcolor": CARD, "hovermode": "x unified",
        "font": {"family": "Open Sans, Arial, sans-serif", "size": 13, "color": INK},
        "margin": {"l": 8, "r": 10, "t": 8, "b": 8}, "xaxis": axis, "yaxis": axis})
