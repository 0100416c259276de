"""The run folder: `spec.json`, `events.jsonl`, `snapshot.safetensors`, and what a resume elsewhere needs. No pickle.

Every event is one line, written and handed to the operating system before the next round starts; a snapshot replaces
the one before it in a single rename. So a process may die at any moment: at worst the last line is torn. Large
client state lies beside the snapshot, in the files of `state_blocks`.

A round with secret noise cannot be computed again. Its events are therefore part of its snapshot, whose rename commits
both, and are appended to the log afterwards. Until then, readers take them from the snapshot.

A folder may come from someone else, so no write follows a link in it.
"""

from __future__ import annotations

import inspect
import json
import os
import re
import stat
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO

import torch
from pydantic import ValidationError
from safetensors import SafetensorError

from ...core import tensor_file
from ...core.errors import BadInput
from ...core.events import Event
from ...core.files import patiently, settle, write_whole
from ...core.layout import Layout
from ...core.spec.part import lookup, parts_in
from ...core.spec.saved_spec import BUILT_IN
from ...core.tensor_file import Stored, loaded
from ...core.types import ClientTable, PartState, RunState
from ...core.user_code.client_state import BytesTable
from ...experiments.experiment import SCHEMA, Experiment
from ...parts.task import array_store, arrays
from ...stored.earlier_custom_parts import custom_parts_of
from ...stored.earlier_notes import with_notes
from . import event_log, snapshot_index, state_blocks
from .about import About
from .external_files import EXTERNAL, external_record
from .folder_lock import ABOUT_WRITER, WRITER, locked, new_folder, writing_to
from .private_folder import GITIGNORE, is_confidential, make_folder, refuse_kept_samples
from .shared_files import write_once

SPEC, EVENTS, SNAPSHOT, DATA, SOURCES, COLUMNS, ABOUT, BEST, INITIAL, PARENT, ORIGIN, VALUES, _ = FILES = (
    "spec.json", "events.jsonl", "snapshot.safetensors", "data.safetensors", "sources.json", "columns.json",
    "about.json", "best.safetensors", "initial.safetensors", "parent.jsonl", "origin.json", "values.json", EXTERNAL)
HELD = 60.0         # seconds that a run waits for a file which it must write and another program holds open


