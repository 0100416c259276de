"""Detect stored runs that were made with an earlier version of the user's code."""

from __future__ import annotations

import hashlib
import itertools
import os
import threading
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from pydantic import BaseModel

from ...core.errors import BadInput
from ...core.events import Started
from ...core.spec.auto import auto_names
from ...core.text import listed
from ...core.user_code.captured_values import CONSTANT, Value, captured_values
from ...core.user_code.user_objects import code_versions, map_objects
from ...experiments.experiment import Experiment
from ...experiments.paths import differences, has_path, shown_at, value_at
from ...experiments.supplied import settings_of
from ...parts.task.arrays import kept_like
from .folder_lock import write_shared
from .run_folder import PARENT, SPEC, VALUES
from .stored_run import StoredRun

Names = tuple[str, ...]
_BEFORE: dict[tuple[str, str, int], str] = {}   # the digest before training, of each value that training has changed


class Record(BaseModel):
    """What a combination's code could reach before its first run. Names are hashed too, as keys may be data."""

    digests: dict[str, str] = {}
    changing: set[str] = set()   # those that change during training, such as logs and counters
    late: bool = False           # whether some runs are older than the record


class Reuse:
    """Decides which stored runs a sweep may reuse. Each version of the user's code has its own folder (`name`,
    `name@2`, …), so earlier runs are kept.

    Args:
        cells: The experiment of each combination.
        first: The folder of its first version.
        own: The combinations with a method of the user's, whose fields may be edited too.
        conditions: The slots that no such edit changes.
        concurrent: Whether other shards may be training, or were killed, before they recorded what training changes.

    Attributes:
        folders: For each combination, the first folder that holds no run of other code.
        doubts: Warnings about reused runs whose code may have changed unnoticed.
    """

    def __init__(self, cells: Mapping[Names, Experiment], first: Mapping[Names, Path], own: Collection[Names],
                 conditions: Collection[str], concurrent: bool = False):
        self.folders, self._cells, self._values = dict(first), cells, captured_values(cells)
        doubts: dict[str, list[str]] = {}
        for names, cell in cells.items():
            versions, values = itertools.count(2), self._values[names]
            while (names in own or values) and _superseded(
                    self.folders[names], cell, values, conditions if names in own else (), concurrent):
                self.folders[names] = first[names].with_name(f"{first[names].name}@{next(versions)}")
            if values and _runs(self.folders[names]) and (unknown := _unknown(self.folders[names], values)):
                what = listed(unknown if len(unknown) <= 3 else [*unknown[:3], "other values"])
                doubts.setdefault(what, []).append(" with ".join(names))
        self.doubts = [f"The stored runs of {listed(rows)} are reused, but the sweep cannot check {what}. If you have "
                       "edited that since, choose a new folder for out" for what, rows in doubts.items()]

    def digests(self, names: Names) -> dict[str, str]:
        """Those of a combination's code and values, as they were before any training."""
        return digests_of(self._values[names])

    @contextmanager
    def recording(self, trained: Iterable[Names]) -> Iterator[None]:
        """Record the values of these combinations before they train, and afterwards which of them training changed."""
        records = {names: _record(self.folders[names]) for names in trained if self._values[names]}
        for names, record in records.items():
            if not record.digests:
                record.digests = self.digests(names)
                record.changing |= {_key(n) for n, value in self._values[names].items() if _state(n, value) in _BEFORE}
            _write(self.folders[names], record)
        try:
            yield
        finally:
            for names, after in captured_values(self._cells).items() if records else ():
                _note_changes(self._values[names], after, records.get(names, Record()))
                if names in records:
                    _write(self.folders[names], records[names])


def code_digests(experiment: Experiment) -> dict[str, str]:
    """The digests of the user's code and values in an experiment, as they were before any training."""
    return digests_of(captured_values({0: experiment})[0])


def has_other_code(folder: Path, digests: Mapping[str, str]) -> bool:
    """Whether the runs of a combination were trained with another version of what these `code_digests` cover."""
    record = _stored_record(folder)
    return any(record.digests.get(key, now) != now for key, now in digests.items() if key not in record.changing)


def digests_of(values: Mapping[str, Value]) -> dict[str, str]:
    """What is recorded of the values."""
    return {_key(name): _BEFORE.get(_state(name, each), each.digest) for name, each in values.items()}


def edited_values(digests: Mapping[str, str], values: Mapping[str, Value]) -> list[str]:
    """The names of the values that differ from these recorded ones."""
    return _differing(Record(digests=dict(digests)), values)


def _note_changes(before: Mapping[str, Value], after: Mapping[str, Value], record: Record) -> None:
    # Beside a panel's thread, the user may run cells. What they assign is an edit; other changes are in doubt.
    alone = threading.current_thread() is threading.main_thread()
    assigned = {value.variable.key for value in before.values() if value.variable.assignable}
    for name, old in before.items():
        if (new := after.get(name, old)).digest != old.digest:
            if alone:
                _BEFORE[_state(name, new)] = _BEFORE.get(_state(name, old), old.digest)
            if alone or old.variable.key in assigned or old.variable.value is new.variable.value:
                record.changing.add(_key(name))
            else:
                record.digests[_key(name)] = "edited during training"


