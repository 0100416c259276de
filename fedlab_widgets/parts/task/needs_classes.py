"""The methods that are defined for class labels only."""

from __future__ import annotations

from collections.abc import Iterator

from ...core.spec.part import Spec, paths_in
from ...core.spec.problem import Problem


def incompatibilities(experiment: Spec, kind: str) -> Iterator[str]:
    """A problem for each part of the experiment that cannot work with this kind of task."""
    for path, part in paths_in(experiment) if kind != "classification" else ():
        if part.needs_classes:
            yield Problem(f"{part.slot} = {part._title} needs one class label per sample, but the task has kind = "
                          f"{kind!r}", "choose another method", (path, "task"))
