"""The picture of the unique disparity: the ROC curves of the prediction and of the client, and their hull.

The arithmetic is in `roc_hull.py`. What the prediction adds over the client is shaded; where nothing is, a
sentence says so.
"""

from __future__ import annotations

import numpy as np
import pandas as pd
import plotly.graph_objects as go

from ..drawing.chart import Axis, Chart, Line, Mark
from ..drawing.chart import Band as Area
from ..drawing.panels import plotly_squares
from ..drawing.short_names import shortened
from .group_gaps import LEVEL
from .pid import Band, Disparity, band, decompose
from .predictions import Predictions
from .reading import bits
from .roc_hull import Hull

MOST_PEOPLE = 10**9   # that chance is drawn for
MANY = 40         # clients beyond which their dots are small
ALREADY = "The client already reveals what the prediction reveals about the group."
NOTHING = "On their own, the predictions reveal nothing about the group."
HIDDEN = "No curve shows what they reveal given the client: {} bits, masked."
NO_MORE = "The predictions reveal no more about the group than expected by chance."
SEEMS = "The client seems to reveal what the prediction reveals, but this is not significant."
LIFTED = "With so few samples per client, chance alone could lift the clients' curve this far."


def hull_figure(given: Predictions) -> go.Figure:
    """The ROC curves of prediction and client and their hull.

    Two groups: one square; the later group is counted upwards. More: a square for each group against the rest, and a
    line above with the exact decomposition of all groups together and its certified error. Hover tells who is counted
    at a corner. All of it is read from the true counts, private or not.
    Raises BadInput with fewer than two groups that somebody is in.
    """
    table, groups = given.joint, shortened(given.groups, 60)
    found = given.hulls
    reach = given.band["unique"][1] if given.band and not given.private and len(found) == 1 else None
    some, charts = np.flatnonzero(table.sum((1, 2)) > 0), {}
    for z, told in found.items():
        pair = np.stack([np.delete(table, z, 0).sum(0), table[z]])
        title, note = headline(told, pair, reach, len(found)), sentence(told, len(found))
        if len(found) == 1:
            note += (f" Clients and predictions are sorted by decreasing share of {groups[z]}; a higher curve reveals "
                     "more about the group.")
            return plotly_squares({title: _square(given, told, pair, (groups[some[0]], groups[z]), note.strip())})
        title = f"{groups[z]} against all others.\n{title}"
        charts[title] = _square(given, told, pair, ("all others", groups[z]), note)
    return plotly_squares(charts, _all_groups(decompose(table) if given.private else given.decomposition, len(some)))


def hull_data(given: Predictions) -> pd.DataFrame:
    """The numbers of `hull_figure`: a row for each corner of each curve, and how many people were counted last."""
    table, rows = given.joint, []
    for z, told in given.hulls.items():
        for curve in ("clients", "predictions", "hull"):
            for v in getattr(told, curve):
                here = None if v.index is None else table[:, v.index] if v.source == "prediction" else table[:, :,
                                                                                                           v.index]
                names = given.labels if v.source == "prediction" else given.clients
                rows.append({"group": given.groups[z], "curve": curve, "share of others": v.x, "share of group": v.y,
                             "counted last": "" if here is None else names[v.index],
                             "people": 0 if here is None else here.sum(), "of the group": 0 if here is None
                             else here[z].sum()})
    return pd.DataFrame(rows)


def sentence(told: Hull, panels: int = 1) -> str:
    """What the picture says where nothing is shaded, of the masked part, which it never shows, and of a clients' curve
    that chance alone would lift as far; else "". Its tests allow for the number of `panels`.
    """
    d = told.told
    by_chance = {side: _within_chance(d.counts, axis, panels) for side, axis in (("predictions", 2), ("clients", 1))}
    said = []
    if not told.added:
        nothing = d.global_disparity < 1e-9
        said = [NOTHING if nothing else NO_MORE if by_chance["predictions"] else
                SEEMS if by_chance["clients"] else ALREADY]
        said += [HIDDEN.format(bits(d.masked))] if nothing and d.masked > 1e-9 else []
    return " ".join(said + ([LIFTED] if by_chance["clients"] else []))


