"""The data set as a dropdown, which opens a panel for a file of one's own or for a download."""

from __future__ import annotations

import html
from typing import Any

from traitlets import Bunch

from ...core.errors import BadInput
from ...core.language import translate
from ...core.spec.auto import AUTO, with_computed
from ...core.spec.part import WATCHERS, catalogue
from ...engine.build_world import rows_of
from ...experiments.automatic import resolve
from ...experiments.editing import replace
from ...experiments.experiment import Experiment, Unchecked
from ...experiments.recipes import BOOK
from ...experiments.supplied import is_supplied, supplied_in
from ...parts.partition.by_group import ByGroup
from ...parts.partition.dirichlet import Dirichlet
from ...parts.partition.iid import IID
from ...parts.partition.natural import Natural
from ...parts.task.arrays import Arrays
from ...parts.task.base import Task
from ...parts.task.benchmarks.downloadable import Downloadable
from ...parts.task.recommendation import Recommendation
from ..kit import field_texts
from ..kit.closing import close_all
from .download_panel import DownloadPanel
from .fields import PartField
from .form_state import TRAINING, USUAL
from .menu_choices import choices, told
from .partition_preview import Preview
from .quick_starts import STARTS
from .suggested_settings import SuggestedSettings

FILE = "your file"   # no part has a name with a blank
OFFER = "Your file…"


class TaskField(PartField):
    """A dropdown of data sets. Until a file is loaded or a download is complete, the experiment keeps its data."""

    def __init__(self, host, path, name, word, on_upload=None):
        """on_upload, if given, is called with the panel for a file while that is open, and else with None."""
        self.panel, self._opened, self._on_upload = None, False, on_upload
        self.download: DownloadPanel | None = None
        self._pending: Downloadable | None = None   # chosen, but not yet downloaded
        self._shown: Task | None = None
        self._from_file: Task | None = None
        self._suggested = SuggestedSettings(host)
        self._dealt: tuple = (None, None, "")   # the data and the partition that they had to have, and why
        super().__init__(host, path, name, word, Task, empty=False, bare=True)

    def show(self, value):
        """Follow the experiment; while the panel is open the dropdown stays at "Your file…"."""
        if value != self._shown:   # other data were chosen elsewhere
            self._shown = value
            self.forget(value)
        super().show(value)
        if is_supplied(value):
            self._offer(value.name)   # other rows have another title
            self.tell(html.escape(_about(value)))
        task, partition, why = self._dealt
        if value == task and self.host.experiment.partition == partition:
            self.tell(f"{self.told} <span role=status>{html.escape(why)}</span>")
        if self._opened:
            self._offer(FILE)
            self.tell("Choose a table and its target, or a folder of photos. Then press Use these data, or Start.")
        if self._pending is not None:
            self._offer(self._pending.name)
            self.tell(told(type(self._pending)))
        self._arrange_panel()

    @property
    def waiting(self) -> str:
        """The entry that is chosen but has no data yet, or ""."""
        if self._opened and self.host.experiment.task != self._from_file:
            return FILE
        return self._pending.name if self._pending else ""

    @property
    def hides_plots(self) -> bool:
        """Whether the panel for a file stands in their place, until its data are used."""
        return self._opened and self._on_upload is not None

    @property
    def uploads(self) -> list[tuple[bytes, str]]:
        """The content and name of each file of the experiment's data that came through the browser."""
        return self.panel.uploads_in_use if self.host.experiment.task == self._from_file else []

    def forget(self, task: Task) -> None:
        """Drop what is pending, because the experiment is given this task."""
        self._pending = None
        if task != self._from_file:
            self._opened, self._from_file = False, None

    def apply_pending(self) -> None:
        """Put the data that are chosen here into the experiment. Raises BadInput if they are not ready."""
        if self._pending is not None:
            if not self._pending.available:
                raise BadInput(translate("{dataset} is not downloaded yet. Press Download, or choose another dataset.",
                                         dataset=self._pending.title))
            self._downloaded()
            if self.path in self.host.waiting:
                raise BadInput(self.host.waiting[self.path][1])
        elif self._opened or self._from_file and self.panel.edited:
            self.panel.require_file()
            if self.panel.edited or self.waiting or self.hides_plots:
                self.panel.use()

    def lock(self, locked):
        super().lock(locked)
        if self.panel is not None:
            self.panel.button.disabled = locked or self.panel.plan is None

    def _offer(self, chosen: str) -> None:
        """The data sets, rows of the user's own by their title, and the way to a file."""
        pairs, groups = choices(self.base, self.host.supplied("task"))
        pairs.append((OFFER, FILE))
        with self.host.silence():
            self.control.offer(pairs, chosen, groups)

    def _typed(self, change):
        if self.host.quiet:
            return
        self._opened = change.new == FILE
        chosen = None if self._opened else self.kind.read(change.new)
        task = _task_of(chosen)
        self._pending = task if isinstance(task, Downloadable) and not task.available else None
        if self._opened or self._pending or chosen == self.host.experiment.task:   # nothing to submit
            self.show(self.host.experiment.task)
        else:
            self._submit(chosen)

    def _submit(self, chosen: str | dict | Task) -> None:
        changes = self._suggested.added_to({self.path: chosen} | self._brought(chosen), _task_of(chosen))
        if self.host.submit_all(changes, self.path, waits=False):
            self.host.submit(self.path, chosen)
        self._arrange_panel()

    def _downloaded(self) -> None:
        """Use the dataset, unless a run has started meanwhile."""
        with self.host.mutex:
            chosen, self._pending, before = self._pending, None, self.host.experiment
            if chosen is not None and not self.host.locked and type(chosen) is not type(before.task):
                self._submit(chosen)
                return
            self.show(before.task)
        for form in tuple(WATCHERS):
            if form.host is self.host:   # the experiment is the same, but its preview and forecast are now possible
                form.notify_change(Bunch(name="experiment", type="change", owner=form, old=before, new=before))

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
        panel = self.panel if self._opened else self.download
        if self._on_upload:
            self._on_upload(self.panel if self._opened else None)
            panel = self.download
        self.box.children = (self.row, self.says, *(() if panel is None else (panel,)))

    def _use(self, task: Arrays, partition) -> None:
        """Take the panel's task. Raises BadInput while a run goes, or where the experiment does not go with it."""
        if self.host.locked:
            raise BadInput("a run is in progress; stop it or wait for it to finish, then press Use these data again")
        changes = {self.path: task, **({"partition": partition} if partition is not None else {})}
        new = replace(self.host.experiment, changes, Unchecked)
        if partition is None:
            changes |= self._fitted(new)
        else:
            Preview.of(new)
        with self.host.mutex:
            changes = self._suggested.added_to(changes | renamed(new) | _method_for(new), task)
            former, self._from_file, self._opened = self._from_file, task, False
            if problem := self.host.submit_all(changes, self.path, waits=False):
                self._from_file, self._opened = former, True
            self._arrange_panel()
        if problem:
            raise BadInput(problem)

    def _brought(self, chosen: str | dict | Task) -> dict:
        """What changes with a data set, by path: the partition where it cannot be had, and the experiment's name."""
        if (task := _task_of(chosen)) is None:
            return {}
        new = with_computed(self.host.experiment, task=task)
        new = with_computed(new, partition=resolve(new, "partition"))
        if getattr(task, "names_clients", False):
            return {"partition": AUTO} | renamed(new) | _method_for(new)
        return self._fitted(new) | renamed(new) | _method_for(new)

    def _fitted(self, new: Experiment) -> dict:
        """The partition that these data get where they cannot have the one there is: by group if they name groups.

        Data without groups would be IID under a partition by group, so their labels are skewed instead.
        """
        try:
            data = rows_of(new.task)
        except Exception:   # noqa: BLE001   the data are what is missing; whoever needs them says so
            return {}
        try:   # too many clients stay: how many there are is the user's to say
            if new.partition.holdings(data) > len(data.y) or not Preview.of(new).note:
                return {}
        except BadInput:   # the partition asks for groups or clients that these rows do not name
            pass
        except Exception:   # noqa: BLE001   a partition of the user's own is broken, with these data as with others
            return {}
        old, skewed = new.partition, Dirichlet if data.kind == "classification" else IID
        partition = (ByGroup if len(data.groups) > 1 else skewed)(clients=new.stated_clients or 10)
        named = field_texts.title(type(partition))
        why = (f"These data have no client column, so the partition is now {named}." if isinstance(old, Natural) else
               f"These data do not support the partition {field_texts.title(type(old))}, so it is now {named}.")
        self._dealt = new.task, partition, why
        return {"partition": partition}


