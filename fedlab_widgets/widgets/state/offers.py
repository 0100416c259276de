"""What a lab offers to do next: repeat a comparison with more seeds, or show where a menu's entry matters."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from ...core.errors import BadInput
from ...core.language import translate
from ...experiments.experiment import Experiment
from .demonstrating import costs, demonstrate, example_of
from .lab_state import LabState
from .phase import Phase
from .run_entry import RunEntry
from .settings.main_controls import controls


class Offer(NamedTuple):
    """A button's label, what it does, and what to say until that has taken effect."""

    label: str
    action: Callable[[], object]
    note: str = ""


def repeatable(state: LabState) -> dict[str, Experiment]:
    """The reference and the selected run by name, if a sweep can train them, and more than their seed differs."""
    own = state.selected_run
    if own is None or state.is_training or not own.is_finished or own.experiment.task.at_sites:
        return {}
    if (reference := state.history.reference(own)) is None or own.branch_points or reference.branch_points:
        return {}
    relation = state.history.relation(reference, own)
    if relation.distance <= ("seed" in relation.keys):
        return {}
    return {reference.name: reference.experiment, own.name + " (2)" * (own.name == reference.name): own.experiment}


def scenario_offer(state: LabState, key: str = "") -> Offer | None:
    """The offer to show where a menu's entry matters, by default the last choice."""
    settings, e = state.settings, state.settings.experiment
    is_demonstration = state.example and state.example.reference is not None and not settings.held_at("method")
    if not state.is_shown or settings.is_locked or settings.fixed or is_demonstration:
        return None
    from .settings.featured import subject  # these import all parts and recipes
    from .settings.menu_entries import entry_of

    shown = controls(e, None)
    shown["method"] = shown["method"]._replace(value=settings.held_at("method") or shown["method"].value)
    entry = entry_of(key, shown[key].value) if key else subject(shown, settings.last)
    if entry is None:
        return None
    label, needs = translate("Show me where this matters"), []
    with suppress(BadInput):  # a user's scenario may be invalid, which the click reports
        example = example_of(entry)
        if example is None:
            return None
        needs = costs(example)
    if needs:
        label = f"{label} ({', '.join(needs)})"
    return Offer(label, partial(demonstrate, state, entry), translate("Preparing the demonstration…") * bool(needs))


def change_offer(state: LabState, with_scenarios: bool = True) -> tuple[Offer | None, str]:
    """What follows up the comparison with the reference, and why.

    That is to finish a reference that stopped sooner, or else the `scenario_offer` for what tells the two runs apart.
    """
    own = state.selected_run
    reference = own and not (state.is_training or state.is_edited) and state.history.reference(own)
    if not (own and reference):
        return None, ""
    if reference.run and reference.runner.phase is Phase.STOPPED and reference.last_round < own.last_round:
        why = translate("“{name}” has not finished.", name=reference.name)
        return Offer(translate("Finish the reference"), partial(_finish, state, reference, own)), why
    if not (with_scenarios and state.is_shown):
        return None, ""
    from .settings.featured import SUBJECTS, why_idle

    e, changed = state.settings.experiment, state.history.relation(reference, own).keys
    for key in (key for key in SUBJECTS if key in changed):
        if offer := scenario_offer(state, key):
            return offer, why_idle(key, controls(e, None)[key].value, e)
    return None, ""


def _finish(state: LabState, reference: RunEntry, own: RunEntry) -> None:
    with state.changing():
        state.trainer.finish(reference, then=lambda _: state.select(own, with_settings=False))