def _within_chance(counts, axis: int, panels: int) -> bool:
    """Whether one thing tells the group, but no more than it would after the groups were dealt out at random."""
    if counts is None or counts.sum() >= MOST_PEOPLE:
        return False
    alone = counts.sum(axis)[:, :, None]
    told = decompose(alone).global_disparity
    return 1e-9 < told <= _null(alone, panels)["global_disparity"][1]


def _null(counts: np.ndarray, panels: int) -> Band:
    """Null ranges that hold for all panels of a figure at once (Bonferroni)."""
    return band(counts, max(200, 40 * panels), level=1 - LEVEL / panels)


def headline(told: Hull, counts, reach: float | None = None, panels: int = 1) -> str:
    """The unique disparity in bits and, of whole numbers, what chance reaches: drawn, where it is not handed over."""
    text = f"Unique disparity: {bits(told.unique)} bits"
    if told.told.counts is None or counts.sum() >= MOST_PEOPLE:
        return text
    if reach is None:
        reach = _null(told.told.counts, panels)["unique"][1]   # as in `pid.chance`, of which it is a third
    if told.unique > reach + 1e-12:
        return f"{text} (null range up to {bits(reach)})"
    return text if told.unique < 1e-9 else f"{text}, which could be chance (null range up to {bits(reach)})"


def _all_groups(d: Disparity, n: int) -> str:
    sure = "solved exactly" if d.gap < 1e-12 else f"certified to within {d.gap:.0e} bits"
    return (f"All {n} groups at once: unique {bits(d.unique)}, redundant {bits(d.redundant)}, masked "
            f"{bits(d.masked)} bits ({sure}). Below, each group against all others: a separate analysis, whose "
            "components do not add up to these.")


def _square(given: Predictions, told: Hull, pair: np.ndarray, groups: tuple[str, str], note: str) -> Chart:
    """One pair of curves. pair [2, prediction, client], groups: the names of the other and of the group."""
    hull, clients, predictions = (([v.x for v in curve], [v.y for v in curve])
                                  for curve in (told.hull, told.clients, told.predictions))

    def tips(curve, axis, names, label):
        mix, names = pair.sum(axis), shortened(names, 60)
        return [_hover(v, mix, names, label, groups) for v in curve]

    marks: list[Mark] = []
    if told.added:
        x = sorted({*hull[0], *clients[0]})
        marks.append(Area(x, np.interp(x, *clients).tolist(), np.interp(x, *hull).tolist(),
                          name="what the prediction adds", colour="blue", opacity=0.25, hover=False, rank=2))
    marks += [
        Line([0, 1], [0, 1], width=1, name="no better than chance", colour="soft", hover=False, rank=3),
        Line(*hull, width=5, name="hull", colour="#9a9a9a", hover=False, rank=1),
        Line(*predictions, width=3, symbol="diamond", size=11, name="prediction", colour="blue",
             tips=tips(told.predictions, 2, given.labels, "prediction")),
        Line(*clients, dash=(6, 4), symbol="circle", size=4 if len(told.clients) > MANY else 7, name="client",
             colour="vermillion", tips=tips(told.clients, 1, given.clients, "client"))]   # on top: dashes let through
    across, up = (Axis((-0.015, 1.015), f"cumulative share of {name}", percent=True) for name in groups)
    return Chart(across, up, marks, equal=True, note=note)


def _hover(v, mix, names, label, groups) -> str:
    if v.index is None:
        return "origin"
    here = mix[:, v.index]
    shares = ", ".join(f"{here[i] / here.sum():.1%} {groups[i]}" for i in (1, 0))
    what = f"client {names[v.index]}" if label == "client" else f"predicted “{names[v.index]}”"
    return (f"{what}\n{here.sum():,} samples: {shares}\ncumulative: {v.y:.1%} of {groups[1]}, {v.x:.1%} of "
            f"{groups[0]}")
