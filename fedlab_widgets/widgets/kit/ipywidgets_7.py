"""What ipywidgets 7 does otherwise, which Google Colab has: showing a widget, and tooltips."""

from __future__ import annotations

import ipywidgets as w


def show(widget: w.DOMWidget) -> None:
    """Display a widget that shows more than itself: from inside its own `_ipython_display_`."""
    from IPython.display import display

    if hasattr(widget, "_repr_mimebundle_"):
        display(widget._repr_mimebundle_(), raw=True)
    else:
        w.DOMWidget._ipython_display_(widget)


def set_tooltip(widget: w.DOMWidget, text: str) -> None:
    """Text that the page has of a widget beyond what it shows; without a word where that is not to be had."""
    for name in ("tooltip", "description_tooltip"):
        if widget.has_trait(name):
            widget.set_trait(name, text)
            return
