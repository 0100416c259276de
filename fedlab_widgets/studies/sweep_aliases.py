"""The keys of a sweep's axes and tuning: one path for each in the results, and its own meaning in each row."""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any

from ..core.errors import BadInput
from ..core.spec.aliases import renamed
from ..core.spec.part import Spec, paths_in
from ..core.spec.size_limits import check_size
from ..experiments.experiment import Experiment
from ..experiments.no_effect import idle_slots
from ..experiments.path_aliases import depends_on_parts, our_path, own_paths, rooted, sampler_for
from ..experiments.paths import has_path
from ..parts.partition.base import unpooled
from ..parts.schedule.clients_per_round import PER_ROUND, check_count
from .sweep_methods import changed
from .sweep_table import Names
from .sweep_titles import is_title

MOST = 2000  # runs in a sweep, candidates in its tuning, and values of one setting


def with_our_paths(experiment: Experiment, axes: Any, tune: Any) -> tuple[Experiment, Any, Any, dict[str, str]]:
    """Put `axes` and `tune` under the paths that the results have. Invalid ones are left for the sweep to refuse.

    The last result has, by path, each key that the rows must resolve for themselves.

    >>> with_our_paths(Experiment(), {"num_rounds": [5]}, {"learning_rate": [0.1]})[1:]
    ({'rounds': [5]}, {'local.lr': [0.1]}, {'local.lr': 'learning_rate'})
    """
    axes, tune = (
        {key: as_list(key, each[key]) for key in each} if isinstance(each, Mapping) else each for each in (axes, tune)
    )
    given = [each for each in (axes, tune) if isinstance(each, Mapping)]
    paths = {key: rooted(key) for each in given for key in each}
    open_keys = [key for key in paths if depends_on_row(key) and isinstance(experiment, Experiment)]
    if open_keys:
        if sampler := sampler_for(experiment, paths.values()):
            experiment = experiment.changed(**sampler)
        rows = single_changes(experiment, axes if isinstance(axes, Mapping) else {})
        paths |= {key: _stored_path(key, rows) for key in open_keys}
    axes, tune = (renamed(each, paths) if isinstance(each, Mapping) else each for each in (axes, tune))
    return experiment, axes, tune, {paths[key]: key for key in open_keys}


def as_list(key: str, values: Any) -> Any:
    """A setting's values as a list, unless they are named or invalid. Raises BadInput without reading past `MOST`."""
    if isinstance(values, (str, Spec)) or not isinstance(values, Iterable):
        return values
    found = values if isinstance(values, Mapping) else [*islice(values, MOST + 1)]
    if len(found) > MOST:
        raise BadInput(f"{key} has more than {MOST:,} values, which is the limit. Use fewer values")
    check_size({key: found})
    return found


def depends_on_row(key: str) -> bool:
    return depends_on_parts(key) and not is_title(key)


def single_changes(experiment: Experiment, axes: Mapping[str, Any]) -> list[Experiment]:
    """The experiment, alone and with each single value that may bring other parts."""
    rows = [experiment]
    for key, values in axes.items():
        for value in values.values() if isinstance(values, dict) else values if isinstance(values, list) else ():
            if rooted(key) == PER_ROUND:
                check_count(value)
            if isinstance(key, str) and not depends_on_row(key) and not isinstance(value, (int, float)):
                with suppress(BadInput):  # reported with its row
                    rows.append(changed(experiment, {rooted(key): value}))
    return rows


def _stored_path(key: str, rows: list[Experiment]) -> str:
    """`method.mu` keeps its name, wherever the rows hold that argument."""
    path, meaning = rooted(key), our_path(key, rows)
    return path if meaning.endswith(path.removeprefix("method")) and path.startswith("method.") else meaning


def path_in(row: Experiment, path: str, key: str) -> str:
    """The path that `changed` gives a key in one row; "" if the row lacks it. The results call the key `path`."""
    with_clients = row.model_copy(update={"partition": unpooled(row.partition)})
    meaning = our_path(key, [with_clients])
    if meaning.partition(".")[0] in idle_slots(row) and "." in meaning:
        return ""
    if has_path(with_clients, meaning) or has_path(row, meaning):
        return meaning
    if path.startswith("method.") and (own := own_paths(path.removeprefix("method."), row)):
        raise BadInput(f"{key} does not reach {own[0]}, although it stands for {path} in other rows; name that field")
    return ""


def rows_with(cells: Mapping[Names, Experiment], path: str, keys: Mapping[str, str], e: Experiment) -> list[Names]:
    """The rows that have a setting. Raises BadInput if none has, unless they pool the data."""
    key = keys.get(path, path)
    found = [names for names, cell in cells.items() if path_in(cell, path, key)]
    if not found and not (path.startswith("partition.") and has_path(e, path)):
        known = {f"{at}.{name}" for cell in cells.values() for at, part in paths_in(cell) for name, _ in part}
        advice = next((f"did you mean {near}?" for near in difflib.get_close_matches(path, known, 1)), "remove it")
        raise BadInput(f"{key} is not a setting of any method in the sweep; {advice}")
    return found
