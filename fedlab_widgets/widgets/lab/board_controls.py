"""The controls that the board draws for a lab: the run's buttons, the clients' roles and the run chips."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from ...core.language import speaking
from ...runs.report.differences import settings
from ...runs.report.run_names import method_name
from ...runs.run import Run
from .board import _Shown
from .run_bar import ALWAYS
from .run_chips import name_runs

if TYPE_CHECKING:
    from .lab import Lab


def offered(lab: Lab) -> dict[str, Any]:
    """What can be used now, for `Board.controls`."""
    bar = lab.bar
    return {"buttons": [[name, button.description, button.tooltip, button.icon] for name in ALWAYS
                        if not (button := bar.buttons[name]).disabled],
            "baselines": [*bar.compare.options[1:]], "baseline": bar.compare.value, "busy": lab.busy,
            "roles": not lab.lesson, "locked": lab.form.host.locked}


def handle(lab: Lab, message: dict[str, Any]) -> None:
    """Carry out what was clicked, unless it is no longer on offer."""
    op, value, bar = message.get("op"), message.get("value"), lab.bar
    run = next((run for run in lab.board.runs() if run.place == message.get("run")), None)
    if op == "press" and value in ALWAYS:
        bar.buttons[value].click()
    elif op == "role":
        lab.setup.handle(message)
    elif op == "baseline" and value in dict(bar.compare.options).values():
        bar.compare.value = value
    elif run is not None:
        with speaking(lab.language):
            _change_run(lab, run, op, value)
            name_runs(lab.board)
            if not lab._feed.behind:   # else that follows once the selected run has been drawn
                lab._runs_changed()


def _change_run(lab: Lab, run: _Shown, op: Any, value: Any) -> None:
    selected, *others = lab.board.runs()
    if op == "rename" and run.path:
        Run(run.path).tell(title=value)
    elif op == "select" and not lab.busy:
        _select(lab, run)
    elif op in ("hide", "remove") and not (run is selected and lab.busy):
        stored = [other for other in others if other.path and other.path.exists()]
        if op == "remove":
            lab.board.remove(run)
        elif run is not selected or stored:
            lab.board.change(run, hidden=bool(value))
        if run is selected and stored:
            _select(lab, min(stored, key=lambda other: other.hidden))
        elif run is selected and op == "remove":
            lab._reset()


def _select(lab: Lab, run: _Shown) -> None:
    """Show a run with its settings. The board's experiment still holds the user's objects, unlike the stored one."""
    before, edited = lab.experiment, lab.board.edited
    if run.path and lab.runner.show(Run(run.path), run.made):
        name = method_name(settings(json.loads(run.made.to_json())))   # a baseline's own is in no menu
        lab.form.show(run.made.changed(**{"name": name} | lab.form.host.fixed))
        if edited:
            lab.setup.replaced(before)
