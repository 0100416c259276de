"""Empty plotly figures, their axes, and text that plotly must not interpret."""

from __future__ import annotations

from collections.abc import Iterable
from html import escape

import plotly.graph_objects as go

from .short_names import shortened
from .theme import CARD, GRID, INK, SOFT


def _legend(y: float = 1.0) -> dict:
    return {"orientation": "h", "x": 0, "xanchor": "left", "y": y, "yanchor": "bottom", "bgcolor": "rgba(0,0,0,0)",
            "traceorder": "normal"}


def plain(name: object, most: int = 60) -> str:
    """Somebody's name for a client, group or label, as plotly draws it: tags stay text; a long one loses its middle.

    >>> plain("Universitätsklinikum Schleswig-Holstein, Campus Kiel", 24), plain("<b>")
    ('Universitäts…Campus Kiel', '&lt;b&gt;')
    """
    return plain_names([name], most)[0]


def plain_names(names: Iterable[object], most: int = 60) -> list[str]:
    """`plain` for names that appear together, which stay distinct."""
    return [literal(name) for name in shortened(names, most)]


def literal(text: str) -> str:
    """Text that plotly draws as it is, without reading tags, TeX between dollar signs, or template variables.

    >>> literal("$5 to $9\\n%{x}")
    '&#36;5 to &#36;9<br>%&#123;x}'
    """
    return escape(text, quote=False).replace("$", "&#36;").replace("%{", "%&#123;").replace("\n", "<br>")


def _axis(title: str) -> dict:
    return {"title": {"text": title, "standoff": 6}, "gridcolor": GRID, "linecolor": SOFT, "zeroline": False,
            "automargin": True, "ticks": "outside", "tickcolor": GRID, "ticklen": 4}


def _blank(x: str, y: str) -> go.Figure:
    """An empty figure on white, in ink that prints."""
    return go.Figure(layout={
        "template": {"layout": {"height": 360}}, "paper_bgcolor": CARD, "plot_bgcolor": CARD, "hovermode": "x unified",
        "font": {"family": "Open Sans, Arial, sans-serif", "size": 13, "color": INK},
        "margin": {"l": 8, "r": 10, "t": 8, "b": 8},
        "xaxis": _axis(x), "yaxis": _axis(y)})
