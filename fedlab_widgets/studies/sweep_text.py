"""A sweep in the words of a paper's methods section: a paragraph of what all runs share, and then what differs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import TYPE_CHECKING

from ..core.events import Event
from ..core.text import continued, listed
from ..experiments.labels import path_label
from ..parts.fairness.base import PARTIAL
from ..runs.figures.over_rounds import started
from ..runs.notices import Notices
from ..runs.report.compound import facts_of
from ..runs.report.methods_setup import attacks_and_privacy, setup
from ..runs.report.methods_text import _software, with_references
from ..runs.run import Run

if TYPE_CHECKING:
    from .sweep_results import Sweep

Cell = tuple[str, ...]  # the name of one choice on each axis


def sweep_text(sweep: Sweep) -> str:
    """What `Sweep.methods_text` returns."""
    cells: dict[Cell, list[Run]] = {}
    for row in sweep.data.to_dict("records"):
        if row["status"] == "finished":
            cells.setdefault(tuple(row[axis] for axis in sweep.axes), []).append(Run(sweep.path / row["folder"]))
    if not cells:
        return f"No run in {sweep.path} has finished, so there is nothing to report."
    runs = [run for its in cells.values() for run in its]
    statements = _by_cells({cell: _sentences(its) for cell, its in cells.items()})
    shared = statements.pop(tuple(cells), [])

    labels = [path_label(runs[0].experiment, axis) for axis in sweep.axes]
    choices = " and ".join(
        f"{label} ({listed(names)})" for label, names in zip(labels, sweep.axes.values(), strict=True)
    )
    lost = len(sweep.data) + len(sweep.missing) - len(runs)
    unfinished = f", and {lost:,} that did not finish" if lost else ""
    opening = (
        f"We ran every {'combination' if len(labels) > 1 else 'choice'} of {choices}: {len(runs):,} runs{unfinished}."
    )
    paragraph = " ".join([opening, *shared, *_software(runs, started(runs[0]))])
    text = "\n\n".join(filter(None, (paragraph, *_differences(statements, [*cells], labels), " ".join(sweep.notes))))
    return with_references(text, (its[0].experiment for its in cells.values()))


def _sentences(runs: Sequence[Run]) -> list[str]:
    """What is true of one cell's runs. What depends on the seed is stated for the first, and says so."""
    first, *others = ({fact for sentence in _description(run) for fact in facts_of(sentence)} for run in runs)
    of_first_only = first - first.intersection(*others)
    together = Run(runs[0].path, [*runs[1:]])
    sentences = []
    for sentence in _description(together):
        if of_first_only.isdisjoint(facts_of(sentence)):
            sentences.append(sentence)
        else:
            sentences += [_of_seed(fact, together) if fact in of_first_only else fact for fact in facts_of(sentence)]
    return [*sentences, *_warnings(runs)]


def _description(run: Run) -> list[str]:
    start = started(run)
    return [*setup(run, start), *attacks_and_privacy(run, start)]


def _of_seed(fact: str, run: Run) -> str:
    return f"With seed {run.experiment.seed}, {continued(fact)}"


def _warnings(runs: Sequence[Run]) -> Iterator[str]:
    """One sentence for each topic, in the words of the first run that warned of it."""
    by_run = [_findings(run.events) for run in runs]
    for finding in _findings(event for run in runs for event in run.events):
        is_same = all(finding in each for each in by_run)
        yield f"{'Each run' if is_same else 'A run'} warned that {finding}."


def _findings(events: Iterable[Event]) -> list[str]:
    notices = Notices(events)
    return [*notices.findings(), *notices.findings(PARTIAL)]


def _by_cells(sentences: Mapping[Cell, Sequence[str]]) -> dict[tuple[Cell, ...], list[str]]:
    """Each fact once, under the cells of which it is true. A sentence stays whole if its facts hold for the same."""
    holders: dict[str, dict[Cell, None]] = defaultdict(dict)
    for cell, its in sentences.items():
        for fact in chain(*map(facts_of, its)):
            holders[fact][cell] = None

    statements: dict[tuple[Cell, ...], list[str]] = defaultdict(list)
    for cell, its in sentences.items():
        for sentence in its:
            found = [(tuple(holders[fact]), fact) for fact in facts_of(sentence)]
            if len({cells for cells, _ in found}) == 1:
                found = [(found[0][0], sentence)]
            for cells, text in found:
                if cell == cells[0]:
                    statements[cells].append(text)
    return statements


def _differences(
    statements: Mapping[tuple[Cell, ...], Sequence[str]], cells: Sequence[Cell], axes: Sequence[str]
) -> Iterator[str]:
    """A paragraph for each set of runs, with those of one axis together."""

    def place(some: tuple[Cell, ...]) -> tuple[int, list[int]]:
        limited = [*_choices(some, cells)]
        return len(limited), limited

    for some in sorted(statements, key=place):
        yield f"In the runs with {_label(some, cells, axes)}, {continued(' '.join(statements[some]))}"


def _choices(some: Collection[Cell], cells: Sequence[Cell]) -> dict[int, list[str]]:
    """By the position of each axis that is not covered in full, the choices that some cells have."""
    found = {i: [*dict.fromkeys(cell[i] for cell in some)] for i in range(len(cells[0]))}
    return {i: names for i, names in found.items() if len(names) < len({cell[i] for cell in cells})}


def _label(some: Collection[Cell], cells: Sequence[Cell], axes: Sequence[str]) -> str:
    """Some cells by their choices, or one by one if those would include others."""
    choices = _choices(some, cells)
    included = [cell for cell in cells if all(cell[i] in names for i, names in choices.items())]
    if len(included) > len(some):
        return ", and with ".join(_label([cell], cells, axes) for cell in some)
    quoted = {i: " or ".join(f"“{name}”" for name in names) for i, names in choices.items()}
    return " and ".join(f"{continued(axes[i])} {names}" for i, names in quoted.items())
