"""Resets the values that later choices have made ineffective, so that no menu leads to their refusal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ....core.spec.part import Part, parts_in
from ....experiments.changes import OPTIMISER
from ....experiments.experiment import Experiment
from ....experiments.no_effect import ineffective
from .choices import Choice
from .client_roles import client_count
from .trial import tried


def without_ineffective(e: Experiment, made: Sequence[Choice], fixed: Mapping[str, Any]) -> Experiment:
    """The experiment to run. The choices keep their values, which return when they have an effect again.

    What the user has just typed stays, and so does the starting experiment: Start then says why it is refused.
    """
    if not made:
        return e
    kept = {made[-1].path.replace(f".{OPTIMISER}", ""), *fixed}
    needs_count = any(type(part)._ineffective is not Part._ineffective for part in parts_in(e))
    clients = client_count(e) if needs_count else None  # it may have to partition the data
    while found := [each for each in ineffective(e, clients) if each.changes and each.paths[0] not in kept]:
        kept.add(found[0].paths[0])
        e = tried(e, found[0].changes[0], fixed)[0] or e
    return e
