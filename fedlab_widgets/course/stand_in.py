"""What a saved notebook shows in place of a widget, once its kernel has ended."""

from __future__ import annotations

import ipywidgets as w
from IPython.display import display

WIDGET = "application/vnd.jupyter.widget-view+json"


def show_with_stand_in(widget: w.DOMWidget, live_class: str, html: str) -> None:
    """Display the widget, and HTML that replaces JupyterLab's "model not found" while no element has `live_class`.

    An untrusted notebook drops the style sheet, so the HTML stays hidden beneath the widget's plain text.
    """
    own = f"{live_class}-saved"
    absent = f".jp-OutputArea:has(.{own}):not(:has(.{live_class}))"
    style = f"{absent} .jupyter-widgets{{display:none}}{absent} .{own}{{display:block!important}}"
    hidden = f'<div class="{own} tex2jax_ignore mathjax_ignore" style="display:none">{html}</div>'
    display({WIDGET: widget.get_view_spec(), "text/plain": repr(widget)}, raw=True)  # ipywidgets would cut the text
    display({"text/html": f"<style>{style}</style>{hidden}", "text/plain": ""}, raw=True)
