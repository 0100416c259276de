"""Which entries a menu of the first screen opens with, what each does, and where its effect can be seen."""

from __future__ import annotations

from collections.abc import Iterable

from ....core.language import translate, translate_label
from ....core.spec.part import built_in_name
from ....experiments.experiment import Experiment
from ....experiments.labels import method_description, part_description, table
from ....experiments.recipes import Recipe
from ....experiments.scenarios import Entry, scenario_of
from ...kit.field_texts import NOT_BY_HAND
from .main_controls import Control
from .menu_entries import entry_of
from .privacy_questions import ANSWERS, DP_SGD_LABELS
from .trial import USUAL

# The menus with scenarios. Where an experiment has several, the first is the most likely subject.
SUBJECTS = ("method", "fairness", "aggregate", "encode", "privatise", "attack")


def featured(key: str, values: Iterable[str]) -> list[str]:
    """The values of a menu that stand before "More…": the neutral one, those with a scenario, and the user's own."""
    return [value for value in values if _is_featured(entry_of(key, value))]


def _is_featured(entry: Entry | None) -> bool:
    if entry is None:   # "None", "Your file…", or an object that the user supplied
        return True
    if (scenario := scenario_of(entry)) and scenario.featured:
        return True
    if isinstance(entry, Recipe):
        return entry.name == USUAL.name
    return vars(entry).get("in_menu") == "first" or not built_in_name(entry)


def plain_line(key: str, value: str) -> str:
    """What an entry does, in one line: the plain one of a featured built-in entry, or else its own description."""
    if key in ANSWERS:
        return translate_label(table("parts")["lines"][key].get(value, ""))
    entry = entry_of(key, value)
    if entry is None:
        return ""
    if isinstance(entry, Recipe):
        return translate_label(table("methods")["lines"].get(entry.name) or method_description(entry.name))
    if (entry.slot, built_in_name(entry)) in NOT_BY_HAND:   # it stands for an object of the user's
        return ""
    name = value if value in DP_SGD_LABELS else built_in_name(entry)
    line = table("parts")["lines"].get(entry.slot, {}).get(name)
    return translate_label(line or part_description(entry).replace("`", ""))


def why_idle(key: str, value: str, e: Experiment) -> str:
    """Why an entry cannot help in an experiment, since the problem that it solves is absent; empty if it may."""
    scenario = scenario_of(entry) if (entry := entry_of(key, value)) else None
    if scenario and scenario.problem == "attacks" and e.attack is None:
        return translate("No client attacks here, so there is nothing to defend against.")
    return ""


def subject(shown: dict[str, Control], last: str) -> Entry | None:
    """The entry that the lab offers to demonstrate: that of the menu chosen `last`, else the first with a scenario,
    else the first that is not featured."""
    entries = {key: entry_of(key, shown[key].value) for key in SUBJECTS}
    if (entry := entries.get(last)) and (scenario_of(entry) or not _is_featured(entry)):
        return entry
    chosen = [entry for entry in entries.values() if entry]
    return next(filter(scenario_of, chosen), None) or next((entry for entry in chosen if not _is_featured(entry)), None)
