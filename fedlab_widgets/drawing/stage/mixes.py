"""The clients' label and group mixes: a bar for one client, a strip for many, and their key."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ...core.federation import Federation, Mix
from ...core.language import translate
from ..short_names import shortened
from .shapes import ROW, box, fitted, key, path, text
from .style import GREYS, GROUPS, LABELS


class Shares(NamedTuple):
    """A mix as it is drawn. `values` has shape [clients, names]; labels and groups differ in `thickness`."""

    title: str
    names: list[str]
    colours: Sequence[str]
    values: np.ndarray
    thickness: int

    def bar(self, index: int, corner: complex, width: float) -> str:
        widths = width * self.values[index]
        return "".join(path(box(corner + end - wide, wide, self.thickness), colour)
                       for wide, end, colour in zip(widths, widths.cumsum(), self.colours, strict=True) if wide > 0.1)

    def strip(self, corner: complex, width: float, height: float) -> str:
        """Up to 50 clients side by side, sorted by mix. They are picked, since averages would hide the skew."""
        values = self.values
        main = values.argmax(1)
        order = np.lexsort((-values.max(1), main)) if len(self.names) > 2 else values[:, -1].argsort()
        values = values[order[np.linspace(0, len(order) - 1, min(len(order), 50)).round().astype(int)]]
        tops = (100 - 100 * values[:, ::-1].cumsum(1)[:, ::-1]).round().astype(int).T
        layers = "".join(path("M0 100" + "".join(f"V{y}h1" for y in top) + "V100", colour)
                         for top, colour in zip(tops, self.colours, strict=True))
        return (f'<g transform="matrix({width / len(values):.4g} 0 0 {height / 100:g} {corner.real:g} '
                f'{corner.imag:g})">{layers}</g>' + text(corner + width + 8 + 0.5j * height, self.title, "start"))


def shares(federation: Federation) -> list[Shares]:
    """The mixes that a federation has. Beyond the number of colours, the rarest classes merge."""
    found = []
    for mix, title, colours, thickness in ((federation.labels, translate("label mix, sorted"), [*LABELS], 8),
                                           (federation.groups, translate("group mix, sorted"), [*GROUPS], 4)):
        if mix:
            names, values = [*mix.names], _fractions(mix)
            if len(names) > len(colours):
                kept = np.sort(np.argsort(-values.sum(0), kind="stable")[:len(colours) - 1])
                names = [*(names[i] for i in kept), translate("other")]
                values = np.c_[values[:, kept], np.delete(values, kept, 1).sum(1)]
                colours.sort(key=GREYS.__contains__)   # grey for the rest
            found.append(Shares(title, names, colours[:len(names)], values, thickness))
    return found


def mix_key(mixes: Sequence[Shares]) -> tuple[str, int]:
    """The key and its height, with names shortened to fit two rows."""
    for room in (150, 100, 70, 55, 44):
        drawn, height = key(tuple(
            (path(box(-6 - 0.5j * mix.thickness, 12, mix.thickness), colour), name)
            for mix in mixes for colour, name in zip(mix.colours, fitted(mix.names, room), strict=True)), 12)
        if height <= 2 * ROW:
            break
    return drawn, height


def in_words(mix: Mix) -> list[str]:
    """Each client's share of its commonest class or, of two classes, of the one that is rarer overall."""
    values, names = _fractions(mix), shortened(mix.names, 30)
    shown = [np.sum(mix.counts, 0).argmin()] * len(values) if len(names) == 2 else values.argmax(1)
    return [f"“{names[i]}” {row[i]:.0%}" if names[i].isdigit() else f"{names[i]} {row[i]:.0%}"
            for i, row in zip(shown, values, strict=True)]


def _fractions(mix: Mix) -> np.ndarray:
    counts = np.array(mix.counts, float)
    return counts / np.maximum(counts.sum(1, keepdims=True), 1)
