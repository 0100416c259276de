"""The stage and the plots: one widget, one message a flush, and the truth stays in Python.

    board.show(run, ...)  the selected `PlottedRun`, and the others that the plots may draw
    board.say(...)        state, sentence, progress
    board.flush()         all of it to every page that shows the board, as one message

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
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import anywidget
import numpy as np
import traitlets

from ...core.federation import Connection
from ...core.language import for_the_page, language, speaking
from ...core.random import turns
from ...drawing.stage.stage import STYLE
from ..kit.explain import files
from ..kit.field_texts import page
from .plotted_run import COLUMNS, FIELDS, NAMED, Advice, Choices, PlottedRun
from .round_details import CSS
from .scenes import Scene, difference, within

PER_ROUND = [COLUMNS.index(name) for name in ("bytes_up", "bytes_down", "seconds")]   # the page adds these up
OTHER_ROWS = 2000         # of each run but the selected one
SAVED_ROWS = 200          # of all those together, in a snapshot
SNAPSHOT = 95_000         # bytes; saved notebooks stay small
DRAWING = 0.03            # seconds that one flush may spend on round pictures
REFRESH = 5.0             # seconds between snapshots
ASKED = {"convergence": ("convergence", "primary metric", "worst client"), "loss": ("convergence",),
         "gap": ("demographic parity", "equal opportunity", "equalised odds", "confidence interval"),
         "clients": ("worst client",),
         **dict.fromkeys(("rates", "disparity", "advice"),
                         ("disparity decomposition", "unique disparity", "redundant disparity", "masked disparity",
                          "bits", "null range")),
         **dict.fromkeys(("communication", "bought"), ("communication", "compression")), "kinds": ("communication",),
         "updates": ("round picture",), "path": ("path of the model",),
         "epsilon": ("privacy budget ε", "δ")}   # what each plot's title opens
LIVE = ("starting", "preparing", "running", "stopping")     # in any other state the snapshot is renewed at once


class Board(anywidget.AnyWidget):
    """The stage and plots of one lab. Any thread may call it; without a page it only keeps the rows."""

    _esm = files("language.js", "words.js", "board/uplot/uPlot.iife.min.js", "store.js", "board/canvas.js",
                 "board/plots.js", "board/rewind.js", "board/labels.js", "board/round_canvas.js",
                 "board/curve_canvas.js", "board/card_image.js", "board/card.js", "board/tiles.js", "board/results.js",
                 "board/client.js", "board/stage.js", "board/controls.js", "board/sentence.js",
                 "board/vary.js", "board/saved_output.js", "board/board.js")
    _css = CSS + STYLE + files("board/uplot/uPlot.min.css", "board/board.css", "board/client.css", "board/vary.css",
                               "board/views.css", "words.css")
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
    curves: traitlets.Dict = traitlets.Dict().tag(sync=True)        # see `curve_page`
    curve_stage: traitlets.Dict = traitlets.Dict().tag(sync=True)   # the stage for the value at their slider
    client = traitlets.Int(None, allow_none=True).tag(sync=True)   # the ID of the one that is open
    rates: traitlets.List = traitlets.List().tag(sync=True)        # see `RatesFeed`
    side = traitlets.Unicode().tag(sync=True)          # the title of a panel of the lab that has a tile, if any
    criterion = traitlets.Unicode("parity")            # the fairness criterion that the user has chosen

    def __init__(self, **traits: Any) -> None:
        told = {key: page(*terms) for key, terms in ASKED.items()}
        super().__init__(told=told, sentences=for_the_page(), **traits)
        self._lock = turns.Lock()
        self._seq = 0
        self._run = PlottedRun()
        self._others: list[PlottedRun] = []                # the most recently shown first
        self.connections: tuple[Connection, ...] = ()
        self._scene: Scene = []                        # as of the last flush
        self._anew = False                             # the next flush says everything
        self._status: dict = {"state": "idle", "text": "", "done": 0.0, "left": None, "headlines": [], "privacy": "",
                              "old": "", "kinds": []}
        self.on_advice: Callable[[dict[str, Any]], object] | None = None   # runs the experiment with these changes
        self.shows_choices = False   # whether a page shows the advice
        self.picture_width = 700     # in pixels, as a page last said
        self._language = language()
        self._said = True
        self._has_new_findings = False
        self._saved_at, self._stale = -math.inf, False
        self.answered = threading.Event()              # set when a page was heard for the first time
        self.on_msg(self._asked)

    def show(self, run: PlottedRun, others: Sequence[PlottedRun] = ()) -> None:
        """Draw a run, beside the one of the others that it is `against`, or beside all on the same data."""
        with self._lock:
            self._anew |= [run, *others] != self.runs()
            is_other, self._run, self._others = run is not self._run, run, [*others]
            if is_other:
                self._repeat()

    def runs(self) -> list[PlottedRun]:
        """The selected run, and then the others."""
        with self._lock:
            return [self._run, *self._others]

    def reference(self) -> PlottedRun | None:
        """The run that the selected one is compared with."""
        with self._lock:
            return next((run for run in self._others if run.place == self._run.against), None)

    def show_findings(self, run: PlottedRun, findings: list[dict]) -> None:
        """Show how a run differs from its reference."""
        with self._lock:
            self._has_new_findings |= findings != run.findings
            run.findings = findings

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
        status = {"state": str(state), "text": str(text), "done": round(min(max(done, 0.0), 1.0), 4)
                  if math.isfinite(done) else 0.0, "left": left,
                  "headlines": [[*each] for each in headlines], "privacy": privacy, "old": old,
                  "kinds": [[*each] for each in kinds], "rounds": int(rounds)}
        if waiting:
            status["waiting"] = waiting
        with self._lock:
            status |= self._run.remarks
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
            is_changed, fresh = self._run.take_news()
            self._anew |= any([is_changed, *(any(run.take_news()) for run in self._others)])
            news = bool(self._anew or fresh or self._has_new_findings or not self._said)
            ended = not self._said and self._status["state"] not in LIVE
            if news:
                self._seq += 1
                before = self._scene
                if self._anew or fresh or self.connections:
                    self._scene = self._latest_scene()
                self.send(*(self._full(self._scene) if self._anew else self._rows(before, fresh)))
                self._anew, self._said, self._stale = False, True, True
                self._has_new_findings = False
            if self._stale and (ended or time.monotonic() - self._saved_at >= REFRESH):
                self._save()
            rests = self._status["state"] not in LIVE
            messages = self._scenes(DRAWING) if rests and self.answered.is_set() or self.round is not None else []
            if self.inside or self.round is not None:
                messages += self._details(DRAWING, rests)
            for message in messages:
                self.send(*message)
            return news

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
        return [({"op": "scenes", "run": self._run.place} | news, [])] if news else []

    def _details(self, seconds: float, final: bool) -> list[tuple[dict, list[bytes]]]:
        news = self._run.details.news(self._run.made, self._run.events, seconds, final)
        return [] if news is None else [({"op": "rounds", "run": self._run.place} | news, [])]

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
                self.send(*self._full(self._scene))
                self._repeat()
        elif op == "criterion" and content.get("value") in [key for key, *_ in self._run.criteria]:
            self.criterion = content["value"]
        elif op == "choices":
            self.shows_choices = content.get("value") is True
        elif op == "picture width" and isinstance(content.get("value"), int):
            self.picture_width = min(max(content["value"], 420), 1200)
        elif op == "advice" and not self._status["old"]:   # else the advice is for other settings
            changes = self._choices(self._status["state"]).changes.get(str(content.get("value")))
            if changes and self.on_advice:
                self.on_advice(changes)

    def _rows(self, before: Scene, fresh: list[int]) -> tuple[dict, list[bytes]]:
        rows = self._run.pack(fresh, self._run.lines)
        message = {"op": "rows", "seq": self._seq, "n": len(rows)}
        if not self._said:
            message["say"] = self._status
        if self._has_new_findings:
            message["findings"] = self._run.findings
        if before != self._scene:
            message["scene"] = difference(before, self._scene)
        if results := self._run.results and self._run.results.of_rounds({*fresh}):
            message["results"] = results
        return message, [rows.tobytes()]

    def _full(self, scene: Scene, named: int = NAMED, most: int = OTHER_ROWS,
              brief: bool = False) -> tuple[dict, list[bytes]]:
        """Everything. The second buffer holds the rows of the other runs in turn, `ghosts` in all.

        brief: keep only the clients' last results, and none of more than `named` clients.
        """
        def results(run: PlottedRun) -> dict[str, Any]:
            wanted = run in (self._run, self.reference()) and not (brief and len(run.clients) > named)
            with run.lock:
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
        message, (own, others) = self._full([], named=200, most=SAVED_ROWS // max(len(self._others), 1), brief=True)
        room = SNAPSHOT - len(json.dumps(message).encode()) - len(others) - 16   # for the stage and the run's rows
        message["scene"] = within(self._scene, max(room - len(own), SNAPSHOT * 2 // 5))
        rows = np.frombuffer(own, np.float32).reshape(-1, len(COLUMNS) + self._run.lines)
        spare = room - len(json.dumps(message["scene"]))
        rows = _thinned(rows, max(spare // (4 * rows.shape[1]), 2))
        head = json.dumps(message | {"n": len(rows)}).encode()
        head += b" " * (-len(head) % 4)                # floats behind it stay aligned
        self._saved_at, self._stale = time.monotonic(), False
        self.snapshot = struct.pack("<I", len(head)) + head + rows.tobytes() + others


def _thinned(rows: np.ndarray, most: int) -> np.ndarray:
    """At most so many rows, the last one among them; amounts of the rows left out are added to the next one kept."""
    if len(rows) <= most:
        return rows
    keep = np.unique(np.linspace(0, len(rows) - 1, most).round().astype(int))
    out = rows[keep].copy()
    starts = np.concatenate([[0], keep[:-1] + 1])
    out[:, PER_ROUND] = np.add.reduceat(np.nan_to_num(rows[:, PER_ROUND].astype(float)), starts, axis=0)
    return out
