"""What the user changed between two runs, in the words of the menus, and which run is nearest to another."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...core.language import numerals, translate, translate_label
from ...core.spec.part import Part
from ...experiments import labels
from ...experiments.experiment import Experiment
from ...experiments.labels.setting_texts import setting_text
from ...experiments.methods.identity import USUAL, core_method, with_method
from ...experiments.remedies import remedies
from ...experiments.supplied import is_supplied
from ...runs.comparison.changes import KEPT, Change, choices, edited_fields
from ...runs.report.run_names import method_name_of
from ..kit import field_texts
from .settings.main_controls import CONTROLS, control_at, controls, value_text
from .settings.side_effects import automatic_numbers
from .settings.trial import slot_of

NAMED = 3   # changes that a sentence lists
NAMED_BY_ENTRY = ("fairness", "privatise")   # menus whose change is stated without the parts' settings


class Choice(NamedTuple):
    """One choice: the `key` of its menu or else its path, "Aggregator: Mean → Median", and "Median"."""

    key: str
    text: str
    name: str


class Relation(NamedTuple):
    """How a run differs from a former one.

    Attributes:
        text: The changes in words.
        keys: Those of the changes.
        distance: How many there are.
        for_groups: Whether one is a mitigation for groups, whose effect is on the gap.
        cause: A sentence on what a difference is due to, where that could be mistaken.
    """

    text: str = ""
    keys: tuple[str, ...] = ()
    distance: int = 0
    for_groups: bool = False
    cause: str = ""


def data(e: Experiment) -> str:
    """Which data an experiment learns from. A withheld column or another loss is worth comparing."""
    return e.task.model_dump_json(exclude={"withhold", "objective", "made_by"})


def nearest(others: Mapping[int, Relation], own: int) -> int | None:
    """Of runs by their order, the earlier one that differs least, and the latest of equals; else a later one."""
    return min(others, key=lambda other: (other > own, others[other].distance, abs(own - other)), default=None)


def relation(former: Experiment, e: Experiment, former_branches: Sequence[int] = (),
             branches: Sequence[int] = ()) -> Relation:
    """How a run differs from a former one on the same data. Each has the rounds after which its settings changed.

    >>> relation(Experiment(), Experiment(aggregate="median", rounds=20)).text
    'Aggregator: Mean → Median; Rounds: 30 → 20'
    """
    found = worded_choices(former, e)
    texts = [change.text for change in found]
    if len(texts) > NAMED:
        texts[NAMED - 1:] = [translate("{n:,} other settings", n=len(texts) - NAMED + 1)]
    text, midway = "; ".join(texts), [*former_branches] != [*branches]
    if text and branches and [*former_branches] == [*branches][:-1]:
        text, midway = translate("{change} after round {round}", change=text, round=branches[-1]), False
    elif midway:
        text = "; ".join([*texts, translate("settings changed midway")])
    keys = tuple(change.key for change in found)
    for_groups = "fairness" in keys and any(part.fair_between == "groups" for each in (former, e)
                                            for part in remedies(each).values())
    cause = " ".join(filter(None, (_cause(former, e), automatic_numbers(former, e))))
    return Relation(text, keys, len(found) + midway, for_groups, cause)


def worded_choices(former: Experiment, e: Experiment) -> list[Choice]:
    """The choices that lead from one experiment to another. What a choice brought with it does not count."""
    return [*dict.fromkeys(_worded(change, former, e) for change in choices(former, e))]


def _worded(change: Change, former: Experiment, e: Experiment) -> Choice:
    path, value = change.path, change.after
    if path in ("name", "method"):
        before, after = _method_text(former), _method_text(e)
        return Choice("method", f"{translate('Method')}: {before} → {after}", _method_text(e, is_short=True))
    menus = controls(former, None), controls(e, None)
    for key in NAMED_BY_ENTRY:   # their entries may stand in other slots, as DP-SGD does
        then, now = (each[key] for each in menus)
        is_entry = isinstance(value, (Part, tuple)) or path == key   # and not one of its fields
        if key == "privatise" and path == "local":   # and not the optimiser beneath DP-SGD
            is_entry = bool(change.before.protected_unit or value.protected_unit)
        is_its_sum = (key, path) == ("privatise", "encode") and not any(each["encode"].value for each in menus)
        if is_entry and then.value != now.value and (is_its_sum or key in _menus_at(former, e, path)):
            return Choice(key, f"{translate(CONTROLS[key][0])}: {then.text} → {now.text}",
                          now.text if now.value else setting_text(key, "", Experiment.model_fields[key].default))
    before, after = _briefs(change.before, value)
    if path == "schedule.clients":   # without a list, every client participates
        before, after = (translate("All clients") if text == _brief(None) else text for text in (before, after))
    if slot_of(path) == "task" and dict(former.task).get("objective") != dict(e.task).get("objective"):
        name = translate("The loss or a metric")
        return Choice("task.objective", translate("{name} was changed", name=name), translate("Loss, edited"))
    if is_supplied(value) and before == after:
        return Choice(path, translate("{name} was changed", name=after), translate("{name}, edited", name=after))
    label = translate(CONTROLS[path][0]) if path in CONTROLS else field_texts.label(change.owner, change.field)
    if path == "schedule.sampler" and (share := _new_participation(former, e)):
        name = share
    elif path == menus[1]["epsilon"].path:
        name = value_text("epsilon", menus[1]["epsilon"])
    elif parts := _parts(value):
        name = " + ".join(map(field_texts.title, parts))
    else:
        name = labels.capitalised(setting_text(field_texts.key_of(change.owner, change.field),
                                               field_texts.short_label(change.owner, change.field), value))
    return Choice("fairness" if path.startswith("fairness.") else path, f"{label}: {before} → {after}", name)


def _method_text(e: Experiment, is_short: bool = False) -> str:
    """The label of the recipe that was chosen in the Method menu, or else of the method's parts, and its own values.

    The short form, for a run's name, has only the numbers, under their names in Python.
    """
    name, method = method_name_of(e), core_method(e)
    is_recipe = with_method(name) != USUAL
    words = [translate_label(labels.method_label(name) if is_recipe else method.label)]
    for part, fields in edited_fields(method, with_method(name) if is_recipe else None):
        others = tuple(field for field in type(part).model_fields if field not in fields)
        if is_short:
            words += [f"{field} {value:g}" for field, value in part if field in fields and type(value) in (int, float)]
        else:
            words += field_texts.settings(part, everything=True, skip=others)
    return numerals(", ".join(words))


def _parts(value: Any) -> tuple[Part, ...]:
    items = value if isinstance(value, tuple) else (value,)
    return items if all(isinstance(item, Part) for item in items) else ()


def _new_participation(former: Experiment, e: Experiment) -> str:
    before, after = (controls(each, each.stated_clients)["participation"] for each in (former, e))
    return value_text("participation", after) if after.value not in (None, before.value) else ""


def _menus_at(former: Experiment, e: Experiment, path: str) -> set[str]:
    """The menus whose entry stands at a path, or in a list there, in either experiment."""
    return {control_at(each, at) for each in (former, e) for at in (path, *remedies(each)) if at.startswith(path)}


def _briefs(before: Any, after: Any) -> tuple[str, str]:
    """Two values in words. Two parts go without the settings that they share, and those that are listed apart."""
    if not (isinstance(before, Part) and isinstance(after, Part)):
        return _brief(before), _brief(after)
    shared = {*field_texts.settings(before)} & {*field_texts.settings(after)}
    apart = KEPT.get(after.slot, ())
    first, second = ([field_texts.title(part), *(word for word in field_texts.settings(part, skip=apart)
                                                 if word not in shared)] for part in (before, after))
    return numerals(", ".join(first)), numerals(", ".join(second))


def _brief(value: Any) -> str:
    if value is None or value == ():
        return field_texts.title(None)
    return numerals(" + ".join(map(field_texts.brief, parts)) if (parts := _parts(value)) else field_texts.brief(value))


def _cause(former: Experiment, e: Experiment) -> str:
    """What came with a choice, and would be taken for the effect of pooling, or of a reconstruction attack."""
    decays = [each.local.optimiser_in_force.has_decaying_rate for each in (former, e)]
    if e.distribute.pools != former.distribute.pools and decays[0] != decays[1]:
        return translate("Only one of the runs lets its learning rate decay.")
    if former.probe == e.probe or not any(probe.curious for probe in e.probe):
        return ""
    if former.local == e.local:
        return translate("The server's attack only observes, and does not change the model.")
    return translate("The runs differ in local training; the server's attack only observes.")
