"""The remedies of an experiment: parts of any slot that make a model fairer between groups of people or clients."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ..core.spec.part import Part, paths_in
from .experiment import Experiment
from .paths import owner_at


def remedies(e: Experiment) -> dict[str, Part]:
    """Those in use, by their dotted paths.

    >>> remedies(Experiment(fairness="reweigh"))
    {'fairness.0': Reweigh()}
    """
    return {path: part for path, part in paths_in(e) if part.fair_between}


def taken_out(e: Experiment, paths: Iterable[str]) -> dict[str, Any]:
    """The changes that take out the parts at these paths: a list gets shorter, elsewhere stands the usual part again.

    >>> taken_out(Experiment(fairness="reweigh"), ["fairness.0"])
    {'fairness': ()}
    """
    changes: dict[str, Any] = {}
    for path in sorted(paths, reverse=True):   # from the end of a list, so that the other numbers still hold
        owner, last = owner_at(e, path)
        if isinstance(owner, tuple):
            place = path.removesuffix(f".{last}")
            held = changes.get(place, owner)
            changes[place] = (*held[:int(last)], *held[int(last) + 1:])
        else:
            changes[path] = type(owner).model_fields[last].default
    return changes
