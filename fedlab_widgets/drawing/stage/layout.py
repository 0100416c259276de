"""Where the clients and the server are, and everything around them that no round changes."""

from __future__ import annotations

import math

from ...core.federation import Federation
from ...core.language import numerals, translate
from ..text_width import text_width
from .mixes import mix_key, shares
from .shapes import box, fitted, path, placed, text
from .style import HEIGHT, MARGIN, WIDTH

RING, ROOMY, FEW = 10, 12, 30   # the most clients in a ring, with wide links, and with a link and bars of their own
SERVER = 46   # its radius
CROWD_WIDTH = 350
INNER = WIDTH - 2 * MARGIN


class Layout:
    """The centre (`at`) and `radius` of each client by ID, the `server`'s centre, and the static `backdrop`."""

    def __init__(self, federation: Federation):
        f = self._federation = federation
        self.at: dict[int, complex] = {}
        self.radius: dict[int, float] = {}
        self.numbered: set[int] = set()   # the clients whose ID is written inside their symbol
        self.crowded = len(f.ids) > FEW
        self._mixes = [] if f.form == "vertical" else shares(f)
        self._bars_height = sum(mix.thickness + 2 for mix in self._mixes)
        self._largest = max([1, *f.sizes])
        key, height = mix_key(self._mixes)
        self.backdrop = placed(19j, key)
        self._top, self._bottom = 16.0 + height, HEIGHT - 48.0
        if self.crowded:
            self._strips(CROWD_WIDTH if f.form == "star" else INNER - 120)
        self._height = self._bottom - self._top
        self.server = complex(WIDTH / 2, self._top + self._height / 2)
        if not f.ids:
            return
        if f.form == "tree":
            self._leaves()
        elif self.crowded and f.form == "peers":
            self._necklace()
        elif self.crowded:
            self.server = complex(WIDTH - MARGIN - SERVER, self.server.imag)
            self._grid([*range(len(f.ids))], self._top, CROWD_WIDTH, len(f.ids))
        elif f.form == "vertical":
            self._parties()
        elif len(f.ids) > RING:
            self._arcs()
        else:
            self._ring()

    def _seat(self, index: int, at: complex, largest: float) -> float:
        f = self._federation
        radius = max(largest * math.sqrt(f.sizes[index] / self._largest), min(3.0, largest / 3), 1.3)
        self.at[f.ids[index]], self.radius[f.ids[index]] = at, radius
        return radius

    def _number(self, index: int, otherwise: complex | None) -> None:
        client = self._federation.ids[index]
        if self.radius[client] >= (8 if client < 10 else 10):
            self.numbered.add(client)
        elif otherwise:
            self.backdrop += text(otherwise, str(client), "ink bold")

    def _bars(self, index: int, centre: complex, width: float) -> None:
        corner = centre - complex(width, self._bars_height - 2) / 2
        for mix in self._mixes:
            self.backdrop += mix.bar(index, corner, width)
            corner += 1j * (mix.thickness + 2)

    def _strips(self, width: float) -> None:
        for mix in reversed(self._mixes):
            height = 4 * mix.thickness + (6 if self._mixes[1:] else 22)
            self.backdrop += mix.strip(complex(MARGIN, self._bottom - height), width, height)
            self._bottom -= height + 6

    def _captions(self, room: float) -> list[str]:
        f = self._federation
        return fitted(f.names, room) if f.names else [numerals(f"{size:,}") for size in f.sizes]

    def _ring(self) -> None:
        n = len(self._federation.ids)
        largest, width, room = (30, 80, 130) if n <= 4 else (24, 62, 98)
        angles = [math.tau * (i + 0.5) / n for i in range(n)] if n > 1 else [-math.pi / 2]
        reach = (self._height / 2 - largest - self._bars_height - 20) / max(0.7, *(abs(math.cos(a)) for a in angles))
        if n == 1:
            self.server += 85
        for i, (angle, caption, short) in enumerate(zip(angles, self._captions(room), self._captions(72), strict=True)):
            side, away = math.copysign(1, math.sin(angle)), -1j if math.cos(angle) > 0.01 else 1j
            at = self.server + complex(side * min(198 * abs(math.sin(angle)), 184), -reach * math.cos(angle))
            radius = self._seat(i, at, largest)
            if n > 4 and abs(math.sin(angle)) > 0.9:   # above and below are the neighbours
                bars = at + side * (radius + 8 + width / 2) - 7j
                away, caption, number = 1j, short, at - 1j * (radius + 9)
            else:
                bars, number = at + away * (max(1.1 * radius, 6) + 3 + self._bars_height / 2), at + side * (radius + 9)
            self._number(i, number)
            self._bars(i, bars, width)
            self.backdrop += text(bars + away * (self._bars_height / 2 + 8), caption)

    def _arcs(self) -> None:
        """A row for each client, on either side, so that every one has room for a name."""
        f = self._federation
        rows = -(-len(f.ids) // 2)
        step, reach = self._height / rows, 150 if f.names else 196
        largest = min(step / 3 if f.form == "peers" else step / 2 - 1, 17)   # peers need room for links between them
        for i, name in enumerate(fitted(f.names, 90 - largest) or map(str, f.ids)):
            side = 1 if i < rows else -1
            y = side * (i % rows - (rows - 1) / 2) * step
            at = self.server + complex(side * reach * math.sqrt(1 - (1.9 * y / self._height) ** 2), y)
            self._seat(i, at, largest)
            self._bars(i, at + side * (largest + 23), 36)
            self.backdrop += text(at + side * (largest + (45 if self._mixes else 6)), name,
                                  "start" if side > 0 else "end")

    def _necklace(self) -> None:
        n = len(self._federation.ids)
        lanes = math.ceil(math.sqrt(n / 100))
        largest = min(380 * lanes / n, 10)
        for i in range(n):
            angle, inset = math.tau * (i + 0.5) / n, largest * (1 + 2.4 * (i % lanes)) + 2
            self._seat(i, self.server + complex((230 - inset) * math.sin(angle),
                                                (inset - self._height / 2) * math.cos(angle)), largest)

    def _grid(self, order: list[int], top: float, width: float, group: int) -> None:
        """Column by column, with a height that divides `group` clients evenly if a nearly square cell allows it."""
        height = self._bottom - top
        rows = max(round(math.sqrt(len(order) * height / width)), 1)
        rows = min(rows, rows + 1, key=lambda count: -group % count)
        across, down = width / -(-len(order) // rows), height / rows
        for place, i in enumerate(order):
            self._seat(i, complex(MARGIN + across * (place // rows + 0.5), top + down * (place % rows + 0.5)),
                       0.39 * min(across, down))

    def _leaves(self) -> None:
        f = self._federation
        below = [0] if f.tree and f.tree[-1] else []
        self.server = complex(WIDTH / 2, self._top + SERVER)
        for level in reversed(f.tree):
            below = [child for node in below for child in level[node]]
        # Only the clients in the tree change places, so excluding one does not move it.
        index, members = {client: i for i, client in enumerate(f.ids)}, set(below)
        queue = (client for client in below if client in index)
        order = [index[next(queue) if client in members else client] for client in f.ids]
        if self.crowded:
            self._grid(order, self._bottom - 70, INNER, len(f.tree[0][0]) if below else len(order))
            return
        step = INNER / len(order)
        largest, captions = min(0.41 * step, 22), self._captions(step - 4)
        for place, i in enumerate(order):
            foot = complex(MARGIN + step * (place + 0.5), self._bottom - 16)
            at = foot - 1j * (self._bars_height + largest + 4)
            radius = self._seat(i, at, largest)
            self._bars(i, foot - 0.5j * self._bars_height, min(0.82 * step, 62))
            if len(order) <= ROOMY:
                self._number(i, at + radius + 9)
            self.backdrop += text(foot + 9j, captions[i] if len(order) <= ROOMY else str(f.ids[i]))

    def _parties(self) -> None:
        """Each party above its columns of the common table."""
        f = self._federation
        self.server = complex(WIDTH / 2, self._top + SERVER)
        step = INNER / len(f.ids)
        room, titles = max(int((step - 10) / 19), 1), fitted(f.names, step - 4)
        for i, columns in enumerate(f.columns or [()] * len(f.ids)):
            at = complex(MARGIN + step * (i + 0.5), 225)
            self._seat(i, at, min(0.41 * step, 20))
            self._number(i, None)
            count, names = translate("{n:,} columns", n=len(columns)), fitted(columns[:room], 108)
            if len(columns) == 1:
                count = translate("1 column")
            if len(columns) > room:
                names[-1] = numerals(f"+{len(columns) - room + 1:,}") if room > 1 else count
            if columns and text_width(count) < step:
                self.backdrop += text(at + 163j, titles[i] if titles else count)
            wide = min((step - 10) / max(len(names), 1), 28) if room > 1 else 18
            for j, name in enumerate(names):
                foot = at + complex(wide * (j - (len(names) - 1) / 2), 150)
                self.backdrop += placed(foot, path(box(1 - wide / 2 - 122j, wide - 2, 122), "honest pale")
                                        + f'<g transform="rotate(-90)">{text(7, name, "ink start")}</g>')