def _task_of(chosen: Any) -> Task | None:
    """The task for an entry of the menu, or None if it cannot be made; submitting it then says why."""
    fields = dict(chosen) if isinstance(chosen, dict) else {"part": chosen}
    try:
        return chosen if isinstance(chosen, Task) else catalogue("task")[fields.pop("part")](**fields)
    except Exception:
        return None


def _method_for(e: Experiment) -> dict[str, Any]:
    """The method that comes with new data: recommenders for interactions alone, and k-means without targets."""
    ranks = isinstance(e.task, Recommendation)
    clusters = getattr(e.task, "lacks_targets", False) and not e.net.own_task
    if ranks == hasattr(e.local, "item_scores") and not clusters or supplied_in(e.net) or supplied_in(e.local):
        return {}
    method = BOOK["federated-mf" if ranks else "k-means"].experiment if ranks or clusters else USUAL
    kept = ("task", "partition", "network", "seed", "precision", "deterministic")
    return {slot: value for slot, value in method if slot not in kept}


def renamed(e: Experiment) -> dict:
    """The name that an experiment gets where it has a quick start's and other data: the recipe it is, or FedAvg.

    >>> from fedlab_widgets import Digits
    >>> renamed(Experiment(name="who-is-treated-differently", task=Digits()))
    {'name': 'fedavg'}
    """
    quick = next((q.experiment for q in STARTS if q.experiment.name == e.name), e)
    if type(e.task) is type(quick.task):   # the same data, whatever is done with a column of them
        return {}
    slots = (*TRAINING, "attack")
    same = (book.name for book in BOOK.values() if all(getattr(book.experiment, s) == getattr(e, s) for s in slots))
    return {"name": next(same, USUAL.name)}


def _about(task: Arrays) -> str:
    """What became of the file, where this process read it."""
    if getattr(task, "report", None) is not None:
        return f"Your data. {task.report}"
    return f"Your data: {task.shape[0]:,} samples." if task.shape else "Your data."
