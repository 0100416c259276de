"""The button that saves runs as an interactive page, and links that download a saved file."""

from __future__ import annotations

from collections.abc import Callable
from html import escape
from pathlib import Path

import ipywidgets as w

from ...core.language import language, speaking, translate
from ..data.file_chooser import Status
from ..kit.download import file_link
from .model_export import LARGEST_DOWNLOAD


def page_button(save: Callable[[], Path], status: Status) -> w.Button:
    """A button, disabled at first, that calls `save` on a thread and reports in `status`."""
    spoken, saving = language(), translate("Saving the page …")

    def work() -> None:
        with speaking(spoken):
            status.value = saved_page(save())

    button = w.Button(description=translate("Save as interactive page"), icon="share-alt", disabled=True,
                      tooltip=translate("One HTML file with the plots, which works without Python or a network"),
                      layout={"width": "auto", "align_self": "flex-start"})
    button.on_click(lambda _: status.work(work, saving))
    return button


def saved_page(path: Path) -> str:
    """Where a page is, with its download, as HTML."""
    saved = translate("Saved in {folder}.", folder=f"<code>{escape(str(path.parent))}</code>")
    return f'<div role="status">{file_link(escape(path.name), path, LARGEST_DOWNLOAD)}<br>{saved}</div>'
