"""What an exported model may say about its privacy."""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ...core.spec.guarantee import LOCAL_LAYERS, ONLY_SHARED, THE_MODEL, WARM_START, Guarantee
from ...core.spec.problem import Problem
from ...core.text import listed
from .file_protection import file_problems, for_file, has_file, joined

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

SEEDED = Problem("its noise follows from the run's seed", "train it with secret_noise=True")


def privacy_facts(guarantee: Guarantee, e: Experiment, contents: Collection[str] = ()) -> dict[str, Any]:
    """The entry "privacy" of `model.json`. It states epsilon only if that holds for the model and the user's file.

    Args:
        guarantee: That of the training.
        e: The experiment.
        contents: What the export holds besides the model and any local layers, as `Guarantee.not_covered` names it.
    """
    if guarantee.epsilon == math.inf:
        return _without_epsilon("this model was trained without noise, and may reveal its samples")
    if uncovered := [name for name in guarantee.not_covered if name in (THE_MODEL, LOCAL_LAYERS, *contents)]:
        return _without_epsilon(f"the run's ε does not cover {listed(uncovered)}, which may reveal a client's samples")
    caveats = tuple(caveat for caveat in guarantee.caveats if caveat.kind != ONLY_SHARED)  # it is about other models
    guarantee = replace(guarantee, caveats=caveats)
    if not has_file(e):
        return _with_epsilon(guarantee)
    if reason := guarantee.warning or dict(guarantee.caveats).get(WARM_START):
        return _without_epsilon(reason)
    if problems := [*[SEEDED] * guarantee.seeded, *file_problems(e)]:
        findings, fixes = joined(problems)
        return _without_epsilon(f"the run's ε does not hold for your file: {findings}. For an ε, {fixes}")
    return _with_epsilon(for_file(guarantee, e))


def _with_epsilon(guarantee: Guarantee) -> dict[str, Any]:
    return {
        "guarantee": str(guarantee),
        "covers": guarantee.covers,
        "caveats": guarantee.caveat_kinds,
        "seeded": guarantee.seeded,
        "statement": guarantee.statement,
    }


def _without_epsilon(reason: str) -> dict[str, Any]:
    return {"guarantee": f"none: {reason}"}
