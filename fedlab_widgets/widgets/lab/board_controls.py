"""The controls that the board draws for a lab: the run's buttons, the clients' roles, the chips and the sentence."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ...core.language import speaking, translate
from ...experiments.experiment import Experiment
from ...runs.report.differences import settings
from ...runs.report.run_names import method_name
from ...runs.run import Run
from ..runs.phase import Phase
from .board import _Shown
from .run_bar import ALWAYS
from .run_chips import relate_runs

if TYPE_CHECKING:
    from .lab import Lab

REPEATS = 5   # seeds


def offered(lab: Lab) -> dict[str, Any]:
    """What can be used now, for `Board.controls`."""
    bar = lab.bar
    return {"buttons": [[name, button.description, button.tooltip, button.icon] for name in ALWAYS
                        if not (button := bar.buttons[name]).disabled],
            "baselines": [*bar.compare.options[1:]], "baseline": bar.compare.value, "busy": lab.busy,
            "roles": not lab.lesson, "locked": lab.form.host.locked, "pinned": lab.board.pinned,
            "earlier": [(run.place, run.name, run.about != lab.board.runs()[0].about) for run in lab.board.earlier],
            "can_repeat": bool(_repeatable(lab)), "restore": lab._session.offer, **_standard_setting(lab)[0]}


def _repeatable(lab: Lab) -> dict[str, Experiment]:
    """The reference and the selected run by name, if a sweep can train them, and more than their seed differs."""
    own, reference = lab.board.runs()[0], lab.board.reference()
    if reference is None or lab.busy or lab.runner.phase is not Phase.DONE or own.made is None:
        return {}
    differs = reference.relation.distance > ("seed" in reference.relation.keys)
    if not differs or own.made.task.at_sites or own.marks or reference.marks:
        return {}
    return {reference.name: reference.made, own.name + " (2)" * (own.name == reference.name): own.made}


def repeat(lab: Lab) -> None:
    """Make the selected run and its reference the two values of an axis, with further seeds."""
    from .vary.axis import Axis

    if pair := _repeatable(lab):
        with speaking(lab.language):
            lab._vary(Axis("", translate("Run"), pair), REPEATS)


def _standard_setting(lab: Lab) -> tuple[dict[str, str], Callable[[], object] | None]:
    """For the choice that tells the selected run from its reference: the button to its scenario, and its action.

    The page offers it if the choice changed nothing, or if "idle" says why it cannot help.
    """
    reference = lab.board.reference()
    if reference is None or lab.busy or lab.board.edited or not lab.setup.loaded:
        return {}, None
    from ..form.featured import SUBJECTS, why_idle

    for key in (key for key in SUBJECTS if key in reference.relation.keys):
        with speaking(lab.language):
            if offer := lab.setup.demonstration(key):
                idle = why_idle(key, lab.setup.state["controls"][key]["value"], lab.experiment)
                return {"offer": offer[0], "idle": idle}, offer[1]
    return {}, None


def handle(lab: Lab, message: dict[str, Any]) -> None:
    """Carry out what was clicked, unless it is no longer on offer."""
    op, value, bar = message.get("op"), message.get("value"), lab.bar
    run = next((run for run in (*lab.board.runs(), *lab.board.earlier) if run.place == message.get("run")), None)
    if op == "press" and value in ALWAYS:
        bar.buttons[value].click()
    elif op == "role":
        lab.setup.handle(message)
    elif op == "baseline" and value in dict(bar.compare.options).values():
        bar.compare.value = value
    elif op == "repeat":
        repeat(lab)
    elif op == "curves" and lab.variation:
        with lab.form.host.mutex, speaking(lab.language):
            if message.get("action") != "metrics":   # which the page also sends unasked
                lab.say_problem("")
            lab.variation.handle(message)
    elif op == "restore":
        lab._session.is_wanted = True
    elif op == "page":
        lab._saved.add_page(str(value))
    elif op == "offer" and (demonstrate := _standard_setting(lab)[1]):
        with speaking(lab.language):
            demonstrate()
    elif run is not None:
        with speaking(lab.language):
            _change_run(lab, run, op, value)
            relate_runs(lab.board)
            lab._offer_controls()
            if not lab._feed.behind:   # else that follows once the selected run has been drawn
                lab._runs_changed()


def _change_run(lab: Lab, run: _Shown, op: Any, value: Any) -> None:
    selected, *others = lab.board.runs()
    if op == "rename" and run.path:
        Run(run.path).tell(title=value)
    elif op == "select" and not lab.busy:
        _select(lab, run)
    elif op == "pin":
        lab.board.pinned = run.place if value else 0
    elif op == "remove" and not (run is selected and lab.busy):
        stored = [other for other in others if other.path and other.path.exists()]
        lab.board.remove(run)
        if run is selected and stored:
            _select(lab, stored[0])
        elif run is selected:
            lab._reset()


def _select(lab: Lab, run: _Shown) -> None:
    """Show a run with its settings. The board's experiment still holds the user's objects, unlike the stored one."""
    before, edited = lab.experiment, lab.board.edited
    if run.path and lab.runner.show(Run(run.path), run.made):
        name = method_name(settings(json.loads(run.made.to_json())))   # a baseline's own is in no menu
        lab.setup.choices.last = ""   # or its description would stand beside another run
        lab.form.show(run.made.changed(**{"name": name} | lab.form.host.fixed))
        if edited:
            lab.setup.replaced(before)
