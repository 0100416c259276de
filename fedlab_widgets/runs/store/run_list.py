"""The runs of a folder, newest first: their names, when, on what, and how they ended.

Of a run only the spec is read at once, and the end of its record when somebody looks; both are read anew only when they
have changed.
"""

from __future__ import annotations

import json
import math
import re
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.events import Event
from ...experiments.methods.identity import label_of_parts
from ...stored.migration import migrated
from ..report.differences import differing, hashable, numbered, plain, recipe_settings, settings
from ..report.primary_metric import PrimaryMetric
from ..report.run_names import METHOD_PARTS, short_names, with_number
from .about import About
from .event_log import complete_lines, parse
from .folder_lock import has_writer
from .lineage import with_branches
from .run_folder import ABOUT, BEST, EVENTS, PARENT, SPEC, is_run
from .stored_run import StoredRun

if TYPE_CHECKING:
    import pandas as pd

STATES = {"finished": "done", "stopped": "stopped", "interrupted": "stopped", "failed": "failed", "damaged": "damaged"}
QUIET = 60.0   # seconds without a word after which a run that never said its end is taken for dead, at least
BYTES = re.compile(rb'"bytes_up":(\d+),"bytes_down":(\d+)')   # a quote within a text would have a \ before it
SECONDS = re.compile(rb'"seconds":([\d.e+-]+),"bytes_up"')
METRIC = re.compile(rb'"kind":"\w+","metric":".*?","higher_is_better":\w+')
POSITIVES = re.compile(rb'"positives":(\{(?:"(?:[^"\\]|\\.)*"[:,]?)*\})')
BRANCHED = re.compile(rb'\{"event":"Branched".*\n')
BEGAN = re.compile(r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d")
_KEPT: dict[Path, tuple[tuple[int, int], Any]] = {}   # a file -> its time of change and size, and what was read of it


@dataclass(frozen=True)
class End:
    """How far a run came: `readings` are those of the last round that was read, gaps as shares."""

    state: str = "incomplete"
    reason: str = ""
    rounds: int = 0
    megabytes: float = 0.0
    seconds: float = 0.0          # of the longest round
    readings: dict[str, float] = field(default_factory=dict)
    metric: PrimaryMetric = PrimaryMetric()
    branch_points: Sequence[Event] = ()

    @classmethod
    def of(cls, record: bytes) -> End:
        """The end of an `events.jsonl`. Of its lines, which hold tables of counts, only the last are parsed."""
        record = complete_lines(record)
        sent = BYTES.findall(record)
        readings: dict[str, float] = {}
        at_stop: dict[str, float] = {}
        state, reason = "", ""
        stop = len(record) - 1
        while stop > 0 and not (state and readings):
            start = record.rfind(b"\n", 0, stop) + 1
            kind = record[start:start + 40].split(b'"')[3:4]
            if kind == [b"Evaluated"]:
                while kind == [b"Evaluated"]:   # the readings of one round are several events
                    event = json.loads(record[start:stop])
                    readings = {k: v for k, v in event["metrics"].items() if v is not None} | readings
                    stop = start - 1
                    start = record.rfind(b"\n", 0, max(stop, 0)) + 1
                    kind = record[start:start + 40].split(b'"')[3:4]
                continue
            if not state and kind in ([b"Started"], [b"Stopped"], [b"Failed"]):
                event = json.loads(record[start:stop])
                state = event.get("reason", "failed" if kind == [b"Failed"] else "incomplete")
                reason = event.get("text", "")
                at_stop = {k: v for k, v in event.get("evaluation", {}).items() if v is not None}
            stop = start - 1
        return cls(state or "incomplete", reason, len(sent), sum(int(up) + int(down) for up, down in sent) / 1e6,
                   max(map(float, SECONDS.findall(record)), default=0.0), readings | at_stop, _metric(record),
                   tuple(parse(b"".join(BRANCHED.findall(record)))))


def _metric(record: bytes) -> PrimaryMetric:
    if not (found := METRIC.search(record)):
        return PrimaryMetric()
    fields, positives = json.loads(b"{%s}" % found[0]), POSITIVES.search(record)
    return PrimaryMetric(fields["metric"], fields["higher_is_better"], fields["kind"],
                         positives=tuple(json.loads(positives[1]).items()) if positives else ())


@dataclass(frozen=True, eq=False)
class Listed:
    """A run in a list. path: its folder. record: its `events.jsonl`, where that is no file of its own."""

    path: Path
    began: datetime
    settings: dict[str, Any]
    about: About
    record: bytes | None = field(default=None, repr=False)

    @cached_property
    def end(self) -> End:
        try:
            return self._end_of(self.record) if self.record is not None else (
                _read(self.path / EVENTS, self._end_of) or End())
        except (ValueError, LookupError, TypeError, AttributeError):
            return End("damaged", f"{self.path / EVENTS} is damaged")

    def _end_of(self, record: bytes) -> End:
        """With the metrics of the selected model, if the run has one. Only then is it opened."""
        end = End.of(record)
        if self.record is None and (self.path / BEST).exists():
            with suppress(BadInput):
                if (run := StoredRun(self.path)).selected_round:
                    return replace(end, readings={k: v for k, v in run._reported_row.items() if v is not None})
        return end

    @property
    def state(self) -> str:
        """"done", "stopped", "failed", "damaged", "going on", or "cut off" for a process that never got to say."""
        writer = has_writer(self.path) if self.record is None else False
        if writer:
            return "going on"
        if self.end.state in STATES:
            return STATES[self.end.state]
        if writer is False:
            return "cut off"
        try:   # no lock: the run is about to start, or an earlier version writes it
            quiet = time.time() - max(p.stat().st_mtime for p in (self.path / EVENTS, self.path / SPEC) if p.exists())
        except (OSError, ValueError):
            return "cut off"
        return "going on" if quiet < max(QUIET, 5 * self.end.seconds) else "cut off"

    @property
    def branch_points(self) -> Sequence[Event]:
        """Where a branch's settings changed. The events of other runs are not read for this."""
        return self.end.branch_points if self.record is not None or (self.path / PARENT).exists() else ()

    @cached_property
    def method(self) -> dict[str, str]:
        """Its label under the key "name", if the parts make a method that the default name hides."""
        usual = recipe_settings("fedavg")
        has_other_parts = any(hashable(self.settings.get(path)) != usual[path] for path in METHOD_PARTS)
        if self.record is None and self.settings.get("name") == usual["name"] and has_other_parts:
            with suppress(BadInput):
                if label := label_of_parts(StoredRun(self.path).experiment):
                    return {"name": label}
        return {}

    @property
    def data(self) -> str:
        return plain(self.settings.get("task"))

    @property
    def accuracy(self) -> float:
        return self.end.readings.get("accuracy", math.nan)

    @property
    def score(self) -> float:
        """The reported test value of the primary metric."""
        return self.end.readings.get(self.end.metric.name, math.nan)

    @property
    def gap(self) -> float:
        """Between the rates at which groups are given the favourable answer, in percentage points."""
        return 100 * self.end.readings.get("parity_gap", math.nan)


def find(folder: str | Path) -> list[Listed]:
    """The runs in a folder and the folders in it, newest first; links are not followed. Raises BadInput for a folder
    that is not there."""
    root = Path(folder).expanduser()
    if not root.is_dir():
        raise BadInput(f"{str(folder)!r} is not a folder; pass the one that contains your runs, usually 'runs'")
    found = []
    for path in folders(root):
        spec = _read(path / SPEC, _settings)
        if spec is not None:   # else it was deleted meanwhile
            found.append(Listed(path, began(path), spec, _read(path / ABOUT, _words) or About()))
    return sorted(found, key=lambda run: (run.began, run.path.name), reverse=True)


def _settings(spec: bytes) -> dict[str, Any]:
    try:
        return settings(migrated(json.loads(spec)))
    except (ValueError, AttributeError):
        return {"name": "damaged spec"}


def _words(about: bytes) -> About:
    try:
        return About.from_json(about)
    except ValueError:   # whoever names the run hears of it
        return About()


def folders(root: Path) -> list[Path]:
    """The run folders in and under a folder."""
    found, due = [], [root]
    while due:
        here = due.pop()
        try:
            entries = list(here.iterdir())
            if is_run(entry.name for entry in entries) and (here / SPEC).is_file():
                found.append(here)
            due += [entry for entry in entries
                    if not entry.name.startswith(".") and entry.is_dir() and not entry.is_symlink()]
        except OSError:   # it may not be read, or has gone
            continue
    return found


def began(path: Path) -> datetime:
    """When a run began: its folder's name says it, or else the time of its spec, which is written once."""
    for part in (path.name, path.parent.name):
        if stamp := BEGAN.match(part):
            with suppress(ValueError):
                return datetime.strptime(stamp[0], "%Y-%m-%dT%H-%M-%S")
    try:
        return datetime.fromtimestamp((path / SPEC).stat().st_mtime)
    except OSError:
        return datetime.min


def _read(path: Path, how: Callable[[bytes], Any]) -> Any:
    """What a file holds, read again only when it has changed; None where it is not there."""
    try:
        now = path.stat()
        stamp = now.st_mtime_ns, now.st_size
        if path not in _KEPT or _KEPT[path][0] != stamp:
            _KEPT[path] = stamp, how(path.read_bytes())
        return _KEPT[path][1]
    except OSError:
        return None


def titles(runs: Sequence[Listed], apart: Sequence[str] = (), people: Sequence[str] = (),
           labels: bool = True) -> list[str]:
    """What each run is called, of runs from the newest on: as its person says, as the lab called it, or by what it
    differs in from the others.

    apart: settings that stand beside the name. people: whose each run is, where that does. labels: whether
    the lab's own names count.
    """
    by_settings = short_names([run.settings | run.method for run in runs], apart)
    in_lab = [run.about.label if labels and not people else "" for run in runs]
    called = [run.about.title or label or with_branches(name, run.branch_points)
              for run, label, name in zip(runs, in_lab, by_settings, strict=True)]
    beside = [tuple(run.settings.get(path) for path in apart) for run in runs]
    times = numbered([*zip(called, beside, people or called, strict=True)])
    times = [0 if name == label else n for name, label, n in zip(called, in_lab, times, strict=True)]   # never renamed
    return [with_number(name, n) if name in by_settings else with_number(name, n, sys.maxsize)
            for name, n in zip(called, times, strict=True)]


def list_runs(folder: str | Path = "runs") -> pd.DataFrame:
    """List the runs in a folder and its subfolders, newest first.

    Args:
        folder: The folder to search.

    Returns:
        A data frame with each run's name and results, and the settings that differ, by dotted path. `accuracy` is the
        last test accuracy, and any other primary metric has its own column. `gap` is the gap between groups in
        percentage points. `state` is "done", "stopped", "failed", "going on" (running), "cut off" (killed) or
        "damaged". Open a run with `fl.open_run(row.folder)`.

    Raises:
        BadInput: If the folder does not exist.

    Example:
        >>> import fedlab_widgets as fl, tempfile
        >>> quick, place = fl.Experiment(task=fl.Digits(), partition=fl.IID(clients=3), rounds=1), tempfile.mkdtemp()
        >>> for i, rule in enumerate([fl.Mean(), fl.Median()]):
        ...     _ = fl.run(quick.changed(aggregate=rule), out=f"{place}/{i}", progress=False)
        >>> sorted(list_runs(place).name)
        ['Mean', 'Median']
    """
    import pandas as pd

    runs = find(folder)
    columns = dict.fromkeys([*COLUMNS, *(run.end.metric.name for run in runs)])
    frame = pd.DataFrame([row(run) for run in runs], columns=[*columns])
    frame["name"] = titles(runs, apart=("task",), labels=False)
    apart = [path for path in differing([run.settings for run in runs]) if path != "task"]
    more = {path: [run.settings.get(path) for run in runs] for path in apart if path not in frame}
    return pd.concat([frame, pd.DataFrame(more, index=frame.index)], axis=1)


COLUMNS = ["name", "by", "when", "data", "accuracy", "gap", "megabytes", "rounds", "state", "folder"]


def row(run: Listed) -> dict[str, Any]:
    """A run as a row of `COLUMNS`, still without a name."""
    return {"by": run.about.by, "when": run.began.replace(microsecond=0), "data": run.data, "accuracy": run.accuracy,
            "gap": run.gap, "megabytes": run.end.megabytes, "rounds": run.end.rounds, "state": run.state,
            "folder": str(run.path), run.end.metric.name: run.score}
