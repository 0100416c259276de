"""What the rows of a method axis share, and where one of them departs from it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import Any, NamedTuple

from ..core.spec.data_fields import shown
from ..core.spec.part import Part, Spec
from ..core.text import listed
from ..core.user_code.user_objects import map_objects
from ..experiments.editing import METHOD_SLOTS
from ..experiments.experiment import Experiment
from ..experiments.labels import field_label, part_label, slot_label, value_label
from ..experiments.methods.algorithm import Algorithm, as_method, label_of
from ..experiments.methods.choices import chosen_parts
from ..experiments.methods.swap import METHOD, loses_privacy, replaced, separate, swap
from ..experiments.paths import within
from ..experiments.supplied import is_supplied
from ..runs.comparison.changes import Cause, outermost, setting_changes

NOUNS = {"local": "optimiser", "schedule": "client schedule", "net": "model"}
MAIN_FIELDS = ("lr", "epsilon", "noise_multiplier", "malicious", "scale")   # stated even at their defaults


class Mark(NamedTuple):
    """A clause on how a row departs from the setting, such as "has its own optimiser"."""

    text: str
    lost_privacy: bool = False


OWN_RULE = Mark("has its own update rule")   # of a method that departs in nothing else


def marks_of(e: Experiment, changes: Mapping[str, Any], cell: Experiment, tuned: Collection[str] = ()) -> list[Mark]:
    """How the experiment of a combination differs from FedAvg's, in more than its method and the `tuned` paths."""
    fedavg = swap(e, {**changes, METHOD: Algorithm()}).experiment
    shared, setting = separate(map_objects(fedavg, lambda part: part.refreshed()))   # as the cell's fingerprints are
    parts, kept = separate(cell)
    marks, own = [], dict.fromkeys(map(_noun, replaced(cell)))
    if not as_method(cell.method)._federates:
        omitted = [shared.pop(slot) for slot in [*shared] if slot not in parts]
        marks += [Mark(f"runs without {label_of(part)}") for part in omitted]
    own |= dict.fromkeys(map(_noun, _replaced_choices(shared, parts, setting, changes, tuned)))
    if fedavg.attack and not cell.active_attack:
        marks.append(Mark("runs without the attack"))
    if cell.local.has_own_steps and not cell.local.needs_columns:
        own["update rule"] = None
    if {"local.epochs", "local.steps"} & {*tuned}:   # setting one clears the other
        tuned = [*tuned, "local.epochs", "local.steps"]
    for change in outermost(setting_changes(setting, kept)):
        path, slot = change.path, change.path.partition(".")[0]
        is_tuned = any(within(path, at) for at in tuned)
        if loses_privacy(setting, kept, path):
            marks.append(Mark(f"runs without {part_label(getattr(setting, slot))}", lost_privacy=True))
        elif is_tuned or slot in ("name", "seed", "attack"):
            continue
        elif slot == "aggregate" and setting.privatise != kept.privatise:
            continue   # the mean's weights follow the privacy mechanism
        elif path == slot or slot in replaced(cell) or slot == "partition" or is_supplied(getattr(kept, slot)):
            own[_noun(slot)] = None
        elif change.cause != Cause.REQUIREMENT:
            own[f"{field_label(change.owner, change.field, inline=True)} ({_shown(change.after)})"] = None
    marks += _public_samples(setting, cell)
    return [*marks, Mark(f"has its own {listed([*own])}")] if own else marks


def _replaced_choices(shared: Mapping[str, Any], parts: Mapping[str, Any], setting: Experiment,
                      changes: Collection[str], tuned: Collection[str]) -> Iterator[str]:
    """The slots in which a row's `parts` replace those `shared` with FedAvg's row, or a default on an axis."""
    for slot, part in shared.items():
        is_varied = any(within(path, slot) for path in (*changes, *tuned) if path != slot)
        if parts.get(slot) != part and not isinstance(part, tuple) and not is_varied:
            yield slot
    for slot in (slot for slot in METHOD_SLOTS if slot in changes and slot in parts and slot not in shared):
        if getattr(setting, slot) and type(parts[slot]) is not type(getattr(setting, slot)):
            yield slot


def _public_samples(setting: Experiment, cell: Experiment) -> Iterator[Mark]:
    if count := cell.local.common_rows:
        verb = "takes" if cell.is_private else "copies"
        phases = ", which do not change over rounds" if cell.partition.changes_over_rounds else ""
        yield Mark(f"{verb} up to {count:,} of the clients' training samples as public data{phases}")
    if (count := cell.net.public_rows - setting.net.public_rows) > 0:
        yield Mark(f"takes up to {count:,} samples from the clients, with their true labels, to prepare its model")


def shared_setting(e: Experiment, varied: Collection[str]) -> str:
    """A sentence on what all runs share, without the paths that axes or tuning vary."""
    if METHOD in varied:
        e = separate(e)[1].model_copy(update=chosen_parts(e))
    said = []
    for slot, value in e:
        usual = slot not in ("task", "partition", "net", "local") and value == Experiment.model_fields[slot].default
        if not (usual or slot in (*varied, "name", "rounds", "seed")):
            said.append(f"{_noun(slot)} {described(value, slot, varied)}".replace("  ", " "))
    return f"Shared setting: {'; '.join(said)}."


def described(value: Any, path: str, varied: Collection[str]) -> str:
    """A part with its main fields and those that differ from their defaults, as in "SGD (learning rate 0.1)"."""
    if not isinstance(value, Spec) or isinstance(value, Part) and is_supplied(value):
        return _shown(value)
    fields = [f"{field_label(type(value), name, inline=True)} "
              + described(shown(inner, type(value), name), f"{path}.{name}", varied)
              for name, inner in value if inner is not None and f"{path}.{name}" not in varied
              and (name in MAIN_FIELDS or f"{path}.{name}" == "partition.clients" or path == "schedule.sampler"
                   or inner != type(value).model_fields[name].default)]
    label = part_label(value) if isinstance(value, Part) else ""
    return f"{label} ({', '.join(fields)})" if fields else label


def _noun(slot: str) -> str:
    return NOUNS.get(slot) or slot_label(slot).lower()


def _shown(value: Any) -> str:
    return "none" if value is None else value_label(value)
