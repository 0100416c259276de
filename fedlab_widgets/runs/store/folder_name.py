"""The name of a new run's folder."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

NAME_BYTES = 120  # of the experiment's name; file systems allow 255 for the whole name


def folder_for(experiment: Experiment, out: str | Path | None) -> Path:
    """The folder `out`, or else a free name under `./runs`. It is not reserved: see `folder_lock.new_folder`."""
    if out is not None:
        return Path(out).expanduser()
    name = getattr(experiment, "name", "run").replace(" ", "-")
    name = name.encode()[:NAME_BYTES].decode(errors="ignore")
    base = Path("runs") / f"{datetime.now():%Y-%m-%dT%H-%M-%S}-{name}"
    path = base
    count = 1
    while path.exists():  # two runs in one second
        count += 1
        path = base.with_name(f"{base.name}-{count}")
    return path
