"""`sweep.json`: which runs belong to a sweep, and all that its tables need besides them."""

from __future__ import annotations

import itertools
import json
import re
from collections.abc import Collection, Hashable, Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any, Literal, NamedTuple

from pydantic import BaseModel, Field, ValidationError

from ..core.data.headline import Headline
from ..core.errors import BadInput
from ..core.spec.guarantee import with_trust
from ..core.text import listed
from ..experiments.experiment import Experiment
from ..parts.task.arrays import STORAGE
from ..runs.notices import topic
from ..runs.report.primary_metric import PrimaryMetric
from ..runs.run import MANIFEST, Run
from ..runs.store.folder_lock import despite_stale_handles
from ..stored.migration import migrated_manifest
from ..stored.sweep_versions import MIXED, ORIGIN, version_marks
from .compare import SELECTED_MODELS
from .sweep_automatic import automatic_notes, differing_values, mechanism_notes
from .sweep_methods import METHOD
from .sweep_record import ENDED, SELECTED, RunRecord
from .sweep_results import Sweep
from .sweep_table import MARK, Names

MECHANISM = "_mechanism"   # a key of each row that `Sweep.data` leaves out


class Combination(NamedTuple):
    names: Names
    folder: str | None   # inside the sweep's; None until tuning has chosen
    rounds: int
    marks: tuple[str, ...] = ()   # those that are known before training
    automatic: dict[str, int | float] = {}   # the optimiser's automatic numbers, by path


class Manifest(BaseModel):
    """The latest call of `sweep` in a folder. Most fields are those of `Sweep`."""

    version: Literal[1] = 1
    experiment: str
    axes: dict[str, Names] = Field(min_length=1)
    seeds: tuple[int, ...] = Field(min_length=1)
    combinations: list[Combination]
    metric: PrimaryMetric
    headlines: tuple[Headline, ...]
    private: bool
    notes: tuple[str, ...]
    titles: dict[str, str] = {}
    shared: str = ""
    text: str = ""
    tuned: dict[str, list[Any]] = {}   # by path, the value of each combination
    trials: dict[str, list[Any]] | None = None
    agreed: dict[str, str] = {}   # what all shards must have in common; empty without shards
    earlier: list[Manifest] = []   # the calls before it that had other runs
    code: dict[str, str] = {}   # digests of the user's code and its values, in the slots that all rows share

    @property
    def runs(self) -> set[tuple[Names, int]]:
        return {(each.names, seed) for each in self.combinations for seed in self.seeds}

    @classmethod
    def read(cls, folder: Path) -> Manifest | None:
        """The manifest of a folder, if it has one. Raises BadInput."""
        try:
            content = json.loads(despite_stale_handles((folder / MANIFEST).read_bytes))
            found = cls.model_validate(migrated_manifest(content))
            names = [each.names for each in found.combinations]
            if names != [*itertools.product(*found.axes.values())] or {*map(len, found.tuned.values())} - {len(names)}:
                raise ValueError("its combinations do not match its axes")
            return found
        except (FileNotFoundError, NotADirectoryError):
            return None
        except (OSError, ValueError, RecursionError) as error:
            why = "{loc}: {msg}".format(**error.errors()[0]) if isinstance(error, ValidationError) else error
            raise BadInput(f"{folder / MANIFEST} is damaged, unreadable or from a newer version ({why}); restore it, "
                           "or delete it and repeat the fl.sweep call, which reuses the runs") from None

    def row(self, combination: Combination, seed: int, record: RunRecord) -> dict[str, Any]:
        mechanism = f"{with_trust(record.privacy[0])} per {record.privacy[1]}" if record.privacy else ""
        return {**dict(zip(self.axes, combination.names, strict=True)), "seed": seed, **record.row,
                MECHANISM: mechanism,
                "marks": (*combination.marks, *record.row["marks"]), "folder": f"{combination.folder}/seed-{seed}"}

    def results(self, path: Path, experiment: Experiment | None, rows: list[dict[str, Any]]) -> Sweep:
        """The sweep of these rows, with a column for each tuned path."""
        import pandas as pd

        place = {each.names: i for i, each in enumerate(self.combinations)}
        rows = sorted(rows, key=lambda row: (place[tuple(row[axis] for axis in self.axes)], row["seed"]))
        mixed = version_marks(rows)
        rows = [row | {"marks": (*row["marks"], *its)} for row, its in zip(rows, mixed, strict=True)]
        known = [(each.names, each.marks) for each in self.combinations]
        known += [(tuple(row[axis] for axis in self.axes), row["marks"]) for row in rows]
        marks = _footnotes(known, [*self.axes].index(METHOD) if METHOD in self.axes else None)
        data = pd.DataFrame([row | {"marks": "; ".join(row["marks"])} for row in rows])
        data = data.drop(columns=["warnings", ORIGIN, MECHANISM], errors="ignore")
        for at, (setting, values) in enumerate(self.tuned.items() if rows else (), len(self.axes)):
            data.insert(at, setting, [values[place[tuple(row[axis] for axis in self.axes)]] for row in rows])
        footnotes = [_footnote(mark, marks) for mark in dict.fromkeys(marks.values())]
        automatic = differing_values({each.names: each.automatic for each in self.combinations if each.folder})
        mechanisms = {tuple(row[axis] for axis in self.axes): row[MECHANISM] for row in rows if row[MECHANISM]}
        titles = [self.titles.get(axis, axis) for axis in self.axes]
        notes = (*footnotes, *self.notes, *automatic_notes(automatic, titles), *mechanism_notes(mechanisms, titles))
        if any(mixed):
            notes = (*notes, MIXED)
        text, curve_notes = self.text, notes
        if SELECTED in data:
            notes = (*notes, SELECTED_MODELS)
            if text and SELECTED_MODELS not in text:   # an earlier version stored it
                text = f"{SELECTED_MODELS} {text}"
        return Sweep(experiment, self.axes, self.seeds, data if marks else data.drop(columns="marks", errors="ignore"),
                     path, self.metric, self.headlines, self.private, notes, marks=marks, shared=self.shared,
                     titles=self.titles, text=text, warnings=self.warnings(rows), _automatic=automatic,
                     trials=pd.DataFrame(self.trials) if self.trials else None, _curve_notes=curve_notes)

    def warnings(self, rows: list[dict[str, Any]]) -> dict[str, tuple[str, ...]]:
        """Each distinct warning of these runs, with the combinations that gave it."""
        texts, found = dict[Hashable, str](), dict[str, dict[str, None]]()
        for row in rows:
            for text in row.get("warnings", ()):
                first = texts.setdefault(topic(text), str(text))
                found.setdefault(first, {})[" with ".join(row[axis] for axis in self.axes)] = None
        return {text: tuple(names) for text, names in found.items()}

    def opened(self, path: Path, experiment: Experiment | None = None,
               required: Collection[tuple[Names, int]] | None = None) -> Sweep:
        """The sweep of the runs that have ended in a folder, with a note on the others, or on those `required`."""
        rows, missing = [], {}
        for each, seed in itertools.product(self.combinations, self.seeds):
            if not isinstance(found := _record_or_state(path, each, seed), str):
                rows.append(self.row(each, seed, found))
            elif required is None or (each.names, seed) in required:
                missing[each.names, seed] = found
        restored = {"tuned": _with_tuples(self.tuned), "trials": _with_tuples(self.trials or {})}   # JSON has lists
        sweep = self.model_copy(update=restored).results(path, experiment, rows)
        if missing:
            some = [f"{' with '.join(names)}, seed {seed} ({state})" for (names, seed), state in missing.items()]
            note = (f"Incomplete: {len(missing):,} of {len(rows) + len(missing):,} runs are missing and left out: "
                    f"{'; '.join(some[:3])}{'; and others' * (len(some) > 3)}.")
            sweep = replace(sweep, missing=missing, text="", notes=(note, *sweep.notes),
                            _curve_notes=(note, *sweep._curve_notes))
        return sweep


