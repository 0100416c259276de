"""A box in which the model of a run classifies new images, or a text."""

from __future__ import annotations

import ipywidgets as w

from ...core.errors import BadInput
from ...core.events import Started
from ...readers.images.image_files import sources_in
from ...runs.run import Run
from ..data.file_chooser import Status

MOST_IMAGES = 20


class NewSample(w.VBox):
    """It is empty unless the run that `show` gets takes such samples."""

    def __init__(self) -> None:
        super().__init__()
        self._run: Run | None = None
        self._labels: list[str] = []
        self.status = Status()
        self.sample = w.Text(layout={"width": "32rem"}, style={"description_width": "initial"})
        self.button = w.Button(description="Predict", layout={"width": "auto"})
        self.button.on_click(lambda _: self.status.work(self.predict, "Predicting …"))
        self._row = w.HBox([self.sample, self.button])

    def show(self, run: Run) -> None:
        e, self._run = run.experiment, run
        start = next((event for event in run.events if isinstance(event, Started)), None)
        self._labels = start.labels if start and start.kind == "classification" else []
        is_named = e.net.cached_backbone and e.net.cached_backbone.path
        self._reads_images = bool(e.task._original_images if is_named else e.task.image_file_schema)
        takes_samples = self._reads_images or is_named
        description = "Image file or folder" if self._reads_images else "New text"
        if description != self.sample.description:
            self.sample.description, self.sample.value = description, ""
        self.status.say("")
        self.children = (self._row, self.status) if takes_samples and self._labels else ()

    def predict(self) -> None:
        """Say the class of each sample. Raises BadInput as `Run.predict` does."""
        run, typed = self._run, self.sample.value.strip()
        if run is None or not typed:
            raise BadInput(f"Fill in “{self.sample.description}” first.")
        names = dict(zip(run.experiment.task._class_values(self._labels), self._labels, strict=True))
        if not self._reads_images:
            self.status.say(f"Prediction: {names[run.predict({'text': [typed]})[0]]}")
            return
        try:
            files = sources_in(typed.strip("\"'")) or []
        except ValueError as error:
            raise BadInput(str(error)) from None
        shown = files[:MOST_IMAGES]
        lines = [f"{file.name}: {names[value]}" for file, value in zip(shown, run.predict(shown), strict=True)]
        if files != shown:
            lines.append(f"For all {len(files):,} images, use lab.run.predict.")
        self.status.say(*lines)
