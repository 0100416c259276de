"""Exports what a sweep's panel shows: the table as CSV and LaTeX, the figure, a methods text and code."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from html import escape
from pathlib import Path
from typing import Any

import ipywidgets as w
import numpy as np

from ...core.imports import is_built_in
from ...core.language import language, speaking, translate
from ...core.spec.aliases import renamed
from ...core.spec.part import Spec
from ...core.user_files import free_path, write_files
from ...drawing.spreadsheet import ENCODING, csv_text
from ...experiments.python_code import cell, one_namespace, source_of
from ...runs.store.folder_lock import new_folder
from ...studies.sweep import Sweep
from ...studies.sweep_grid import Grid, by_name
from ...studies.sweep_tuning import Search
from ..data.file_chooser import Status
from ..kit.download import file_link
from ..runs.page_export import page_button
from ..runs.take_home import paragraphs, save_figures

MOST_BYTES = 1_000_000   # of a file that is also offered as a download, which stays in the page


@one_namespace()
def sweep_code(grid: Grid, axes: Mapping[str, Any], search: Search | None) -> str:
    """A cell that runs the same sweep with `fl.sweep`. The user's own objects appear under their names."""
    named = {grid.keys.get(path, path): by_name(path, values, grid.experiment) for path, values in axes.items()}
    lines = ["results = fl.sweep(experiment, {", *(f"    {_code(path)}: {_code(named[path])}," for path in named)]
    tune = renamed(search.values, grid.keys) if search else {}
    tuning = f", tune={_code(tune)}, tune_seeds={len(search.grid.seeds)}" if search else ""
    text = cell(grid.experiment) + "\n".join([*lines, f"}}, seeds={len(grid.seeds)}{tuning})", ""])
    return f"import functools\n{text}" if "functools.partial(" in text else text


def _code(value: Any) -> str:
    if isinstance(value, Mapping):
        if value and all(key == str(item) for key, item in value.items()):   # the names that a list would give
            return _code([*value.values()])
        return "{" + ", ".join(f"{_code(key)}: {_code(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_code, value))}]"
    if isinstance(value, partial):
        keywords = (f"{key}={_code(item)}" for key, item in value.keywords.items())
        return f"functools.partial({', '.join([*map(_code, (value.func, *value.args)), *keywords])})"
    if isinstance(value, type) and is_built_in(value):
        return f"fl.{value.__name__}"
    if callable(value) and not isinstance(value, Spec):
        name = getattr(value, "__name__", "")
        return name if name.isidentifier() else f"your_{type(value).__name__}"
    return source_of(value.item() if isinstance(value, np.generic) else value, 4)


class SweepExport:
    """Two buttons, a status line with links to the files, and the methods text, for a panel to place.

    Args:
        shown: Returns the results so far, the metric and the kind of plot.
    """

    def __init__(self, shown: Callable[[], tuple[Sweep, str, str]]):
        self._shown, self.status, self.methods, self.code = shown, Status(), w.HTML(), w.HTML()
        self.button = w.Button(description=translate("Export"), icon="download", disabled=True,
                               tooltip=translate("Save the table as CSV and LaTeX, and the plot as PDF"),
                               layout={"width": "auto"})
        self._language, exporting = language(), translate("Exporting …")
        self.button.on_click(lambda _: self.status.work(self.save, exporting))
        self.page = page_button(self.save_page, self.status)

    def offer(self, sweep: Sweep | None, code: Callable[[], str]) -> None:
        """Enable the export of a sweep that is at rest, or disable it."""
        self.button.disabled = self.page.disabled = sweep is None
        self.methods.value = "" if sweep is None else (
            f"<details><summary>{translate('Methods text')}</summary>{paragraphs(sweep.methods_text())}</details>")
        self.code.value = "" if sweep is None else (
            f"<details><summary>{translate('Python code')}</summary><pre tabindex=0>{escape(code())}</pre></details>")

    def save(self) -> None:
        """Write the files into a new folder inside the sweep's, and link to them."""
        sweep, metric, kind = self._shown()
        figure, folder = sweep.figure(metric, kind=kind), new_folder(sweep.path / "figures", numbered=True)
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
        return sweep.save_page(free_path(sweep.path / "sweep.html"))
