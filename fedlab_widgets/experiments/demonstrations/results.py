"""What was measured for each recipe's first demonstration. `python -m tests.regenerate recipes` writes the file."""

from __future__ import annotations

import json
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

from .record import Demonstration, fingerprint

FILE = Path(__file__).with_suffix(".json")


class Result(NamedTuple):
    """A demonstrated run against its strongest rival.

    Attributes:
        seeds: How many were measured.
        verdict: "beats", "trails", "equals", "close", "undecided" or "untested"; for an attack or a partition, which
            neither wins nor loses, "above" or "below".
        figures: For each metric its label, the run's mean and the rival's, as text.
        seconds: The CPU time of both runs.
    """

    seeds: int
    verdict: str
    figures: Sequence[Sequence[str]]
    seconds: float


def result_of(demonstration: Demonstration) -> Result | None:
    """None if these runs have not been measured, as those of a user's part or recipe have not."""
    stored = _stored().get(key_of(demonstration))
    return Result(**stored) if stored else None


def key_of(demonstration: Demonstration) -> str:
    """It changes with any setting of the two runs, so that no result is shown for others."""
    runs = demonstration.experiment, demonstration.strongest[1]
    return " ".join([demonstration.name, *map(fingerprint, runs)])


@cache
def _stored() -> dict[str, Any]:
    return json.loads(FILE.read_text(encoding="utf-8"))
