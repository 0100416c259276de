"""The names of the runs on a board, and the runs that its exports take."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from ...core.errors import BadInput
from ...core.events import Event
from ...core.language import translate
from ...experiments.experiment import Experiment
from ...runs.report.run_names import run_names, with_number
from ...runs.run import Run
from ...runs.store.lineage import branchings, experiment_in
from .board import Board
from .board_feed import compared


def chip_names(runs: Sequence[tuple[str, Experiment, Sequence[Event]]]) -> list[str]:
    """A distinct name for each (title, experiment, events): the title, the last change of a branch, or what differs."""
    names = [title or _branch_name(e, events) for title, e, events in runs]
    whole = {i: e for i, (_, e, events) in enumerate(runs) if not branchings(events)}
    among_all = dict(zip(whole, run_names([*whole.values()]), strict=True))
    for shared in dict.fromkeys(names):   # runs without a name, or with the same one, are told apart from each other
        alike = [i for i, name in enumerate(names) if name == shared]
        if len(alike) == 1:
            names[alike[0]] = shared or among_all[alike[0]]
            continue
        for i, name in zip(alike, run_names([runs[i][1] for i in alike], max(38 - len(shared), 16)), strict=True):
            names[i] = f"{shared}, {name}" if shared else name
    return [with_number(name, names[:i].count(name) + 1) if name in names[:i] else name for i, name in enumerate(names)]


def _branch_name(e: Experiment, events: Sequence[Event]) -> str:
    if not (points := branchings(events)):
        return ""
    change = run_names([experiment_in(points[-1].round, e, events), e], most=22)[1]
    return translate("{change} after round {round}", change=change, round=points[-1].round)


def name_runs(board: Board) -> None:
    """Name all runs again, because a name states a difference from the others, and list what names leave out."""
    runs = sorted((run for run in board.runs() if run.made), key=lambda run: run.place)
    names = chip_names([(_title(run.path) or run.label, run.made, run.events) for run in runs])
    selected = board.runs()[0].made
    for run, name in zip(runs, names, strict=True):
        board.change(run, name=name, differs=compared(run.made, selected) if selected else "")


def _title(path: Path | None) -> str:
    with suppress(BadInput):   # the folder may have been deleted
        return Run(path).about.title if path else ""
    return ""


def visible_runs(board: Board) -> list[tuple[str, Run]]:
    """The name and record of the selected run, and then of each other run in the plots whose folder still exists."""
    found = []
    for run in (board.runs()[0], *board.compared()):
        with suppress(BadInput):
            found += [(run.name, Run(run.path))] if run.path else []
    return found
