"""Where a run's data files were read, so that another process can read them again when it needs the samples.

The spec names them without their folders, because it is shared.
"""

from __future__ import annotations

import json
import warnings
from contextlib import suppress
from functools import partial
from importlib import import_module
from pathlib import Path

from ...core.advice import advice
from ...core.errors import BadInput
from ...experiments.reading_code import reading_of
from ...parts.task import arrays
from ...parts.task.origin import origin_of
from .run_folder import ORIGIN

MODULES = {"fl.from_file": "frame", "fl.from_folder": "folder", "fl.from_interactions": "interactions"}


def origin_record(task: arrays.Arrays) -> dict[str, str]:
    """The absolute path of each file or folder that this process read for a task, by its name."""
    origin = origin_of(task)
    return {name: str(path) for name, path in origin.paths.items()} if origin else {}


def read_on_demand(task: arrays.Arrays, folder: Path) -> None:
    """Let a task that lacks its samples read them from the files that the run in `folder` names."""
    if task.sha256 not in arrays.ROWS:
        # A copy, because the task itself will hold the samples for as long as it lives.
        arrays.REREADERS[task.sha256] = partial(_reread, task.model_copy(), folder.absolute())


def _reread(task: arrays.Arrays, folder: Path) -> None:
    """Call the task's reader, if it needs only files. Raises BadInput if they no longer give the same samples."""
    reading = reading_of(task, _recorded(folder))
    if reading is None or reading.absent:
        return
    module = import_module(f"...parts.task.{MODULES[reading.reader]}", __package__)
    reader, why = getattr(module, reading.reader.removeprefix("fl.")), "has changed since this run began"
    try:
        with warnings.catch_warnings(action="ignore"):  # the first reading gave them
            reader(reading.source, **reading.keywords)
    except (BadInput, TypeError) as error:  # a spec may name arguments that the reader lacks
        why = f"cannot be read as when this run began ({error})"
    if arrays.has_rows(task):
        return
    fix = advice("data", f"call {task.made_by} on a copy of it first")
    raise BadInput(f"task = {task.title!r}: {reading.source} {why}; restore the original, or {fix}")


def _recorded(folder: Path) -> dict[str, Path]:
    """The recorded paths that still exist. Other files are looked for in the working folder."""
    with suppress(OSError, ValueError, TypeError, RecursionError):
        paths = {name: Path(path) for name, path in dict(json.loads((folder / ORIGIN).read_bytes())).items()}
        return {name: path for name, path in paths.items() if path.exists()}
    return {}