class RunFolder:
    """A folder on disk that holds one run. `create` makes it, `open` reads one that is there."""

    def __init__(self, path: Path):
        self.path = Path(path).expanduser()
        self._writing = False
        self._counted = 0, 0   # the bytes at the start of the log whose lines a checkpoint has counted, and those lines

    @classmethod
    def create(cls, path: Path, experiment: Experiment, by: str | None = None, numbered: bool = False,
               sweep: Path | None = None) -> RunFolder:
        """A new folder with the spec in it, and whose run it is: see `About.of`. If the name is taken, the next free
        one is used if `numbered`, else BadInput is raised. `sweep` is the folder of the sweep that it belongs to."""
        with ExitStack() as stack:
            if sweep:   # processes take turns, so that each finds the first one's files
                with suppress(BadInput, OSError):   # without the lock, there is at worst another copy
                    stack.enter_context(locked(sweep / ".share.lock", HELD))
            return cls(new_folder(cls(path).path, numbered, lambda draft: cls(draft).fill(experiment, by, sweep),
                                  is_confidential(experiment)))

    def fill(self, experiment: Experiment, by: str | None = None, near: Path | None = None) -> None:
        """Write all that a resume needs before the first round, into a draft of `new_folder`. Arrays and initial
        weights are shared with the runs under and beside the folder `near`, which is by default this one."""
        from .supplied_objects import keep_initial_weights  # it imports this module

        refuse_kept_samples(experiment)
        make_folder(self.path, is_confidential(experiment))
        if (about := About.of(by)) != About():
            self.write(ABOUT, [about.to_json().encode()])
        if external := external_record(experiment):
            self.write(EXTERNAL, [json.dumps(external, indent=2).encode()])
        if isinstance(experiment.task, arrays.Arrays):
            self._record_data(experiment.task, near)
        if schema := type(experiment.task).table_schema(experiment.task):
            self.write(COLUMNS, [json.dumps(schema, ensure_ascii=False).encode()])
        if sources := _sources(experiment):
            self.write(SOURCES, [json.dumps(sources, indent=2).encode()])
        keep_initial_weights(self, experiment, near)
        self.write(SPEC, [experiment.to_json().encode()])

    def _record_data(self, task: arrays.Arrays, near: Path | None) -> None:
        """Note where the samples were read, and copy them if the user has asked for that."""
        from .data_origin import origin_record  # built-in datasets need none of the readers

        if files := origin_record(task, self.path):   # a draft is as deep as the folder that it becomes
            self.write(ORIGIN, [json.dumps(files, indent=2).encode()])
        if task.keep_rows:
            tensors = _tensors_of(task)
            self.write_tensors(DATA, tensors, tensor_file.digest(tensors), near)

    def keep_rows(self, task: object) -> None:
        """Add the samples to a run that lacks them, if the task asks for a copy. Raises BadInput and DiskProblem."""
        if isinstance(task, arrays.Arrays) and task.keep_rows and not (self.path / DATA).exists():
            tensors = _tensors_of(task)
            with self.writing():
                self.write(DATA, tensor_file.pieces(tensors, {"digest": tensor_file.digest(tensors)}))

    def write_tensors(self, name: str, tensors: Mapping[str, Stored], digest: str, near: Path | None = None) -> None:
        """Create a file that other runs may have too, as `fill` describes. Raises DiskProblem."""
        with writing_to(self.path):
            write_once(self.path / name, lambda: tensor_file.pieces(tensors, {"digest": digest}), near or self.path)

    @classmethod
    def open(cls, path: str | Path) -> RunFolder:
        """Raises BadInput when the path holds no run."""
        if not (cls(Path(path)).path / SPEC).is_file():
            raise BadInput(f"{str(path)!r} contains no run: it has no {SPEC}; pass a folder that fedlab run wrote")
        return cls(Path(path))

    @contextmanager
    def writing(self, known: Sequence[Event] | None = None) -> Iterator[None]:
        """Be the run's only writer. Nested use of the same object is allowed.

        Args:
            known: The events that the caller read earlier, and is about to continue from.

        Raises:
            BadInput: If the run has another writer, or had one since `known` was read.
        """
        with ExitStack() as stack:
            if not self._writing:
                stack.enter_context(self._locked(WRITER))
                self._writing = True
                stack.callback(setattr, self, "_writing", False)
                stack.callback(setattr, self, "_counted", (0, 0))
            if known is not None and len(known) != self._lines():
                raise BadInput(f"{self.path} was continued by another process or cell in the meantime; open it again "
                               "with fl.open_run, then resume")
            yield

    @contextmanager
    def _locked(self, name: str) -> Iterator[None]:
        if self.path.is_symlink() and re.fullmatch(r"seed-\d+", self.path.name):   # found by us, not named by the user
            raise BadInput(f"{self.path} is a link to a folder elsewhere; to change that run, open "
                           f"{str(self.path.resolve())!r} itself")
        with ExitStack() as stack:
            with writing_to(self.path):
                if not self.path.is_dir():   # filelock would create it
                    raise BadInput(f"{self.path} was moved or deleted; open the run at its new location")
                stack.enter_context(locked(self.path / name))
            yield

    def experiment(self) -> Experiment:
        """The spec. Raises BadInput when it is damaged, newer, or names a part that is not defined here."""
        rows = self._bring_back_rows() if (self.path / DATA).is_file() else None   # held until the task holds them
        try:
            spec = self._read(SPEC)
            experiment = _experiment_in(spec, custom_parts_of(spec, self.path / SOURCES, self.path / EVENTS))
        except BadInput as error:
            raise BadInput(f"{self.path / SPEC}: {error}{self._own_parts()}") from None
        finally:
            del rows
        if isinstance(experiment.task, arrays.Arrays):
            from .data_origin import read_on_demand

            read_on_demand(experiment.task, self.path)
            arrays.STORED_SCHEMAS[experiment.task.sha256] = RunFolder(self.path.absolute()).schema
        return experiment

    def about(self) -> About:
        """What people say of the run. Raises BadInput where the file is damaged."""
        if not (self.path / ABOUT).is_file():
            return About()
        try:
            return About.from_json(self._read(ABOUT))
        except ValueError as error:
            raise BadInput(f"{self.path / ABOUT} is damaged ({error}); delete it, and name the run again") from None

    def tell(self, **words: Any) -> About:
        """Change what is said of the run: `by`, `title`, `answers`. Raises BadInput and DiskProblem."""
        with self._locked(ABOUT_WRITER):   # not the writer's lock: a run may be renamed while it trains
            about = self.about().changed(**words)
            self.write(ABOUT, [about.to_json().encode()])
        return about

    def delete(self) -> list[str]:
        """Delete the files of the run, and its folder if nothing else is in it; the names of what else there is.

        Raises BadInput for a link, for a run that is being written, and for what may not be deleted.
        """
        if self.path.is_symlink():
            raise BadInput(f"{self.path} is a link to a folder elsewhere; delete it by hand")
        try:
            with locked(self.path / WRITER):
                for name in (*FILES, *(f"{name}.part" for name in FILES), ABOUT_WRITER):
                    (self.path / name).unlink(missing_ok=True)
                state_blocks.delete_others(self.path, ())
                with suppress(OSError):   # there is none, or it holds something else
                    (self.path / state_blocks.FOLDER).rmdir()
            others = sorted(entry.name for entry in self.path.iterdir() if entry.name != GITIGNORE)
            if not others:   # what stays, such as figures, stays ignored
                (self.path / GITIGNORE).unlink(missing_ok=True)
                self.path.rmdir()
        except OSError as error:
            raise BadInput(f"{self.path} cannot be deleted ({error.strerror}); check its permissions, and that no "
                           "other program has it open") from None
        return others

    def columns(self) -> list[dict] | None:
        """What was learnt of the columns of a frame; None where the rows came otherwise."""
        return schema["columns"] if (schema := self.schema()) else None

    def schema(self) -> dict[str, Any] | None:
        """How the training table was read and turned into features; None if the data were not a table."""
        if not (self.path / COLUMNS).is_file():
            return None
        from ...readers.tables import stored_schema  # loads the table readers, which other runs do not need

        try:
            return stored_schema.parse(self._read(COLUMNS))
        except ValidationError as error:
            where, why = error.errors()[0]["loc"], error.errors()[0]["msg"]
            raise BadInput(f"{self.path / COLUMNS} is damaged ({'.'.join(map(str, where))}: {why}); restore it from a "
                           "copy") from None

    def _own_parts(self) -> str:
        try:
            names = ", ".join(json.loads((self.path / SOURCES).read_bytes()))
        except (OSError, ValueError, RecursionError):
            return ""   # the usual case: there are none
        return f" Custom parts must be defined first: the source of {names} is kept in {self.path / SOURCES}"

    def _bring_back_rows(self) -> arrays.Arrays | None:
        try:
            task = json.loads(self._read(SPEC))["task"]
            cls = lookup("task", task.pop("part"))
            if not issubclass(cls, arrays.Arrays):   # a user's class may have taken the name
                cls = lookup("task", BUILT_IN + cls.name)
            if not issubclass(cls, arrays.Arrays):
                return None
            task = cls(**task)
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
            return None   # `experiment` says what is wrong with the spec
        try:
            tensors, about = self._opened(DATA, tensor_file.read)
            if about["digest"] != tensor_file.digest(tensors):
                raise ValueError("its checksum is wrong")
        except (SafetensorError, ValueError, KeyError, TypeError) as error:
            if isinstance(error, BadInput):
                raise
            from .data_origin import located_call

            raise BadInput(f"{self.path / DATA} is damaged ({error}); restore it from a copy, or delete it and call "
                           f"{located_call(task, self.path)} first") from None
        array_store.keep(task.sha256, {name: t.clone().numpy() for name, t in tensors.items()})
        if schema := self.schema():
            arrays.put_schema(task, schema)
        return arrays.hold(task)

    def record(self, event: Event) -> None:
        """Append one event. Raises DiskProblem when it cannot be written; the lines before it stay whole."""
        with writing_to(self.path), self._appending() as file:
            file.write(event_log.line_of(event))

    def events(self) -> list[Event]:
        """All recorded events. A torn last line is left out; any other damage raises BadInput with its line."""
        raw = self._log()
        try:
            events = event_log.parse(raw)
        except ValueError as error:
            fix = self._fix(f"delete that line, those after it and {SNAPSHOT}: fedlab resume computes them again")
            raise BadInput(f"{self.path / EVENTS} is damaged in {error}; {fix}") from None
        return with_notes(events)

    def repair(self) -> None:
        """Finish what an interrupted writer left: cut a torn line, and append the committed events that are missing."""
        with self.writing(), writing_to(self.path):
            (self.path / f"{SNAPSHOT}.part").unlink(missing_ok=True)   # a round that was never committed
            self.delete_unused_blocks()
            raw, self._counted = self._log_file(), (0, 0)
            whole = event_log.complete_lines(raw)
            if not raw.startswith(whole):
                self.write(EVENTS, [whole])
            elif raw != whole:
                with self._appending() as file:
                    file.truncate(len(whole))   # needs no free space
            if missing := self._committed_after(whole):
                with self._appending() as file:
                    file.write(missing)

    def _appending(self) -> BinaryIO:
        """The event log, opened for appending. A symbolic or hard link is first replaced by a copy."""
        path = self.path / EVENTS
        if os.path.lexists(path) and (not stat.S_ISREG((found := path.lstat()).st_mode) or found.st_nlink > 1):
            write_whole(path, [self._log_file()])
        return patiently(lambda: path.open("ab"), HELD)

    def keep(self, state: RunState, layout: Layout, name: str = SNAPSHOT, optional: bool = False,
             events: Sequence[Event] = ()) -> bool:
        """Replace the snapshot by this state: on disk before the old one goes. Raises DiskProblem.

        `events` are committed with it, and must be recorded next.

        Returns whether it was written: an `optional` one is skipped if another program holds the file open.
        """
        with writing_to(self.path):
            try:
                tensors, about = self._checkpoint(state, layout, events)
                with self._appending() as file:
                    settle(file)   # events before the state that follows from them
                patiently(lambda: write_whole(self.path / name, tensor_file.pieces(tensors, about)),
                          0 if optional else HELD)
            except PermissionError:
                if optional:
                    return False
                raise
            finally:
                self.delete_unused_blocks()
        return True

    def _checkpoint(self, state: RunState, layout: Layout,
                    events: Sequence[Event]) -> tuple[dict[str, Stored], dict[str, str]]:
        """Write the blocks of large tables, and return the tensors and notes of the checkpoint's own file."""
        blocks = {f"{path}/rows": state_blocks.store(self.path, table) for path, table in _tables(state).items()
                  if state_blocks.is_large(table)}
        tensors = {k: t.cpu() if isinstance(t, torch.Tensor) else t for k, t in flatten(state, lazy=True).items()
                   if k not in blocks}
        about = {"schema": str(SCHEMA), "round": str(state.round), "time": repr(state.time), "trips": str(state.trips),
                 "events": str(self._written_lines()), **snapshot_index.notes(tensors, layout)}
        if blocks:
            about["blocks"] = json.dumps(blocks)
        about["digest"] = tensor_file.digest(tensors, about.get("blocks", ""))
        if events:
            about["next events"] = b"".join(map(event_log.line_of, events)).decode()
        return tensors, about

    def _written_lines(self) -> int:
        """The lines of the log, which a writer has repaired and then only appends to."""
        size, lines = self._counted if self._writing else (0, 0)
        with suppress(FileNotFoundError), patiently(lambda: (self.path / EVENTS).open("rb")) as file:
            file.seek(size)
            lines += event_log.complete_lines(file.read()).count(b"\n")
            self._counted = (file.tell(), lines) if self._writing else (0, 0)
        return lines

    def blocks(self) -> set[str]:
        """The files of client state that the checkpoints list. Raises BadInput if one of those cannot be read."""
        notes = [self._of_snapshot(lambda _, about: _blocks_in(about), name)
                 for name in (SNAPSHOT, BEST) if (self.path / name).is_file()]
        return {file for note in notes for listing in note.values() for file in listing["files"]}

    def delete_unused_blocks(self) -> None:
        """Free the client state of replaced checkpoints, and of those that were never committed."""
        if (self.path / state_blocks.FOLDER).is_dir():
            with suppress(BadInput):   # the user may yet restore that checkpoint from a copy
                state_blocks.delete_others(self.path, self.blocks())

    def snapshot(self, blank: RunState, name: str = SNAPSHOT, with_blocks: bool = True) -> RunState | None:
        """The kept state in the shape of `blank` (the state before the first round); None when there is none.

        Without `with_blocks`, large tables of client state are not read, and stay empty.

        Raises BadInput when the file is damaged or newer.
        """
        path = self.path / name
        if not path.is_file():
            return None

        def restore(tensors: Mapping[str, Stored], about: dict[str, str]) -> RunState:
            if int(about["schema"]) > SCHEMA:
                raise BadInput(f"{path} was written by a newer FedLab Widgets (version {about['schema']}; this one "
                               f"reads versions 1 to {SCHEMA}); update it")
            blocks = _blocks_in(about)   # which are checked when they are read
            own = {path: tensor for path, tensor in tensors.items() if path not in blocks}
            if about["digest"] != tensor_file.digest(own, about.get("blocks", "")):
                raise ValueError("its checksum is wrong")
            if int(about["events"]) > self._lines():   # a resume would leave a gap in the record
                raise ValueError(f"it follows {about['events']} events, and {self._lines()} of them are recorded")
            return unflatten(tensors, about, blank, skipped=() if with_blocks else blocks)

        try:
            return self._with_tensors(name, restore)
        except (ValueError, LookupError, TypeError, RecursionError) as error:
            if isinstance(error, BadInput):
                raise
            fix = self._fix("delete it, and resuming will recompute the run from the start and check it against the "
                            "recorded rounds")
            raise BadInput(f"{path} is damaged ({error}); {fix}") from None

    def _fix(self, recomputing: str) -> str:
        """The advice for a damaged file. It includes `recomputing` only if the run is known to allow that."""
        from .continuation import draws_secret_noise  # which imports this module

        with suppress(BadInput):
            if not draws_secret_noise(self.experiment()):
                return f"restore it from a copy, or {recomputing}"
        return "restore it from a copy"

    def global_model(self, name: str = SNAPSHOT) -> tuple[torch.Tensor, dict[str, torch.Tensor]]:
        """The global model of a checkpoint; see `snapshot_index.global_model`. Raises BadInput."""
        return self._of_snapshot(snapshot_index.global_model, name)

    def write(self, name: str, content: Iterable[bytes | memoryview]) -> None:
        """Create or replace one of the run's files atomically. Raises DiskProblem."""
        with writing_to(self.path):
            write_whole(self.path / name, content)

    def tensors(self) -> list[dict[str, Any]]:
        """What the snapshot holds; see `snapshot_index.listing`. Raises BadInput."""
        return self._of_snapshot(snapshot_index.listing)

    def tensor(self, name: str, client: int | None = None, checkpoint: str = SNAPSHOT) -> torch.Tensor:
        """One tensor of the snapshot, without the rest; see `snapshot_index.read_one`. Raises BadInput."""
        return self._of_snapshot(lambda *file: snapshot_index.read_one(*file, name, client), checkpoint)

    @property
    def has_checkpoint(self) -> bool:
        return (self.path / SNAPSHOT).is_file()

    def checkpoint_round(self, name: str = SNAPSHOT) -> int:
        """The round after which a checkpoint was written. Raises BadInput."""
        return self._of_snapshot(lambda _, about: int(about["round"]), name)

    def lack_of(self, checkpoint: str) -> BadInput:
        """The error for a checkpoint that is not there."""
        if checkpoint != SNAPSHOT and self.has_checkpoint:
            return BadInput(f"{self.path} has no {checkpoint}; restore it from a copy, or pass best=False")
        return BadInput(f"{self.path} has no checkpoint yet; resume the run first")

    def _of_snapshot(self, how: Callable[..., Any], name: str = SNAPSHOT) -> Any:
        if not (self.path / name).is_file():
            raise self.lack_of(name)
        try:
            return self._with_tensors(name, how)
        except BadInput:
            raise
        except (ValueError, LookupError, TypeError, RuntimeError) as error:
            raise BadInput(f"{self.path / name} is damaged ({error}); restore it from a copy, or run "
                           f"{SPEC} again") from None

    def _lines(self) -> int:
        return self._log().count(b"\n")

    def _log(self) -> bytes:
        """The log with all committed events."""
        whole = event_log.complete_lines(self._log_file())
        return whole + self._committed_after(whole)

    def _committed_after(self, log: bytes) -> bytes:
        """The lines that the snapshot holds, and that should follow these."""
        try:
            about = self._with_tensors(SNAPSHOT, lambda _, about: about)
            written = log.count(b"\n") - int(about["events"])
            lines = about["next events"].encode().splitlines(keepends=True)
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            return b""   # it has none; if it is damaged, whoever needs it says so
        return b"".join(lines[written:]) if written >= 0 else b""

    def _log_file(self) -> bytes:
        return self._read(EVENTS) if (self.path / EVENTS).is_file() else b""

    def _read(self, name: str) -> bytes:
        """Raises BadInput for a file that is not there or may not be read."""
        return self._opened(name, Path.read_bytes)

    def _with_tensors(self, name: str, how: Callable[..., Any]) -> Any:
        with state_blocks.locked(self.path), self._opened(name, lambda path: path.open("rb")) as file:
            tensors, about = tensor_file.index(file)
            tensors |= {path: state_blocks.tensor(self.path, listing) for path, listing in _blocks_in(about).items()}
            return how(dict(sorted(tensors.items())), about)

    def _opened(self, name: str, how: Callable):
        try:
            return patiently(lambda: how(self.path / name))
        except OSError as error:
            raise BadInput(f"{self.path / name} cannot be read ({error.strerror}); check the folder and its "
                           "permissions") from None


