"""The menus of a saved page, and the settings that it states."""

from __future__ import annotations

import json
from collections.abc import Hashable, Mapping, Sequence
from itertools import pairwise
from typing import Any, NamedTuple

from ...core.events import Branched
from ...core.language import translate, translate_label
from ...core.text import without_folders
from ...experiments.experiment import Experiment
from ...experiments.labels import method_label, path_label, slot_label
from ...runs.report.differences import differing_choices, plain, settings
from ...runs.report.run_names import choice_text, short_names
from ...runs.store.stored_run import StoredRun
from ..kit.field_texts import brief

ALWAYS = ("task", "partition", "rounds", "seed")   # stated even at their defaults
IN_FULL = ("partition", "attack", "privatise")      # stated with all their fields


class Menu(NamedTuple):
    """A menu: `chosen` has, for each run, the index of its option."""

    key: str
    label: str
    options: list[str]
    chosen: list[int]
    is_slider: bool = False

    @classmethod
    def of(cls, key: str, label: str, values: Sequence[Hashable], texts: Mapping[Any, str] | None = None) -> Menu:
        """A menu of the distinct values, one of which is given for each run. `texts` replaces their spelling."""
        distinct = list(dict.fromkeys(values))
        options = [texts[value] if texts else without_folders(str(value)) for value in distinct]
        options = [f"{text} ({i + 1})" if options.count(text) > 1 else text for i, text in enumerate(options)]
        return cls(key, label, options, [distinct.index(value) for value in values])


def is_scale(options: Sequence[str]) -> bool:
    """Whether a menu becomes a slider: its options are three or more numbers, in ascending order."""
    try:
        return len(options) > 2 and all(low < high for low, high in pairwise(map(float, options)))
    except ValueError:
        return False


def stated(e: Experiment) -> str:
    """The settings that are not the defaults, as one line."""
    default = Experiment()
    return without_folders("; ".join(
        f"{translate_label(slot_label(slot))}: {brief(value, slot in IN_FULL)}" for slot, value in e
        if slot in ALWAYS or slot not in ("name", "evaluate") and value != getattr(default, slot)))


def setting_menus(runs: Sequence[StoredRun], titles: Sequence[str]) -> list[Menu]:
    """One menu per setting that varies, after one of the runs if any has a title or the settings do not identify them.

    Args:
        runs: Every seed is a run of its own.
        titles: The user's name for each run, or "".
    """
    specs = [_settings(run.experiment) for run in runs]
    menus: list[Menu] = []
    for path in differing_choices(specs):
        values = [json.dumps(spec.get(path)) for spec in specs]
        owners = [menu.chosen for menu in menus if menu.key == "name" or path.startswith(f"{menu.key}.")]
        if owners and path != "seed" and _distinct(*owners, values) == _distinct(*owners):
            continue   # it comes with the method or the part
        holder = next(run.experiment for run, spec in zip(runs, specs, strict=True) if path in spec)
        texts = {value: _option(path, spec) for value, spec in zip(values, specs, strict=True)}
        label = translate("Method") if path == "name" else translate_label(path_label(holder, path))
        menus.append(Menu.of(path, label, values, texts))
    branches = [plain([event.round for event in run.events if isinstance(event, Branched)]) for run in runs]
    menus.append(Menu.of("branch", translate("Branched after round"), branches))
    if any(titles) or _distinct(*(menu.chosen for menu in menus)) < len(runs):
        called = [title or name for title, name in zip(titles, short_names(specs, ("seed",)), strict=True)]
        seeds = list(zip(called, (spec["seed"] for spec in specs), strict=True))
        keys = [(name, seeds[:i].count(seeds[i])) for i, name in enumerate(called)]   # seeds share an option
        menus.insert(0, Menu.of("run", translate("Run"), keys, dict(zip(keys, called, strict=True))))
    return menus


def _settings(e: Experiment) -> dict[str, Any]:
    """By dotted path. The task is one setting, because its spec may hold file paths and values from the data."""
    found = settings(json.loads(e.to_json()) | {"task": brief(e.task)})
    found.pop("partition.names", None)   # they may be persons'
    return found if "attack" in found else {"attack": None, **found}


def _option(path: str, spec: Mapping[str, Any]) -> str:
    value = spec.get(path)
    if path == "name":
        return translate_label(method_label(str(value)))
    if isinstance(value, (str, tuple)) and value and path in Experiment.model_fields and path != "task":
        return without_folders(choice_text(spec, path))
    return without_folders(plain(value)) if path in spec else "–"


def _distinct(*columns: Sequence[Hashable]) -> int:
    return len(set(zip(*columns, strict=True)))
