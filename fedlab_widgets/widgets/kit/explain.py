"""A word explains itself where it stands: the page opens its sentence beside it, with an example and something to try.

What is said travels as the tooltip of the control, so that it needs no widget of its own (`static/words.js`).
"""

from __future__ import annotations

import re
import sys
from pathlib import Path
from urllib.parse import quote

import ipywidgets as w

from .field_texts import Word, page
from .ipywidgets_7 import set_tooltip

STATIC = Path(__file__).parents[1] / "static"
EXPORT = "export default { render };"


def explained[Shown: w.DOMWidget](widget: Shown, *terms: str | Word) -> Shown:
    """The widget, whose label or heading can be clicked to read what is said of the terms.

    terms: keys of the glossary, or one `Word`. The page needs a `style.Names` in a box around it.

    >>> explained(w.Button(description="Speed"), "speed").tooltip[:60]
    'The speed sets how long a run takes on the screen. It does n'
    """
    told = page(*terms)
    speaker = _speaker(widget)
    if not (isinstance(speaker, w.Button) and speaker.tooltip):   # a button says what it does
        set_tooltip(speaker, told)
        if isinstance(speaker, (w.Dropdown, w.Text, w.Checkbox)):   # ipywidgets 8 shows no tooltip beside their labels
            speaker.add_class(f"fl-told={quote(told)}")
    return widget


def _speaker(widget: w.DOMWidget) -> w.DOMWidget:
    """What of a box can be clicked: the first that has a label."""
    inside = [_speaker(child) for child in getattr(widget, "children", ())]
    return next((child for child in inside if getattr(child, "description", "") or isinstance(child, w.Label)), widget)


def files(*names: str) -> str:
    """Files of `static/` in one piece, so that a page loads nothing from a network.

    A widget's module, which ends in `export default { render };`, also gets the repair for slow pages, and in Google
    Colab it polls the kernel.
    """
    text = "\n".join((STATIC / name).read_text(encoding="utf-8") for name in names)
    # Comments and indentation would be sent with every widget, and saved with its state.
    text = re.sub(r"(?m)^ *//.*\n|^ */\* .*\*/\n|^ +", "", text)
    if EXPORT not in text:
        return text
    if "google.colab" in sys.modules:
        return text.replace(EXPORT, files("slow_page.js", "colab.js") + "export default { render, "
                            "initialize: (context) => hearLate(context).then(() => poll(context)) };")
    return text.replace(EXPORT, files("slow_page.js") + "export default { initialize: hearLate, render };")
