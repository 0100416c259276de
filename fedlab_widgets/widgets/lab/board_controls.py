"""The controls that the board draws for a lab: the run's buttons, the clients' roles, the runs and the curves."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from ...core.errors import BadInput
from ...core.language import speaking, translate
from ...runs.report.run_names import with_number
from ..state import actions, offers
from ..state.baselines import baselines_for
from ..state.lab_state import LabState
from ..state.run_entry import RunEntry
from ..state.session import Session
from ..state.settings import client_roles
from .board import Board

if TYPE_CHECKING:
    from ..state.curves.variation import Variation

# The label, tooltip and icon of each button.
BUTTONS = {
    "branch": ("Branch", "Continue from this round with the changed settings, as a new run", "code-fork"),
    "start": ("Start", "Train with these settings", "play"),
    "pause": ("Pause", "Pause after this step, or resume", "pause"),
    "step": ("Step", "Train one more round", "step-forward"),
    "stop": ("Stop", "Stop the run; recorded rounds are kept", "stop"),
}


class BoardControls:
    """Tells the board what can be used, and carries out what is clicked there.

    Args:
        state: The lab's.
        board: Draws the controls.
        session: Offers the runs of an earlier kernel.
        is_lesson: Whether the user may change only some settings, so that roles and scenarios are not offered.
    """

    def __init__(self, state: LabState, board: Board, session: Session, is_lesson: bool) -> None:
        self._state, self._board, self._session, self._is_lesson = state, board, session, is_lesson
        self._baselines: tuple[object, dict[str, str]] = None, {}
        self._links = {"round": "rewound", "all_runs": "shows_all", "criterion": "criterion"}
        board.on_msg(lambda _widget, message, _buffers: self.handle(message))
        board.observe(self._board_changed, [*self._links])
        state.observe(self._follow, ["rewound", "shows_all", "criterion", "client"])
        state.observe(self._offer, ["changes", "is_edited", "is_shown", "trouble"])
        state.options.observe(self._offer, "baseline")
        if not is_lesson and not any(path.startswith("fairness") for path in state.settings.fixed):
            board.on_advice = partial(actions.start_with, state)
        self._follow()
        self._offer()

    def handle(self, message: object) -> None:
        """Carry out a click, unless it is no longer on offer."""
        if not isinstance(message, dict):
            return
        state, op, value = self._state, message.get("op"), message.get("value")
        entry = next((each for each in state.history.runs if each.place == message.get("run")), None)
        with state.reporting(), speaking(state.language):
            if op == "sync":
                state.is_shown = True
            elif op == "press" and value in BUTTONS:
                actions.press(state, value)
            elif op == "client":
                state.open_client(message.get("client"))
            elif op == "role" and message.get("role") in client_roles.ROLES and not self._is_lesson:
                self._set_role(message.get("client"), message["role"])
            elif op == "baseline" and value in ("", *self._offered_baselines()):
                state.options.baseline = value
            elif op in ("curves", "repeat"):
                self._handle_curves(message)
            elif op == "restore":
                self._session.restore()
            elif op == "offer" and (offer := offers.change_offer(state, not self._is_lesson)[0]):
                offer.action()
            elif entry is not None:
                self._change_run(entry, op, value)

    def _board_changed(self, change: Any) -> None:
        if change.new != getattr(self._state, self._links[change.name]):
            with self._state.reporting():
                if change.name == "round":
                    self._state.rewind(change.new)
                else:
                    self._state.set_trait(self._links[change.name], change.new)

    def _follow(self, _: object = None) -> None:
        state, board = self._state, self._board
        with board.hold_sync():
            board.round, board.all_runs, board.criterion = state.rewound, state.shows_all, state.criterion
            board.client = state.client

    def _offer(self, _: object = None) -> None:
        state, history = self._state, self._state.history
        with state.mutex, speaking(state.language):
            own, baselines = state.selected_run, self._offered_baselines()
            offer, idle = offers.change_offer(state, not self._is_lesson)
            conflict = state.conflicts.find() if state.is_shown else None
            can_restore = history.unrestored is not None and not state.is_busy
            others = [each for each in history.runs if each is not own and each.last_round]
            comparable = history.comparable(own) if own else []
            titles = [each.axis.title for each in history.variations]
            self._board.controls = {
                "buttons": [self._button(name) for name in actions.available(state)],
                "busy": state.is_training,
                "live": state.is_live,
                "roles": not self._is_lesson,
                "locked": state.settings.is_locked,
                "baselines": [(translate(label), key) for key, label in baselines.items()],
                "baseline": "" if state.trainer.is_on_baseline else state.options.baseline,  # it is no longer planned
                "pinned": history.pinned.place if history.pinned else 0,
                "earlier": [(each.place, each.name, each not in comparable) for each in others],
                "figures": [with_number(title, titles[: i + 1].count(title)) for i, title in enumerate(titles)],
                "can_repeat": bool(offers.repeatable(state)),
                "restore": translate("Restore the earlier settings and runs") if can_restore else "",
                "offer": offer.label if offer else "",
                "idle": idle,
                "axis": state.example.axis if state.example else "rounds",
                "metric": state.leading_metric,
                "problem": state.trouble.text or (conflict.reason if conflict else ""),
            }

    def _button(self, name: str) -> list[str]:
        label, tooltip, icon = BUTTONS[name]
        label = translate(label)
        if name == "branch":
            label = translate("Branch from round {round}", round=self._state.branching.offered)
        elif name == "pause" and actions.is_held(self._state):
            label, icon = translate("Resume unchanged") if self._state.is_edited else translate("Resume"), "play"
        return [name, label, translate(tooltip), icon]

    def _offered_baselines(self) -> dict[str, str]:
        """Those that differ from the settings. The chosen one is dropped if it does not."""
        state, e = self._state, self._state.settings.experiment
        if self._baselines[0] is not e:
            self._baselines = e, {} if state.is_live else baselines_for(e)
            if state.options.baseline not in self._baselines[1]:
                state.options.baseline = ""
        return self._baselines[1]

    def _set_role(self, client: Any, role: str) -> None:
        from ..state.settings.first_screen import set_role

        with self._state.changing():
            set_role(self._state.settings, client, role)

    def _change_run(self, entry: RunEntry, op: Any, value: Any) -> None:
        state = self._state
        with state.changing():
            if op == "rename":
                state.history.rename(entry, value)
            elif op == "select" and (state.is_live or not state.trainer.current):
                if entry.path and not entry.path.exists():
                    raise BadInput(translate("The folder of “{name}” has been deleted.", name=entry.name))
                state.select(entry)
            elif op == "pin":
                state.history.pinned = entry if value else None
            elif op == "remove":
                state.remove(entry)

    def _handle_curves(self, message: dict[str, Any]) -> None:
        from ..state.curves import actions as curves

        state, action, value = self._state, message.get("action"), message.get("value")
        if message["op"] == "repeat":
            if pair := offers.repeatable(state):
                curves.repeat(state, pair)
        elif action == "show":
            if isinstance(value, int) and 0 <= value < len(state.history.variations) and not state.trainer.current:
                state.select(state.history.variations[value])
        elif shown := state.selected_curves:
            if action != "metrics":  # which the page also sends unasked
                state.report("")
            self._change_curves(shown, action, value, message.get("curve"))

    def _change_curves(self, shown: Variation, action: Any, value: Any, place: Any) -> None:
        from ..state.curves import actions as curves

        state = self._state
        curve = shown.sweeps[place] if place in range(len(shown.sweeps)) else None
        if action == "start":
            curves.start(state, shown)
        elif action == "stop":
            shown.stop()
        elif action == "seeds" or action == "values" and shown.axis.key:
            shown.typed[action] = str(value)
            curves.take_typed(state, shown)
        elif action == "open" and curve:
            curves.open_point(state, shown, curve, str(value))
        elif action == "remove" and curve:
            curves.remove_curve(state, shown, curve)
        elif action == "close":
            curves.close(state)
        with state.changing():
            if action == "at":
                shown.choose(str(value))
            elif action == "metrics" and isinstance(value, list):
                shown.metrics = [*map(str, value)]