def is_run(names: Iterable[str]) -> bool:
    """Whether a folder with these entries is a run, rather than a folder in which someone keeps a `spec.json`."""
    names = set(names)
    others = (name for name in names if name.removesuffix(".part") not in FILES and not name.startswith("."))
    return SPEC in names and (EVENTS in names or not any(others))


def holds_run(folder: Path) -> bool:
    """Whether `fl.run` wrote this folder, with one seed or several."""
    return folder.is_dir() and (is_run(os.listdir(folder)) or any(folder.glob(f"seed-*/{SPEC}")))


def flatten(state: RunState, lazy: bool = False) -> dict[str, Any]:
    """The tensors of a state by path; of tables only the rows ever touched, which are not loaded if `lazy`."""
    flat: dict[str, Any] = {"model": state.model}
    for place, memory in state.memory.items():
        flat |= {f"memory/{place}/shared/{name}": t for name, t in memory.shared.items()}
    for path, table in _tables(state).items():
        flat |= {f"{path}/ids": table.ids, f"{path}/rows": table.stored() if lazy else table.touched}
    return flat


def _tables(state: RunState) -> dict[str, ClientTable]:
    tables = {"own": state.own} if state.own is not None else {}
    for place, memory in state.memory.items():
        tables |= {f"memory/{place}/own/{name}": table for name, table in memory.own.items()}
    return tables


