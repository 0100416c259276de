"""Several calls of `sweep` in one folder, so that a later, narrower or untuned one hides no results."""

from __future__ import annotations

import itertools
import json
from pathlib import Path
from typing import Any

from ..runs.store.stale import has_other_code
from ..stored.migration import migrated
from .sweep_manifest import Combination, Manifest, flattened
from .sweep_table import Names

EDITED = "was trained with another version of your code than the latest call"
Sources = dict[Names, tuple[Manifest, int]]   # the last call that has a combination, and its place there


def earlier_calls(stored: Manifest | None, latest: Manifest) -> list[Manifest]:
    """The calls in a folder that asked for runs, or for tuning, which the latest one does not; the oldest first."""
    calls = [*stored.earlier, stored.model_copy(update={"earlier": [], "agreed": {}, "text": ""})] if stored else []
    return [call for call in calls if not (_comparable(call, latest) and call.runs <= latest.runs)
            or call.tuned and not latest.tuned]


def last_tuned_call(wanted: Manifest, path: Path) -> Manifest | None:
    """The last call in a folder that tuned the same experiment and axes. Raises BadInput for a damaged manifest."""
    calls = [stored, *reversed(stored.earlier)] if (stored := Manifest.read(path)) else []
    return next((call for call in calls if call.tuned and _comparable(call, wanted)), None)


def with_earlier_calls(latest: Manifest, path: Path) -> Manifest:
    """The latest call, widened by what earlier ones have trained on the same experiment and axes."""
    calls = [*(call for call in latest.earlier if _comparable(call, latest)), latest]
    sources = _sources(calls, path)
    known = {names: _combination(call, at, latest, path) for names, (call, at) in sources.items()}
    seeds = {*latest.seeds, *(seed for call in calls[:-1] for seed in call.seeds if _has_seed(path, known, seed))}
    used = [call for call in calls if any(call is source for source, _ in sources.values())]
    if all(call is latest for call in used) and len(seeds) == len(latest.seeds):
        return latest
    axes = {axis: tuple(dict.fromkeys(names[i] for names in sources)) for i, axis in enumerate(latest.axes)}
    every = [*itertools.product(*axes.values())]
    notes = [f"In an earlier call: {note}" for call in used for note in call.notes if note not in latest.notes]
    return latest.model_copy(update={
        "axes": axes, "seeds": tuple(sorted(seeds)), "tuned": _tuned(sources, every), "trials": _trials(sources),
        "text": "", "combinations": [known.get(names, Combination(names, None, 0)) for names in every],
        "headlines": tuple(dict.fromkeys(headline for call in used for headline in call.headlines)),
        "private": all(call.private for call in used), "notes": (*latest.notes, *dict.fromkeys(notes)),
        "shared": max(used, key=lambda call: len(call.tuned)).shared})   # which leaves out what is tuned


def _sources(calls: list[Manifest], path: Path) -> Sources:
    """Earlier calls count only where they have results. An untuned call does not replace a tuned one."""
    sources: Sources = {}
    for call in calls:
        for at, each in enumerate(call.combinations):
            if each.names in sources and sources[each.names][0].tuned and not call.tuned:
                continue
            if call is calls[-1] or each.folder and any((path / each.folder).glob("results-*.json")):
                sources[each.names] = call, at
    return sources


def _combination(call: Manifest, at: int, latest: Manifest, path: Path) -> Combination:
    each = call.combinations[at]
    is_edited = call is not latest and each.folder and has_other_code(path / each.folder, latest.code)
    return each._replace(marks=(*each.marks, EDITED)) if is_edited else each


def _has_seed(path: Path, known: dict[Names, Combination], seed: int) -> bool:
    return any((path / f"{each.folder}/seed-{seed}").exists() for each in known.values())


def _tuned(sources: Sources, every: list[Names]) -> dict[str, list[Any]]:
    tuned: dict[str, list[Any]] = {}
    for names, (call, at) in sources.items():
        for setting, values in call.tuned.items():
            tuned.setdefault(setting, [None] * len(every))[every.index(names)] = values[at]
    return tuned


def _trials(sources: Sources) -> dict[str, list[Any]] | None:
    rows = []
    for names, (call, _) in sources.items():
        columns = call.trials or {}
        its = (dict(zip(columns, values, strict=True)) for values in zip(*columns.values(), strict=True))
        rows += [row for row in its if tuple(row[axis] for axis in call.axes) == names]
    return {column: [row.get(column) for row in rows] for column in dict.fromkeys(itertools.chain(*rows))} or None


def _comparable(one: Manifest, other: Manifest) -> bool:
    """Whether two calls vary the same axes of one experiment. Another version may store further fields."""
    if [*one.axes] != [*other.axes]:
        return False
    first, second = (flattened(migrated(json.loads(call.experiment))) for call in (one, other))
    same_words = bool(one.shared) and one.shared == other.shared
    return first == second or same_words and all(first[path] == second[path] for path in first.keys() & second)
