"""A sweep's axes and tuned settings under their dotted paths, whichever names the user gave them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from ..core.errors import BadInput
from ..core.spec.aliases import renamed
from ..experiments.experiment import Experiment
from ..experiments.path_aliases import depends_on_parts, our_path, rooted, sampler_for
from ..parts.schedule.clients_per_round import PER_ROUND, check_count
from .sweep_grid import by_name
from .sweep_methods import changed


def with_our_paths(experiment: Experiment, axes: Any, tune: Any) -> tuple[Experiment, Any, Any]:
    """Resolve the keys of `axes` and `tune`. Invalid arguments are returned as they are, for the sweep to refuse.

    >>> with_our_paths(Experiment(), {"num_rounds": [5]}, {"local__learning_rate": [0.1]})[1:]
    ({'rounds': [5]}, {'local.lr': [0.1]})
    """
    given = [each for each in (axes, tune) if isinstance(each, Mapping)]
    paths = {key: rooted(key) for each in given for key in each}
    if isinstance(experiment, Experiment) and any(map(depends_on_parts, paths.values())):
        if sampler := sampler_for(experiment, paths.values()):
            experiment = experiment.changed(**sampler)
        rows = [experiment]
        if isinstance(axes, Mapping):
            axes = {key: list(values) if isinstance(values, Iterator) else values for key, values in axes.items()}
            for key in (key for key in axes if paths[key] == PER_ROUND):
                for count in by_name(key, axes[key], experiment).values():
                    check_count(count)
            rows += _rows(experiment, {paths[key]: values for key, values in axes.items()})
        paths = {key: our_path(path, rows) for key, path in paths.items()}
    axes, tune = (renamed(each, paths) if isinstance(each, Mapping) else each for each in (axes, tune))
    return experiment, axes, tune


def _rows(experiment: Experiment, axes: Mapping[str, Any]) -> Iterator[Experiment]:
    """The experiment with each single value. A user's method among them may have a field that looks like an alias."""
    for path in axes:
        if depends_on_parts(path):
            continue
        for value in by_name(path, axes[path], experiment).values():
            with suppress(BadInput):  # reported with its row
                yield changed(experiment, {path: value})
