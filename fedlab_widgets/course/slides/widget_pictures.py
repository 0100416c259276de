"""Runs in a lesson's kernel while its slides are made, so that widgets leave something that a slide can show."""

from __future__ import annotations

import asyncio
from typing import Any

from IPython import get_ipython
from IPython.display import HTML, DisplayHandle, display

from ...widgets.kit.ipywidgets_7 import show
from .shown import DRAWN_BY_SCRIPT

_LABS: list[tuple[Any, DisplayHandle]] = []


def begin() -> None:
    """Change how widgets are displayed. They are given by name, because a lesson imports only those that it uses."""
    displays = {
        "course.ask.Ask": lambda question: None,  # it has a slide of its own
        "course.attack_playground.AttackPlayground": _display_script,
        "widgets.lab.boundary.Boundary": lambda panel: _display_script(panel.plane),
        "widgets.lab.lab.Lab": _display_lab,
        "widgets.memory.method_memory.Inside": lambda panel: display(HTML(panel.pictures.value)),
    }
    for name, function in displays.items():
        get_ipython().display_formatter.ipython_display_formatter.for_type(f"fedlab_widgets.{name}", function)


async def end() -> None:
    """Put each lab's picture beneath it. Raises the error of a lab that failed, after the others have theirs."""
    for error in await asyncio.gather(*(_picture(lab, handle) for lab, handle in _LABS), return_exceptions=True):
        if error:
            raise error


async def _picture(lab: Any, handle: DisplayHandle) -> None:
    if lab.busy:
        lab.bar.speed.value = 0.0  # full speed
    await lab.wait()
    if picture := lab._saved.picture():
        handle.update(picture, raw=True)


def _display_lab(lab: Any) -> None:
    show(lab)
    _LABS.append((lab, display(HTML(""), display_id=True)))


def _display_script(widget: Any) -> None:
    """An anywidget's state includes its script and style, which `slides.js` runs."""
    display({DRAWN_BY_SCRIPT: widget.get_state()}, raw=True)
