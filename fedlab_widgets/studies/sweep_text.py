"""A sweep in the words of a paper's methods section: a paragraph of what all runs share, and a table of the rest."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from ..core.events import Started
from ..core.text import listed
from ..experiments.labels import capitalised
from ..runs.report.methods_text import _guarded, _setup, _software, with_references
from ..runs.run import Run

if TYPE_CHECKING:
    from .sweep_results import Sweep

Cell = tuple[str, ...]  # the name of one choice on each axis

# Outside parentheses: where a sentence ends, where one could, and where it takes a clause that could be left out.
BREAK = re.compile(r"(\. (?=[A-Z])|; |, (?=with |and ))(?![^(]*\))")
SERVER = "the server "  # the subject that aggregators and server optimisers share


class Clause(NamedTuple):
    """A clause, what joins it to the one before, and the clauses without which it would mean something else."""

    text: str
    joint: str
    context: tuple[str, ...]

    @property
    def key(self) -> tuple[str, ...]:
        return (*self.context, self.text)


def sweep_text(sweep: Sweep) -> str:
    """What `Sweep.methods_text` returns."""
    cells: dict[Cell, list[Run]] = {}
    for row in sweep.data.to_dict("records"):
        if row["status"] == "finished":
            cells.setdefault(tuple(row[axis] for axis in sweep.axes), []).append(Run(sweep.path / row["folder"]))
    if not cells:
        return f"No run in {sweep.path} has finished, so there is nothing to report."
    runs = [run for its in cells.values() for run in its]
    statements = _by_cells({cell: _sentences(Run(its[0].path, its[1:])) for cell, its in cells.items()})
    shared = statements.pop(tuple(cells), [])

    choices = " with every choice of ".join(f"{_spoken(axis)} ({listed(names)})" for axis, names in sweep.axes.items())
    lost = len(sweep.data) + len(sweep.missing) - len(runs)
    unfinished = f", and {lost:,} that did not finish" if lost else ""
    opening = f"We ran every choice of {choices}: {len(runs):,} runs{unfinished}."
    paragraph = " ".join([opening, *sweep.notes, *shared, *_software(runs, _started(runs[0]))])
    table = _table(statements, [*cells], [*map(_spoken, sweep.axes)])
    return with_references("\n\n".join(filter(None, (paragraph, table))), (its[0].experiment for its in cells.values()))


def _sentences(run: Run) -> list[str]:
    return [*_setup(run, _started(run)), *_guarded(run, _started(run))]


def _started(run: Run) -> Started:
    return next(event for event in run.events if isinstance(event, Started))


def _by_cells(sentences: Mapping[Cell, Sequence[str]]) -> dict[tuple[Cell, ...], list[str]]:
    """Each statement once, under the cells of which it is true. A sentence is cut only where these change."""
    clauses = {cell: [[*_clauses(sentence)] for sentence in its] for cell, its in sentences.items()}
    holders: dict[tuple[str, ...], dict[Cell, None]] = defaultdict(dict)
    for cell, its in clauses.items():
        for clause in (clause for sentence in its for clause in sentence):
            holders[clause.key][cell] = None

    statements: dict[tuple[Cell, ...], list[str]] = defaultdict(list)
    for cell, its in clauses.items():
        for sentence in its:
            for cells, stretch in groupby(sentence, lambda clause: tuple(holders[clause.key])):
                if cell == cells[0]:
                    statements[cells].append(_sentence(stretch))
    return statements


def _clauses(sentence: str) -> Iterator[Clause]:
    pieces = ["", *BREAK.split(sentence.removesuffix("."))]
    context: tuple[str, ...] = ()
    for joint, text in zip(pieces[::2], pieces[1::2], strict=True):
        stands_alone = joint != ", " and not text.startswith("it ")
        clause = Clause(text, joint, () if stands_alone else context)
        context = clause.key
        yield clause


def _sentence(clauses: Iterable[Clause]) -> str:
    first, *others = clauses
    opening = first.text.removeprefix("and ")
    if opening != first.text and first.context[0].startswith(SERVER):
        opening = SERVER + opening
    if first.joint:
        opening = capitalised(opening)
    return opening + "".join(clause.joint + clause.text for clause in others) + "."


def _table(statements: Mapping[tuple[Cell, ...], Sequence[str]], cells: Sequence[Cell], axes: Sequence[str]) -> str:
    """A Markdown table, with the rows of one axis together."""
    if not statements:
        return ""

    def place(some: tuple[Cell, ...]) -> tuple[int, list[int]]:
        limited = [*_choices(some, cells)]
        return len(limited), limited

    rows = [("Runs", "What differs"), ("---", "---")]
    rows += [(_label(some, cells, axes), " ".join(statements[some])) for some in sorted(statements, key=place)]
    return "\n".join(f"| {_escaped(runs)} | {_escaped(text)} |" for runs, text in rows)


def _choices(some: Collection[Cell], cells: Sequence[Cell]) -> dict[int, list[str]]:
    """By the position of each axis that is not covered in full, the choices that some cells have."""
    found = {i: [*dict.fromkeys(cell[i] for cell in some)] for i in range(len(cells[0]))}
    return {i: names for i, names in found.items() if len(names) < len({cell[i] for cell in cells})}


def _label(some: Collection[Cell], cells: Sequence[Cell], axes: Sequence[str]) -> str:
    """Some cells by their choices, or one by one if those would include others."""
    choices = _choices(some, cells)
    included = [cell for cell in cells if all(cell[i] in names for i, names in choices.items())]
    if len(included) > len(some):
        return "; ".join(_label([cell], cells, axes) for cell in some)
    return capitalised(", with ".join(f"{axes[i]} {listed(names)}" for i, names in choices.items()))


def _escaped(text: str) -> str:
    return " ".join(text.replace("|", "\\|").split())


def _spoken(axis: str) -> str:
    return axis.replace("_", " ").replace(".", " ")
