"""The stage and the plots: one widget, one message a flush, and the truth stays in Python.

    board.begin(...)     a run starts; the one shown before stays in the plots
    board.add(row)       one row a round, or more readings of a round that is already there
    board.say(...)       state, sentence, progress
    board.flush()        all of it to every page that shows the board, as one message

Wire: "full" (everything; on a start, a reset, and to a page that asks {"op": "sync"}) and "rows" (what is new), both
numbered, rows as one float32 buffer of COLUMNS and then one column a client. A page that misses a number asks again.
Both carry the latest scene and the clients' results; "scenes" brings the earlier ones when the run rests or is rewound.
They also carry the comparison with the reference, as "findings": see `FindingsFeed`.
"rounds" follows once the slider or the round picture is used: see `RoundDetails`.
"""

from __future__ import annotations

import json
import math
import struct
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import anywidget
import numpy as np
import traitlets

from ...core.data.headline import Headline
from ...core.events import Branched, Evaluated, Event, Failed, RoundEnded, Started, Stopped, Warned
from ...core.federation import Connection
from ...core.language import for_the_page, language, speaking, translate
from ...drawing.stage.stage import STYLE
from ...drawing.theme import ATOMS, LINES
from ...runs.report.client_results import ClientResults
from ...runs.report.primary_metric import PrimaryMetric
from ..kit import field_texts
from ..kit.explain import files, page
from .round_details import CSS, RoundDetails
from .run_changes import Relation
from .scenes import Scene, Scenes, difference, within

BITS = (*ATOMS, "global_disparity", "local_disparity")
# "accuracy" and "client_accuracy" carry the primary metric, whichever it is: saved notebooks use these keys.
FIELDS = ("round", "accuracy", "mean_client", "worst_client", "best_client", "loss", "train_loss", "headline", "beside",
          "apart", "apart_lo", "apart_hi", *BITS, *(f"{name}_{end}" for name in BITS for end in ("lo", "hi")),
          "bytes_up", "bytes_down", "seconds", "epsilon", "time",
          *(f"{name}_{end}" for name in ATOMS for end in ("from", "to")))   # confidence intervals; lo and hi are null
JUDGED = dict.fromkeys([name for name in FIELDS if name.startswith(("apart", *BITS))], math.nan)   # by a criterion
COLUMNS = (*FIELDS, "worst_at")          # the place of the worst client in the list, for runs without client lines
PER_ROUND = [COLUMNS.index(name) for name in ("bytes_up", "bytes_down", "seconds")]   # the page adds these up
NAMED = 1000              # clients whose name, size and groups the page is told
MAX_RUNS = 6              # with a chip and a line style of their own; a menu lists the earlier ones
OTHER_ROWS = 2000         # of each run but the selected one
SAVED_ROWS = 200          # of all those together, in a snapshot
SNAPSHOT = 95_000         # bytes; saved notebooks stay small
DRAWING = 0.03            # seconds that one flush may spend on round pictures
REFRESH = 5.0             # seconds between snapshots
ASKED = {"convergence": ("convergence", "primary metric", "worst client"), "loss": ("convergence",),
         "gap": ("demographic parity", "equal opportunity", "equalised odds", "confidence interval"),
         "clients": ("worst client",),
         "disparity": ("disparity decomposition", "unique", "redundant", "masked", "bits", "band"),
         "communication": ("communication", "codec"), "kinds": ("communication",),
         "updates": ("round picture",), "path": ("path of the model",),
         "epsilon": ("epsilon", "delta")}   # what each plot's title opens
COMPARED = (Started, RoundEnded, Evaluated, Warned, Branched, Stopped, Failed)   # the events that a `Record` reads
LIVE = ("starting", "preparing", "running", "stopping")     # in any other state the snapshot is renewed at once


class Advice(NamedTuple):
    """The sentence under the plots, and the scope and changes of the thresholds that it suggests, if any."""

    text: str = ""
    scope: str = ""
    changes: dict[str, Any] | None = None


class Choices(NamedTuple):
    """The table beside that sentence. A row has its scope, name and cells, and a button if its scope has changes."""

    caption: str = ""
    head: Sequence[str] = ()
    rows: Sequence[tuple[str, str, list[str]]] = ()
    changes: Mapping[str, dict[str, Any] | None] = {}


