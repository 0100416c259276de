"""The experiment that sites get. It names the user's parts that only the server runs, and holds none of their code."""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from ..core.spec.part import paths_in
from ..core.user_code.user_objects import runs_user_code
from ..experiments.experiment import Experiment
from ..experiments.supplied import display_name
from ..parts.aggregate.mean import Mean
from ..parts.schedule.samplers import AllClients
from ..parts.server.apply import ServerSGD
from ..parts.task.site_parts import stays_on_server
from .messages import digest


@lru_cache(maxsize=2)
def as_sent(e: Experiment) -> Experiment:
    """The experiment with built-in parts in the place of those, with which a site computes the same."""
    # The digest gives other settings another experiment ID, and so another approval.
    names = tuple(
        f"{path} = {display_name(part):.60} ({digest(part.model_dump_json()):.8})"
        for path, part in paths_in(e)
        if stays_on_server(part, e)
    )
    if not names:
        return e
    readings = tuple(part for part in e.evaluate.readings if not runs_user_code(part))
    changes: dict[str, Any] = {
        "task": e.task.model_copy(update={"server_parts": names}),
        "evaluate": e.evaluate.model_copy(update={"readings": readings}),
    }
    if runs_user_code(e.aggregate):
        changes["aggregate"] = Mean(weights="uniform" if e.aggregate.equal_weights else "samples")
    if runs_user_code(e.server):
        changes["server"] = ServerSGD()
    if runs_user_code(e.schedule):
        changes["schedule"] = e.schedule.model_copy(update={"sampler": AllClients()})
    return e.model_copy(update=changes)
