"""The charts of one run over its rounds, each with the columns that it draws. None of this needs pandas or plotly."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import wraps
from itertools import accumulate
from typing import Any, NamedTuple

from ...core.data.metrics import NOISE_MARGIN
from ...core.errors import BadInput
from ...core.events import RoundEnded, Started
from ...drawing.chart import DASHES, Axis, Band, Chart, Label, Line, Mark, Points, Segments, last_of, style
from ...drawing.numbers import number
from ...drawing.theme import ATOMS, LINES
from ..privacy.privacy_guarantees import Guarantee
from ..report.headline_metric import formatted, headline_of
from ..report.primary_metric import PrimaryMetric, client_history, honest_values
from ..report.run_metrics import guarantee
from ..store.lineage import marker, parent_events
from ..store.stored_run import StoredRun

AXES = {"rounds": ("round", "Round"), "MB": ("MB", "Communication (MB)"), "seconds": ("seconds", "Time (s)"),
        "time": ("virtual time", "Virtual time")}   # x -> its column and title
EDGES = {"redundant": (), "unique": (7, 3), "masked": (2, 2)}


class Plot(NamedTuple):
    chart: Chart
    columns: dict[str, list[float]]


def positions(run: StoredRun, x: str) -> list[float]:
    """The position of each round on one of `AXES`. Raises BadInput for another axis."""
    if x not in AXES:
        raise BadInput(f"x = {x!r} is not a valid axis; choose rounds, MB, seconds or time")
    if x == "MB":
        return [sent / 1e6 for sent in accumulate(row["bytes_up"] + row["bytes_down"] for row in run.rows)]
    if x == "seconds":
        return list(accumulate(row.get("simulated") or row["seconds"] for row in run.rows))
    return [row["round" if x == "rounds" else "time"] for row in run.rows]


class _Rounds:
    """The rounds of a run in which a column has a value, along one of `AXES`."""

    def __init__(self, run: StoredRun, x: str, column: str = "round"):
        every = positions(run, x)
        if x == "MB" and not every[-1]:
            raise BadInput(f"{run.path} sent nothing; plot convergence over rounds, seconds or time instead of MB")
        kept = [i for i, row in enumerate(run.rows) if row.get(column) is not None]
        kept = kept or [i for i, row in enumerate(run.rows) if column in row]   # evaluated, but undefined
        if not kept:
            raise BadInput(f"{run.path} has no evaluation of {column}; add fl.Accuracy() to evaluate.readings")
        self.rows, self.x = [run.rows[i] for i in kept], [every[i] for i in kept]
        self.columns = {"round": self["round"], AXES[x][0]: self.x}
        self.axis = Axis.between(self.x[0] if x == "rounds" else 0, self.x[-1], AXES[x][1], whole=x == "rounds")

    def __getitem__(self, column: str) -> list[float]:
        return [math.nan if row.get(column) is None else row[column] for row in self.rows]


def _over_parent(describe: Callable[..., Plot]) -> Callable[..., Plot]:
    """Give the chart of a branch a marker at each change and, in grey, the parent's counterpart of its last line."""
    @wraps(describe)
    def plot(run: StoredRun, x: str = "rounds", **options: Any) -> Plot:
        chart, columns = describe(run, x, **options)
        if not run.branch_points:
            return Plot(chart, columns)
        marks, across, y = list(chart.marks), chart.x, chart.y
        parent = type(run)(run.path)
        parent.events = parent_events(run._folder, run.events)
        with suppress(BadInput, StopIteration):   # the parent's results are lost, or lack this metric
            name = next(mark.name for mark in reversed(marks) if isinstance(mark, Line))
            theirs = describe(parent, x, **options).chart if parent.events else replace(chart, marks=())
            line = next(mark for mark in theirs.marks if isinstance(mark, Line) and mark.name == name)
            marks.insert(0, replace(line, name=f"parent run: {name}", colour="soft", width=2, dash=(), legend=True,
                                    rank=5))
            across, y = (replace(a, limits=(min(a.limits[0], b.limits[0]), max(a.limits[1], b.limits[1])))
                         for a, b in ((across, theirs.x), (y, theirs.y)))
        every = positions(run, x)
        for i, point in enumerate(run.branch_points):
            marks.append(Line([every[point.round - 1]] * 2, y.limits, 1.5, DASHES[2 + i % 6], colour="purple",
                              rank=6 + i, name=f"after round {point.round}: {marker(point, run.experiment)}"))
        return Plot(replace(chart, x=across, y=y, marks=marks), columns)
    return plot