@dataclass(eq=False)
class _Shown:
    """A run as the board knows it; `rows` by round, each with the keys it was given."""

    number: int = 0
    title: str = ""
    clients: list[dict] = field(default_factory=list)
    rounds: int = 0
    majority: float = math.nan
    groups: list[str] = field(default_factory=list)
    about: str = ""
    decomposes: bool = True
    made: Any = None
    metric: PrimaryMetric = PrimaryMetric()
    headline: Headline | None = None
    rows: dict[int, dict] = field(default_factory=dict)
    packed: dict[int, np.ndarray] = field(default_factory=dict)
    events: list[Event] = field(default_factory=list)   # its start, branch points and evaluations
    criterion: str = "parity"
    criteria: list[tuple[str, str, str]] = field(default_factory=list)
    judged: dict[str, dict[int, dict]] = field(default_factory=dict)   # by criterion and round; replaces `rows`
    advice: dict[str, Advice] = field(default_factory=dict)
    choices: dict[str, Choices] = field(default_factory=dict)
    marks: dict[int, str] = field(default_factory=dict)   # what changed after a round
    details: RoundDetails = field(default_factory=RoundDetails)
    scenes: Scenes | None = None
    results: ClientResults | None = None
    log: list[Event] = field(default_factory=list)       # its `COMPARED` events
    findings: list[dict] = field(default_factory=list)   # against its reference, in the slider's round
    path: Path | None = None   # its folder
    place: int = 0             # orders and identifies its chip; unlike `number`, it stays when the run is reopened
    style: int = 0             # its colour, and its dash pattern while another run is selected
    name: str = ""
    label: str = ""            # its name until the user gives it a title
    relation: Relation = Relation()   # how the selected run differs from it
    baseline: int = 0          # the place of the run that was trained for it to be compared with, or of its parent
    against: int = 0           # the place of its reference

    @property
    def lines(self) -> int:
        return len(self.clients) if len(self.clients) <= LINES else 0

    @property
    def lead(self) -> Headline:
        return self.headline or Headline(self.metric.name, self.metric.title,
                                         scale="percent" if self.metric.in_percent else "number")

    def curves(self) -> dict[str, Headline]:
        """The headline and the metric beside it, by the field of a row that carries each."""
        carried = {self.metric.name: "accuracy", "mean_client": "mean_client"}
        return {own if each.scale == "exp" else carried.get(each.column, own): each
                for own, each in (("headline", self.lead), ("beside", self.lead.beside)) if each}

    def meta(self, lines: int | None = None, named: int = NAMED) -> dict:
        majority = self.majority if math.isfinite(self.majority) else None
        return {"number": self.number, "title": self.title, "rounds": self.rounds, "majority": majority,
                "groups": self.groups, "about": self.about, "decomposes": self.decomposes,
                "name": self.name or self.title, "place": self.place, "style": self.style,
                "against": self.against, "relation": self.relation._asdict(),
                "predicts": self.lead.predicts, "view": self.lead.view,
                "criterion": self.criterion, "criteria": self.criteria, "marks": sorted(self.marks.items()),
                "curves": [{"field": name, "label": translate(each.label), "percent": each.scale == "percent",
                            "direction": 1 if each.higher_is_better else -1} for name, each in self.curves().items()],
                "metric": None if self.metric.is_class_accuracy else {
                    "label": self.metric.title, "percent": self.metric.in_percent, "kind": self.metric.kind,
                    "direction": self.metric.direction},
                "count": len(self.clients),
                "lines": self.lines if lines is None else lines,
                "ids": [int(c.get("client", i)) for i, c in enumerate(self.clients[:self.lines])],
                "clients": [_client(c, i) for i, c in enumerate(self.clients[:named])]}

    def pack(self, rounds: Iterable[int], lines: int) -> np.ndarray:
        """The rows of these rounds as the wire has them, float32 [row, COLUMNS and clients]."""
        rows = [self._packed(number) for number in rounds]
        return np.array(rows, np.float32).reshape(-1, len(COLUMNS) + self.lines)[:, :len(COLUMNS) + lines].copy()

    def _packed(self, number: int) -> np.ndarray:
        """Made once for a row: a full answer after 10 000 rounds must not hold the run up."""
        if number not in self.packed:
            row, out = self.rows[number], np.full(len(COLUMNS) + self.lines, np.nan, np.float32)
            if self.criterion != "parity":
                row = row | JUDGED
            row = row | self.judged.get(self.criterion, {}).get(number, {})
            out[:len(FIELDS)] = [row.get(name, math.nan) for name in FIELDS]
            each = row.get("client_accuracy")
            if each is not None and not np.isnan(each).all():
                out[len(FIELDS)] = np.nanargmin(self.metric.sign * each)
                out[len(COLUMNS):] = each[:self.lines]
            self.packed[number] = out
        return self.packed[number]


