"""The data set as a dropdown, which opens a panel for a file of one's own or for a download."""

from __future__ import annotations

import html

from ...core.errors import BadInput
from ...core.language import translate
from ...experiments.editing import replace
from ...experiments.experiment import Experiment, Unchecked
from ...experiments.supplied import is_supplied
from ...parts.partition.natural import Natural
from ...parts.task.arrays import Arrays
from ...parts.task.base import Task
from ...parts.task.benchmarks.downloadable import Downloadable
from ...readers.report import REPORTS
from ..kit import field_texts
from ..kit.closing import close_all
from ..state.settings.choices import Choice
from ..state.settings.dataset_changes import task_of
from ..state.settings.first_screen import choose_dataset
from ..state.settings.main_controls import FILE, OFFER
from ..state.settings.menu_entries import choices
from ..state.settings.partition_preview import Preview
from .download_panel import DownloadPanel
from .fields import PartField
from .menu_choices import status, told


class TaskField(PartField):
    """A dropdown of data sets. Until a file is loaded or a download is complete, the experiment keeps its data."""

    def __init__(self, host, on_upload):
        """on_upload is called with the panel for a file while that is open, and else with None."""
        self.panel, self._on_upload = None, on_upload
        self.download: DownloadPanel | None = None
        self._from_file: Task | None = None
        self._dealt: tuple = (None, None, "")   # the data and the partition that they had to have, and why
        name, word = field_texts.label(Experiment, "task"), field_texts.of_field(Experiment, "task")
        super().__init__(host, "task", name, word, Task, empty=False, bare=True)
        host.settings.complete_input = self.apply_pending

    @property
    def _opened(self) -> bool:
        """Whether the panel for a file is open."""
        return self.host.settings.awaited_data == FILE

    @property
    def _pending(self) -> Downloadable | None:
        """The dataset that is chosen, but not yet downloaded."""
        entry = self.host.settings.awaited_data
        return task_of(entry) if entry and entry != FILE else None

    def show(self, value):
        """Follow the experiment; while the panel is open the dropdown stays at "Your file…"."""
        super().show(value)
        if is_supplied(value):
            self._offer(value.name)   # other rows have another title
            self.tell(html.escape(_about(value)))
        task, partition, why = self._dealt
        if value == task and self.host.experiment.partition == partition:
            self.tell(self.told + status(why))
        if self._opened:
            self._offer(FILE)
            self.tell("Choose a table and its target, or a folder of photos. Then press Use these data, or Start.")
        if self._pending is not None:
            self._offer(self._pending.name)
            self.tell(told(type(self._pending)))
        self._arrange_panel()

    @property
    def uploads(self) -> list[tuple[bytes, str]]:
        """The content and name of each file of the experiment's data that came through the browser."""
        task, read = self.host.experiment.task, self._from_file
        is_same_table = read is not None and (task == read or task._has_schema and dict(task)["title"] == read.title)
        return self.panel.uploads_in_use if is_same_table else []

    def apply_pending(self) -> None:
        """Put the data that are chosen here into the experiment. Raises BadInput if they are not ready."""
        if self._pending is not None:
            if not self._pending.available:
                raise BadInput(translate("{dataset} is not downloaded yet. Press Download, or choose another dataset.",
                                         dataset=self._pending.title))
            self._downloaded()
            if self.path in self.host.waiting:
                raise BadInput(self.host.waiting[self.path][1])
        elif self._opened:
            self.panel.require_file()
            self.panel.use()

    def lock(self, locked):
        super().lock(locked)
        if self.panel is not None:
            self.panel.button.disabled = locked or self.panel.plan is None

    def _offer(self, chosen: str) -> None:
        """The data sets, rows of the user's own by their title, and the way to a file."""
        pairs, groups = choices(self.base, self.host.settings.supplied("task"))
        pairs.append((OFFER, FILE))
        with self.host.silence():
            self.control.offer(pairs, chosen, groups)

    def _typed(self, key):
        before = self.host.experiment
        choose_dataset(self.host.settings, key)
        self._explain_partition(before)

    def _explain_partition(self, before: Experiment) -> None:
        """Say why new data have another partition, unless they name their clients."""
        e, old = self.host.experiment, before.partition
        if type(e.partition) is not type(old) and e.stated_clients:
            named = field_texts.title(type(e.partition))
            why = f"These data do not support the partition {field_texts.title(type(old))}, so it is now {named}."
            if isinstance(old, Natural):
                why = f"These data have no client column, so the partition is now {named}."
            self._dealt = e.task, e.partition, why
        self.show(e.task)

    def _downloaded(self) -> None:
        """Use the dataset, unless a run has started meanwhile."""
        settings = self.host.settings
        with self.host.mutex:
            chosen, before = self._pending, settings.experiment
            settings.awaited_data = ""
            if chosen is not None and not settings.is_locked and type(chosen) is not type(before.task):
                choose_dataset(settings, chosen)
                self._explain_partition(before)
            else:   # the experiment is the same, but its preview and forecast are now possible
                settings.restore(settings.choices)

    def _use(self, task: Arrays, partition) -> None:
        """Take the panel's task. Raises BadInput while a run goes, or where the experiment does not go with it."""
        settings, before = self.host.settings, self.host.experiment
        if settings.is_locked:
            raise BadInput("a run is in progress; stop it or wait for it to finish, then press Use these data again")
        new = [Choice("task", task)]
        if partition is not None:
            Preview.of(replace(before, {self.path: task, "partition": partition}, Unchecked))
            new.append(Choice("partition", partition, is_edit=True))
        with self.host.mutex:
            former, self._from_file = self._from_file, task
            if refusal := settings.make(new, self.path):
                self._from_file = former
                raise BadInput(refusal.reason)
            if partition is None:
                self._explain_partition(before)

    def _arrange_panel(self) -> None:
        if self._opened and self.panel is None:
            from ..data.own_data import YourFile  # pandas is slow to import

            self.panel = YourFile(self._use)
        task = None if self._opened else self._pending or self.host.experiment.task
        missing = task if isinstance(task, Downloadable) and not task.available else None
        if self.download is not None and type(self.download.task) is not type(missing):
            close_all(self.download, keep=(self.host, self.row))
            self.download = None
        if self.download is None and missing is not None:
            self.download = DownloadPanel(missing, self._downloaded)
        self._on_upload(self.panel if self._opened else None)
        self.box.children = (self.row, self.says, *(() if self.download is None else (self.download,)))


def _about(task: Arrays) -> str:
    """What became of the file, where this process read it."""
    if getattr(task, "sha256", None) in REPORTS:
        return f"Your data. {task.report}"
    return f"Your data: {task.shape[0]:,} samples." if task.shape else "Your data."