@_over_parent
def convergence(run: StoredRun, x: str = "rounds", clients: bool = True) -> Plot:
    """The run's headline metric. The task's primary metric comes with its baseline and, if `clients`, each client."""
    metric, headline = PrimaryMetric.of(run.events), headline_of(run.experiment, run.events)
    rounds = _Rounds(run, x, headline.column)
    columns = rounds.columns | {"test set": rounds[metric.name], "mean client": rounds["mean_client"],
                                "always guessing": [metric.baseline] * len(rounds.x)}
    if headline.scale == "exp" or headline.column not in (metric.name, "mean_client"):
        lines = []
        for each, colour, dash in ((headline, "ink", ()), (headline.beside, "blue", (7, 4))):
            if each is not None:
                y = columns[each.label] = [each.value(row) for row in rounds.rows]
                lines.append(Line(rounds.x, y, 2.5, dash, name=each.label, colour=colour,
                                  value=formatted(each, last_of(y))))
        title = "" if headline.beside else headline.label
        return Plot(Chart(rounds.axis, Axis.around(_values(lines), title, headline.scale == "percent"), lines), columns)
    is_noisy = run.experiment.task.has_noisy_counts   # a client's value may then be all noise
    has_clients = clients and not (is_noisy or run.experiment.partition.splits_columns)
    marks = _clients(run, rounds, metric, columns) if has_clients else []
    marks += [Line(rounds.x, columns["always guessing"], 1.5, (9, 5), name=metric.baseline_label, colour="soft",
                   rank=4),
              Line(rounds.x, columns["test set"], 3, name="test set")]
    if not is_noisy or headline.column == "mean_client":
        marks.insert(-1, Line(rounds.x, columns["mean client"], 2, (7, 4), name="mean client", colour="blue", rank=1))
    marks = [replace(mark, value=formatted(headline, last_of(mark.y))) if isinstance(mark, Line) and mark.y else mark
             for mark in marks if not isinstance(mark, Line) or not mark.y or math.isfinite(last_of(mark.y))]
    up = Axis.around(_values(marks), metric.title, metric.in_percent)
    if selected := run.selected_round:
        at = positions(run, x)[selected - 1]
        marks.append(Segments([((at, up.limits[0]), (at, up.limits[1]))], 1.5, (2, 3), colour="green", rank=5,
                              name=f"selected: round {selected}"))
    margin = max((row.get(metric.name + NOISE_MARGIN) or 0.0 for row in rounds.rows), default=0.0)
    note = f"Noisy counts: the test {metric.label} is uncertain by up to {metric.format(margin)}." if margin else ""
    return Plot(Chart(rounds.axis, up, marks, note=note), columns)


def _clients(run: StoredRun, rounds: _Rounds, metric: PrimaryMetric, columns: dict[str, list[float]]) -> list[Mark]:
    """Each round's worst value over each client or, of many clients, the range. Adds them to `columns`."""
    known, names = client_history(run.events), client_names(run)
    each = {i: [known.get(row["round"], {}).get(i, math.nan) for row in rounds.rows]
            for i in dict.fromkeys(i for values in known.values() for i in values)}
    last = {i: line[-1] for i, line in each.items() if math.isfinite(line[-1])}
    if not last or len(each) > LINES:
        if math.isnan(last_of(rounds["worst_client"])):
            return []
        worst, best = columns["worst client"], columns["best client"] = rounds["worst_client"], rounds["best_client"]
        return [Band(rounds.x, worst, best, name="worst to best client", colour="sky", opacity=0.22, rank=2),
                Line(rounds.x, worst, 1.5, name="worst client of each round", colour="vermillion", rank=3)]
    columns["worst client"] = rounds["worst_client"]
    for i, line in each.items():
        columns[f"{names[i]} (client {i})" if names[i] in columns else names[i]] = line
    honest = next(reversed(client_history(run.events, honest_values).values()), last)
    lagging = min(last, key=lambda i: metric.sign * honest[i] if math.isfinite(honest[i]) else math.inf)
    samples = next(client["held_out"] for client in started(run).clients if client["client"] == lagging)
    return [*(Line(rounds.x, line, 1, name=names[i], colour="sky", opacity=0.7, legend=False)
              for i, line in each.items()), Line([], [], 1, name="clients", colour="sky", rank=2),
            Line(rounds.x, rounds["worst_client"], colour="vermillion", rank=3,
                 name=f"worst client (last: {names[lagging]}, n = {samples:,})")]


