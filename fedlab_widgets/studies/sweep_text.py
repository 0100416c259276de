"""A sweep in the words of a paper's methods section: what all its runs share, then what belongs to each choice."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..core.events import Started
from ..core.text import listed
from ..runs.report.methods_text import _guarded, _setup, _software, with_references
from ..runs.run import Run

if TYPE_CHECKING:
    from .sweep_results import Sweep

Cells = dict[tuple[str, ...], list[str]]   # the sentences about the runs of a cell


def sweep_text(sweep: Sweep) -> str:
    """What `Sweep.methods_text` returns."""
    cells: dict[tuple[str, ...], list[Run]] = {}
    for row in sweep.data.to_dict("records"):
        if row["status"] == "finished":
            cells.setdefault(tuple(row[axis] for axis in sweep.axes), []).append(Run(sweep.path / row["folder"]))
    if not cells:
        return f"No run in {sweep.path} has finished, so there is nothing to report."
    runs = [run for its in cells.values() for run in its]
    said = {names: _sentences(Run(its[0].path, its[1:])) for names, its in cells.items()}
    shared = [line for line in next(iter(said.values())) if all(line in lines for lines in said.values())]
    choices = " with every choice of ".join(f"{_spoken(axis)} ({listed(names)})" for axis, names in sweep.axes.items())
    lost = len(sweep.data) + len(sweep.missing) - len(runs)
    unfinished = f", and {lost:,} that did not finish" if lost else ""
    first = f"We ran every choice of {choices}: {len(runs):,} runs{unfinished}."
    apart = _apart(said, shared, [*map(_spoken, sweep.axes)])
    paragraphs = [first, *sweep.notes, *shared], *apart, _software(runs, _started(runs[0]))
    return with_references("\n\n".join(map(" ".join, paragraphs)), (its[0].experiment for its in cells.values()))


def _sentences(run: Run) -> list[str]:
    lines = [*_setup(run, _started(run)), *_guarded(run, _started(run))]
    return [sentence for line in lines for sentence in _without_sampling(line, run)]


def _without_sampling(line: str, run: Run) -> list[str]:
    """Who takes part becomes a sentence of its own, since methods share it although their training differs."""
    sampling = f"In each round {run.experiment.as_it_works().schedule.phrase()}"
    training = line.removeprefix(f"{sampling}; ")
    return [line] if training == line else [f"{sampling}.", training[:1].upper() + training[1:]]


def _started(run: Run) -> Started:
    return next(event for event in run.events if isinstance(event, Started))


def _apart(said: Cells, shared: list[str], axes: list[str]) -> Iterator[list[str]]:
    """What is said of one choice, whatever stands beside it, and last of one cell alone."""
    told = {names: set(shared) for names in said}
    choices = [{f"{axis} {name}": [names for names in said if names[i] == name]
                for name in dict.fromkeys(names[i] for names in said)} for i, axis in enumerate(axes)]
    alone = {" and ".join(f"{axis} {name}" for axis, name in zip(axes, names, strict=True)): [names] for names in said}
    for its in (*choices, alone):
        lines = {name: [line for line in said[cells[0]] if all(line in said[c] for c in cells)
                        and not all(line in told[c] for c in cells)]
                 for name, cells in its.items()}
        for name, cells in its.items():
            for names in cells:
                told[names].update(lines[name])
        if found := [f"With {name}: {' '.join(some)}" for name, some in lines.items() if some]:
            yield found


def _spoken(axis: str) -> str:
    return axis.replace("_", " ").replace(".", " ")
