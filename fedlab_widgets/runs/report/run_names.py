"""Short names for the runs of a list. Each states the choice that tells its run from the others.

They are read from stored settings, since a list may hold hundreds of runs, and parts that are not defined here.
"""

from __future__ import annotations

import json
import re
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from itertools import combinations, count
from typing import Any

from ...core.language import translate_label
from ...core.spec.part import find_part, slot_names
from ...core.text import without_folders
from ...drawing.short_names import elided
from ...experiments import labels
from ...experiments.experiment import Experiment
from ...experiments.labels.setting_texts import setting_text
from ...experiments.methods.identity import BASELINE
from .differences import Settings, differing_choices, hashable, other_is_given, recipe_settings, settings

WIDTH = 40
# A choice comes before those that tend to follow from it, and all parts come before their fields.
ORDER = ("name", "task", "attack", "privatise", "fairness", "aggregate", "encode", "partition", "personalise", "server",
         "local", "net", "schedule", "distribute", "network", "probe")
MENUS = ("privatise", "fairness", "aggregate")   # named even if another difference would suffice
METHOD_PARTS = ("schedule", "distribute", "fairness", "local", "local.correct", "personalise", "encode", "privatise",
                "aggregate", "server")


def with_number(name: str, repeat: int, most: int = WIDTH) -> str:
    """A name with its number from the second run on, within `most` characters."""
    suffix = f" ({repeat})" if repeat > 1 else ""
    return elided(name, most - len(suffix)) + suffix


def line_styles(colours: Sequence[int], most: int) -> list[int]:
    """Distinct line styles below `most`. A run keeps the colour that the lab gave it, unless an earlier run has it.

    >>> line_styles([3, 0, 3, 1], 6)
    [2, 1, 3, 0]
    """
    kept = {i: colour - 1 for i, colour in enumerate(colours) if 0 < colour <= most and colours.index(colour) == i}
    free = (style for style in count() if style not in kept.values())
    return [kept[i] if i in kept else next(free) for i in range(len(colours))]


def short_names(runs: Sequence[Settings], apart: Collection[str] = ()) -> list[str]:
    """The names of runs by their stored settings, not yet numbered. `apart` are slots that are shown elsewhere."""
    runs = [{"attack": None, **run, "name": method_name(run)} for run in runs]
    paths = sorted((path for path in differing_choices(runs) if path.partition(".")[0] not in apart), key=_rank)
    full: list[list[str]] = [[] for _ in runs]   # the paths that split the runs until each is alone
    groups = [[*range(len(runs))]]
    for path in paths:
        split = defaultdict(list)
        for number, group in enumerate(groups):
            differs = len({hashable(runs[i].get(path)) for i in group}) > 1
            for i in group:
                value = hashable(runs[i].get(path))
                split[number, value].append(i)
                chosen = path in MENUS and value != recipe_settings(runs[i]["name"])[path]
                if path in runs[i] and (differs or chosen):
                    full[i].append(path)
        groups = [*split.values()]
    # Names are shared, and a path that has been shortened could no longer be recognised.
    words = [[*dict.fromkeys(without_folders(choice_text(run, at)) for at in own or ["name"])]
             for run, own in zip(runs, full, strict=True)]
    distinct = {frozenset(own) for own in words}
    counts = Counter(word for own in distinct for word in own)
    # What most runs share goes without saying, unless two names would then be equal.
    brief = {frozenset(own): (*(word for word in own[:-1] if 2 * counts[word] <= len(distinct)), own[-1])
             for own in words}
    taken = Counter(brief.values())
    return [_joined(few if taken[few := brief[frozenset(own)]] == 1 else own, distinct) for own in words]


def _joined(words: Sequence[str], runs: Collection[frozenset[str]]) -> str:
    """All words if they fit; otherwise those that fit and apply to the fewest `runs`."""
    if len(whole := ", ".join(words)) <= WIDTH:
        return whole
    fitting = [some for size in (3, 2, 1) for some in combinations(words, size)
               if size == 1 or len(", ".join(some)) <= WIDTH]
    return elided(", ".join(min(fitting, key=lambda some: sum(run.issuperset(some) for run in runs))), WIDTH)


def _rank(path: str) -> tuple[bool, int]:
    slot = path.partition(".")[0]
    return path not in ORDER, (*ORDER, slot).index(slot)


def method_name(run: Settings) -> str:
    """A run's recipe, or the user's name for it. A baseline is named after its run, whose method it may lack."""
    given, default = str(run.get("name", "run")), Experiment.model_fields["name"].default
    name = given.removesuffix(BASELINE)
    if name in labels.EXAMPLES:
        return default
    if name != given:
        recipe, plain = recipe_settings(name), recipe_settings(default)
        if any(recipe.get(path) not in (plain[path], hashable(run.get(path))) for path in METHOD_PARTS):
            return default
    return name


def method_name_of(e: Experiment) -> str:
    """The same for an experiment."""
    return method_name(settings(json.loads(e.to_json())) if e.name.endswith(BASELINE) else {"name": e.name})


def _part(path: str, name: Any) -> Any:
    """The class of the part with this name at a path; None if it is not defined."""
    slots = slot_names()
    slot = next((step for step in reversed(path.split(".")) if step in slots), "")
    return find_part(slot, name) if isinstance(name, str) else None


def choice_text(run: Settings, path: str) -> str:
    """One of a run's settings in the words of the lab."""
    if path == "name":
        return translate_label(labels.method_label(run[path]))
    value, (at, _, field) = run[path], path.rpartition(".")
    holder, _, index = at.rpartition(".")
    cls = _part(at, run[holder][int(index)] if index.isdigit() else run.get(at))
    if cls and other_is_given(run, path):
        group = next(names for names in cls.alternatives if field in names)
        field = next((name for name in group if run.get(f"{at}.{name}") is not None), field)
        value = run[f"{at}.{field}"]
    names = value if isinstance(value, tuple) else (value,)
    if value and (path in ORDER or _part(path, names[0])):
        return " + ".join(translate_label(labels.part_label(part)) if (part := _part(path, name)) else str(name)
                          for name in names)
    label = translate_label(labels.field_label(cls or Experiment, field))
    if symbol := re.search(r"\b[α-ω]$", label):
        label = symbol[0]
    clients = count if isinstance(count := run.get("partition.clients"), int) else None
    return labels.capitalised(setting_text(f"{cls.slot}.{field}" if cls else path, label, value, clients))
