"""What a model of its own gains each client: a dumbbell a client, from the model of all to its own."""

from __future__ import annotations

import numpy as np
import pandas as pd

from ...core.errors import BadInput
from ...drawing.chart import Axis, Chart, Label, Line, Points
from ...drawing.figure import Figure
from ...drawing.plotly_figure import plotly_figure
from ...drawing.short_names import elided, shortened
from ...drawing.text_width import text_width
from ...parts.distribute.base import Distribute
from ..report.primary_metric import PrimaryMetric
from .over_rounds import client_names
from .run_figures import MOST_ROWS, TICK

# What a client does with its own model: the word, and colour, mark, its size and dash; the sign of the rows gained.
KINDS = (("gain", "blue", "circle", 10, (), 1), ("stay", "soft", "square", 5, (), 0),
         ("lose", "vermillion", "diamond", 10, (5, 3), -1))


def gain_table(run) -> pd.DataFrame:
    """A row a client of the panel with held-out rows, who gains most first: client (its name), n (held-out rows),
    shared and own (accuracy of the model of all, and of its own), rows (how many more of the n its own gets right),
    gain (rows / n).

    Raises BadInput where a run has no global model beside personalised ones, or no readings of clients.
    """
    table = run.clients
    if not PrimaryMetric.of(run.events).is_class_accuracy:
        raise BadInput("Gains count correctly classified samples, so they need a classification task whose primary "
                       f"metric is accuracy; compare run.clients[{run.metric!r}] of two runs instead")
    if "accuracy" not in table:
        raise BadInput(f"{run.path} has no per-client evaluation; let it finish a round, or reduce evaluate.clients so "
                       "that the counts are recorded")
    if "shared_accuracy" not in table:
        at_home = type(run.experiment.distribute).kept is not Distribute.kept
        why = ("no global model, because some layers stay local" if at_home else
               "no personalised models, because all clients use the global model")
        raise BadInput(f"{run.path} has {why}; compare run.clients.accuracy with that of another run instead")
    shared = table.shared_accuracy
    names, n = client_names(run), table.held_out
    rows = ((table.accuracy - shared) * n).round()
    found = pd.DataFrame({"client": [names[i] for i in table.index], "n": n, "shared": shared, "own": table.accuracy,
                          "rows": rows, "gain": rows / n.where(n > 0)})
    found = found[found.gain.notna()].astype({"rows": int})
    return found.sort_values(["gain", "n"], ascending=False, kind="stable").reset_index(drop=True)


def gains(run) -> Figure:
    """Each client's accuracy with the model of all (a ring) and with its own, on its own held-out rows; who gains most
    is on top, and beside it stand the rows gained or lost, and how many there are.

    Of more than 40 clients the 20 that gain most and the 20 that lose most. The figure's `data` is the
    `gain_table`; Raises BadInput as it does. Source: ours.
    """
    table = gain_table(run)
    if not len(table):
        raise BadInput(f"{run.path}: no client has validation samples, so there is nothing to compare; give each "
                       "client at least five samples")
    half = MOST_ROWS // 2
    shown = table if len(table) <= MOST_ROWS else pd.concat([table[:half], table[-half:]], ignore_index=True)
    lines, ends = [], []
    for word, colour, symbol, size, dash, sign in KINDS:
        mine, count = shown[np.sign(shown.rows) == sign], int((np.sign(table.rows) == sign).sum())
        lines += [Line([c.shared, c.own], [c.Index] * 2, 2.5, dash, colour=colour) for c in mine.itertuples()]
        tips = [f"{elided(c.client, 60)}: {c.own:.1%} personalised, {c.shared:.1%} global, {c.rows:+d} of {c.n} samples"
                for c in mine.itertuples()]
        if count:
            ends.append(Points(mine.own.tolist(), mine.index.tolist(), symbol, size, tips=tips, colour=colour,
                               name=f"personalised: {count} {word}{'s' * (count == 1)}"))
    rings = Points(shown.shared.tolist(), shown.index.tolist(), size=11, hollow=True, name="global model")
    left, right = max(min(shown.shared.min(), shown.own.min()) - 0.05, -0.03), 1.03
    changes = [Label((right, c.Index), (f"{c.rows:+d}" if c.rows else "±0").replace("-", "−") + f" of {c.n:,}", "start",
                     (8, 0)) for c in shown.itertuples()]
    chart = Chart(Axis((left, right), _words(run, table, len(shown)), percent=True),
                  Axis.rows(shortened(shown.client, TICK)), [*lines, rings, *ends, *changes],
                  height=19 * len(shown) + 40, right=16 + round(max(text_width(label.text) for label in changes)))
    return Figure("gains", plotly_figure(chart), table)


def _words(run, table: pd.DataFrame, shown: int) -> str:
    of = "" if shown == len(table) else f"; {shown} of {len(table):,} clients"
    is_malicious = table.client.isin(run.clients.rename(client_names(run)).query("liar").index)
    honest = table if is_malicious.all() else table[~is_malicious]
    mean = f"{100 * honest.gain.mean():+.1f}".replace("-", "−")
    return (f"Accuracy on the client’s validation samples{of}\nright: change in correct predictions\n"
            f"mean gain {mean} points, each {'honest ' * (len(honest) < len(table))}client counting once")
