"""The path of the global model over the rounds, with the points that the clients' local training led to."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any

import numpy as np

from ...core.geometry import SKETCH, Geometry
from ...core.language import translate
from ...drawing.chart import Axis, Chart, Label, Line, Mark, Points, Segments
from .round_picture import RATIO

FANS = 40   # rounds whose clients are drawn, at most


class ModelPath:
    """All rounds in one plane: across from the first model to the last, and up along the largest deviation from that.

    Args:
        rounds: The recorded rounds, in order.
        earlier: The path of the same run when it had fewer rounds, which this one does not mirror.
    """

    def __init__(self, rounds: Mapping[int, Geometry], earlier: ModelPath | None = None) -> None:
        # An earlier version's sketches of a large model do not fit those of the rounds that resumed its run.
        latest = rounds[max(rounds)].coordinates
        self.rounds = rounds = {round: found for round, found in rounds.items() if found.coordinates == latest}
        sketches = {round: found.sketches() for round, found in rounds.items()}
        origin = next(iter(sketches.values()))[0]
        # Per round: the model before it, the model after it, and the clients' endpoints.
        fans = {round: start - origin + np.vstack([0 * start, steps]) for round, (start, steps) in sketches.items()}
        honest = np.vstack([fan[~self._malicious(round, len(fan))] for round, fan in fans.items()])
        across = fans[max(fans)][1] / (np.linalg.norm(fans[max(fans)][1]) or 1)
        centred = honest - honest.mean(0)
        rest = centred - np.outer(centred @ across, across)
        self._up: np.ndarray = np.linalg.eigh(rest.T @ rest)[1][:, -1]
        if self._up @ (np.ones(SKETCH) if earlier is None else earlier._up) < 0:
            self._up = -self._up
        axes = np.column_stack([across, self._up])
        self.points = {round: fan @ axes for round, fan in fans.items()}
        self.variance = float(((centred @ axes) ** 2).sum() / max((centred ** 2).sum(), 1e-300))
        self._extent = honest @ axes

    def _malicious(self, round: int, count: int) -> np.ndarray:
        found = self.rounds[round]
        return np.array([False, False, *(i in found.malicious for i in found.ids[:count - 2])])

    def table(self) -> list[dict[str, Any]]:
        """One entry per point: the global model after each round (without a client), and the clients' endpoints."""
        return [{"round": round, "client": client, "x": x, "y": y} for round, fan in self.points.items()
                for client, (x, y) in zip([None, *self.rounds[round].ids], fan[1:].tolist(), strict=False)]

    def chart(self, until: int | None = None) -> Chart:
        """The path up to a round, whose clients stand out. Without one, all stand out, for a slider to choose from."""
        shown = [round for round in self.points if until is None or round <= until] or [min(self.points)]
        models = np.array([self.points[shown[0]][0], *(self.points[round][1] for round in shown)])
        marks: list[Mark] = []
        for round in shown[::-math.ceil(len(shown) / FANS)][::-1]:
            fan = self.points[round]
            start, malicious = tuple(fan[0].tolist()), self._malicious(round, len(fan))[2:]
            for kind, name, colour in ((False, translate("clients"), "blue"),
                                       (True, translate("malicious"), "vermillion")):
                if ends := [*map(tuple, fan[2:][malicious == kind].tolist())]:
                    look: dict[str, Any] = {"colour": colour, "frame": round, "name": name,
                                            "opacity": 1.0 if until is None or round == shown[-1] else 0.22}
                    xs, ys = zip(*ends, strict=True)
                    marks += [Segments([(start, end) for end in ends], legend=False, **look),
                              Points(xs, ys, size=5, rank=1, legend=round == shown[-1], **look)]
        marks += [Line(models[:, 0].tolist(), models[:, 1].tolist(), 2.5, name=translate("global model")),
                  Label(tuple(models[0]), translate("start"), "end", (-5, 0), plate=True)]
        for round in shown if until is None else shown[-1:]:
            x, y = self.points[round][1].tolist()
            marks.append(Points([x], [y], "diamond", 11, colour="green", frame=round, rank=2,
                                name=translate("after this round"), legend=round == shown[-1]))
        low, high = self._extent.min(0), self._extent.max(0)
        (x, y), half = (low + high) / 2, 0.62 * max(high[0] - low[0], (high[1] - low[1]) / RATIO) or 1.0
        note = translate("The plane shows {share:.0%} of the variance of a sketch of the models.", share=self.variance)
        last = self.rounds[shown[-1]]
        if (drawn := len(self.points[shown[-1]]) - 2) < last.participants:
            note += " " + translate("{shown:,} of {n:,} clients are shown.", shown=drawn, n=last.participants)
        if last.masked:
            note += " " + translate("This is the simulation's view: the server receives only the sum.")
        return Chart(Axis((x - 1.05 * half, x + 0.95 * half), ticks=()),
                     Axis((y - RATIO * half, y + RATIO * half), ticks=()), marks, equal=True, note=note)
