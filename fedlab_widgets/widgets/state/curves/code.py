"""The curves as Python: a call of `fl.sweep` for each, and their figure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ....experiments.experiment import Experiment
from ....experiments.python_code import edits, expression, leads_to, on_one_line, one_namespace, preamble, source_of
from ....experiments.supplied import supplied_in
from .curve_sweep import CurveSweep


@one_namespace()
def as_python(curves: Mapping[str, CurveSweep], seeds: int, metrics: Sequence[str]) -> str:
    """A cell that finds the lab's runs in their folders, trains any missing ones, and draws these metrics."""
    lines = ["import fedlab_widgets as fl", ""]
    current = [curve for curve in curves.values() if not curve.is_outdated]
    for e in (e for curve in current for e in (curve.settings, *curve.cells.values())):
        lines += [line for line in preamble(e) if line not in lines]
    lines.append("sweeps = {}")
    for name, curve in curves.items():
        lines += ["", *_sweep(name, curve, seeds)]
    chosen = f", metrics={source_of(tuple(metrics), 0)}" if metrics else ""
    return "\n".join([*lines, "", f"figure = fl.plot_sweeps(sweeps{chosen})", "figure", ""])


def _sweep(name: str, curve: CurveSweep, seeds: int) -> Iterator[str]:
    for value, reason in curve.refusals.items():
        yield on_one_line(f"# {value} is left out: {reason}")
    if curve.path is None:
        return
    name, title, out = (source_of(str(text), 0) for text in (name, curve.axis.title, curve.path))
    if curve.is_outdated:
        yield f"sweeps[{name}] = fl.open_sweep({out})  # trained with an earlier version of your code"
        return
    yield f"experiment = {expression(curve.settings)}"
    yield "values = {"
    for value, cell in curve.cells.items():
        yield f"    {source_of(value, 0)}: {_difference(curve.settings, cell)},"
    yield "}"
    yield f"sweeps[{name}] = fl.sweep(experiment, {{{title}: values}}, seeds={seeds}, out={out})"


def _difference(settings: Experiment, cell: Experiment) -> str:
    """The changes that lead to a value's experiment, or that experiment if no plain changes do."""
    whole = dict(edits(settings, cell, deep=False))
    by_field = whole if any(map(supplied_in, whole.values())) else dict(edits(settings, cell, deep=True))
    for changes in (by_field, whole):
        if leads_to(settings, changes, cell):
            items = (f"{source_of(path, 0)}: {source_of(value, 4)}" for path, value in changes.items())
            return "{" + ", ".join(items) + "}"
    return expression(cell).replace("\n", "\n    ")
