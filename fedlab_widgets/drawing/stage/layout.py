"""Where the clients and the server are, and everything around them that no round changes."""

from __future__ import annotations

import math
from typing import NamedTuple

from ...core.federation import Federation
from ...core.language import numerals, translate
from ..text_width import text_width
from .mixes import mix_key, shares
from .shapes import box, fitted, path, placed, text
from .style import HEIGHT, MARGIN, WIDTH

ROOMY, FEW = 12, 30   # the most clients with wide links, and with a link and bars of their own
SERVER = 42   # its radius
CROWD_WIDTH = 260
INNER = WIDTH - 2 * MARGIN
BLOCK, ROW_BLOCK, SHORT_RESULT = 90, 102, 42   # widths beside a client: of lines, of a single line, and of its result


class Slot(NamedTuple):
    """Where a client's result is written: the anchor, "start", "end" or "" for centred, and the width."""

    at: complex
    align: str
    room: float


class Layout:
    """The centre (`at`) and `radius` of each client by ID, the `server`'s centre, and the static `backdrop`.

    Clients have one of the `slots` if there is room for text beside them.
    """

    def __init__(self, federation: Federation):
        f = self._federation = federation
        self.at: dict[int, complex] = {}
        self.radius: dict[int, float] = {}
        self.slots: dict[int, Slot] = {}
        self.numbered: set[int] = set()   # the clients whose ID is written inside their symbol
        self.crowded = len(f.ids) > FEW
        self._mixes = [] if f.form == "vertical" else shares(f)
        self._bars_height = sum(mix.thickness + 2 for mix in self._mixes)
        self._largest = max([0, *f.sizes])
        key, height = mix_key(self._mixes)
        self.backdrop = placed(14j, key)
        self._top, self._bottom = 9.0 + height, HEIGHT - 44.0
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
        else:
            self._arcs()

    def _seat(self, index: int, at: complex, largest: float) -> float:
        f = self._federation
        share = f.sizes[index] / self._largest if self._largest else 1
        radius = max(largest * math.sqrt(share), min(3.0, largest / 3), 1.3)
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

    def _arcs(self) -> None:
        """A row for each client, on either side of the server, with its name, result and bars beside it."""
        f = self._federation
        rows, roomy = -(-len(f.ids) // 2), len(f.ids) <= ROOMY
        step = min(self._height / rows, 90)
        largest = min(step / 3 if f.form == "peers" else step / 2 - 1, 18 if roomy else 13)   # peers' links need room
        beside = 1.3 * largest + 3   # clear of a triangle
        reach = WIDTH / 2 - 6 - beside - (BLOCK if roomy else ROW_BLOCK)
        names = fitted(f.names, BLOCK + 4 if roomy else ROW_BLOCK - SHORT_RESULT - 4)
        for i in range(len(f.ids)):
            side = 1 if i < rows else -1
            y = side * (i % rows - (rows - 1) / 2) * step
            at = self.server + complex(side * reach * math.sqrt(1 - (1.7 * y / self._height) ** 2), y)
            self._seat(i, at, largest)
            (self._block if roomy else self._row)(i, at + side * beside, side, names[i] if names else "")

    def _block(self, index: int, edge: complex, side: int, name: str) -> None:
        """The name, the result and the bars, one beneath the other."""
        client, align = self._federation.ids[index], "start" if side > 0 else "end"
        self._number(index, self.at[client] + side * (self.radius[client] + 7))
        line = edge - 1j * (self._bars_height / 2 + (7 if name else 0))
        if name:
            self.backdrop += text(line, name, f"soft {align}")
            line += 14j
        self.slots[client] = Slot(line, align, BLOCK)
        self._bars(index, line + complex(side * 32, 9 + self._bars_height / 2), 64)

    def _row(self, index: int, edge: complex, side: int, name: str) -> None:
        """The name, or the ID and the bars, and then the result, in one line."""
        client, align = self._federation.ids[index], "start" if side > 0 else "end"
        self.backdrop += text(edge, name or str(client), f"soft {align}")
        if not name:
            self._bars(index, edge + side * 37, 34)
        self.slots[client] = Slot(edge + side * (ROW_BLOCK - SHORT_RESULT), align, SHORT_RESULT)

    def _necklace(self) -> None:
        n = len(self._federation.ids)
        lanes = math.ceil(math.sqrt(n / 50))
        largest = min(max(250 * lanes / n, 1.3), 9)
        for i in range(n):
            angle, inset = math.tau * (i + 0.5) / n, largest * (1 + 2.4 * (i % lanes)) + 2
            self._seat(i, self.server + complex((190 - inset) * math.sin(angle),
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
            self._grid(order, self._bottom - 56, INNER, len(f.tree[0][0]) if below else len(order))
            return
        step = INNER / len(order)
        largest, names = min(0.41 * step, 16), fitted(f.names, step - 4)
        has_results = step >= SHORT_RESULT
        for place, i in enumerate(order):
            foot = complex(MARGIN + step * (place + 0.5), self._bottom - (30 if names and has_results else 16))
            at = foot - 1j * (self._bars_height + largest + 4)
            radius = self._seat(i, at, largest)
            self._bars(i, foot - 0.5j * self._bars_height, min(0.82 * step, 62))
            if not has_results:
                self.backdrop += text(foot + 9j, str(f.ids[i]))
                continue
            self._number(i, at + radius + 9)
            self.backdrop += text(foot + 9j, names[i]) if names else ""
            self.slots[f.ids[i]] = Slot(foot + (23j if names else 9j), "", min(step, BLOCK))

    def _parties(self) -> None:
        """Each party above its columns of the common table."""
        f = self._federation
        self.server = complex(WIDTH / 2, self._top + SERVER)
        step = INNER / len(f.ids)
        room, titles = max(int((step - 10) / 19), 1), fitted(f.names, step - 4)
        for i, columns in enumerate(f.columns or [()] * len(f.ids)):
            at = complex(MARGIN + step * (i + 0.5), 166)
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