def _key(name: str) -> str:
    return hashlib.sha256(name.encode(errors="replace")).hexdigest()[:16]


def _state(name: str, value: Value) -> tuple[str, str, int]:
    return name, value.digest, id(value.variable.value)


def specs_below(folder: Path) -> list[Path]:
    """The specs of a sweep's runs. `glob("**")` would raise when another process renames a folder."""
    return sorted(Path(at, SPEC) for at, _, files in os.walk(folder) if SPEC in files and Path(at).match("seed-*"))


def _runs(folder: Path) -> list[StoredRun]:
    return [StoredRun(spec.parent) for spec in folder.glob(f"seed-*/{SPEC}")]


def _record(folder: Path) -> Record:
    return _stored_record(folder) if _runs(folder) else Record()


def _stored_record(folder: Path) -> Record:
    try:
        return Record.model_validate_json((folder / VALUES).read_bytes())
    except (OSError, ValueError):   # an earlier version wrote none, and a damaged one says as little
        return Record(late=True)


def _write(folder: Path, record: Record) -> None:
    record.changing |= _record(folder).changing   # what other shards have found
    write_shared(folder / VALUES, record.model_dump_json().encode())


def _differing(record: Record, values: Mapping[str, Value]) -> list[str]:
    """Values that are new or gone need no check: they change the digest of what holds them."""
    return [name for name, value in values.items() if (stored := record.digests.get(_key(name), value.digest))
            != value.digest and not (_key(name) in record.changing and _BEFORE.get(_state(name, value)) == stored)]


def _unknown(folder: Path, values: Mapping[str, Value]) -> list[str]:
    """What may have been edited since the runs in a folder that is reused."""
    record = _record(folder)
    found = [f"{name.strip()} (which training modifies)" for name in _differing(record, values)]
    found += [name.strip() for name, value in values.items() if value.unchecked]
    found += [f"{each.description} (which was not recorded)" for _, each, *_ in values.values()
              if record.late and (not isinstance(each.value, CONSTANT) or each.key[0] == "import")]
    return [*dict.fromkeys(found)]


def why_other_experiment(run: StoredRun, experiment: Experiment) -> str:
    """How a run differs from the experiment's, apart from the user's code, or ""."""
    if (run.path / PARENT).exists():
        return f"{run.path} is a branch"
    if paths := differing_settings(run.experiment, experiment):
        then, now = (listed([_setting(e, path) for path in paths[:3]]) for e in (run.experiment, experiment))
        return f"{run.path} contains a different experiment, with {then}, not {now}"
    if run._automatic_interval > 1 and "every" not in auto_names(experiment.evaluate):
        return f"{run.path} has evaluate.every = 'auto', not {experiment.evaluate.every}"
    return ""


def _setting(e: Experiment, path: str) -> str:
    return f"{path} = {shown_at(e, path, value_at(e, path))!r:.80}" if has_path(e, path) else f"no {path}"


def same_settings(stored: Experiment, experiment: Experiment) -> bool:
    """Whether two experiments differ at most in the user's code, which `Reuse` compares, and in their names."""
    return _without_fingerprints(_kept_like(stored, experiment)) == _without_fingerprints(experiment)


def differing_settings(stored: Experiment, experiment: Experiment) -> list[str]:
    """The paths for which `same_settings` is false."""
    then, now = _without_fingerprints(_kept_like(stored, experiment)), _without_fingerprints(experiment)
    slots = [slot for slot in now if then[slot] != now[slot]]
    found = {slot: differences(getattr(stored, slot), getattr(experiment, slot), slot) for slot in slots}
    return [path for slot in slots for path in dict(found[slot]) or [slot]]


def _kept_like(stored: Experiment, experiment: Experiment) -> Experiment:
    """Where samples and features are kept changes no result."""
    return stored.model_copy(update={"task": kept_like(stored.task, experiment.task)})


def _superseded(folder: Path, cell: Experiment, values: Mapping[str, Value], conditions: Collection[str],
                concurrent: bool) -> bool:
    """Whether a folder has runs of other code or, if `conditions` are given, of another form of the method."""
    record = _record(folder)
    edited = any(_key(name) not in record.changing for name in _differing(record, values))
    for run in _runs(folder):
        try:
            stored = _kept_like(run.experiment, cell)
        except BadInput:   # its class is gone, or no longer has these fields
            if conditions:
                return True
            raise
        now = cell.changed(seed=stored.seed)
        if not same_settings(stored, now):
            return bool(conditions) and all(getattr(stored, slot) == getattr(now, slot) for slot in conditions)
        codes = (event.settings.get("code", {}) for event in run.events if isinstance(event, Started)
                 and (record.late or not concurrent))
        # Fingerprints cannot leave out what training changes.
        if edited or not record.changing and (_values(stored) != _values(now)
                                              or any(code != code_versions(now) for code in codes)):
            return True
    return False


def _without_fingerprints(experiment: Experiment) -> dict[str, object]:
    bare = map_objects(experiment, lambda part: type(part).model_construct(title=part.title, **settings_of(part)))
    return _values(bare)


def _values(experiment: Experiment) -> dict[str, object]:
    """What decides the results: neither the name, nor whether a value was automatic."""
    return {slot: value for slot, value in experiment if slot != "name"}
