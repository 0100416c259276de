"""Where a run's data files were read, so that another process can read them again when it needs the samples.

The spec names them without their folders, because it is shared. A file is accepted for its parsed rows alone.
"""

from __future__ import annotations

import json
import os
import warnings
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

from ...core.advice import advice
from ...core.decoding import NotUnicode
from ...core.errors import BadInput
from ...core.text import listed
from ...experiments.reading_code import reading_of
from ...parts.task import arrays
from ...parts.task.origin import Place, call_with, named_files, origin_of, shown
from ...stored.earlier_encoding import decoders_for
from .run_folder import ORIGIN

MODULES = {"fl.from_file": "frame", "fl.from_folder": "folder", "fl.from_interactions": "interactions"}


def origin_record(task: arrays.Arrays, folder: Path) -> list[dict[str, Any]]:
    """Each file or folder that this process read for a task, with its paths: from the run's `folder`, and absolute."""
    origin, record = origin_of(task), []
    for (argument, key), path in origin.paths.items() if origin else ():
        paths = [path]
        with suppress(ValueError):  # on another drive
            paths.insert(0, Path(os.path.relpath(path, folder)))
        record.append({"argument": argument, "key": key, "name": path.name, "paths": [*map(Path.as_posix, paths)]})
    return record


def read_on_demand(task: arrays.Arrays, folder: Path) -> None:
    """Let a task that lacks its samples read them from the files that the run in `folder` names."""
    if task.sha256 not in arrays.ROWS:
        # A copy, because the task itself will hold the samples for as long as it lives.
        arrays.REREADERS[task.sha256] = partial(_reread, task.model_copy(), folder.absolute())


def located_call(task: arrays.Arrays, folder: Path) -> str:
    """For advice: the call that reads the data of the run in `folder`, with `...` for a file that is missing."""
    found = _candidates(task, folder)
    return call_with(task, {place: next(filter(os.path.exists, paths), None) for place, paths in found.items()})


def _reread(task: arrays.Arrays, folder: Path) -> None:
    """Call the task's reader, if it needs only files. Raises BadInput unless that gives the same samples."""
    found = _existing_files(task, folder)
    problems = []
    for choice in range(max(map(len, found.values()), default=0)):
        paths = {place: each[min(choice, len(each) - 1)] for place, each in found.items()}
        if (reading := reading_of(task, paths)) is None:
            break
        module = import_module(f"...parts.task.{MODULES[reading.reader]}", __package__)
        reader, why = getattr(module, reading.reader.removeprefix("fl.")), "has changed since this run began"
        try:
            with warnings.catch_warnings(action="ignore"):  # the first reading gave them
                if _gives_samples(partial(reader, reading.source, **reading.keywords), task):
                    return
        except (BadInput, TypeError) as error:  # a spec may name arguments that the reader lacks
            why = f"cannot be read as when this run began ({error})"
        if arrays.has_rows(task):  # an earlier version accepted the table
            return
        files = [*map(shown, paths.values())]
        problems.append(f"{files[0] if len(files) == 1 else f'one of {listed(files)}'} {why}")
    if not problems:
        raise arrays.NotLoaded.of(task, f"call {located_call(task, folder)} first")
    fix = advice("data", f"call {located_call(task, folder)} on a copy of it first")
    raise BadInput(f"task = {task.title!r}: {problems[0]}; restore the original, or {fix}")


def _gives_samples(read: Callable[..., Any], task: arrays.Arrays) -> bool:
    """Whether a reader's call gives a task's samples, if need be with an encoding that 0.10 has guessed."""
    try:
        return arrays.same_samples(read(), task)
    except NotUnicode:
        for decoder in decoders_for(arrays.STORED_SCHEMAS.get(task.sha256, dict)() or {}):
            with suppress(BadInput):
                if arrays.same_samples(read(encoding=decoder), task):
                    return True
        raise


def _existing_files(task: arrays.Arrays, folder: Path) -> dict[Place, list[Path]]:
    """The candidates for each file that exist. Raises NotLoaded if a file has none."""
    candidates = _candidates(task, folder)
    found = {place: [*filter(os.path.exists, paths)] for place, paths in candidates.items()}
    if missing := [shown(candidates[place][0]) for place, paths in found.items() if not paths]:
        fix = f"call {located_call(task, folder)} first, with the path of the same rows in place of ..."
        raise arrays.NotLoaded.of(task, fix, f", because nothing is at {listed(missing[:3])}")
    return found


def _candidates(task: arrays.Arrays, folder: Path) -> dict[Place, list[Path]]:
    """Where each file may be, the likeliest first. The last is the working folder, if the name tells the file."""
    from ...stored.earlier_origins import entries_by_name

    def of(entries: list[dict[str, Any]]) -> dict[Place, list[Path]]:
        names, found = Counter(entry["name"] for entry in entries), {}
        for entry in entries:
            paths = [folder / path for path in entry["paths"]]
            paths += [entry["name"]] * (names[entry["name"]] == 1 or not paths)
            found[entry["argument"], entry["key"]] = [*dict.fromkeys(Path(os.path.abspath(path)) for path in paths)]
        return found

    if not named_files(task):
        return {}
    with suppress(OSError, ValueError, TypeError, LookupError, RecursionError):
        record = json.loads((folder / ORIGIN).read_bytes())
        return of(entries_by_name(task, record) if isinstance(record, dict) else record)
    return of(entries_by_name(task, {}))
