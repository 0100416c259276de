"""Asks before a named dataset is downloaded, and shows the progress."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from html import escape

import ipywidgets as w

from ...core.language import numerals, translate
from ...core.text import size
from ...core.types import Interrupted, Stop
from ...parts.task.benchmarks.downloadable import Downloadable
from ...readers.download_sources import DOWNLOADING
from ..kit.job import Job


class DownloadPanel(Job):
    """The size of a dataset with a Download button. `on_done` is called from the download's thread."""

    def __init__(self, task: Downloadable, on_done: Callable[[], None]) -> None:
        self.task = task
        offer = w.HTML(escape(translate(
            "{dataset} is not on this machine yet. The download is about {size}, from {host} ({repository}).",
            dataset=task.title, size=size(task.download_bytes), host=task.host, repository=task.repository)))
        super().__init__(translate("Download"), "", self._download, lambda _: on_done(), offer)
        self.button.button_style = "primary"
        self.layout.width = offer.layout.width = "100%"

    def _download(self, stop: Stop) -> None:
        self.task.download(partial(self._show_progress, stop))

    def _show_progress(self, stop: Stop, stage: str, done: int, total: int | None) -> None:
        """The text changes too often for screen readers to announce it."""
        if stop():
            raise Interrupted
        if stage == DOWNLOADING:
            total = total or max(self.task.download_bytes, done)
            self.status.value = translate("Downloading: {done} of {total}", done=numerals(size(done)),
                                          total=numerals(size(total)))
        else:   # rounded, so that the page gets few messages
            self.status.value = translate("Preparing: {n:,} samples", n=done // 5000 * 5000)
        self.bar.value = round(done / total, 2) if total else 1
