"""The mix of labels or groups that the partition skews: a ring for each client, and their key."""

from __future__ import annotations

import cmath
import math
from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

import numpy as np

from ...core.federation import Federation, Mix
from ...core.language import translate
from ..short_names import shortened
from ..theme import GROUPS
from .shapes import ROW, disc, fitted, key, path, xy
from .style import GREY, LABELS, TWO_LABELS

MOST_WEDGES = 600   # of all clients together; beyond, each shows only its commonest class
KEY_RIGHT = 205   # the lab has a button in the corner beyond it


class Shares(NamedTuple):
    """A mix as it is drawn. `values` has shape [clients, names]."""

    names: list[str]
    colours: Sequence[str]
    values: np.ndarray

    def pies(self, seats: Iterable[tuple[int, complex, float]]) -> str:
        """The mixes of some clients, each given by its index, centre and radius."""
        outlines: dict[str, str] = defaultdict(str)
        for index, at, radius in seats:
            shares = self.values[index]
            if self.values.size > MOST_WEDGES or shares.max() in (0, 1):
                outlines["faint pale"] += disc(at, radius) if shares.max() < 1 else ""
                outlines[self.colours[shares.argmax()]] += disc(at, radius * math.sqrt(shares.max()))
                continue
            for colour, share, end in zip(self.colours, shares, shares.cumsum(), strict=True):
                outlines[f"{colour} wedge"] += _wedge(at, radius, end - share, end) if share > 0.002 else ""
        return "".join(path(outlines[look], look) for look in sorted(outlines, key="faint pale".__ne__))

    def key(self) -> tuple[str, int]:
        """The key and its height, with names shortened to fit three rows."""
        for room in (150, 100, 85, 70, 55, 40):
            entries = zip(self.colours, fitted(self.names, room), strict=True)
            drawn, height = key(tuple((path(disc(0, 5), colour), name) for colour, name in entries), 10, KEY_RIGHT)
            if height <= 3 * ROW:
                break
        return drawn, height


def shares(federation: Federation) -> Shares | None:
    """The skewed mix, or else that of the groups, or else of the labels. Of too many classes, the rarest merge."""
    f = federation
    mix = (f.labels or f.groups) if f.skewed == "labels" else (f.groups or f.labels)
    if mix is None or f.form == "vertical":
        return None
    names, values, colours = [*mix.names], _fractions(mix), [*(GROUPS if mix is f.groups else LABELS)]
    if mix is not f.groups and f.groups and len(names) == 2:
        colours = [*TWO_LABELS]
    if len(names) > len(colours):
        kept = np.sort(np.argsort(-values.sum(0), kind="stable")[:len(colours) - 1])
        names = [*(names[i] for i in kept), translate("other")]
        values = np.c_[values[:, kept], np.delete(values, kept, 1).sum(1)]
        colours[-1] = GREY
    return Shares(names, colours[:len(names)], values)


def _wedge(at: complex, radius: float, start: float, end: float) -> str:
    """A sector between two fractions of a turn, clockwise from the top."""
    ends = start, min(end, start + 0.99)   # an arc whose rounded ends coincide is not drawn
    first, last = (at - 1j * cmath.rect(radius, math.tau * turn) for turn in ends)
    return f"M{xy(at, first)}A{radius:.1f} {radius:.1f} 0 {int(end - start > 0.5)} 1 {xy(last)}z"


def in_words(mix: Mix) -> list[str]:
    """Each client's share of its commonest class or, of two classes, of the one that is rarer overall."""
    values, names = _fractions(mix), shortened(mix.names, 30)
    shown = [np.sum(mix.counts, 0).argmin()] * len(values) if len(names) == 2 else values.argmax(1)
    return [f"“{names[i]}” {row[i]:.0%}" if names[i].isdigit() else f"{names[i]} {row[i]:.0%}"
            for i, row in zip(shown, values, strict=True)]


def _fractions(mix: Mix) -> np.ndarray:
    counts = np.array(mix.counts, float)
    return counts / np.maximum(counts.sum(1, keepdims=True), 1)