@_over_parent
def disparity(run: StoredRun, x: str = "rounds") -> Plot:
    """The decomposition as a stack, with ticks where chance alone would end each part, and brackets for the sums."""
    if started(run).kind != "classification":
        raise BadInput(f"The disparity decomposition needs a classification task; see run.groups for {run.metric} by "
                       "group")
    if all(row.get("unique") is None for row in run.rows):
        raise BadInput(f"{run.path} has no disparity decomposition: its data has no groups, or evaluate.readings lacks "
                       "it; choose task=adult, or give from_arrays a group")
    rounds = _Rounds(run, x, "unique")
    columns = (rounds.columns | {atom: rounds[atom] for atom in ATOMS}
               | {kind: rounds[f"{kind}_disparity"] for kind in ("global", "local")}
               | {f"chance, {atom}": rounds[f"{atom}_hi"] for atom in ATOMS})
    marks: list[Mark] = []
    floor, chance = [0.0] * len(rounds.x), []
    for rank, atom in enumerate(ATOMS):
        top = _added(floor, columns[atom])
        opacity = 0.1 if last_of(columns[atom]) <= last_of(columns[f"chance, {atom}"]) else 0.4   # could be chance
        marks.append(Band(rounds.x, floor, top, EDGES[atom], name=atom, colour=atom, opacity=opacity, rank=-rank))
        if any(bits >= 5e-5 for bits in columns[atom]):   # the tick of an empty band would read as its value
            chance.append(Points(rounds.x, _added(floor, columns[f"chance, {atom}"]), "line-ew", 8, colour=atom))
        floor = top
    if chance and math.isfinite(last_of(chance[-1].y)):
        marks += [*chance, Points([math.nan], [math.nan], "line-ew", name="upper end of null range", rank=1)]
    y = Axis.around(_values(marks), "Disparity (bits)", zero=True)
    (first, last), lower = rounds.axis.limits, columns["redundant"][-1]
    unit, height = (last - first) / 100, y.limits[1]
    for at, kind, low, high in ((last + 5 * unit, "global", 0, lower + columns["unique"][-1]),
                                (last + 15 * unit, "local", lower, floor[-1])):
        ends = [((at - 1.5 * unit, end), (at, end)) for end in (low, high)]
        marks += [Segments([((at, low), (at, high)), *ends], 1.4),
                  Label((at, min(max((low + high) / 2, 0.25 * height), 0.75 * height)), f"{kind} {high - low:.4f}",
                        shift=(9, 0), upright=True)]
    across = replace(rounds.axis, limits=(first, last + 24 * unit), ticks=rounds.axis.marks())
    acts_at_end = any(part.post_processes for part in run.experiment.fairness)
    return Plot(Chart(across, y, marks, note="The mitigation acts only after the last round." * acts_at_end), columns)


@_over_parent
def communication(run: StoredRun, x: str = "rounds") -> Plot:
    """Cumulative upload and download."""
    rounds = _Rounds(run, x)
    down, up = ([sent / 1e6 for sent in accumulate(rounds[column])] for column in ("bytes_down", "bytes_up"))
    lines = [Line(rounds.x, down, 4, name="download", colour="sky", value=f"{number(down[-1])} MB"),
             Line(rounds.x, up, 2, (7, 4), name="upload", colour="vermillion", value=f"{number(up[-1])} MB")]
    return Plot(Chart(rounds.axis, Axis.around(down + up, "Communication (MB)", zero=True), lines),
                rounds.columns | {"down, to the clients": down, "up, from the clients": up})


@_over_parent
def communication_by_kind(run: StoredRun, x: str = "rounds") -> Plot:
    """Cumulative communication, stacked by the direction and kind of message."""
    rounds = _Rounds(run, x)
    sent = {event.round: event.bytes_by_kind or {} for event in run.events if isinstance(event, RoundEnded)}
    if not all(sent.values()):
        raise BadInput(f"{run.path} has rounds from an earlier version, which recorded only totals; use the figure "
                       "communication")
    kinds = dict.fromkeys((way, kind) for way in ("down", "up") for each in sent.values()
                          for kind, size in each.get(way, {}).items() if size)
    marks, floor, columns = [], [0.0] * len(rounds.x), dict(rounds.columns)
    for i, (way, kind) in enumerate(kinds):
        name = f"{way}load: {kind.replace('_', ' ')}"
        columns[name] = list(accumulate(sent[row["round"]].get(way, {}).get(kind, 0) / 1e6 for row in rounds.rows))
        below, floor = floor, _added(floor, columns[name])
        marks.append(Band(rounds.x, below, floor, style(i)["dash"], name=name, colour=style(i)["colour"], opacity=0.4,
                          rank=-i))
    return Plot(Chart(rounds.axis, Axis.around(floor, "Communication (MB)", zero=True), marks), columns)


@_over_parent
def epsilon(run: StoredRun, x: str = "rounds") -> Plot:
    """The privacy spent so far."""
    spent = guarantee(run)
    if spent is None:
        raise BadInput(f"{run.path} has no privacy mechanism with an epsilon; run it with privatise=fl.CentralDP(), or "
                       "start from fl.recipe(\"dp-fedavg\")")
    if spent.epsilon == math.inf:
        raise BadInput(f"{run.path} has an infinite epsilon, because no noise was added")
    rounds = _Rounds(run, x)
    y = list(spent.by_round[:len(rounds.x)])
    return Plot(Chart(rounds.axis, Axis.around(y, epsilon_title(spent), zero=True),
                      [Line(rounds.x, y, 2.5, name="ε", colour="blue", legend=False)],
                      note=str(spent) if spent.caveats else ""),
                rounds.columns | {f"epsilon so far{spent.qualification}": y})


def epsilon_title(spent: Guarantee) -> str:
    return f"ε per {spent.unit} (δ = {spent.delta:.2g})"


def started(run: StoredRun) -> Started:
    return next(event for event in run.events if isinstance(event, Started))


def client_names(run: StoredRun) -> dict[int, str]:
    return {c["client"]: str(c.get("name") or f"client {c['client']}") for c in started(run).clients}


def _added(first: Sequence[float], second: Sequence[float]) -> list[float]:
    return [a + b for a, b in zip(first, second, strict=True)]


def _values(marks: Iterable[Mark]) -> list[float]:
    return [v for mark in marks for side in ("y", "low", "high") for v in getattr(mark, side, ())]
