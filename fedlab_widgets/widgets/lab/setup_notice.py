"""The line beneath the controls: what else a choice has changed, an error, or a conflict with its ways out."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...experiments.labels import capitalised
from ..state import actions
from ..state.lab_state import LabState
from ..state.offers import Offer, scenario_offer
from ..state.settings.advice import more_clients
from ..state.settings.derivation import Choices
from ..state.settings.menu_words import in_menu_words

if TYPE_CHECKING:
    from ..state.settings.conflict import Conflict

Message = tuple[Choices | None, str, str, list[Offer]]  # for which choices, its kind, text and buttons


class SetupNotice:
    """A message lasts until the settings change. Only with `makes_offers` are scenarios offered."""

    def __init__(self, lab: LabState, makes_offers: bool) -> None:
        self._lab, self._settings, self._makes_offers = lab, lab.settings, makes_offers
        self._message: Message = None, "", "", []
        self._once_trained: Message = self._message
        self._buttons: list[Offer] = []
        lab.observe(self._tell_replaced, "replaced")

    def tell(self, text: str, *buttons: Offer, undo: Choices | None = None) -> None:
        """Say something of the present settings. Undo returns to the choices given."""
        back = [Offer(translate("Undo"), partial(self._settings.restore, undo))] if undo else []
        self._message = self._settings.choices, "note" if text else "", text, [*back, *buttons] if text else []
        self._once_trained = self._message

    def fail(self, text: str) -> None:
        self._message = self._once_trained = self._settings.choices, "error", text, []

    def tell_choice(self, also: str, before: Choices, former: Experiment | None) -> None:
        """Say what else a choice has changed, and advise more clients for a mechanism that `former` did not have."""
        e, text, buttons = self._settings.experiment, "", []
        if former and type(former.privatise) is not type(e.privatise) and (advice := more_clients(e)):
            text = translate("With so few clients, the noise dominates the updates.")
            label = translate("Use {n:,} clients", n=advice[1]["partition.clients"])
            buttons = [Offer(label, partial(self._fix, advice[1]))]
        self.tell(f"{also} {text}".strip(), *buttons, undo=before)
        # The sentence of the comparison then says what has changed.
        self._once_trained = self._settings.choices, "note" if text else "", text, buttons

    def act(self, label: object) -> None:
        """Press a button. One that has gone since it was drawn does nothing."""
        if button := next((each for each in self._buttons if each.label == label), None):
            self.tell(button.note)
            button.action()

    def content(self, is_loaded: bool) -> dict[str, Any]:
        """What the page draws. Conflicts and offers need the parts and the data, so they wait until it `is_loaded`."""
        lab, e = self._lab, self._settings.experiment
        about, kind, text, buttons = self._once_trained if lab.subject.run else self._message
        more: dict[str, str] = {}
        if about is not self._settings.choices:
            kind, text, buttons = "", "", []
        if self._settings.invalid:
            cancel = Offer(translate("Cancel"), partial(self._settings.restore, self._settings.choices))
            kind, text, buttons = "error", self._settings.problem, [cancel]
        if is_loaded and kind != "error":
            if conflict := lab.conflicts.find():
                kind, text, buttons = "conflict", conflict.text, self._ways_out(conflict)
                more = {"reason": capitalised(in_menu_words(conflict.reason, e)), "key": conflict.path}
            elif lab.branching.obstacle and not lab.is_live:
                restart = Offer(translate("Start a new run"), partial(actions.press, lab, "start"))
                kind, text, buttons = "note", lab.branching.obstacle, [restart]
            elif self._settings.choices.is_followed and not lab.subject.run:
                text, buttons = self._with_warning(text, buttons)
                kind = "note" if text else ""
        # A method that does not fit these settings can still be seen on its own.
        is_other_conflict = kind == "conflict" and "method" not in (more["key"], self._settings.last)
        is_blocked = kind == "error" or is_other_conflict or lab.branching.obstacle
        offer = scenario_offer(lab) if is_loaded and self._makes_offers and not is_blocked else None
        self._buttons = [*buttons, *filter(None, [offer])]
        return {
            "kind": kind,
            "text": text and capitalised(in_menu_words(text, e)),
            "actions": [each.label for each in buttons],
            "offer": offer.label if offer else "",
            **more,
        }

    def _ways_out(self, conflict: Conflict) -> list[Offer]:
        conflicts = self._lab.conflicts
        ways = [Offer(label, partial(self._resolve, conflict.path, new)) for label, new in conflict.ways_out]
        cancel = Offer(translate("Cancel"), partial(conflicts.cancel, conflict.path))
        return [*ways, cancel] if conflicts.can_cancel else ways

    def _with_warning(self, text: str, buttons: list[Offer]) -> tuple[str, list[Offer]]:
        """Add the first warning of the parts. Once the settings have been trained, it stands beneath the plots."""
        for warning in self._settings.verdict.warnings[:1]:
            text = f"{text} {translate('Note: {text}.', text=warning)}".strip()
            if warning.changes:
                buttons = [*buttons, Offer(translate("Apply the fix"), partial(self._fix, warning.changes[0]))]
        return text, buttons

    def _resolve(self, key: str, new: Experiment) -> None:
        from ..state.settings.side_effects import also_changed

        before, former = self._settings.choices, self._settings.experiment
        self._settings.resolve(new)
        e = self._settings.experiment
        also = also_changed(key, former, e, e) if key == "method" else ""  # the button names only what was in its way
        self.tell_choice(also, before, former)

    def _fix(self, changes: dict[str, Any]) -> None:
        if problem := self._settings.submit(changes, is_followed=True):
            raise BadInput(problem)

    def _tell_replaced(self, change: Any) -> None:
        if change.new and change.new.experiment != self._settings.choices.experiment and self._makes_offers:
            self.tell(translate("All settings were replaced."), undo=change.new)
