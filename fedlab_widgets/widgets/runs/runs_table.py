"""All runs of a folder as a table to tick and compare: what differs between them, and how they ended.

    table = RunsTable("runs", on_open)        on_open(run) when somebody opens one
    table.refresh()                           after a run has begun or ended

Wire: a trait `table` with the rows of one page and the plot's menus, traits `comparison` and `saved` with HTML, and
messages {"op": …, "id": …} from the page; `answered` is the id of the last one.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Callable
from datetime import date, datetime
from functools import lru_cache
from html import escape
from pathlib import Path
from typing import Any

import anywidget
import traitlets

from ...core.errors import BadInput
from ...core.language import for_the_page, language, speaking, translate
from ...core.random import turns
from ...core.text import listed
from ...core.threads import aside
from ...core.user_files import free_path
from ...runs.figures.over_rounds import AXES
from ...runs.report.gap_curves import parity_gaps
from ...runs.report.headline_metric import PERSONAL, personalises
from ...runs.report.run_metrics import describe, final_values, guarantee, headlines
from ...runs.run import Run
from ...runs.store.run_folder import EVENTS, RunFolder
from ...runs.store.run_list import Listed, find, titles
from ...studies.compare import save_page
from ..kit.explain import files
from .comparison import MOST, Ticked, status
from .page_export import saved_page

PAGE = 10        # rows: a page is as high as the screen at most, so that it needs no scroll bar of its own
NONE = "No runs yet. Each run that ends or stops is kept here."
SORTS: dict[str, Callable[[Listed], Any]] = {
    "when": lambda run: run.began.timestamp() if run.began > datetime(1971, 1, 1) else 0.0,
    "accuracy": lambda run: run.end.metric.sign * _result(run)[1], "gap": lambda run: run.gap,
    "megabytes": lambda run: run.end.megabytes}


class RunsTable(anywidget.AnyWidget):
    """A table of the runs in a folder, newest first. Tick two or more to compare them in a plot and a table.

    Renaming a run stores a title beside its record. Deleting a run removes only that run's files.

    Args:
        folder: The folder that contains the run folders. It does not have to exist yet.
        on_open: Called with the `Run` that the user opens. Without it, runs cannot be opened.

    Example:
        >>> import fedlab_widgets as fl
        >>> fl.RunsTable("runs")  # doctest: +SKIP
    """

    _esm = files("language.js", "tables.js", "runs.js")
    _css = files("tables.css", "runs.css")
    table = traitlets.Dict().tag(sync=True)
    comparison = traitlets.Unicode("").tag(sync=True)
    saved = traitlets.Unicode("").tag(sync=True)
    sentences = traitlets.Dict().tag(sync=True)

    def __init__(self, folder: str | Path = "runs", on_open: Callable[[Run], Any] | None = None, **traits: Any) -> None:
        super().__init__(sentences=for_the_page(), **traits)
        self.folder, self.on_open = Path(folder).expanduser(), on_open
        self._lock, self._language = turns.Lock(), language()
        self._runs: dict[str, tuple[Listed, str]] = {}   # by the path under `folder`, newest first, with their names
        self._lab_names: Callable[[], dict[Path, str]] = dict   # by folder, those of the runs that a lab holds
        self._ticked: list[str] = []
        self._compared: Ticked | None = None
        self._metric, self._x = "", "rounds"
        self._page, self._sort, self._down, self._sought = 0, "when", True, ""
        self._said = self._answered = ""
        self._saving = threading.Lock()
        self.on_msg(self._asked)
        self.refresh()

    def refresh(self) -> None:
        """Reload the list of runs. Safe to call from any thread."""
        with self._lock, speaking(self._language):
            runs = find(self.folder) if self.folder.is_dir() else []
            in_lab = self._lab_names()
            names = [name if run.about.title else in_lab.get(run.path.resolve(), name)
                     for run, name in zip(runs, titles(runs, apart=("task",)), strict=True)]
            self._runs = {run.path.relative_to(self.folder).as_posix(): (run, name)
                          for run, name in zip(runs, names, strict=True)}
            self._ticked = [key for key in self._ticked if key in self._runs]
            self._compare()
            self._tell()

    def _name_of(self, run: Run) -> str:
        return next((name for each, name in self._runs.values() if each.path.resolve() == run.path.resolve()), "")

    def _asked(self, _widget: Any, message: Any, _buffers: Any) -> None:
        """What the page sends; `key` names a run, and nothing but a run that was found can be meant."""
        if not isinstance(message, dict):
            return
        with self._lock, speaking(self._language):
            self._answered, self._said = str(message.get("id", "")), ""
            answer = {"page": self._turn, "sort": self._order, "find": self._seek, "tick": self._tick,
                      "rename": self._rename, "delete": self._delete, "open": self._open, "save": self._save,
                      "plot": self._plot, "refresh": lambda _: self.refresh()}.get(str(message.get("op")))
            try:
                if answer is not None:
                    answer(message)
            except (BadInput, OSError) as error:
                self._said = str(error)
            self._tell()

    def _turn(self, message: dict) -> None:
        self._page = int(message.get("to", 0))

    def _order(self, message: dict) -> None:
        if message.get("by") in SORTS:
            self._sort, self._down, self._page = message["by"], bool(message.get("down")), 0

    def _seek(self, message: dict) -> None:
        self._sought, self._page = str(message.get("text", "")), 0

    def _tick(self, message: dict) -> None:
        """One run on or off, or with `on` false and no key all off."""
        key, on = message.get("key"), bool(message.get("on"))
        if on and len(self._ticked) == MOST:
            self._said = translate("At most {most} runs can be compared. Untick one first.", most=MOST)
        elif on and key in self._runs and key not in self._ticked:
            self._ticked.append(str(key))
        elif not on:
            self._ticked = [other for other in self._ticked if key is not None and other != key]
        self.saved = ""
        self._compare()

    def _rename(self, message: dict) -> None:
        run, _ = self._run(message)
        RunFolder.open(run.path).tell(title=str(message.get("title", "")))
        self.refresh()

    def _delete(self, message: dict) -> None:
        """The page has asked whether the ticked runs are meant."""
        left = []
        for key in self._ticked.copy():
            run, name = self._runs[key]
            if run.state == "going on":
                raise BadInput(translate("“{name}” is still running. Stop it first.", name=name))
            others = RunFolder.open(run.path).delete()
            if others:
                left.append(translate("{folder} was kept because it contains other files: {files}.", folder=run.path,
                                      files=listed(others[:5])))
        self.refresh()
        self._said = " ".join(left)

    def _open(self, message: dict) -> None:
        run, _ = self._run(message)
        if self.on_open is not None:
            self.on_open(Run(run.path))

    def _save(self, _message: dict) -> None:
        """Save the ticked runs as a page, oldest first. It takes seconds, so the table goes on answering."""
        if self._saving.acquire(blocking=False):
            self.saved = translate("Saving the page …")
            aside(self._write_page, dict(reversed(self._ticked_runs().items())))

    def _write_page(self, runs: dict[Listed, str]) -> None:
        try:
            with speaking(self._language):
                path = free_path(self.folder / f"{datetime.now():%Y-%m-%dT%H-%M-%S}-comparison.html")
                self.saved = saved_page(save_page(path, [Run(run.path) for run in runs], [*runs.values()]))
        except Exception as error:   # on a thread, nobody else would see it
            self.saved = f'<p class=flr-said role="alert">{escape(str(error))}</p>'
        finally:
            self._saving.release()

    def _run(self, message: dict) -> tuple[Listed, str]:
        key = message.get("key")
        if key not in self._runs:
            raise BadInput(translate("That run no longer exists."))
        return self._runs[key]

    def _ticked_runs(self) -> dict[Listed, str]:
        """With their names in the table, newest first."""
        return dict(each for key, each in self._runs.items() if key in self._ticked)

    def _compare(self) -> None:
        ticked = self._ticked_runs()
        self._compared = Ticked([*ticked], [*ticked.values()]) if len(ticked) > 1 else None
        self._plot({})

    def _plot(self, message: dict) -> None:
        """Overlay the ticked runs on the metric and axis that the page has chosen."""
        self._metric = str(message.get("metric", self._metric))
        self._x = str(message["x"]) if str(message.get("x")) in AXES else self._x
        self.comparison = self._compared.html(self._metric, self._x) if self._compared else ""

    def _menus(self) -> dict[str, Any]:
        """The options and the value of the two menus above the plot; empty while there is none."""
        found = self._compared.results if self._compared else None
        if found is None or not found.metrics:
            return {}
        return {"metric": [[[name, metric.label] for name, metric in found.metrics.items()],
                           self._metric if self._metric in found.metrics else found.default],
                "x": [[[name, translate(title)] for name, (_, title) in AXES.items()], self._x]}

    def _tell(self) -> None:
        words = self._sought.lower().split()
        shown = [key for key, (run, name) in self._runs.items()
                 if all(word in f"{name} {run.data} {run.about.by} {key}".lower() for word in words)]
        if (self._sort, self._down) != ("when", True):
            figures = {key: SORTS[self._sort](self._runs[key][0]) for key in shown}
            known = [key for key in shown if not math.isnan(figures[key])]   # runs without a figure come last
            known.sort(key=figures.__getitem__, reverse=self._down)
            if self._sort == "accuracy":   # values of different metrics are not ranked against each other
                known.sort(key=lambda key: _result(self._runs[key][0])[0])
            shown = [*known, *(key for key in shown if math.isnan(figures[key]))]
        pages = max(1, -(-len(shown) // PAGE))
        self._page = min(max(self._page, 0), pages - 1)
        here = shown[self._page * PAGE:(self._page + 1) * PAGE]
        accuracies = all(not _result(self._runs[key][0])[0] for key in here)
        self.table = {
            "metric": translate("Accuracy") if accuracies else translate("Result"),
            "menus": self._menus(),
            "rows": [self._row(key) for key in here], "found": len(shown), "all": len(self._runs), "page": self._page,
            "pages": pages, "sort": [self._sort, self._down], "opens": self.on_open is not None, "said": self._said,
            "none": "" if here else translate("No run matches. Clear the filter to see all." if self._runs else NONE),
            "ticked": [[key, self._runs[key][1]] for key in self._ticked], "answered": self._answered}

    def _row(self, key: str) -> dict[str, Any]:
        run, name = self._runs[key]
        label, value = _result(run)
        score = f"{label} {run.end.metric.format(value)}".lstrip()
        record = run.path / EVENTS
        more = _gap_and_epsilon(run.path, record.stat().st_mtime_ns) if record.exists() else {}
        return {"key": key, "name": name, "by": run.about.by, "when": moment(run.began), "data": run.data,
                "accuracy": score, "gap": _figure(run.gap, "{:.1f}"),
                "megabytes": _figure(run.end.megabytes, "{:.3g}"), "state": run.state, "status": status(run),
                "why": run.end.reason, "epsilon": "–", **more}


def _result(run: Listed) -> tuple[str, float]:
    """The name and value of the metric that a run is ranked by. Test accuracy needs no name."""
    metric, value = run.end.metric, run.end.readings.get(PERSONAL)
    usual = run.settings.get("personalise") is None and run.settings.get("distribute") == "broadcast"
    if value is not None and not usual and _is_personalised(run.path):
        return translate("Personalised") if metric.in_percent else translate(
            "Personalised {metric}", metric=metric.label), value
    return "" if metric.in_percent else metric.label, run.score


@lru_cache(maxsize=1024)
def _is_personalised(path: Path) -> bool:
    try:
        return personalises(headlines(Run(path)))
    except BadInput:   # a damaged record: its state says so
        return False


@lru_cache(maxsize=512)
def _gap_and_epsilon(path: Path, _modified: int) -> dict[str, str]:
    """Cells that need the whole record, with their tooltips. Only the runs of the visible page are read."""
    try:
        run = Run(path)
        signed = [gap.name for gap in parity_gaps(run.events)]
        gaps = {name: value for name, value in final_values(run).items() if name in signed}
        spent = guarantee(run)
    except BadInput:   # a damaged record: its state says so
        return {}
    found: dict[str, str] = {}
    if len(gaps) == 1:   # of more than two groups, the largest gap is shown, which has no sign
        (name, value), = gaps.items()
        found |= {"gap": describe(name).format(value), "gap_about": describe(name).title}
    if spent is not None:
        amount = "∞" if spent.epsilon == math.inf else f"{spent.epsilon:.3g}"
        found |= {"epsilon": f"{amount}*" if spent.caveats else amount, "epsilon_about": str(spent)}
    return found


def moment(when: datetime) -> str:
    """
    >>> moment(datetime(2024, 3, 9, 14, 5))
    '9 Mar 2024, 14:05'
    """
    if when == datetime.min:
        return "–"
    day = translate("today") if when.date() == date.today() else f"{when.day} {when:%b}" + (
        "" if when.year == date.today().year else f" {when.year}")
    return f"{day}, {when:%H:%M}"


def _figure(value: float, how: str) -> str:
    return "–" if math.isnan(value) else how.format(value)
