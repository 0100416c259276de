"""What a sweep keeps beside each run, because computing it needs the user's classes, data or `read` function."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import cache
from typing import Any

from pydantic import BaseModel

from ..core.errors import BadInput
from ..core.notes import Note
from ..core.spec.full_text import full_text
from ..core.spec.guarantee import NOT_THE_MODEL, ONLY_SHARED, WITHOUT_NOISE, Caveat, Guarantee
from ..drawing.chart import last_of
from ..runs.notices import Notices
from ..runs.privacy.privacy_guarantees import guarantee_notes, guarantees_of
from ..runs.report.run_metrics import NO_METRICS, TOTALS, Metric, _curves, curve, final_values, guarantee
from ..runs.run import Run
from ..runs.store.folder_lock import write_shared
from ..stored.sweep_versions import ORIGIN, Origin
from .compare import Comparison

Read = Callable[[Run], Mapping[str, float]]   # more metrics of a finished run
COVERAGE = {NOT_THE_MODEL, ONLY_SHARED, WITHOUT_NOISE}   # the caveats that are derived when a run is read
FILE = "results-{}.json"   # beside the folder of a run
ENDED = ("finished", "failed")
SELECTED = "selected_round"
APART = ("time", "trips", "bytes_up", "bytes_down", "update_norm")   # not in `Sweep.data`


@full_text()
def as_json(model: BaseModel) -> bytes:
    """JSON that keeps NaN and infinity. Arrays become lists, and other objects, such as tuned parts, their text."""
    def plain(value: Any) -> Any:
        if type(value) is type(model):
            return dict(value) | value.model_dump(include={"metric", "headlines"})   # dataclasses
        return value.tolist() if hasattr(value, "tolist") else str(value)

    return json.dumps(model, default=plain).encode()


class RunRecord(BaseModel):
    """The results of a run that has ended."""

    events: int   # tells whether the run has changed since
    row: dict[str, Any]
    curves: dict[str, list[float]]   # those that are not in the events
    privacy: tuple[str, str, float | None, tuple[Caveat, ...]] | None   # mechanism, unit, delta, caveats

    @classmethod
    def of(cls, run: Run, read: Read | None = None) -> RunRecord:
        finished, spent, history = run.status == "finished", guarantee(run), run.history
        last = _reported(run) if finished else {}
        notices = Notices(run.events)
        caveats = _marks(spent.caveat_kinds if spent else ())
        row = {"status": run.status, "reason": run.reason, "notes": len(notices.all),
               "marks": (*notices.marks, *caveats), "warnings": _warnings(run), ORIGIN: Origin.of(run),
               **last, "round": len(history),
               **{name: float(history[name].sum()) for name in ("seconds", "simulated") if name in history},
               **(read(run) if read and finished else {})}
        curves = {name: values for name, values in _curves(run).items() if name not in history}
        return cls(events=len(run.events), row=row, curves=curves | {"epsilon": curve(run, "epsilon")},
                   privacy=(spent.mechanism, spent.unit, spent.delta, spent.caveats) if spent else None)

    @classmethod
    def stored(cls, run: Run) -> RunRecord:
        """The record beside a run. Without a valid one, what this process can compute."""
        with suppress(OSError, ValueError, LookupError):
            record = cls.model_validate(json.loads(run.path.with_name(FILE.format(run.path.name)).read_bytes()))
            if record.events == len(run.events) and record.row["status"] == run.status:
                record.row["warnings"] = _warnings(run)
                record.row[ORIGIN] = Origin(*record.row[ORIGIN]) if ORIGIN in record.row else Origin.of(run)
                if run.status == "finished" and SELECTED not in record.row and run.selected_round:
                    # An earlier version recorded the last round.
                    record.row |= {name: value for name, value in _reported(run).items() if name not in TOTALS}
                return record._with_coverage(run)
        return cls.of(run)

    def _with_coverage(self, run: Run) -> RunRecord:
        """An earlier version recorded epsilon as if it covered every model."""
        if self.privacy is None:
            return self
        kinds = {kind for kind, _ in self.privacy[3]}
        with suppress(BadInput):   # a custom part that is not defined in this process
            for spent in guarantees_of(run)[:1]:
                missing = [each for each in spent.caveats if each.kind in COVERAGE - kinds]
                self.privacy = (*self.privacy[:3], (*missing, *self.privacy[3]))
                self.row["marks"] = (*self.row["marks"], *_marks(each.kind for each in missing))
                if WITHOUT_NOISE in spent.caveat_kinds:
                    self.row["epsilon"], self.curves["epsilon"] = math.inf, [*spent.by_round]
        return self

    def store(self, run: Run) -> None:
        if os.access(run.path.parent, os.W_OK):   # a finished sweep may be repeated in a read-only folder
            write_shared(run.path.with_name(FILE.format(run.path.name)), as_json(self))


def _marks(caveat_kinds: Iterable[str]) -> list[str]:
    return [f"has a caveat on ε ({kind})" for kind in caveat_kinds]


def _reported(run: Run) -> dict[str, Any]:
    """The metrics of `Run.reported`, and the costs of all rounds."""
    history = run.history
    row = history.iloc[run.rows.index(run._reported_row) if run._reported_row else -1]
    values = {name: value for name, value in {**row, **final_values(run)}.items() if name not in APART}
    return values | {SELECTED: run.selected_round} if run.selected_round else values


def _warnings(run: Run) -> list[str]:
    said = [Note(each.text) if each.note else each.problem for each in Notices(run.events).all]
    return [*said, *guarantee_notes(run)]


class RecordedComparison(Comparison):
    """A comparison of a sweep's runs on any column of their history or records, labelled as in its tables."""

    def __init__(self, runs: Mapping[str, Run], describe: Callable[[str], Metric]):
        self._record = cache(RunRecord.stored)
        super().__init__(runs)
        self.metrics = {name: describe(name) for finals in self.finals.values() for name in finals}

    def _curves(self, run: Run) -> dict[str, list[float]]:
        columns = {name: [math.nan if row.get(name) is None else row[name] for row in run.rows] for name in NO_METRICS}
        return columns | _curves(run) | self._record(run).curves

    def final_values(self, run: Run) -> dict[str, float]:
        return {name: last for name, values in self._curves(run).items() if not math.isnan(last := last_of(values))}

    def curve(self, run: Run, name: str) -> list[float]:
        return self._curves(run).get(name) or curve(run, name)

    def guarantee(self, run: Run) -> Guarantee | None:
        terms = self._record(run).privacy
        return Guarantee(terms[0], terms[1], delta=terms[2], caveats=terms[3]) if terms else None
