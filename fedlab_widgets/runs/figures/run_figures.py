"""The figures of a run by name, each as a plotly figure and the table of its numbers."""

from __future__ import annotations

import math
from functools import partial
from numbers import Integral

import pandas as pd

from ...core.errors import BadInput
from ...core.geometry import EVERY_ROUND
from ...disparity import reading
from ...disparity.reading import Client
from ...drawing.chart import Axis, Bars, Chart, Label, Points, Segments
from ...drawing.figure import Figure, keys
from ...drawing.panels import plotly_stacked
from ...drawing.plotly_figure import plotly_figure
from ...drawing.short_names import shortened
from ...drawing.theme import COLOURS, PATTERNS
from ...drawing.view_figure import view_data, view_figure
from ..report.predictions import of_run
from . import classification, group_rates, over_rounds
from .clipping import clipping
from .model_path import ModelPath
from .over_rounds import AXES
from .round_picture import RoundPictures, why_missing

MOST_ROWS, MOST_BARS = 40, 100   # clients in a forest plot, in bars
TICK = 24   # letters of a name beside an axis


def figure(run, name: str, x: str = "rounds", round: int | None = None) -> Figure:
    """The named figure of a run; x: "rounds", "MB" (up and down, so far), "seconds" (of training, or of the
    run's network) or "time" (virtual).

    Raises BadInput for an unknown name, an axis that the figure does not have, and a run without what it shows.
    """
    if name not in DRAWERS and name not in run.views:
        raise BadInput(f"figure = {name!r} must be one of {', '.join([*DRAWERS, *run.views])}; for a column of the "
                       "history, use run.plot")
    of_a_round = name in OF_A_ROUND and name not in run.views   # a method may have a view of that name
    if round is not None and not of_a_round:
        raise BadInput(f"round = {round!r} does not apply to the figure {name}; omit it, or draw rates, round or path")
    draw, axes = DRAWERS.get(name, (partial(shown, name=name), ("rounds",)))
    if of_a_round:
        draw = partial(draw, round=round)
    elif name in run.views and name in (*OF_A_ROUND, "confusion", "roc", "clipping"):
        draw = partial(shown, name=name)
    if x not in axes:
        way = f"choose {' or '.join(axes)}" if len(axes) > 1 else "omit x"
        raise BadInput(f"x = {x!r} does not apply to the figure {name}; {way}")
    if not run.rows:
        raise BadInput(f"{run.path} has no finished round to plot yet")
    drawn, table = draw(run, x)
    return Figure(name, keys(drawn, drawn.layout.width or 700, drawn.layout.height or 360, 13), table)


def _rendered(describe, run, x):
    chart, columns = describe(run, x)
    return plotly_figure(chart), pd.DataFrame(columns)


def accuracy_per_mb(run, _):
    """Convergence over the MB sent, up and down together."""
    return _rendered(partial(over_rounds.convergence, clients=False), run, "MB")


# --- over the clients -----------------------------------------------------------------------------------------------

def partition(run, _):
    """Who holds what: each client's rows by label and, where there are groups, by group."""
    table = run.clients.reset_index()
    kinds = {kind: [c for c in table if c.startswith(kind + " ")] for kind in ("label", "group")}
    kinds = {kind: columns for kind, columns in kinds.items() if columns} or {"use": ["train", "held_out"]}
    table = table[["client", *(c for columns in kinds.values() for c in columns)]].head(MOST_BARS)
    names, most = (run.clients["name"], 20) if "name" in run.clients else (table["client"], 12)
    every = list(range(0, len(table), math.ceil(len(table) / most) if len(table) > 20 else 1))
    across = Axis((-0.5, len(table) - 0.5), _some(MOST_BARS, len(run.clients)),
                  list(zip(every, shortened(names.iloc[every], TICK), strict=True)))
    charts = []
    for kind, columns in kinds.items():
        labels = shortened((column.removeprefix(kind + " ") for column in columns), 60)
        bars = [Bars(table["client"].tolist(), table[column].tolist(), "samples", PATTERNS[j % len(PATTERNS)],
                     name=labels[j], colour=COLOURS[j % len(COLOURS)]) for j, column in enumerate(columns)]
        charts.append(Chart(across, Axis.around(table[columns].sum(axis=1), f"Samples by {kind}", zero=True), bars))
    return plotly_stacked(*charts) if len(charts) > 1 else plotly_figure(*charts), table


