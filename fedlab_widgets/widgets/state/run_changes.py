"""What the user changed between two runs, in the words of the menus, and which run is nearest to another."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ...core.errors import BadInput
from ...core.language import numerals, translate, translate_label
from ...core.spec.part import Part
from ...experiments import labels
from ...experiments.automatic import automatic_changes
from ...experiments.changes import OPTIMISER
from ...experiments.editing import replace
from ...experiments.experiment import Experiment
from ...experiments.labels.setting_texts import setting_text
from ...experiments.paths import differences, has_path, shown_at, value_at
from ...experiments.privacy_choice import without_dp_sgd
from ...experiments.remedies import remedies
from ...experiments.supplied import hidden_fields, is_supplied
from ...parts.partition.base import unpooled
from ...runs.report.differences import settings
from ...runs.report.run_names import method_name
from ..kit import field_texts
from .settings.main_controls import CONTROLS, control_at, controls, value_text
from .settings.shared_numbers import chosen_part, shared_numbers
from .settings.side_effects import automatic_numbers
from .settings.trial import slot_of

NAMED = 3   # changes that a sentence lists
# Fields that stay when a menu replaces their part, so that a change of one is a change of its own.
KEPT = {"partition": ("clients",), "local": ("lr", "epochs", "steps", "batch")}
NAMED_BY_ENTRY = ("fairness", "privatise")   # menus whose change is stated without the parts' settings


class Change(NamedTuple):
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
    found = changes(former, e)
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


def changes(former: Experiment, e: Experiment) -> list[Change]:
    """The choices that lead from one experiment to another. What a choice brought with it does not count."""
    slots = [name for name in type(e).model_fields if name != "name"]
    if unpooled(former.partition) == unpooled(e.partition):   # pooling belongs to the method
        slots.remove("partition")
    paths = [*dict.fromkeys(path for slot in slots for path in _paths(former, e, slot))]
    paths = [path for path in paths if not _follows(former, e, path)] or paths
    found, methods = [], [_method(former), _method(e)]
    if brought := _of_method(former, e, methods, paths):
        before, now = (translate_label(labels.method_label(name)) for name in methods)
        found.append(Change("method", f"{translate('Method')}: {before} → {now}", now))
    found += [_change(former, e, path) for path in paths if path not in brought]
    if "local" in paths and not brought:
        found += _beneath_dp_sgd(former, e, paths)
    return [*dict.fromkeys(found)]


def _beneath_dp_sgd(former: Experiment, e: Experiment, named: Sequence[str]) -> list[Change]:
    """How else the optimisers differ, if only one of them is under DP-SGD."""
    plain_before, plain_now = without_dp_sgd(former.local), without_dp_sgd(e.local)
    if (plain_before is None) == (plain_now is None):
        return []
    former = former.model_copy(update={"local": plain_before or former.local})
    e = e.model_copy(update={"local": plain_now or e.local})
    known = {*named, *automatic_changes(former, e), "local.clip"} - {"local"}   # clipping belongs to DP-SGD
    return [_change(former, e, path) for path in _paths(former, e, "local") if path not in known]


def _paths(former: Experiment, e: Experiment, at: str) -> Iterator[str]:
    for path, now in differences(value_at(former, at), value_at(e, at), at):
        before, (holder, field) = value_at(former, path), _holder(e, path)
        if field in hidden_fields(holder):   # the user's object is compared as a whole
            yield path.rpartition(".")[0]
        elif _are_parts(now) and [*map(type, now)] == [*map(type, before or ())]:
            yield from (inner for i in range(len(now)) for inner in _paths(former, e, f"{path}.{i}"))
        else:
            yield path
        if path in NAMED_BY_ENTRY:
            yield from _edited_numbers(former, e, path)
        for name in KEPT.get(path, ()):
            if len({dict(each).get(name) for each in (before, now)} - {None}) == 2:
                yield f"{path}.{name}"


def _edited_numbers(former: Experiment, e: Experiment, slot: str) -> Iterator[str]:
    """The paths of the numbers that differ, although the menu keeps them when it replaces the slot's part."""
    before, after = chosen_part(former, slot), chosen_part(e, slot)
    if before and after:
        path, part = after
        for name, value in shared_numbers(before[1], type(part)).items():
            if getattr(part, name) != value:
                yield f"{path}.{name}"


