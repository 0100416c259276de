"""Where the clients and the server are, and everything around them that no round changes."""

from __future__ import annotations

import math

from ...core.federation import Federation
from ...core.language import numerals, translate
from ..text_width import text_width
from .mixes import shares
from .shapes import box, fitted, path, placed, text
from .style import HEIGHT, MARGIN, WIDTH

ROOMY, FEW = 12, 30   # the most clients with wide links and names, and with a link and an ID of their own
SERVER = 36   # its radius
NAMED = 42   # the least width of a name beneath a client
HOLE = 0.62   # of a ring's radius
INNER = WIDTH - 2 * MARGIN


class Layout:
    """The centre (`at`) and `radius` of each client by ID, the `server`'s centre, and the static `backdrop`."""

    def __init__(self, federation: Federation):
        f = self._federation = federation
        self.at: dict[int, complex] = {}
        self.radius: dict[int, float] = {}
        self.numbered: set[int] = set()   # the clients whose ID is written inside their symbol
        self.crowded = len(f.ids) > FEW
        self.mix = shares(f)
        key, height = self.mix.key() if self.mix else ("", 0)
        self.backdrop = placed(14j, key)
        self._largest = max([0, *f.sizes])
        self._top, self._bottom = 10.0 + height, HEIGHT - 56.0
        self.server = complex(WIDTH / 2, (self._top + self._bottom) / 2)
        self.clearing = 0.0   # the free height above and below the server, within a crowd
        if not f.ids:
            return
        if f.form == "tree":
            self._leaves()
        elif self.crowded:
            self._lanes()
        elif f.form == "vertical":
            self._parties()
        else:
            self._circle()

    def _seat(self, index: int, at: complex, largest: float) -> float:
        f = self._federation
        share = f.sizes[index] / self._largest if self._largest else 1
        radius = max(largest * math.sqrt(share), min(3.0, largest / 3), 1.1)
        self.at[f.ids[index]], self.radius[f.ids[index]] = at, radius
        return radius

    def _number(self, index: int, otherwise: complex | None) -> None:
        client = self._federation.ids[index]
        if self.radius[client] >= (11 if client < 10 else 14):
            self.numbered.add(client)
        elif otherwise:
            self.backdrop += text(otherwise, str(client))

    def _around(self, turn: float, inset: float) -> complex:
        """A point of an ellipse around the server, clockwise from the top, so far within the drawing's edges."""
        across, down = WIDTH / 2 - 4 - inset, (self._bottom - self._top) / 2 - inset
        return self.server + complex(across * math.sin(math.tau * turn), -down * math.cos(math.tau * turn))

    def _circle(self) -> None:
        """The clients around the server, with their names or IDs on the outside."""
        f, count = self._federation, len(self._federation.ids)
        largest, is_roomy = min(285 / count, 22), count <= ROOMY
        names = fitted(f.names, min(740 / count, 110)) if is_roomy else []
        for i in range(count):
            turn = (i + 0.5) / count if count != 2 else i / 2   # two have more room above each other
            at = self._around(turn, largest + (12 if is_roomy else 18))
            radius = self._seat(i, at, largest)
            way = (at - self.server) / abs(at - self.server)
            self._number(i, None if names else at + way * (radius + 11))
            if names:
                half, side = text_width(names[i]) / 2 + 2, 1 if way.imag > 0.01 else -1
                x = min(max(at.real, half), WIDTH - half)
                self.backdrop += text(complex(x, at.imag + side * (radius + 10)), names[i])

    def _lanes(self) -> None:
        """A crowd around the server, in several lanes."""
        count = len(self._federation.ids)
        lanes = math.ceil(math.sqrt(count / 12))
        step = min(math.tau * (WIDTH / 2 - 4) / (count / lanes + math.tau * lanes), 22)
        places = lanes * math.ceil(count / lanes)
        for i in range(count):
            self._seat(i, self._around((i + 0.5) / places, step * (0.5 + i % lanes)), 0.42 * step)
        self.clearing = (self._bottom - self._top) / 2 - step * lanes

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
            self._grid(order, self._bottom - 100, INNER, len(f.tree[0][0]) if below else len(order))
            return
        step = INNER / len(order)
        largest, names = min(0.45 * step, 20), fitted(f.names, step - 4) if step >= NAMED else []
        for place, i in enumerate(order):
            foot = complex(MARGIN + step * (place + 0.5), self._bottom - 10)
            self._seat(i, foot - 1j * (largest + 10), largest)
            if step >= NAMED:
                self._number(i, None if names else foot)
                self.backdrop += text(foot, names[i]) if names else ""
            elif step >= 18 or place % 2 == 0:
                self.backdrop += text(foot, str(f.ids[i]))

    def _parties(self) -> None:
        """Each party above its columns of the common table."""
        f = self._federation
        self.server = complex(WIDTH / 2, self._top + SERVER)
        step = INNER / len(f.ids)
        room, titles = max(int((step - 10) / 19), 1), fitted(f.names, step - 4)
        for i, columns in enumerate(f.columns or [()] * len(f.ids)):
            at = complex(MARGIN + step * (i + 0.5), self._bottom - 145)
            self._seat(i, at, min(0.41 * step, 17))
            self._number(i, None)
            count, names = translate("{n:,} columns", n=len(columns)), fitted(columns[:room], 96)
            if len(columns) == 1:
                count = translate("1 column")
            if len(columns) > room:
                names[-1] = numerals(f"+{len(columns) - room + 1:,}") if room > 1 else count
            if columns and text_width(count) < step:
                self.backdrop += text(at + 139j, titles[i] if titles else count)
            wide = min((step - 10) / max(len(names), 1), 28) if room > 1 else 18
            for j, name in enumerate(names):
                foot = at + complex(wide * (j - (len(names) - 1) / 2), 128)
                self.backdrop += placed(foot, path(box(1 - wide / 2 - 107j, wide - 2, 107), "honest pale")
                                        + f'<g transform="rotate(-90)">{text(7, name, "ink start")}</g>')
