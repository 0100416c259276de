"""The name, colour and reference of each run on a board, and the runs that its exports take."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path

from ...core.errors import BadInput, DiskProblem
from ...core.events import Event
from ...core.language import translate
from ...core.text import without_folders
from ...drawing.short_names import elided
from ...experiments.experiment import Experiment
from ...runs.report.run_names import run_names, with_number
from ...runs.report.selection import Selection
from ...runs.store.about import About
from ...runs.store.lineage import branchings, experiment_in
from ...runs.store.stored_run import StoredRun
from ..kit import field_texts
from .board import MAX_RUNS, Board, _Shown
from .run_changes import changes, nearest, relation

LONGEST = 32   # characters of a name that lists changes


def introduce(board: Board, label: str = "", store: bool = False) -> None:
    """Give the selected run the name and colour that it keeps from now on, unless it has them.

    Args:
        board: The board.
        label: Its name as a baseline. Otherwise it is named after what differs from its reference.
        store: Whether to write both into its folder, where Compare and shared pages find them.
    """
    run, *others = board.runs()
    relate_runs(board)
    if run.label:
        return
    about = _about(run.path)
    if about.colour - 1 in {*range(MAX_RUNS)} - {other.style for other in others}:
        board.change(run, style=about.colour - 1)
    names = [about.label or label] if about.label or label else _names(board)
    taken = {other.name for other in (*others, *board.earlier)}
    numbered = (with_number(names[0], n) for n in count(2))
    name = next(name for some in (names, numbered) for name in some if name not in taken)
    board.change(run, label=name, name=about.title or name)
    if store and run.path:
        with suppress(BadInput, DiskProblem):   # the run itself reports a folder that cannot be written
            StoredRun(run.path).tell(label=name, colour=run.style + 1)


def _names(board: Board) -> list[str]:
    """Names for the selected run, the best first: what differs from its reference, and then from the first run."""
    run, reference = board.runs()[0], board.reference()
    if run.marks:
        return [_branch_name(run.made, run.events)]
    if reference is None:
        return [*run_names([run.made]), elided(without_folders(field_texts.title(run.made.task)), LONGEST)]
    names: list[str] = []
    for other in (reference, min(board.comparable(), key=lambda other: other.place)):
        words = [without_folders(change.name) for change in changes(other.made, run.made)]
        while len(words) > 1 and len(", ".join(words)) > LONGEST:
            words.pop()
        if not words and not names:   # a repetition, which is numbered
            return [other.label] if other.title == run.title else [*run_names([run.made]), other.label]
        names.append(elided(", ".join(words), LONGEST))
    return [*filter(None, names)]


def relate_runs(board: Board) -> None:
    """State how the selected run differs from each other one, choose its reference, and follow renamed folders."""
    runs = [*board.runs(), *board.earlier]
    own = runs[0]
    others = {other.place: other for other in runs[1:] if other.made and other.about == own.about}
    for run in runs:
        board.change(run, name=_about(run.path).title or run.label)
    if own.made is None:
        return
    for other in others.values():
        board.change(other, relation=relation(other.made, own.made, sorted(other.marks), sorted(own.marks)))
    chosen = next((place for place in (board.pinned, own.baseline) if place in others), None)
    board.change(own, against=chosen or nearest({i: other.relation for i, other in others.items()}, own.place) or 0)
    if own.against:
        board.recall(others[own.against])


def _about(path: Path | None) -> About:
    with suppress(BadInput):   # the folder may have been deleted
        return StoredRun(path).about if path else About()
    return About()


def chip_names(runs: Sequence[tuple[str, Experiment, Sequence[Event]]]) -> list[str]:
    """A distinct name for each (title, experiment, events), for runs that were not named one by one in a lab."""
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


def _stored(runs: Sequence[_Shown | None]) -> dict[_Shown, StoredRun]:
    found: dict[_Shown, StoredRun] = {}
    for run in runs:
        with suppress(BadInput):   # the folder may have been deleted
            found |= {run: StoredRun(run.path)} if run and run.path else {}
    return found


def visible_runs(board: Board) -> list[tuple[str, StoredRun]]:
    """The name and record of the selected run, and then of each other run in the plots whose folder still exists."""
    others = board.comparable() if board.all_runs else [board.reference()]
    return [(shown.name, run) for shown, run in _stored([board.runs()[0], *others]).items()]


def shared_runs(board: Board) -> Selection | None:
    """The selected run and all that it can be compared with, in the order of their chips; None if it has no folder."""
    own, reference = board.runs()[0], board.reference()
    runs = sorted([own, *board.comparable()], key=lambda run: run.place)
    found = _stored(runs)
    if own not in found:
        return None
    order = [*found]
    return Selection([*found.values()], [run.name for run in order], [run.style for run in order], order.index(own),
                     order.index(reference) if reference in found else None, board.all_runs)
