"""To take home: the experiment as code, the run in words for a paper, and its figures as files."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ipywidgets as w

from ...core.errors import BadInput
from ...core.language import translate
from ...core.user_files import free_path, write_files
from ...runs.run import Run
from ...runs.store.folder_lock import new_folder
from ...runs.store.run_folder import SPEC
from ..data.file_chooser import Status
from ..kit.explain import explained
from ..kit.field_texts import Word
from .model_export import ModelExport
from .new_sample import NewSample
from .page_export import page_button

if TYPE_CHECKING:
    from ...drawing.figure import Figure
    from ...runs.report.selection import Selection

FIGURES = ("convergence", "disparity", "communication", "accuracy_per_mb", "epsilon", "partition", "clients", "hull",
           "rates", "remedy")
COPY = '<button type=button class="jupyter-button fl-copy">Copy the code</button>'   # static/names.js does it
CODE = Word("The code recreates the experiment in the settings exactly, and runs it without widgets.",
            "fl.recipe(\"fedavg\").changed(rounds=50) names only what you changed.",
            "Copy it into a cell, change one number, and run it.")
METHODS = Word("A description of the run for a paper's methods section. Every number comes from the run's record.",
               "Ten clients, FedAvg, 30 rounds, the parity gap with its confidence interval, and the software "
               "versions.",
               "Compare it with what you would have written.")
SAVE = Word("Saves every figure of the run, with its data as CSV, in the run's folder.",
            "figures/disparity.pdf at column width, and disparity.pdf.csv.",
            "In code: run.figure(\"disparity\").save(\"x.pdf\").")


class ShowCode(w.VBox):
    """A button that shows and hides the experiment as Python; `source()` gives the code, `follow()` reads it.

    The code reads `uploads()`, which are only in memory. A second button saves them where it will find them.
    """

    def __init__(self, source: Callable[[], str], uploads: Callable[[], list[tuple[bytes, str]]] = list):
        self.source, self._uploads, self.text, self.shown = source, uploads, w.HTML(), False
        self.save = w.Button(description="Save the uploaded data beside this notebook", icon="save",
                             tooltip="The code reads them from there", layout={"width": "auto", "display": "none"})
        self.status = Status()
        self.save.on_click(lambda _: self.status.guarded(self._save_uploads))
        self.button = w.Button(description="Show code", icon="code", tooltip="The same experiment in Python",
                               layout=w.Layout(width="auto"))
        self.button.on_click(self._press)
        super().__init__([explained(self.button, CODE), self.text, self.save, self.status])
        self.add_class("fedlab-code")

    def _press(self, _: w.Button) -> None:
        self.shown = not self.shown
        self.button.description = "Hide code" if self.shown else "Show code"
        self.follow()

    def follow(self) -> None:
        """Show the experiment as it is now, if it is to be shown."""
        code = self.source() if self.shown else ""
        self.text.value = f'<pre class=fl-code tabindex="0">{escape(code)}</pre>{COPY}' if code else ""
        self.save.layout.display = None if code and self._unsaved() else "none"
        self.status.say("")

    def _unsaved(self) -> dict[Path, bytes]:
        """The uploads by their path in the working folder, unless that holds them already."""
        files = {Path(Path(name).name): content for content, name in self._uploads()}
        return {path: content for path, content in files.items()
                if not (path.is_file() and path.stat().st_size == len(content) and path.read_bytes() == content)}

    def _save_uploads(self) -> None:
        unsaved = self._unsaved()
        if taken := [path for path in unsaved if path.exists() or path.is_symlink()]:
            raise BadInput(f"Nothing was saved: {Path.cwd()} has another file named {taken[0]}. Rename that first.")
        write_files(unsaved)
        self.follow()


def figures_of(run: Run) -> list[Figure]:
    """The figures that a run has."""
    found = []
    for name in FIGURES:
        with suppress(BadInput):   # a run without groups has no gaps to draw
            found.append(run.figure(name))
    return found


def save_figures(figures: list[Figure], folder: Path, say: Callable[[Figure], None] = lambda _: None) -> list[Path]:
    """Write figures as PDF or, on a machine without Chrome, as HTML, each with its numbers as CSV."""
    from ...drawing.figure import save_all  # plotly comes with it

    try:
        save_all(figures, folder, say)
        return [folder / f"{figure.stem}.pdf" for figure in figures]
    except BadInput:
        return [figure.save(folder / f"{figure.stem}.html") for figure in figures]


def paragraphs(text: str) -> str:
    return "".join(f'<p style="margin:0 0 8px">{escape(line)}</p>' for line in text.splitlines() if line)


class Keep(w.VBox):
    """The methods text of a run, and buttons that save its figures and its page; `show(run)` follows the lab."""

    def __init__(self, shared: Callable[[], Selection | None] = lambda: None,
                 start_with: Callable[[dict[str, Any]], None] = lambda _: None) -> None:
        self._shared = shared   # the runs that the lab can compare
        self.run: Run | None = None
        self._drawing = False
        self.text, self.status = w.HTML("<p>After a run, its methods text for a paper appears here.</p>"), Status()
        self.button = w.Button(description="Save the figures", icon="save", disabled=True,
                               tooltip="Save as PDF, with the data as CSV, in the run's folder",
                               layout=w.Layout(width="auto", align_self="flex-start"))
        self.button.on_click(lambda _: self.status.work(self._work, "Drawing …"))
        self.model, self.page = ModelExport(start_with), page_button(self.save_page, self.status)
        self.new_sample = NewSample()
        super().__init__([self.new_sample,
                          explained(w.HTML("<b>Methods text</b>"), METHODS), self.text,
                          explained(self.button, SAVE), self.page, self.status, self.model])

    def show(self, run: Run) -> None:
        """Describe what has ended."""
        self.run, self.button.disabled, self.page.disabled = run, self._drawing, False
        self.status.clear()   # it may link to the previous run's page
        self.text.value = paragraphs(run.methods_text())
        self.model.show(run)
        self.new_sample.show(run)

    def save(self) -> None:
        """Write every figure there is; PDF where a browser can draw it, else HTML. Raises BadInput as they do."""
        run = self._stored_run()
        figures, folder = figures_of(run), new_folder(run.path / "figures", numbered=True)

        def say(figure: Figure) -> None:
            at = figures.index(figure) + 1
            self.status.say(f"Drawing {at} of {len(figures)}: {figure.name.replace('_', ' ')} …")

        written = ", ".join(path.name for path in save_figures(figures, folder, say))
        self.status.say(f"Saved in {folder}: {written}, and a CSV file beside each.")

    def save_page(self) -> Path:
        """Write the interactive page with all comparable runs into the run's folder."""
        from ...studies.compare import save_page

        own, shared = self._stored_run(), self._shared()
        run = shared.runs[shared.selected] if shared else own
        runs = shared.runs if shared else [run]
        return save_page(free_path(run.path / "run.html"), runs, (), run.about.title, shared)

    def _stored_run(self) -> Run:
        if self.run is None:
            raise BadInput("there is no run yet; press Start first")
        if not (self.run.path / SPEC).exists():   # deleting a run keeps a folder that holds exports
            raise BadInput(translate("That run no longer exists."))
        return self.run

    def _work(self) -> None:
        self._drawing = self.button.disabled = True
        try:
            self.save()
        finally:
            self._drawing = self.button.disabled = False
