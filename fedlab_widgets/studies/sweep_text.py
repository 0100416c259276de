"""A sweep in the words of a paper's methods section: a paragraph of what all runs share, and a table of the rest."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import groupby
from typing import TYPE_CHECKING, NamedTuple

from ..core.events import Started
from ..core.text import listed
from ..experiments.labels import capitalised, path_label
from ..parts.fairness.base import PARTIAL
from ..runs.notices import Notices, topic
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
    paragraph = " ".join([opening, *shared, *_software(runs, _started(runs[0]))])
    table = _table(statements, [*cells], labels)
    text = "\n\n".join(filter(None, (paragraph, table, " ".join(sweep.notes))))
    return with_references(text, (its[0].experiment for its in cells.values()))


def _sentences(runs: Sequence[Run]) -> Iterator[str]:
    """What is true of one cell's runs. What depends on the seed is stated for the first."""
    first, *others = ([*_setup(run, _started(run))] for run in runs)
    whole = Run(runs[0].path, [*runs[1:]])
    for sentence in _setup(whole, _started(whole)):
        depends_on_seed = sentence in first and any(sentence not in each for each in others)
        yield f"With seed {whole.experiment.seed}, {sentence[0].lower()}{sentence[1:]}" if depends_on_seed else sentence
    yield from _guarded(whole, _started(whole))

    by_run = [[*notices.findings(), *notices.findings(PARTIAL)] for notices in (Notices(run.events) for run in runs)]
    for finding in {topic(finding): finding for each in reversed(by_run) for finding in each}.values():
        is_same = all(finding in each for each in by_run)
        yield f"{'Each run' if is_same else 'A run'} warned that {finding}."


def _started(run: Run) -> Started:
    return next(event for event in run.events if isinstance(event, Started))


def _by_cells(sentences: Mapping[Cell, Iterable[str]]) -> dict[tuple[Cell, ...], list[str]]:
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
    opening = _standing_alone(first) if first.joint else first.text
    return opening + "".join(clause.joint + clause.text for clause in others) + "."


def _standing_alone(clause: Clause) -> str:
    """A clause from inside a sentence, with the subject or object that it had there."""
    text, lead = clause.text.removeprefix("and "), clause.context[0].lower() if clause.context else ""
    if text.startswith(SERVER):
        text = re.sub(r" them\b", " the updates", text, count=1).replace(" their ", " the updates' ", 1)
    elif lead.startswith(SERVER) and text != clause.text:
        text = SERVER + text
    elif lead.startswith("clients ") and text.startswith("with "):
        text = f"clients trained {text}"
    return capitalised(text)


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
    return ", ".join(f"{axes[i]}: {listed(names)}" for i, names in choices.items())


def _escaped(text: str) -> str:
    return " ".join(text.replace("|", "\\|").split())