def _are_parts(value: Any) -> bool:
    return isinstance(value, tuple) and bool(value) and all(isinstance(item, Part) for item in value)


def _change(former: Experiment, e: Experiment, path: str) -> Change:
    value, (holder, field) = value_at(e, path), _holder(e, path)
    menus = controls(former, None), controls(e, None)
    for key in NAMED_BY_ENTRY:   # their entries may stand in other slots, as DP-SGD does
        then, now = (each[key] for each in menus)
        is_entry = isinstance(value, (Part, tuple)) or path == key   # and not one of its fields
        if is_entry and then.value != now.value and key in _menus_at(former, e, path):
            return Change(key, f"{translate(CONTROLS[key][0])}: {then.text} → {now.text}",
                          now.text if now.value else setting_text(key, "", Experiment.model_fields[key].default))
    before, after = _briefs(*(shown_at(each, path, value_at(each, path)) for each in (former, e)))
    if path == "schedule.clients":   # without a list, every client participates
        before, after = (translate("All clients") if text == _brief(None) else text for text in (before, after))
    if slot_of(path) == "task" and dict(former.task).get("objective") != dict(e.task).get("objective"):
        name = translate("The loss or a metric")
        return Change("task.objective", translate("{name} was changed", name=name), translate("Loss, edited"))
    if is_supplied(value) and before == after:
        return Change(path, translate("{name} was changed", name=after), translate("{name}, edited", name=after))
    label = translate(CONTROLS[path][0]) if path in CONTROLS else field_texts.label(holder, field)
    if path == "schedule.sampler" and (share := _new_participation(former, e)):
        name = share
    elif path == menus[1]["epsilon"].path:
        name = value_text("epsilon", menus[1]["epsilon"])
    elif isinstance(value, Part) or _are_parts(value):
        name = " + ".join(map(field_texts.title, value if isinstance(value, tuple) else [value]))
    else:
        name = labels.capitalised(setting_text(field_texts.key_of(holder, field),
                                               field_texts.short_label(holder, field), shown_at(e, path, value)))
    return Change("fairness" if path.startswith("fairness.") else path, f"{label}: {before} → {after}", name)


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
    return numerals(" + ".join(map(field_texts.brief, value)) if _are_parts(value) else field_texts.brief(value))


def _follows(former: Experiment, e: Experiment, path: str) -> bool:
    """Whether a setting changed because another choice, in one of the two runs, requires its value."""
    if path.replace(f".{OPTIMISER}", "") in automatic_changes(former, e):
        return True
    holder, field = _holder(e, path)
    if any(field in names for names in getattr(holder, "alternatives", ())):
        return value_at(e, path) is None   # it gave way to its alternative
    if not path.startswith("aggregate.") and path != "encode":
        return False
    try:
        for one, other in ((e, former), (former, e)):   # `changed` might take a recipe back to its former setting
            replace(one, {path: value_at(other, path)})
    except BadInput:
        return True
    return False


def _method(e: Experiment) -> str:
    return method_name(settings(json.loads(e.to_json())) if e.name.endswith("-baseline") else {"name": e.name})


def _of_method(former: Experiment, e: Experiment, methods: Sequence[str], paths: Sequence[str]) -> list[str]:
    """The settings that came with a choice in the Method menu."""
    if methods[0] == methods[1]:
        return []
    from .settings.setting_chips import with_method

    pure = [*map(with_method, methods)]
    return [path for path in paths if _kind(pure[0], path) != _kind(pure[1], path)
            and [_kind(each, path) for each in pure] == [_kind(former, path), _kind(e, path)]]


def _kind(e: Experiment, path: str) -> Any:
    """The class of the part at a path, or any other value itself."""
    value = value_at(e, path) if has_path(e, path) else ...
    return type(value) if isinstance(value, Part) else value


def _holder(e: Experiment, path: str) -> tuple[Any, str]:
    """The class that has the field at a path, and the field's name."""
    above, _, name = path.rpartition(".")
    if name.isdigit():
        return _holder(e, above)
    owner: Any = value_at(e, above) if above else e
    return (type(owner) if name in type(owner).model_fields else owner.keyword_fields), name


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
