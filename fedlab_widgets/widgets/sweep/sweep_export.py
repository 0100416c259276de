"""Exports what a sweep's panel shows: the table as CSV and LaTeX, the figure, and a text for a methods section."""

from __future__ import annotations

from collections.abc import Callable
from html import escape
from pathlib import Path

import ipywidgets as w

from ...core.language import language, speaking, translate
from ...drawing.figure import write_files
from ...drawing.spreadsheet import ENCODING, csv_text
from ...studies.sweep import Sweep
from ..data.file_chooser import Status
from ..kit.download import file_link
from ..runs.page_export import page_button
from ..runs.take_home import figures_folder, paragraphs, save_figures

MOST_BYTES = 1_000_000   # of a file that is also offered as a download, which stays in the page


class SweepExport:
    """Two buttons, a status line with links to the files, and the methods text, for a panel to place.

    Args:
        shown: Returns the results so far, the metric and the kind of plot.
    """

    def __init__(self, shown: Callable[[], tuple[Sweep, str, str]]):
        self._shown, self.status, self.methods = shown, Status(), w.HTML()
        self.button = w.Button(description=translate("Export"), icon="download", disabled=True,
                               tooltip=translate("Save the table as CSV and LaTeX, and the plot as PDF"),
                               layout={"width": "auto"})
        self._language, exporting = language(), translate("Exporting …")
        self.button.on_click(lambda _: self.status.work(self.save, exporting))
        self.page = page_button(self.save_page, self.status)

    def offer(self, sweep: Sweep | None) -> None:
        """Enable the export of a sweep that is at rest, or disable it."""
        self.button.disabled = self.page.disabled = sweep is None
        self.methods.value = "" if sweep is None else (
            f"<details><summary>{translate('Methods text')}</summary>{paragraphs(sweep.methods_text())}</details>")

    def save(self) -> None:
        """Write the files into the sweep's folder, and link to them."""
        sweep, metric, kind = self._shown()
        figure, folder = sweep.figure(metric, kind=kind), figures_folder(sweep.path)
        table, runs = folder / f"{figure.stem}_table", folder / "runs.csv"
        csv, latex = table.with_suffix(".csv"), table.with_suffix(".tex")
        sweep.to_csv(csv, metric)
        sweep.to_latex(latex, metric)
        write_files({runs: csv_text(sweep.data).encode(ENCODING)})
        picture, = save_figures([figure], folder)
        with speaking(self._language):
            written = {translate("Table (CSV)"): csv, translate("Table (LaTeX)"): latex,
                       translate("Figure ({format})", format=picture.suffix[1:].upper()): picture,
                       translate("All runs (CSV)"): runs}
            saved = translate("Saved in {folder}.", folder=f"<code>{escape(str(folder))}</code>")
        links = " · ".join(file_link(label, path, MOST_BYTES) for label, path in written.items())
        self.status.value = f'<div role="status">{escape(sweep.describe(metric).label)}: {links}<br>{saved}</div>'

    def save_page(self) -> Path:
        """Write the interactive page into the sweep's folder."""
        sweep, *_ = self._shown()
        return sweep.save_page(figures_folder(sweep.path) / "sweep.html")
