"""Which failed runs are results, and which are accidents that the next call tries again."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from ..core.text import listed

# By the text, which is all that stored runs have. That of an exception begins with its class.
_DIVERGED = re.compile(r"[Tt]raining diverged|the model is no longer finite|fairness = \S+ received a non-finite loss|"
                       r"a client's update contains a value of magnitude|BadInput: aggregate = .+ returned NaN")


def is_retried(status: str, reason: str | None) -> bool:
    """Whether a run failed in another way than by divergence, which the same seed would only repeat."""
    return status == "failed" and not _DIVERGED.match(reason or "")


def failure_warnings(rows: Iterable[Mapping[str, Any]], axes: Iterable[str]) -> list[str]:
    """One warning for each reason why runs of a sweep failed without diverging."""
    by_reason: dict[str, list[str]] = {}
    for row in rows:
        if is_retried(row["status"], row["reason"]):
            names = " with ".join(row[axis] for axis in axes)
            by_reason.setdefault(row["reason"], []).append(f"{names} (seed {row['seed']})")
    return [f"{listed(runs if len(runs) <= 3 else [*runs[:2], f'{len(runs) - 2:,} more runs'])} failed: {reason}. "
            "Failed runs are left out; repeat the sweep to try them again" for reason, runs in by_reason.items()]