class Board(anywidget.AnyWidget):
    """The stage and plots of one lab. Any thread may call it; without a page it only keeps the rows."""

    _esm = files("language.js", "words.js", "board/uplot/uPlot.iife.min.js", "store.js", "board/canvas.js",
                 "board/plots.js", "board/rewind.js", "board/labels.js", "board/card.js", "board/results.js",
                 "board/client.js", "board/stage.js", "board/controls.js", "board/sentence.js", "board/vary_card.js",
                 "board/vary.js", "board/saved_output.js", "board/board.js")
    _css = CSS + STYLE + files("board/uplot/uPlot.min.css", "board/board.css", "board/client.css", "board/vary.css",
                               "words.css")
    snapshot = traitlets.Bytes(b"").tag(sync=True)     # what a saved notebook shows without a kernel
    told = traitlets.Dict().tag(sync=True)             # what the title of each plot opens
    views = traitlets.List().tag(sync=True)            # the method's own views: key, title, about, html
    sentences = traitlets.Dict().tag(sync=True)        # what the page says, in another language than English
    inside = traitlets.Bool(False).tag(sync=True)      # whether the round picture is shown
    round = traitlets.Int(None, allow_none=True).tag(sync=True)   # of the slider; None follows the latest round
    preview: traitlets.List = traitlets.List().tag(sync=True)    # the scene of the settings, before any training
    edited = traitlets.Bool(False).tag(sync=True)      # whether the stage shows that scene, and not the run's
    controls: traitlets.Dict = traitlets.Dict().tag(sync=True)   # see `board_controls.offered`
    all_runs = traitlets.Bool(False).tag(sync=True)    # whether the plots draw every run, and not only the reference
    curves: traitlets.Dict = traitlets.Dict().tag(sync=True)        # see `vary.page_state`
    curve_stage: traitlets.Dict = traitlets.Dict().tag(sync=True)   # the stage for the value at their slider
    criterion = traitlets.Unicode("parity")            # the fairness criterion that the user has chosen

    def __init__(self, **traits: Any) -> None:
        super().__init__(**traits)
        self._lock = threading.RLock()
        self._seq = 0
        self._run = _Shown()
        self._others: list[_Shown] = []                # the most recently shown first
        self.earlier: list[_Shown] = []                # those without a chip; any can become the reference
        self.pinned = 0                                # the place of the reference that the user has chosen
        self.connections: tuple[Connection, ...] = ()
        self._scene: Scene = []                        # as of the last flush
        self._fresh: set[int] = set()                  # rounds that changed since the last flush
        self._anew = False                             # the next flush says everything
        self._status: dict = {"state": "idle", "text": "", "done": 0.0, "left": None, "headlines": [], "privacy": "",
                              "old": "", "kinds": []}
        self.on_advice: Callable[[dict[str, Any]], object] | None = None   # runs the experiment with these changes
        self.shows_choices = False   # whether a page has enlarged the decomposition
        self._language = language()
        self._said = True
        self._has_new_findings = False
        self._saved_at, self._stale = -math.inf, False
        self.trouble: Exception | None = None          # why the last message could not be sent, if it could not
        self.answered = threading.Event()              # set when a page was heard for the first time
        self.on_msg(self._asked)

    @traitlets.default("told")
    def _told(self) -> dict[str, str]:
        return {key: _told(*terms) for key, terms in ASKED.items()}

    @traitlets.default("sentences")
    def _sentences(self) -> dict[str, str]:
        return for_the_page()

    def begin(self, title: str, clients: list[dict], rounds: int, majority: float, groups: list[str], *,
              about: str = "", decomposes: bool = True, made: Any = None, metric: PrimaryMetric = PrimaryMetric(),
              headline: Headline | None = None, path: Path | None = None, scenes: Scenes | None = None,
              results: ClientResults | None = None) -> None:
        """Start showing a new run. Its reference is the last one on the same data, until another is chosen.

        Args:
            title: The name of the run.
            clients: The evaluation clients, as in `Started.clients`.
            rounds: The planned number of rounds.
            majority: The value of `metric` for a constant prediction.
            groups: The names of the groups.
            about: The data, as text. A run on other data is not drawn.
            decomposes: Whether the run evaluates the disparity decomposition.
            made: The experiment, for `shown`.
            metric: The task's primary metric.
            headline: The metric of the convergence plot; by default the primary metric.
            path: The run's folder. A run that is shown again keeps its chip.
            scenes: What draws its stage.
            results: What collects its clients' results.
        """
        with self._lock:
            number, known = self._run.number + 1, [run for run in self.runs() if run.rows]
            run = _Shown(number, str(title), [dict(c) for c in clients], int(rounds), _number(majority),
                         list(map(str, groups)), str(about), decomposes, made, metric, headline,
                         scenes=scenes, results=results, path=path, place=number)
            same = next((other for other in (*known, *self.earlier) if path and other.path == path), None)
            self._run, self._others = run, [other for other in known if other is not same]
            self.earlier = [other for other in self.earlier if other is not same]
            self._make_room(MAX_RUNS - 1)
            run.style = _free_style(same.style if same else 0, self._others)
            run.against = next((other.place for other in self.comparable()), 0)
            if same:
                run.place, run.label, run.baseline = same.place, same.label, same.baseline
            self._fresh.clear()
            self._anew, self.round = True, None

    def _make_room(self, others: int) -> None:
        """Take the chips of the runs that were used least recently. Their stage is read again if they are opened."""
        for run in self._others[others:]:
            run.scenes, run.details = None, RoundDetails()
            self.earlier.append(run)
        del self._others[others:]

    def recall(self, run: _Shown) -> None:
        """Give one of the `earlier` runs a chip again."""
        with self._lock:
            if run in self.earlier:
                self.earlier.remove(run)
                self._make_room(MAX_RUNS - 2)
                run.style = _free_style(run.style, self.runs())
                self._others.insert(0, run)
                self._anew = True

    def change(self, run: _Shown, **fields: Any) -> None:
        """Change the name, the reference or another attribute of one of `runs`."""
        with self._lock:
            self._anew |= any(getattr(run, name) != value for name, value in fields.items())
            vars(run).update(fields)

    def remove(self, run: _Shown) -> None:
        """Take one of `runs` off the board."""
        with self._lock:
            self._others, self._anew = [other for other in self._others if other is not run], True
            if run is self._run:
                self._run, self.round = _Shown(run.number + 1), None
                self._fresh.clear()

    def mark(self, round: int, label: str) -> None:
        """Mark on every plot that the settings changed after a round."""
        with self._lock:
            self._run.marks[round], self._anew = label, True

    @property
    def metric(self) -> PrimaryMetric:
        """The primary metric of the run that is shown."""
        return self._run.metric

    def expect(self, metric: PrimaryMetric, headline: Headline | None = None, groups: Sequence[str] = ()) -> None:
        """Label an empty board for the run to come. groups: empty while the data have not been read."""
        with self._lock:
            run = self._run
            if not run.title and (metric, headline, list(groups)) != (run.metric, run.headline, run.groups):
                run.metric, run.headline, run.groups, self._anew = metric, headline, list(groups), True

    def lead_with(self, headline: Headline) -> None:
        """Change the metric of the convergence plot, for a run that does not record the declared one."""
        with self._lock:
            if headline != self._run.headline:
                self._run.headline, self._anew = headline, True

    def shown(self) -> Any:
        """What the run was made from whose figures are shown; None without figures."""
        with self._lock:
            return self._run.made if self._run.rows else None

    def add(self, row: Mapping[str, Any]) -> None:
        """What is known of one round: later calls add to it, they never take away. Needs the key "round"."""
        known = {name: _number(row[name]) for name in FIELDS if row.get(name) is not None}
        each = row.get("client_accuracy")
        number = int(row["round"])
        with self._lock:
            if each is not None:
                known["client_accuracy"] = _fitted(each, len(self._run.clients))
            self._run.rows.setdefault(number, {}).update(known)
            self._run.packed.pop(number, None)
            self._fresh.add(number)

    def keep(self, event: Event) -> None:
        """Keep the start, a branch point or an evaluation with the run that is shown."""
        self._run.events.append(event)

    def hear(self, event: Event) -> None:
        """Keep what the stage, the slider, the round picture and the comparison need of an event."""
        with self._lock:
            if isinstance(event, COMPARED):
                self._run.log.append(event)
            if self._run.scenes:
                self._run.scenes.hear(event)
            if self._run.results:
                self._run.results.hear(event)
            if isinstance(event, RoundEnded):
                self._run.details.hear(event)

    def runs(self) -> list[_Shown]:
        """The selected run, and then all others that have a chip."""
        with self._lock:
            return [self._run, *self._others]

    def comparable(self) -> list[_Shown]:
        """The other runs on the same data."""
        with self._lock:
            return [run for run in self._others if run.about == self._run.about]

    def reference(self) -> _Shown | None:
        """The run that the selected one is compared with."""
        with self._lock:
            return next((run for run in self.comparable() if run.place == self._run.against), None)

    def show_findings(self, run: _Shown, findings: list[dict]) -> None:
        """Show how a run differs from its reference."""
        with self._lock:
            self._has_new_findings |= findings != run.findings
            run.findings = findings

    def judge_by(self, criterion: str, offered: list[tuple[str, str, str]]) -> None:
        """Show the disparity of all runs under a criterion. offered: each one's key, name and gap's name."""
        with self._lock:
            if offered != self._run.criteria:
                self._run.criteria, self._anew = offered, True
            for run in self.runs():
                if run.criterion != criterion:
                    run.criterion, self._anew = criterion, True
                    run.packed.clear()

    def add_judged(self, run: _Shown, criterion: str, number: int, values: Mapping[str, float]) -> None:
        """Add values that hold under one criterion to a round of one of `runs`."""
        with self._lock:
            run.judged.setdefault(criterion, {}).setdefault(number, {}).update(values)
            run.packed.pop(number, None)
            if run is self._run:
                self._fresh.add(number)
            else:
                self._anew = True

    def _advice(self, state: str) -> Advice:
        """The advice is of a run's last round, so none is shown while it trains or is paused."""
        advice = self._run.advice.get(self._run.criterion) if state not in (*LIVE, "paused") else None
        return advice or Advice()

    def _choices(self, state: str) -> Choices:
        return self._run.choices.get(self._run.criterion, Choices()) if self._advice(state).text else Choices()

    def say(self, state: str, text: str, done: float = 0.0, left: float | None = None,
            headlines: Iterable[Sequence[str]] = (), old: str = "", rounds: int = 0, privacy: str = "",
            kinds: Iterable[tuple[str, str, int]] = (), waiting: str = "") -> None:
        """State machine name, a sentence, progress from 0 to 1 and seconds left; goes out with the next flush.

        headlines: the `Summary` of the first two cards. old: why what is shown is out of date, if it is. rounds: those
        that are planned, as long as none has ended. privacy: the guarantee so far. kinds: the bytes so far, as
        (direction, kind of message, bytes). waiting: which real sites the run waits for, and why.
        """
        left = None if left is None or not math.isfinite(left) else round(float(left), 1)
        status: dict[str, Any]
        status = {"state": str(state), "text": str(text), "done": round(min(max(_number(done), 0.0), 1.0), 4)
                  if math.isfinite(_number(done)) else 0.0, "left": left,
                  "headlines": [[*each] for each in headlines], "privacy": privacy, "old": old,
                  "kinds": [[*each] for each in kinds], "rounds": int(rounds)}
        if waiting:
            status["waiting"] = waiting
        with self._lock:
            advice = self._advice(state)
            if advice.text:
                status["advice"] = [advice.text, advice.scope]
            if (table := self._choices(state)).rows:
                offered = [scope for scope, changes in table.changes.items() if changes and self.on_advice and not old]
                status["choices"] = {"caption": table.caption, "head": table.head, "rows": table.rows,
                                     "offered": offered}
            self._said = self._said and status == self._status
            self._status = status

    def flush(self) -> bool:
        """Send what is new as one message. False if nothing was. For one caller, ten times a second at most."""
        with self._lock:
            news = bool(self._anew or self._fresh or self._has_new_findings or not self._said)
            ended = not self._said and self._status["state"] not in LIVE
            if news:
                self._seq += 1
                before = self._scene
                if self._anew or self._fresh or self.connections:
                    self._scene = self._latest_scene()
                self._post(*(self._full(self._scene) if self._anew else self._rows(before)))
                self._fresh.clear()
                self._anew, self._said, self._stale = False, True, True
                self._has_new_findings = False
            if self._stale and (ended or time.monotonic() - self._saved_at >= REFRESH):
                self._save()
            rests = self._status["state"] not in LIVE
            messages = self._scenes(DRAWING) if rests and self.answered.is_set() or self.round is not None else []
            if self.inside or self.round is not None:
                messages += self._details(DRAWING, rests)
            for message in messages:
                self._post(*message)
            return news

    def reset(self) -> None:
        """Take all runs off the board."""
        with self._lock:
            for run in self.runs():
                self.remove(run)
            self.earlier = []

    def recording(self) -> list[tuple[dict, list[bytes]]]:
        """The messages, each with its buffers, from which a page without a kernel can show all that this board does."""
        with self._lock:
            self._repeat()
            messages = [self._full(self._latest_scene()), *self._details(math.inf, final=True), *self._scenes(math.inf)]
            self._repeat()
            return messages

    def _repeat(self) -> None:
        self._run.details.repeat()
        if self._run.scenes:
            self._run.scenes.repeat()

    def _latest_scene(self) -> Scene:
        return self._run.scenes.latest(self.connections) if self._run.scenes else []

    def show_connections(self, connections: tuple[Connection, ...]) -> None:
        """Mark the present state of real sites on the latest scene."""
        with self._lock:
            self.connections, self._said = connections, False

    def _scenes(self, seconds: float) -> list[tuple[dict, list[bytes]]]:
        news = self._run.scenes and self._run.scenes.news(seconds)
        return [({"op": "scenes", "run": self._run.number} | news, [])] if news else []

    def _details(self, seconds: float, final: bool) -> list[tuple[dict, list[bytes]]]:
        news = self._run.details.news(self._run.made, self._run.events, seconds, final)
        return [] if news is None else [({"op": "rounds", "run": self._run.number} | news, [])]

    def table(self) -> list[dict]:
        """The rows shown, by round, each with every key: NaN where nothing is known."""
        with self._lock:
            run = self._run
            blank = np.full(len(run.clients), np.nan)
            return [{name: row.get(name, math.nan) for name in FIELDS}
                    | {"round": number, "client_accuracy": list(map(float, row.get("client_accuracy", blank)))}
                    for number, row in sorted(run.rows.items())]

    def _asked(self, _widget, content, _buffers) -> None:
        self.answered.set()
        op = content.get("op") if isinstance(content, dict) else None
        if op == "sync":
            with self._lock, speaking(self._language):
                self._post(*self._full(self._scene))
                self._repeat()
        elif op == "criterion" and content.get("value") in [key for key, *_ in self._run.criteria]:
            self.criterion = content["value"]
        elif op == "choices":
            self.shows_choices = content.get("value") is True
        elif op == "advice" and not self._status["old"]:   # else the advice is for other settings
            changes = self._choices(self._status["state"]).changes.get(str(content.get("value")))
            if changes and self.on_advice:
                self.on_advice(changes)

    def _rows(self, before: Scene) -> tuple[dict, list[bytes]]:
        rows = self._run.pack(sorted(self._fresh), self._run.lines)
        message = {"op": "rows", "seq": self._seq, "n": len(rows)}
        if not self._said:
            message["say"] = self._status
        if self._has_new_findings:
            message["findings"] = self._run.findings
        if before != self._scene:
            message["scene"] = difference(before, self._scene)
        if results := self._run.results and self._run.results.of_rounds(self._fresh):
            message["results"] = results
        return message, [rows.tobytes()]

    def _full(self, scene: Scene, named: int = NAMED, most: int = OTHER_ROWS,
              brief: bool = False) -> tuple[dict, list[bytes]]:
        """Everything. The second buffer holds the rows of the other runs in turn, `ghosts` in all.

        brief: keep only the clients' last results, and none of more than `named` clients.
        """
        def results(run: _Shown) -> dict[str, Any]:
            wanted = run in (self._run, self.reference()) and not (brief and len(run.clients) > named)
            found = run.results.of_rounds() if run.results and wanted else []
            return {"results": found[-1:] if brief else found}

        rows = self._run.pack(sorted(self._run.rows), self._run.lines)
        packed = [_thinned(run.pack(sorted(run.rows), 0), most) for run in self._others]
        others = [run.meta(lines=0, named=0) | results(run) | {"n": len(own)}
                  for run, own in zip(self._others, packed, strict=True)]
        findings = self._run.findings
        if brief and len(self._run.clients) > named:
            findings = [each | {"arrows": {}} for each in findings]
        message = {"op": "full", "seq": self._seq, "columns": COLUMNS,
                   "run": self._run.meta(named=named) | results(self._run),
                   "n": len(rows), "others": others, "ghosts": sum(map(len, packed)), "say": self._status,
                   "scene": scene, "findings": findings}
        return message, [rows.tobytes(), b"".join(each.tobytes() for each in packed)]

    def _save(self) -> None:
        """Renew the snapshot: everything, thinned until it fits."""
        message, (own, others) = self._full(within(self._scene, SNAPSHOT * 2 // 5), named=200,
                                            most=SAVED_ROWS // max(len(self._others), 1), brief=True)
        rows = np.frombuffer(own, np.float32).reshape(-1, len(COLUMNS) + self._run.lines)
        spare = SNAPSHOT - len(json.dumps(message).encode()) - len(others) - 16
        rows = _thinned(rows, max(spare // (4 * rows.shape[1]), 2))
        head = json.dumps(message | {"n": len(rows)}).encode()
        head += b" " * (-len(head) % 4)                # floats behind it stay aligned
        self._saved_at, self._stale = time.monotonic(), False
        try:
            self.snapshot = struct.pack("<I", len(head)) + head + rows.tobytes() + others
        except Exception as error:                     # a closed comm must not end a run
            self.trouble = error

    def _post(self, message: dict, buffers: list[bytes]) -> None:
        try:
            self.send(message, buffers)
        except Exception as error:                     # same: the page is a view, the run goes on without it
            self.trouble = error


def _free_style(wanted: int, runs: Sequence[_Shown]) -> int:
    free = {*range(MAX_RUNS)} - {run.style for run in runs}
    return wanted if wanted in free else min(free)


def _told(*terms: str) -> str:
    return page({term: field_texts.explain(term) for term in terms})


def _number(value: Any) -> float:
    return math.nan if value is None else float(value)


def _fitted(values: Any, clients: int) -> np.ndarray:
    """One value a client of the run: None is NaN, what is missing is NaN, what is too much is left out."""
    found = np.array([_number(v) for v in values], float)
    return np.concatenate([found, np.full(max(clients - len(found), 0), np.nan)])[:clients]


def _client(client: dict, place: int) -> list:
    """[name, rows its accuracy is read on, rows by group] of one entry of `Started.clients`."""
    name = client.get("name") or translate("client {number}", number=client.get("client", place))
    if str(name).isdigit():   # a bare number would read as a value of the metric
        name = translate("client {number}", number=translate("“{group}”", group=name))
    n = next((client[key] for key in ("n", "held_out", "train") if client.get(key) is not None), None)
    return [str(name), n if n is None else int(n), [int(g) for g in client.get("groups") or []]]


def _thinned(rows: np.ndarray, most: int) -> np.ndarray:
    """At most so many rows, the last one among them; amounts of the rows left out are added to the next one kept."""
    if len(rows) <= most:
        return rows
    keep = np.unique(np.linspace(0, len(rows) - 1, most).round().astype(int))
    out = rows[keep].copy()
    starts = np.concatenate([[0], keep[:-1] + 1])
    out[:, PER_ROUND] = np.add.reduceat(np.nan_to_num(rows[:, PER_ROUND].astype(float)), starts, axis=0)
    return out
