"""A button that saves the model of a run, for use without this package."""

from __future__ import annotations

from collections.abc import Callable
from html import escape
from io import BytesIO
from pathlib import Path
from typing import Any, cast
from zipfile import ZIP_DEFLATED, ZipFile

import ipywidgets as w

from ...core.errors import BadInput
from ...core.user_files import free_path
from ...parts.task.arrays import Arrays
from ...parts.task.declaring import has_table
from ...runs.export.undeclared import Undeclared
from ...runs.run import Run
from ..data.file_chooser import Status
from ..kit.download import content_link
from ..kit.explain import explained
from ..kit.field_texts import Word
from .declare_public import DeclarePublic

LARGEST_DOWNLOAD = 5_000_000   # bytes; the link holds the archive, and a notebook may be saved with it
SAVE = Word("Exports the global model and its preprocessing to a folder that works without FedLab Widgets.",
            "python model/new_rows.py patients.csv adds a prediction to each row.",
            "In code, run.save_model(\"model\", client=0) exports a personalised model.")


class ModelExport(w.VBox):
    """Saves the model into the run's folder and offers it as a download. `show(run)` follows the lab.

    If a private run needs a schema, it offers one, and trains with it through `start_with`.
    """

    def __init__(self, start_with: Callable[[dict[str, Any]], None]) -> None:
        self.run: Run | None = None
        self.status, self.declare = Status(), DeclarePublic(start_with)
        self.button = w.Button(description="Save the model", icon="save", disabled=True,
                               tooltip="Export the model into the run's folder",
                               layout=w.Layout(width="auto", align_self="flex-start"))
        self.button.on_click(lambda _: self.status.work(self.save, "Saving the model …"))
        super().__init__([explained(self.button, SAVE), self.status, self.declare])

    def show(self, run: Run) -> None:
        self.run, self.button.disabled = run, False
        is_declared = run.experiment.task == self.declare.changes.get("task")
        self.status.say("This run has the declared values. Press Save the model." if is_declared else "")
        self.declare.hide()

    def save(self) -> None:
        """Export under a name that is free. Raises BadInput as `Run.save_model` does."""
        if (run := self.run) is None:
            raise BadInput("there is no run yet; press Start first")
        try:
            folder = run.save_model(free_path(run.path / "model"))
        except Undeclared as refusal:
            task = cast(Arrays, run.experiment.task)   # only a table has a proposal
            if not (refusal.proposal and has_table(task)):
                self.status.value = f'<pre class=fl-code role="alert" tabindex="0">{escape(str(refusal))}</pre>'
                return
            self.declare.offer(run.experiment, task, refusal.proposal)
            self.status.say("")
            return
        self.status.say(f"The model is saved in {folder}.")
        self.status.value += _download_link(folder)


def _download_link(folder: Path) -> str:
    files = [path for path in sorted(folder.rglob("*")) if path.is_file()]
    if sum(path.stat().st_size for path in files) > LARGEST_DOWNLOAD:
        return ""
    with ZipFile(content := BytesIO(), "w", ZIP_DEFLATED) as archive:
        for path in files:
            archive.write(path, Path("model") / path.relative_to(folder))
    return content_link("Download model.zip", "model.zip", content.getvalue())