def _footnotes(known: Iterable[tuple[Names, Iterable[str]]], methods: int | None) -> dict[str, str]:
    """The marks by the name of a method if all its combinations have them, and otherwise by that of the combination."""
    by_cell: dict[Names, dict[str, str]] = {}
    for names, marks in known:
        own = by_cell.setdefault(names, {})
        for mark in marks:   # seeds may differ in a figure
            own.setdefault(re.sub(r"\d+%", "", mark), mark)
    clauses: dict[str, dict[str, str]] = {}
    for names, own in by_cell.items():
        alike = [] if methods is None else [its for other, its in by_cell.items() if other[methods] == names[methods]]
        for key, mark in own.items():
            is_of_method = methods is not None and all(key in its for its in alike)
            clauses.setdefault(names[methods or 0] if is_of_method else " with ".join(names), {}).setdefault(key, mark)
    return {name: listed([*own.values()]) for name, own in clauses.items()}


def _footnote(mark: str, marks: dict[str, str]) -> str:
    names = [name for name in marks if marks[name] == mark]
    subject = f"Each of {listed(names)}" if len(names) > 1 else names[0]
    return f"{MARK} {subject} {mark}."


def _with_tuples(columns: dict[str, list[Any]]) -> dict[str, list[Any]]:
    return {name: [tuple(each) if isinstance(each, list) else each for each in its] for name, its in columns.items()}


def _record_or_state(path: Path, combination: Combination, seed: int) -> RunRecord | str:
    if combination.folder is None:
        return "waiting for tuning"
    if not (folder := path / combination.folder / f"seed-{seed}").exists():
        return "not started"
    try:
        run = Run(folder)
        if run.status in ENDED and len(run.rows) <= combination.rounds:   # it may have been extended since
            return RunRecord.stored(run)
        return f"{len(run.rows):,} of {combination.rounds:,} rounds"
    except BadInput:   # `open_run` says how
        return "damaged"



def flattened(value: Any, path: str = "") -> dict[str, Any]:
    """The JSON of a spec by dotted path. The path of a part has its name. Where samples are kept is left out."""
    if not isinstance(value, dict):
        return {path.removesuffix(".part")[1:]: value}
    fields = {name: inner for name, inner in value.items() if path != ".task" or name not in STORAGE}
    return {at: leaf for name, inner in fields.items() for at, leaf in flattened(inner, f"{path}.{name}").items()}
