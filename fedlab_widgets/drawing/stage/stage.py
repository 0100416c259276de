"""The stage: a federation in one round, as SVG fragments that a page can swap."""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property
from typing import Any

from ...core.federation import Exchange, Federation
from ...core.language import translate
from . import words
from .layout import HOLE, SERVER, Layout
from .links import Links
from .shapes import (
    CONNECTIONS,
    LOCK,
    REDUCED,
    REJECTED,
    SHIELD,
    Entry,
    cross,
    disc,
    key,
    path,
    placed,
    text,
    triangle,
    xy,
)
from .style import HEIGHT, STYLE, WIDTH

__all__ = ["HEIGHT", "STYLE", "WIDTH", "Stage"]

_BEFORE = Exchange(0, 0, None)


class Stage:
    """Draws a federation for an `<svg class="fl-federation">`. Before training, the exchange is None.

    Example:
        >>> Stage(Federation(2, [0, 1], [10, 30])).summary(Exchange(3, 1, frozenset([0])))
        '2 clients and a server. Round 3: 1 took part.'
    """

    def __init__(self, federation: Federation):
        self.federation = federation
        self._layout = layout = Layout(federation)
        self._included = frozenset(federation.ids) - federation.excluded
        self._index = {client: i for i, client in enumerate(federation.ids)}
        self._outlines = {i: (triangle if i in federation.malicious else disc)(layout.at[i], layout.radius[i])
                          for i in federation.ids}

    def marks(self, exchange: Exchange | None) -> list[str]:
        """SVG fragments in painting order. Their number, and what each position draws, are the same in every round."""
        f, e = self.federation, exchange or _BEFORE
        active = self._included if e.cohort is None else e.cohort
        links = Links(f, self._layout, e, active)
        kept = active - (e.rejected or frozenset())
        clients = self._crowd(active, kept) if self._layout.crowded else [self._client(i, i in kept) for i in f.ids]
        drawn, height = key((*links.key, *self._key(e, active)), 16)
        centre = self._badges(e, active) if f.form == "peers" else self._server(e)
        for i, state in enumerate(f.connections):
            at = self._layout.at[i]
            side = 1 if at.real > self._layout.server.real else -1
            corner = complex(0.6 * side, 0.8)   # clear of the links
            centre += placed(at + corner * (self._layout.radius[i] + 3), CONNECTIONS[state])
        return [*links.fragments, self._layout.backdrop, *clients, centre, placed(1j * (HEIGHT + 4 - height), drawn)]

    def states(self, exchange: Exchange | None) -> dict[str, list[int]]:
        """What happened, in plain text -> the participants to whom it happened."""
        return words.states(exchange or _BEFORE)

    def summary(self, exchange: Exchange | None) -> str:
        """The alternative text, not escaped."""
        return words.summary(self.federation, exchange)

    @cached_property
    def targets(self) -> list[list[Any]]:
        """[ID, x, y, radius, role, plain text] of each client, and of the server with ID -1. No round moves them."""
        f, layout = self.federation, self._layout
        roles = dict.fromkeys(f.malicious, "malicious") | dict.fromkeys(f.excluded, "excluded")
        found = [(i, layout.at[i], layout.radius[i], roles.get(i, "included"), about)
                 for i, about in zip(f.ids, words.descriptions(f), strict=True)]
        if f.form != "peers":
            found.append((-1, layout.server, SERVER, "server", translate("Server")))
        return [[i, round(at.real, 1), round(at.imag, 1), round(radius, 1), *rest] for i, at, radius, *rest in found]

    def _symbols(self, clients: Collection[int]) -> str:
        """Attackers as triangles, and the other clients as discs of their mix."""
        layout, malicious = self._layout, self.federation.malicious
        honest = sorted(i for i in clients if i not in malicious)
        drawn = path("".join(self._outlines[i] for i in sorted(clients) if i in malicious), "attacker")
        if layout.mix is None:
            return drawn + path("".join(self._outlines[i] for i in honest), "faint")
        return drawn + layout.mix.pies((self._index[i], layout.at[i], layout.radius[i]) for i in honest)

    @cached_property
    def _rings(self) -> dict[int, str]:
        layout, malicious = self._layout, self.federation.malicious
        return {i: self._symbols([i]) + ("" if i in malicious else path(disc(at, HOLE * layout.radius[i]), "card"))
                for i, at in layout.at.items()}

    def _client(self, client: int, is_kept: bool) -> str:
        f, layout = self.federation, self._layout
        drawn, ink = self._rings[client], "card bold" if client in f.malicious else "ink bold"
        if client in f.excluded and not is_kept:
            drawn, ink = path(self._outlines[client], "faint line dashed"), "soft"
        elif not is_kept:
            drawn, ink = f'<g class="pale">{drawn}</g>', "soft"
        return drawn + text(layout.at[client], str(client) if client in layout.numbered else "", ink)

    @cached_property
    def _whole_crowd(self) -> str:
        return self._symbols(self._included)

    def _crowd(self, active: frozenset[int], kept: frozenset[int]) -> list[str]:
        """The clients that counted cover a static pale layer, so that a round costs bytes only for them."""
        at, radius = self._layout.at, self._layout.radius
        dashes = "".join(f"M{xy(at[i] - radius[i], at[i] + radius[i])}" for i in sorted(self.federation.excluded))
        if kept == self._included:
            return [path(dashes, "ink line"), self._whole_crowd, ""]
        crossed = sorted(active - kept) if self._included - active else ()   # only to tell them from the absent
        crosses = "".join(cross(at[i], max(0.45 * radius[i], 2)) for i in crossed)
        return [path(dashes, "ink line"), f'<g class="pale">{self._whole_crowd}</g>',
                self._symbols(kept) + path(crosses, "ink line")]

    def _server(self, e: Exchange) -> str:
        f, note = self.federation, ""
        if e.rejected and len(f.ids) == f.count:
            note = translate("kept {n:,}", n=e.participants - len(e.rejected))
        symbols = [symbol for symbol, shown in ((SHIELD, "server" in f.noise), (LOCK, f.masked)) if shown]
        title = (5j if symbols else 0) - (9j if note else 0)
        return placed(self._layout.server, "".join([
            path(disc(0, SERVER), "ink hollow thick"), text(title + 1j, translate("Server"), "ink bold large"),
            text(title + 16j, note),
            *(placed(title - 18j + 20 * i - 10 * (len(symbols) - 1), each) for i, each in enumerate(symbols))]))

    def _badges(self, e: Exchange, active: frozenset[int]) -> str:
        """Peers have no link to a server that could carry these symbols."""
        layout, drawn = self._layout, ""
        noisy = active if self.federation.noise else ()
        if layout.crowded:
            return placed(layout.server, SHIELD) if noisy else ""
        for symbol, clients, gap in ((SHIELD, noisy, 6), (REJECTED, e.rejected or (), 22), (REDUCED, e.reduced, 22)):
            for i in sorted(clients):
                way = layout.server - layout.at[i]
                drawn += placed(layout.at[i] + way / abs(way) * (layout.radius[i] + gap), symbol)
        return drawn

    def _key(self, e: Exchange, active: frozenset[int]) -> list[Entry]:
        f = self.federation
        excluded = path("M-4 0H4", "ink line") if self._layout.crowded else path(disc(0, 5.6), "faint line dashed")
        pale, absent = path(disc(0, 5.5), "faint pale"), self._included - active
        rejected = pale if self._layout.crowded and not absent else REJECTED
        entries = (
            (any(f.sizes) and f.form != "vertical", path(disc(0, 4.5), "faint line", 2.5), translate("area: samples")),
            (absent, pale, translate("absent")),
            (f.excluded - active, excluded, translate("excluded")),
            (f.malicious, path(triangle(0, 6), "attacker"), translate("malicious")),
            (e.rejected, rejected, translate("rejected")), (e.reduced, REDUCED, translate("down-weighted")),
            (f.noise, SHIELD, translate("noise")), (f.masked, LOCK, translate("secure aggregation")),
            *((state in f.connections, symbol, words.connection(state)) for state, symbol in CONNECTIONS.items()),
            (e.round and e.cohort is None, "", translate("participants not recorded")),
            (len(f.ids) < f.count, "", translate("{n:,} of {count:,} shown", n=len(f.ids), count=f.count)))
        return [(symbol, meaning) for shown, symbol, meaning in entries if shown]
