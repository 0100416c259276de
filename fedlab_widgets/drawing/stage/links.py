"""The links of one round, for each form of federation."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Sequence
from statistics import fmean

from ...core.federation import Exchange, Federation, described
from ...core.language import numerals, translate
from ...core.text import size
from .layout import FEW, INNER, ROOMY, SERVER, Layout
from .shapes import SHIELD, Entry, arrow, between, box, link, path, placed, text, xy
from .style import MARGIN

MOST_EDGES = 1000   # more would be a solid area


def colour(federation: Federation, client: int) -> str:
    return "attacker" if client in federation.malicious else "honest"


def verdict(exchange: Exchange, client: int) -> str:
    if client in (exchange.rejected or ()):
        return "rejected"
    return "reduced" if client in exchange.reduced else ""


def amount(counts: Collection[int], exact: bool = True) -> str:
    """Bytes, as a range if they differ.

    >>> amount([4500, 4500]), amount([4500, 23600]), amount([4500], exact=False)
    ('4.5 kB', '4.5–23.6 kB', 'mean 4.5 kB')
    """
    low, high = size(min(counts)), size(max(counts))
    said = numerals(high if low == high else f"{low.removesuffix(' ' + high.split()[-1])}–{high}")
    return said if exact else translate("mean {size}", size=said)


class Links:
    """The links as `fragments`, and their `key`. Widths are proportional to bytes, on one scale within the round."""

    def __init__(self, federation: Federation, layout: Layout, exchange: Exchange, active: frozenset[int]):
        self._federation, self._layout, self._exchange, self._active = federation, layout, exchange, active
        self._most = max(1, exchange.forwarded, *exchange.up.values(), *exchange.down.values())
        self._widest = 4.0 if len(federation.ids) <= ROOMY else 2.0
        self._noisy = "clients" in federation.noise
        self.key: list[Entry] = []
        if exchange.cohort and self._most == 1 and not exchange.edges:
            self.key.append(("", translate("nothing sent")))
        if federation.form == "peers":
            self.fragments = [self._peers()]
            return
        if federation.form == "tree" and federation.ids:
            self.fragments = [self._tree()]
        elif layout.crowded:
            self.fragments = [self._merged()]
        else:
            clear = SERVER + (4 if len(federation.ids) <= ROOMY else 10)
            self.fragments = [self._spoke(client, layout.server, clear) for client in federation.ids]
        if any(exchange.down.values()):
            self.key.insert(0, (arrow(8, -8, 2.5, "honest pale"), translate("download")))
        if any(exchange.up.values()):
            self.key.insert(0, (arrow(-8, 8, 2.5, "honest"), translate("upload")))

    def _width(self, count: float) -> float:
        return round(max(self._widest * count / self._most, 0.8), 1) if count else 0

    def _idle(self, start: complex, end: complex, noisy: bool = False) -> str:
        """A connection whose traffic is not known, as before training."""
        shield = placed(start + 14 * (end - start) / abs(end - start), SHIELD) if noisy else ""
        return path(f"M{xy(start, end)}", "faint line") + shield

    def _spoke(self, client: int, hub: complex, clear: float) -> str:
        f, e, layout = self._federation, self._exchange, self._layout
        ends = between(layout.at[client], layout.radius[client] * (1.2 if client in f.malicious else 1) + 3, hub, clear)
        up, down = self._width(e.up.get(client, 0)), self._width(e.down.get(client, 0))
        if up or down:
            return link(*ends, up, down, colour(f, client), verdict(e, client), self._noisy)
        if client in self._active:
            return self._idle(*ends, self._noisy) if e.cohort is None else ""
        return "" if client in f.excluded else path(f"M{xy(*ends)}", "faint line dotted")

    def _bundle(self, clients: Collection[int], start: complex, end: complex, look: str) -> str:
        """One link for several clients, as wide as their mean."""
        e = self._exchange
        if not clients or (e.cohort is None and not e.up):
            return self._idle(start, end, self._noisy)
        up, down = (self._width(fmean([sent.get(i, 0) for i in clients])) for sent in (e.up, e.down))
        verdicts = {verdict(e, i) for i in clients}
        return link(start, end, up, down, look, min(verdicts), self._noisy)   # the mildest sorts first

    def _merged(self) -> str:
        """The links of a crowd: those of the few clients that counted, or else one for each role."""
        f, e, layout = self._federation, self._exchange, self._layout
        kept = self._active - (e.rejected or frozenset())
        if e.cohort and 0 < len(kept) <= ROOMY and len(f.ids) == f.count:
            return "".join(self._spoke(client, layout.server, SERVER + 4) for client in sorted(kept))
        self._widest = 10
        attackers = frozenset() if e.round and e.cohort is None else self._active & f.malicious
        drawn = ""
        for clients, look, way in ((self._active - attackers, "honest", -1j), (attackers, "attacker", 1j)):
            if clients:
                start = layout.server + way * layout.clearing
                drawn += self._bundle(clients, *between(start, 4, layout.server, SERVER + 4), look)
        return drawn

    def _peers(self) -> str:
        f, e, layout = self._federation, self._exchange, self._layout
        sent = {pair: count for pair, count in e.edges.items() if count} if e.round else dict.fromkeys(f.edges, 0)
        pairs = [(a, b) for a, b in sent if a < b or (b, a) not in sent]
        self._most, self._widest = max([1, *sent.values()]), min(4, 12 / max(len(pairs), 1) ** 0.5)
        if len(pairs) > MOST_EDGES:
            pairs = [pairs[i] for i in described(len(pairs), MOST_EDGES)]
            self.key.append(("", translate("{n:,} links shown", n=len(pairs))))
        drawn, lines = "", defaultdict(list)
        for a, b in pairs:
            both = (b, a) in sent
            look = colour(f, b if both and b in f.malicious else a) if e.round else "faint"
            width = self._width(max(sent[a, b], sent.get((b, a), 0))) or 1.2
            p, q = layout.at[a], layout.at[b]
            # Links bend inwards, or they would pass through the clients between their ends.
            pull = 0.55 if layout.crowded or 1 < abs(a - b) < len(f.ids) - 1 else 0
            bend = (1 - pull) * (p + q) / 2 + pull * layout.server
            if layout.crowded:
                lines[f"{look} pale" if len(pairs) > 150 else look, min(width, 1.2)].append(
                    f"M{p.real:.0f} {p.imag:.0f}Q{bend.real:.0f} {bend.imag:.0f} {q.real:.0f} {q.imag:.0f}")
                continue
            p, q = (between(layout.at[i], layout.radius[i] + 2, bend, 0)[0] for i in (a, b))
            if not both:
                tip, q = q, between(q, width + 5, bend, 0)[0]
                drawn += arrow(q, tip, width, look)
            lines[look, width].append(f"M{xy(p)}Q{xy(bend, q)}")
        return drawn + "".join(path("".join(each), f"{look} line", width) for (look, width), each in lines.items())

    def _tree(self) -> str:
        e, layout = self._exchange, self._layout
        levels = e.tree or (self._federation.tree if e.cohort is None else ())
        floor = min(at.imag - layout.radius[i] for i, at in layout.at.items()) - 3
        rise = (floor - layout.server.imag - 22) / max(len(levels), 1)
        below, drawn, nodes, signs = layout.at, "", "", ""
        for depth, level in enumerate(levels, 1):
            order = sorted((fmean([below[i].real for i in each]), j) for j, each in enumerate(level) if each)
            step, last = INNER / max(len(order), 1), depth == len(levels)
            half = min(12, 0.4 * step, rise / 5)
            here = {j: layout.server if last else complex(MARGIN + step * (place + 0.5), floor - depth * rise)
                    for place, (_, j) in enumerate(order)}
            for j, at in here.items():
                clear = SERVER + 4 if last else 1.4 * half + 3
                if depth == 1:
                    drawn += self._gathered(level[j], at, clear, floor, len(level) > FEW)
                elif e.forwarded and len(below) <= FEW:
                    drawn += "".join(arrow(*between(below[i], 0, at, clear), self._width(e.forwarded), "honest")
                                     for i in level[j])
                else:
                    drawn += path("".join(f"M{xy(below[i], at)}" for i in level[j]),
                                  "honest line thin" if e.forwarded else "faint line")
                if not last:
                    nodes += box(at - half * (1 + 1j), 2 * half, 2 * half)
                    signs += text(at, "Σ", "ink bold") if half >= 8 else ""
            below = here
        if nodes:
            self.key.append((path(box(-5 - 5j, 10, 10), "ink hollow"), translate(
                "aggregator, {size} up", size=amount([e.forwarded])) if e.forwarded else translate("aggregator")))
        return drawn + path(nodes, "ink hollow") + signs

    def _gathered(self, clients: Sequence[int], hub: complex, clear: float, floor: float, dense: bool) -> str:
        """The links from clients to their aggregator. Those of a crowd start at its upper edge, `floor`."""
        if not self._layout.crowded:
            return "".join(self._spoke(client, hub, clear) for client in clients)
        start = complex(fmean([self._layout.at[i].real for i in clients]), floor)
        if dense:
            return path(f"M{xy(start, hub)}", "honest line thin" if self._exchange.round else "faint line thin")
        return self._bundle(clients, *between(start, 0, hub, clear), "honest")