def clients(run, _):
    """Each client's gap with its simultaneous 95 % interval, filled where that excludes 0, and its unadjusted one."""
    told = reading.read(of_run(run), draws=0)
    shown = [Client("all", told.rates, told.gap), *told.clients[:MOST_ROWS]]
    gaps = [c.gap for c in shown]
    table = pd.DataFrame({"client": [c.client for c in shown]})
    for g, group in enumerate(told.groups):
        table[f"n, {group}"] = [c.rates[g].n for c in shown]
        table[f"predicted {told.favourable}, {group}"] = [c.rates[g].positives for c in shown]
    for column in ("points", "low", "high"):
        table[column] = [getattr(gap, column) if gap else math.nan for gap in gaps]
    unadjusted = [gap and reading.gap(gap.first, gap.second) for gap in gaps]
    for column in ("low", "high"):
        table[f"{column}_unadjusted"] = [getattr(gap, column) if gap else math.nan for gap in unadjusted]
    first, second, good = shortened((told.gap.first.group, told.gap.second.group, told.favourable), TICK)
    up = Axis.rows(shortened(table["client"], TICK), _some(MOST_ROWS, len(told.clients)))
    marks = [Segments([((0, up.limits[0]), (0, up.limits[1]))], 1.5, colour="soft"),
             Segments(_intervals(unadjusted), 9, name="unadjusted 95% CI", colour="soft", opacity=0.35),
             Segments(_intervals(gaps), 1.4)]
    for clear, label in ((True, "adjusted CI excludes 0"), (False, "adjusted CI includes 0")):
        if rows := [i for i, gap in enumerate(gaps) if gap and gap.clear == clear]:
            marks.append(Points([gaps[i].points for i in rows], rows, hollow=not clear, name=label,
                                tips=[f"{reading.signed(gaps[i].points)} points\n{label}" for i in rows]))
    marks += [Label((0, i), "one group only", "start", (3, 0)) for i, gap in enumerate(gaps) if gap is None]
    title = f"{first} − {second}, percentage points\n(selection rate of “{good}”)"
    across = Axis.around([*table["low"], *table["high"]], title, zero=True)
    return plotly_figure(Chart(across, up, marks, height=19 * len(shown) + 20)), table


def rates(run, _, round=None):
    """Each group's selection rate, overall and at each client, above the decomposition in bits."""
    chart, rows = group_rates.rates(run, round)
    return plotly_figure(chart), pd.DataFrame(rows)


def _intervals(gaps):
    return [((gap.low, row), (gap.high, row)) for row, gap in enumerate(gaps) if gap]


def hull(run, _):
    """What predictions tell of the group beyond what the client tells: two ROC curves and their hull."""
    from ...disparity.roc_hull_figure import hull_data, hull_figure  # which imports this

    predictions = of_run(run)
    return hull_figure(predictions), hull_data(predictions)


def gains(run, _):
    """Each client's accuracy with the model of all and with its own."""
    from .client_gains import gains as drawn  # which imports this

    found = drawn(run)
    return found.figure, found.data


def remedy(run, _):
    """The effect of a fairness mitigation, beside the run without it and what is attainable."""
    from ..report.remedy_effect import effect  # which few runs need
    from .remedy import remedy_chart, remedy_rows

    found = effect(run)
    return plotly_figure(remedy_chart(found)), pd.DataFrame(remedy_rows(found))


def round_picture(run, _, round=None):
    """The updates of a round, by default of the last recorded one."""
    pictures, round = _recorded(run, round)
    return plotly_figure(pictures.chart(round)), pd.DataFrame(pictures.table(round)).astype({"client": "Int64"})


def model_path(run, _, round=None):
    """The path of the global model up to a round, with the clients' endpoints."""
    pictures, round = _recorded(run, round)
    path = ModelPath(pictures.rounds)
    table = pd.DataFrame(path.table()).astype({"client": "Int64"})
    return plotly_figure(path.chart(round)), table[table["round"] <= round]


def _recorded(run, round) -> tuple[RoundPictures, int]:
    pictures = RoundPictures(run.events)
    if not pictures.rounds:
        raise BadInput(f"{run.path} has no round picture. {why_missing(run.experiment, run.events)}")
    if round is None:
        return pictures, max(pictures.rounds)
    if isinstance(round, bool) or not isinstance(round, Integral) or not 1 <= round <= len(run.rows):
        raise BadInput(f"round = {round!r} must be an integer from 1 to {len(run.rows)}")
    if round not in pictures.rounds:
        nearest = min(pictures.rounds, key=lambda recorded: abs(recorded - round))
        raise BadInput(f"round = {round} has no recorded updates, as happens without participants and in some rounds "
                       f"after round {EVERY_ROUND}; the nearest that has is round={nearest}")
    return pictures, int(round)


def shown(run, _, name: str):
    """A view that the method recorded."""
    return view_figure(run.views[name]), view_data(run.views[name])


def _some(most: int, of: int) -> str:
    return "Client" if of <= most else f"Client (the first {most} of {of:,})"


DRAWERS = {"convergence": (partial(_rendered, over_rounds.convergence), tuple(AXES)),
           "disparity": (partial(_rendered, over_rounds.disparity), tuple(AXES)),
           "communication": (partial(_rendered, over_rounds.communication), ("rounds", "seconds", "time")),
           "communication_by_kind": (partial(_rendered, over_rounds.communication_by_kind),
                                     ("rounds", "seconds", "time")),
           "confusion": (partial(_rendered, classification.confusion), ("rounds",)),
           "roc": (partial(_rendered, classification.roc), ("rounds",)),
           "clipping": (partial(_rendered, clipping), ("rounds",)),
           "accuracy_per_mb": (accuracy_per_mb, ("rounds",)),
           "epsilon": (partial(_rendered, over_rounds.epsilon), tuple(AXES)), "partition": (partition, ("rounds",)),
           "clients": (clients, ("rounds",)), "hull": (hull, ("rounds",)), "gains": (gains, ("rounds",)),
           "remedy": (remedy, ("rounds",)), "round": (round_picture, ("rounds",)), "path": (model_path, ("rounds",)),
           "rates": (rates, ("rounds",))}
OF_A_ROUND = ("rates", "round", "path")
