"""The entries of the menus, and the part or recipe behind each. The recipes are imported only when they are needed."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import TYPE_CHECKING

from ....core.language import translate, translate_label
from ....core.spec.part import Part, built_in_name, catalogue
from ....core.spec.saved_spec import BUILT_IN
from ....experiments.experiment import Experiment
from ....experiments.labels import (
    method_description,
    method_group_label,
    method_label,
    part_description,
    part_group_label,
    part_paper,
)
from ....parts.encode.secure_sum import SecureAggregation
from ...kit import field_texts
from ...kit.field_types import members
from .main_controls import CONTROLS, FILE, OFFER, PART_MENUS, PRIVATE_ELSEWHERE, Control, Entry
from .menu_groups import grouped
from .privacy_questions import ANSWERS, DP_SGD, DP_SGD_LABELS
from .quick_starts import STARTS
from .trial import USUAL
from .user_code import OWN

if TYPE_CHECKING:
    from ....experiments.recipes import Recipe

QUICK = {quick.experiment.name: quick.title for quick in STARTS}
# What narrows the median gap in `python -m tests.panel.parity`. The first two tie, and thresholds cost less accuracy.
BY_STRENGTH = ("fair_thresholds", "parity_prices", "fair_batch", "parity_penalty", "steer", "reweigh")
Supplied = Callable[[str], Mapping[str, Part]]  # the user's objects for a slot, by menu key


def menus(supplied: Supplied, keys: Collection[str] = CONTROLS) -> dict[str, list[Entry]]:
    """The entries of the menus among these controls, apart from the device."""
    return {key: _menu(key, supplied) for key in ("task", "partition", "method", *PART_MENUS, *ANSWERS) if key in keys}


def _menu(key: str, supplied: Supplied) -> list[Entry]:
    from ....experiments.recipes import BOOK, GROUPS

    none = ("", field_texts.title(None), "")
    match key:
        case "task":
            return [*_entries(supplied, key), (FILE, translate_label(OFFER), "")]
        case "method":
            names, groups = grouped(GROUPS, BOOK, lambda name: BOOK[name].tag, method_group_label)
            classes = {name: cls for name, cls in catalogue("local").items() if not built_in_name(cls)}
            own = [(OWN + name, field_texts.title(cls), translate("Your methods")) for name, cls in classes.items()]
            return own + [(name, translate_label(method_label(name)), groups[name]) for name in names]
        case "encode":
            hidden = (*PRIVATE_ELSEWHERE, USUAL.encode.name)
            return [none, *(entry for entry in _entries(supplied, key) if entry[0] not in hidden)]
        case "fairness":
            return [none, *_mitigations()]
        case "privatise":
            group = translate("Sample-level privacy")
            dp_sgd = [(name, translate(label), group) for name, label in DP_SGD_LABELS.items()]
            masks = ("secure_aggregation", field_texts.title(SecureAggregation), translate("Other mechanisms"))
            return [none, *dp_sgd, *_entries(supplied, key), masks]
        case "protect" | "trust":
            return [(answer, translate(label), "") for answer, label in ANSWERS[key].items()]
        case "attack":
            return [none, *_entries(supplied, key)]
    return [*_entries(supplied, key)]


def _mitigations() -> Iterator[Entry]:
    """Those for groups that are known to work, the user's own, and those for clients. The form offers all."""
    known = offered()
    others = [name for name, cls in known.items() if cls.fair_between == "clients" or not built_in_name(cls)]
    listed = {name: known[name] for name in (*BY_STRENGTH, *others) if name in known}
    for whom, group in ("groups", translate("Group fairness")), ("clients", translate("Client fairness")):
        yield from ((name, field_texts.title(cls), group) for name, cls in listed.items() if cls.fair_between == whom)


def _entries(supplied: Supplied, slot: str) -> Iterator[Entry]:
    base = next(kind for kind in members(Experiment.model_fields[slot].annotation) if isinstance(kind, type))
    pairs, groups = choices(base, supplied(slot))
    needs_recipe = {key for key, cls in catalogue(slot).items() if vars(cls).get("in_menu") == "no"}
    return ((key, label, groups.get(key, "")) for label, key in pairs if key not in needs_recipe)


def choices(
    base: type[Part], supplied: Mapping[str, Part] | None = None
) -> tuple[list[tuple[str, str]], dict[str, str]]:
    """(labels and keys of a slot's parts and of the user's `supplied` objects, the group of each key)."""
    shelf = {
        key: cls
        for key, cls in catalogue(base.slot).items()
        if (base.slot, built_in_name(cls)) not in field_texts.NOT_BY_HAND
    }
    labels = {key: field_texts.title(cls) for key, cls in shelf.items()}
    labels |= {key: f"{label} (yours)" for key, label in labels.items() if BUILT_IN + key in shelf}
    for key, part in (supplied or {}).items():
        labels[key] = field_texts.title(part) + " (yours)" * (field_texts.title(part) in labels.values())
    names, groups = grouped(
        base.menu_groups,
        sorted(labels, key=lambda key: labels[key].lower()),
        lambda key: shelf[key].tag if key in shelf else "",
        lambda tag: part_group_label(base.slot, tag),
    )
    return [(labels[key], key) for key in names], groups


def offered() -> dict[str, type[Part]]:
    """The remedies of all slots that a form can set, by name."""
    found = {}
    for slot, shelf in catalogue().items():
        for name, cls in shelf.items():
            if cls.fair_between and (slot, name) not in field_texts.NOT_BY_HAND:
                found[name] = cls
    return found


def entry_of(key: str, value: str) -> type[Part] | Recipe | None:
    """The part or recipe behind a menu's value; None for "None" and for an object that the user supplied."""
    from ....experiments.recipes import BOOK

    if key == "method":
        return catalogue("local").get(value.removeprefix(OWN)) if value.startswith(OWN) else BOOK.get(value)
    if key == "fairness":
        return offered().get(value)
    if key in ANSWERS:
        return None
    if key == "privatise" and value in DP_SGD_LABELS:
        value = DP_SGD["nobody"]
    return catalogue(PRIVATE_ELSEWHERE.get(value, key) if key == "privatise" else key).get(value)


def about_part(key: str, control: Control) -> str:
    """What the part in a menu does, and its paper; "" if it names none."""
    cls = entry_of(key, control.value)
    if not isinstance(cls, type) or not (paper := part_paper(cls)):
        return ""
    return f"{control.text}: {part_description(cls)} Source: {paper}"


def about(name: str) -> str:
    """What a method does, its paper, and where the recipe departs from that."""
    from ....experiments.recipes import BOOK

    if name in QUICK:
        return f"The example “{QUICK[name]}”. Choosing a method keeps its setting."
    if name.startswith(OWN) and (cls := catalogue("local").get(name.removeprefix(OWN))):
        return cls.summary()
    if name not in BOOK:
        return "A method of your own."
    paper = BOOK[name].paper.rstrip(".")
    return " ".join(filter(None, (method_description(name), paper and f"Source: {paper}.", BOOK[name].differences)))
