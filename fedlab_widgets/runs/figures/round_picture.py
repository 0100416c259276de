"""The picture of one round: the clients' updates as arrows from the global model, and what the server made of them."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Sequence
from typing import Any

import numpy as np

from ...core.events import Event, RoundEnded, Started
from ...core.geometry import EXACT, Geometry
from ...core.language import numerals, translate
from ...drawing.chart import Axis, Band, Chart, Label, Line, Mark, Point, Points, Segments, Vectors
from ...drawing.numbers import number
from ...experiments.experiment import Experiment

RATIO = 0.62    # height over width
LONGEST = 1.2   # times the extent of the honest updates; longer arrows are shortened, or they would set the scale
NAMED = 16      # clients up to which each arrow carries its ID
ROOM = np.array([1.2, 1.1])   # for these labels, across and up
ORIGIN = (0.0, 0.0)
ANGLES = np.linspace(0, 2 * math.pi, 61)


class RoundPictures:
    """The recorded rounds of a run. Each plane is turned or mirrored so that its arrows move as little as possible.

    Example:
        >>> import fedlab_widgets as fl
        >>> pictures = RoundPictures(list(fl.stream(fl.Experiment(task=fl.Digits(), partition=fl.IID(), rounds=2))))
        >>> [mark.name for mark in pictures.chart(2).legend]
        ['client', 'mean', 'aggregate']
    """

    def __init__(self, events: Sequence[Event] = ()) -> None:
        self.rounds: dict[int, Geometry] = {}
        self._turns: dict[int, np.ndarray] = {}
        self._anchors: dict[int | None, np.ndarray] = {}   # the last direction of each client; None for the attackers
        for event in events:
            self.add(event)

    def add(self, event: Event) -> None:
        """Take in the next event of the run."""
        if not isinstance(event, RoundEnded) or event.geometry is None or event.round in self.rounds:
            return
        found = self.rounds[event.round] = Geometry(**event.geometry)
        directions: dict[int | None, np.ndarray]
        directions = {i: _unit(update[:2]) for i, update in zip(found.ids, found.updates, strict=True)}
        if found.malicious:
            directions[None] = _unit(sum(directions[i] for i in found.malicious))
        # Procrustes: clients stay where they were, and the honest mean is drawn to the right as far as that allows.
        agreement = 0.5 * np.outer(_unit(found.mean[:2]), [1, 0]) + 1e-6 * np.eye(2)
        for key in directions.keys() & self._anchors.keys():
            agreement += np.outer(directions[key], self._anchors[key])
        left, _, right = np.linalg.svd(agreement)
        turn = self._turns[event.round] = left @ right
        self._anchors = {key: direction @ turn for key, direction in directions.items()}

    def table(self, round: int) -> list[dict[str, Any]]:
        """One entry per arrow, with its projection (x, y) and its true norm, cosine with the honest mean and weight."""
        found = self.rounds[round]
        entries: list[dict[str, Any]]
        entries = [{"kind": "malicious" if i in found.malicious else "honest", "client": i, "vector": update,
                    "weight": found.weights and found.weights[k], "reduced": i in found.reduced}
                   | ({"unclipped": found.unclipped[k]} if found.unclipped else {})
                   for k, (i, update) in enumerate(zip(found.ids, found.updates, strict=True))]
        entries += [{"kind": kind, "vector": vector} for kind, vector in
                    (("honest mean", found.mean), ("aggregate", found.aggregate), ("noise", found.noise)) if vector]
        for entry in entries:
            *point, norm, cosine = entry.pop("vector")
            x, y = (point @ self._turns[round]).tolist()
            entry |= {"x": x, "y": y, "norm": norm, "cosine": cosine}
        return entries

    def chart(self, round: int) -> Chart:
        """The picture of a recorded round."""
        found, table = self.rounds[round], self.table(round)
        ends, count = _ends(found, table), len(found.ids)
        lengths = np.hypot(*ends.T)
        honest = [length for length, entry in zip(lengths, table, strict=True) if entry["kind"] == "honest"]
        spread = _spread(found, table)
        reach = LONGEST * max([*honest, found.clip or 0, lengths[count] + spread if spread else 0]) or math.inf
        cut = lengths > reach
        cut[count:] &= not found.noise   # noise is drawn whole, however small that makes the updates
        ends[cut] *= (reach / lengths[cut])[:, None]
        drawn = [entry | {"end": tuple(end), "tip": _tip(entry, found)}
                 for entry, end in zip(table, ends.tolist(), strict=True)]
        disc, *noise = _noise(drawn) if found.noise else (None,)
        circle = [*_clipping(found.clip, drawn)] if found.clip else []
        x, y = _axes(np.array([*ROOM * ends[:count + 2], *(at for mark in (disc, *circle) for at in _outline(mark))]))
        if spread and not disc:
            disc = _disc(tuple(drawn[count]["end"]), spread, colour="sky", opacity=0.16, rank=3,
                         name=translate("honest spread"))
        marks = [*([disc] if disc else []), *circle, *_clients(found, drawn[:count]), *noise,
                 *_results(found, *drawn[count:count + 2]), Points([0], [0], size=7), *_breaks(ends[cut], y.limits[1]),
                 *_labels(drawn[:count], y.limits[1]), *_scale_bar(x, y)]
        shortened = [translate("Two strokes mark a shortened arrow.")] if cut.any() else []
        return Chart(x, y, marks, equal=True, note=" ".join([*notes(found), *shortened]))


def notes(found: Geometry) -> Iterator[str]:
    """The share of the variance that the picture shows, and then what else a reader must know."""
    yield translate("The plane shows {share:.0%} of the updates' variance.", share=found.variance)
    if found.masked:
        yield translate("This is the simulation's view: the server receives only the sum.")
    if found.clip:
        yield translate("Lengths are true; directions are projected.")
    if len(found.ids) < found.participants:
        yield translate("{shown:,} of {n:,} clients are shown.", shown=len(found.ids), n=found.participants)
    if found.coordinates[0] < found.coordinates[1]:
        yield translate("Angles are estimated from {some:,} of {n:,} coordinates.", some=found.coordinates[0],
                        n=found.coordinates[1])
    elif found.coordinates[1] > EXACT:
        yield translate("Angles are estimated from a sketch of all {n:,} coordinates.", n=found.coordinates[1])
    if found.weights is None:
        yield translate("The clients' weights cannot be told from this aggregate.")


def why_missing(e: Experiment, events: Sequence[Event]) -> str:
    """Why a run has no picture of any of its rounds."""
    if not e.evaluate.record_updates:
        return translate("Recording was switched off: set evaluate.record_updates to True, and train again.")
    versions = [event.settings.get("fedlab_widgets", "0.1.0") for event in events if isinstance(event, Started)]
    if any(re.match(r"0\.[1-5]\.", version) for version in versions):
        return translate("This run was made by an earlier version, which did not record updates. Train it again.")
    return translate("No updates to draw: the clients of this run sent no changes of the model's weights.")


def _ends(found: Geometry, table: list[dict[str, Any]]) -> np.ndarray:
    """Where the arrows end: at their projections, or beside a clipping circle at their true lengths.

    A projection would end inside the circle whether or not the update was clipped, and would hide nearly all noise.
    """
    ends = np.array([[entry["x"], entry["y"]] for entry in table])
    if not found.clip:
        return ends
    true = np.array([_unit(end) * (entry["norm"] or 0) for end, entry in zip(ends, table, strict=True)])
    if found.noise and np.hypot(*ends[-3]):
        (x, y), cosine = _unit(ends[-3]), table[-1]["cosine"] or 0
        sine = math.copysign(math.sqrt(max(1 - cosine**2, 0)), x * ends[-1, 1] - y * ends[-1, 0])
        true[-1] = table[-1]["norm"] * np.array([cosine * x - sine * y, cosine * y + sine * x])
        true[-2] = (ends[-2] - ends[-1]) * np.hypot(*true[-3]) / np.hypot(*ends[-3]) + true[-1]
    return true


def _disc(centre: Point, radius: float, **look: Any) -> Band:
    across, up = radius * np.cos(ANGLES[:31]), radius * np.sin(ANGLES[:31])
    return Band((centre[0] + across).tolist(), (centre[1] - up).tolist(), (centre[1] + up).tolist(), **look)


def _noise(drawn: list[dict[str, Any]]) -> Iterator[Mark]:
    *_, aggregate, noise = drawn
    x, y = np.subtract(aggregate["end"], noise["end"]).tolist()
    yield _disc((x, y), math.hypot(*noise["end"]), colour="purple", opacity=0.18)
    yield Vectors((x, y), [aggregate["end"]], 2.5, tips=[noise["tip"]], name=translate("noise"), colour="purple",
                  rank=6)


def _spread(found: Geometry, table: list[dict[str, Any]]) -> float:
    """How far honest updates are from their mean. The plane may show little of that, and attackers hide in it.

    It is 0, and not drawn, in a round without attackers.
    """
    mean = table[len(found.ids)]
    squares = [entry["norm"]**2 + mean["norm"]**2 - 2 * entry["norm"] * mean["norm"] * entry["cosine"]
               for entry in table if entry["kind"] == "honest" and entry["norm"] and entry["cosine"] is not None]
    return math.sqrt(max(np.mean(squares), 0)) if found.malicious and squares else 0.0


def _clipping(clip: float, drawn: list[dict[str, Any]]) -> Iterator[Mark]:
    yield Line((clip * np.cos(ANGLES)).tolist(), (clip * np.sin(ANGLES)).tolist(), 1.5, colour="orange", rank=5,
               name=translate("clipping norm {norm}", norm=numerals(number(clip))))
    removed = [(entry["end"], tuple(_unit(entry["end"]) * min(entry["unclipped"], 1.5 * clip)))
               for entry in drawn if _was_clipped(entry)]
    if removed:
        yield Segments(removed, 1, (2, 2), name=translate("clipped off"), colour="soft", rank=5)


def _was_clipped(entry: dict[str, Any]) -> bool:
    return bool(entry["norm"]) and (entry.get("unclipped") or 0) > 1.002 * entry["norm"]   # both are rounded


def _clients(found: Geometry, drawn: list[dict[str, Any]]) -> Iterator[Mark]:
    """Attackers come last, so that they lie on top."""
    names = {"honest": translate("honest") if found.malicious else translate("client"),
             "malicious": translate("malicious")}
    if found.clip and not found.noise:
        names["honest"] = translate("{name}, with its noise", name=names["honest"])
    width, opacity = (1.6, 1.0) if len(drawn) <= NAMED else (1.0, 0.75)
    for kind, colour in (("honest", "blue"), ("malicious", "vermillion")):
        for hollow in (True, False) if any(entry["kind"] == kind for entry in drawn) else ():
            some = [entry for entry in drawn if (entry["kind"], entry["reduced"]) == (kind, hollow)]
            yield Vectors(ORIGIN, [entry["end"] for entry in some], width, hollow, name=names[kind], legend=not hollow,
                          tips=[entry["tip"] for entry in some], colour=colour, opacity=opacity)
    if found.reduced:
        yield Vectors(ORIGIN, [], hollow=True, name=translate("down-weighted"), colour="soft", rank=1)


def _results(found: Geometry, mean: dict[str, Any], aggregate: dict[str, Any]) -> Iterator[Mark]:
    yield Vectors(ORIGIN, [aggregate["end"]], 4, tips=[aggregate["tip"]], name=translate("aggregate"), rank=4)
    if mean["norm"]:
        yield Vectors(ORIGIN, [mean["end"]], 2, dash=(4, 2), tips=[mean["tip"]], colour="green", rank=3,
                      name=translate("honest mean") if found.malicious else translate("mean"))


def _breaks(ends: np.ndarray, top: float) -> Iterator[Mark]:
    """Two strokes across each shortened arrow, as on a broken axis."""
    strokes = []
    for end in ends:
        x, y = along = 0.02 * top * _unit(end)
        across = along + 2.5 * np.array([-y, x])
        strokes += [(tuple((at - across).tolist()), tuple((at + across).tolist()))
                    for at in (0.6 * end - along, 0.6 * end + along)]
    if strokes:
        yield Segments(strokes, 1.2)


def _labels(clients: list[dict[str, Any]], top: float) -> Iterator[Label]:
    """IDs at the arrowheads, and a word for attackers, so that colour is not their only mark."""
    named = len(clients) <= NAMED
    for end, ids in _together([entry for entry in clients if entry["kind"] == "honest"], 0.11 * top):
        x, y = _unit(end).tolist()
        if named and ids:
            yield Label(end, ids, shift=(x * (5 + 3 * len(ids)), 9 * y))
    # Beside the arrowhead, a word would leave the picture. It stands above the highest or below the lowest of a group.
    attackers = sorted((entry for entry in clients if entry["kind"] == "malicious"), key=lambda e: -abs(e["end"][1]))
    for end, ids in _together(attackers, 0.5 * top):
        (x, y), word = _unit(end).tolist(), translate("malicious")
        yield Label(end, f"{ids} ({word})" if named and ids else word,
                    "start" if x < -0.8 else "end" if x > 0.8 else "middle", (0, math.copysign(10, y)))


def _together(clients: list[dict[str, Any]], near: float) -> list[tuple[Point, str]]:
    """Groups of arrows that end near each other: where the first one ends, and their IDs if there are at most three."""
    groups: dict[Point, list[int]] = {}
    for entry in clients:
        end = next((end for end in groups if math.dist(end, entry["end"]) < near), entry["end"])
        groups.setdefault(end, []).append(entry["client"])
    return [(end, " ".join(map(str, sorted(ids))) if len(ids) <= 3 else "") for end, ids in groups.items()]


def _axes(points: np.ndarray) -> tuple[Axis, Axis]:
    """Limits that hold the points. They change in few rounds: the origin has two places, and the scale four sizes per
    doubling."""
    (left, low), (right, high) = np.minimum(points.min(0), 0), np.maximum(points.max(0), 0)
    at = 0.25 if -left < 0.1 * right else 0.5   # off centre while all arrows point forwards
    needed = max(-left / at, right / (1 - at), 2 * max(-low, high) / RATIO)
    width = 2 ** (math.ceil(4 * math.log2(1.03 * needed)) / 4) if needed > 0 else 1.0
    return Axis((-at * width, (1 - at) * width), ticks=()), Axis((-RATIO * width / 2, RATIO * width / 2), ticks=())


def _scale_bar(x: Axis, y: Axis) -> Iterator[Mark]:
    width = x.limits[1] - x.limits[0]
    length, left, low = Axis((0, width)).marks(12)[1][0], x.limits[0] + 0.01 * width, 0.95 * y.limits[0]
    yield Segments([((left, low), (left + length, low))], 2, colour="soft")
    yield Label((left, low), numerals(number(length)), "start", (0, 9))


def _tip(entry: dict[str, Any], found: Geometry) -> str:
    names = {"honest mean": translate("honest mean") if found.malicious else translate("mean"),
             "aggregate": translate("aggregate"), "noise": translate("noise"),
             "honest": translate("client {number}", number=entry.get("client")),
             "malicious": translate("client {number}, malicious", number=entry.get("client"))}
    if entry["norm"] is None:
        return translate("{name}: not finite", name=names[entry["kind"]])
    facts = [translate("norm {norm}", norm=numerals(number(entry["norm"])))]
    if _was_clipped(entry):
        facts.append(translate("{norm} before clipping", norm=numerals(number(entry["unclipped"]))))
    if entry["cosine"] is not None and entry["kind"] != "honest mean":
        facts.append(translate("cosine {cosine} with the {mean}", mean=names["honest mean"],
                               cosine=numerals(number(round(entry["cosine"], 2)))))
    if entry.get("weight") is not None:
        facts.append(translate("weight {weight}", weight=numerals(number(entry["weight"]))))
    return f"{names[entry['kind']]}: {', '.join(facts)}"


def _outline(mark: Mark | None) -> Sequence[Point]:
    """The points of a disc or circle, which must lie inside the picture."""
    if isinstance(mark, Band):
        return [*zip(mark.x, mark.low, strict=True), *zip(mark.x, mark.high, strict=True)]
    if isinstance(mark, Line):
        return [*zip(mark.x, mark.y, strict=True)]
    return [end for _, end in mark.pairs] if isinstance(mark, Segments) else ()


def _unit(point: Any) -> np.ndarray:
    return np.array(point, float) / (math.hypot(*point) or 1)
