"""Sentences on what a choice has changed besides its own setting."""

from __future__ import annotations

from ....core.language import translate
from ....core.spec.auto import written_alike
from ....experiments.automatic import automatic_changes
from ....experiments.experiment import Experiment
from ....experiments.methods.recipes import defining, is_method
from ....experiments.methods.swap import separate
from ...kit import field_texts
from .choice_words import field_words, slot_words
from .main_controls import PART_MENUS, controls, privacy_part
from .privacy_questions import ANSWERS
from .trial import USUAL, slot_of

OWN_SLOTS = {  # of the controls that are not named after theirs
    "clients": ["partition", "schedule"],
    "parameter": ["partition"],
    "participation": ["schedule"],
    "malicious": ["attack"],
    "epochs": ["local"],
}


def also_changed(key: str, before: Experiment, chosen: Experiment, after: Experiment) -> str:
    """The settings that a choice changed besides its own, and those that followed; for a method, only the main ones."""
    sentences = []
    if key in ("epsilon", *ANSWERS):
        former, mechanism = (controls(e, None)["privatise"] for e in (before, after))
        if mechanism.value not in ("", former.value):
            sentences.append(translate("{choice} is now on.", choice=mechanism.text))
    own = _own_slots(key, before, chosen, after)
    slots = _beside_method(before, after) if key == "method" else Experiment.model_fields
    changed = [slot for slot in slots if _is_side_effect(slot, own, before, chosen, after)]
    if changed:
        texts = [f"{field_texts.label(Experiment, slot)} → {slot_words(before, after, slot)}" for slot in changed]
        sentences.append(translate("Also changed: {settings}.", settings="; ".join(texts)))
    if "local" not in changed:
        sentences.append(automatic_numbers(before, after))
    return " ".join(sentences).strip()


def _own_slots(key: str, before: Experiment, chosen: Experiment, after: Experiment) -> list[str]:
    if key.startswith("method."):  # a method's argument stands in whichever parts the method has
        return [slot for slot, value in chosen if value != getattr(before, slot)]
    if key in ("epsilon", "privatise", *ANSWERS):
        return ["privatise", privacy_part(before)[0], privacy_part(after)[0]]
    return OWN_SLOTS.get(key, [slot_of(key)])


def _is_side_effect(slot: str, own: list[str], before: Experiment, chosen: Experiment, after: Experiment) -> bool:
    value = getattr(after, slot)
    if slot == "name" or value == getattr(before, slot) or (slot in own and value == getattr(chosen, slot)):
        return False
    if slot == "encode" and "privatise" in own:  # the secure sum is part of the mechanism
        return not all(e.encode.sums or e.encode == USUAL.encode for e in (before, after))
    return not (slot == "local" and written_alike(before.local, value))  # then only automatic numbers have moved


def _beside_method(before: Experiment, after: Experiment) -> list[str]:
    """The slots whose change a method announces. The optimiser is one if the method replaces the user's numbers."""
    slots = ["task", "partition", *PART_MENUS, "rounds"]
    sets_optimiser = is_method(after.name) and "local" in map(slot_of, defining(after.name))
    if sets_optimiser and not written_alike(separate(before)[1].local, USUAL.local):
        slots.append("local")
    return slots


def automatic_numbers(former: Experiment, e: Experiment) -> str:
    """A sentence on the optimiser's automatic numbers that followed the choices, if any did."""
    optimiser = type(e.local.optimiser_in_force)
    texts = [field_words(e, path, optimiser, value) for path, (_, value) in automatic_changes(former, e).items()]
    return translate("Adjusted automatically: {changes}.", changes="; ".join(texts)) if texts else ""