def _blocks_in(about: dict[str, str]) -> dict[str, state_blocks.Listing]:
    return dict(json.loads(about.get("blocks", "{}")))


def unflatten(tensors: Mapping[str, Stored], about: dict[str, str], blank: RunState,
              skipped: Collection[str] = ()) -> RunState:
    """The inverse of `flatten`, a copy on the device of `blank`. Raises ValueError when names or shapes differ.

    The tables whose rows are `skipped` stay empty.
    """
    def checked(path: str, like: torch.Tensor, shape: torch.Size | tuple[int, ...]) -> Stored:
        if path not in tensors or tensors[path].shape != shape or tensors[path].dtype != like.dtype:
            raise ValueError(f"{path} is missing or its shape does not match the experiment in {SPEC}")
        return tensors[path]

    def tensor(path: str, like: torch.Tensor) -> torch.Tensor:
        grows = like.shape == (0,) and path in tensors   # an entry that starts empty may have any length
        return loaded(checked(path, like, tensors[path].shape[:1] if grows else like.shape)).to(like.device)

    def table(path: str, like: ClientTable) -> ClientTable:
        ids, rows = tensor(f"{path}/ids", like.ids[:0]), f"{path}/rows"
        if rows in skipped:
            return like.blank()
        return like.restored(ids, checked(rows, like.fill, (len(ids), *_row_shape(like, tensors[rows]))))

    memory = {place: PartState({n: table(f"memory/{place}/own/{n}", t) for n, t in m.own.items()},
                            {n: tensor(f"memory/{place}/shared/{n}", t) for n, t in m.shared.items()})
              for place, m in blank.memory.items()}
    own = None if blank.own is None else table("own", blank.own)
    return RunState(tensor("model", blank.model), own, memory, int(about["round"]),
                 float(about["time"]), int(about["trips"]))


def _row_shape(table: ClientTable, stored: Stored) -> tuple[int, ...]:
    """The shape that one client's stored state must have. Byte strings may have any length."""
    return stored.shape[-1:] if isinstance(table, BytesTable) else table.fill.shape


def _tensors_of(task: arrays.Arrays) -> dict[str, torch.Tensor]:
    return {name: torch.from_numpy(values) for name, values in arrays.rows_of(task).items()}


def _sources(experiment: Experiment) -> dict[str, str]:
    """The source of every part that was defined in a cell or script, by slot and name."""
    found = {}
    for cls in map(type, parts_in(experiment)):
        if cls.__module__ == "__main__":
            try:
                found[f"{cls.slot}.{cls.name}"] = inspect.getsource(cls)
            except (OSError, TypeError):
                found[f"{cls.slot}.{cls.name}"] = "(the source could not be read)"
    return found


def _experiment_in(spec: bytes, custom_parts: set[str] | None) -> Experiment:
    """The oldest folders do not list the user's parts. A name that fits a built-in part too then stands for that."""
    if custom_parts is None:
        with suppress(BadInput):
            return Experiment.from_json(spec)
    return Experiment.from_json(spec, custom_parts or ())
