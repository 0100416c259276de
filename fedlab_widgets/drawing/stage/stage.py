"""The stage: a federation in one round, as SVG fragments that a page can swap."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from ...core.federation import Exchange, Federation
from ...core.language import numerals, translate
from ..text_width import text_width
from . import words
from .layout import SERVER, Layout
from .links import Links, colour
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
        self._outlines = {i: (triangle if i in federation.malicious else disc)(layout.at[i], layout.radius[i])
                          for i in federation.ids}

    def marks(self, exchange: Exchange | None, results: Mapping[int, tuple[str, bool]] | None = None) -> list[str]:
        """SVG fragments in painting order. Their number, and what each position draws, are the same in every round.

        Args:
            exchange: The round.
            results: Each client's result as text, and whether it rests on few samples. Without them, the numbers of
                samples stand in their place, which a page replaces with the results against the run it compares with.
        """
        f, e = self.federation, exchange or _BEFORE
        active = self._included if e.cohort is None else e.cohort
        links = Links(f, self._layout, e, active)
        clients = self._crowd(e, active) if self._layout.crowded else [self._client(i, i in active) for i in f.ids]
        drawn, height = key((*links.key, *self._key(e, active)), 16)
        centre = self._badges(e, active) if f.form == "peers" else self._server(e)
        for i, state in enumerate(f.connections):
            at = self._layout.at[i]
            side = 1 if at.real > self._layout.server.real else -1
            corner = complex(0.6 * side, 0.8)   # clear of the links and of the result
            centre += placed(at + corner * (self._layout.radius[i] + 3), CONNECTIONS[state])
        captions = self._results(results) if results else self._sizes
        return [*links.fragments, self._layout.backdrop, captions, *clients, centre,
                placed(1j * (HEIGHT + 4 - height), drawn)]

    def targets(self, exchange: Exchange | None) -> list[list[Any]]:
        """[ID, x, y, radius, role, plain text] of each client, and of the server with ID -1. No round moves them."""
        return self._targets

    def states(self, exchange: Exchange | None) -> dict[str, list[int]]:
        """What happened, in plain text -> the participants to whom it happened."""
        return words.states(exchange or _BEFORE)

    def summary(self, exchange: Exchange | None) -> str:
        """The alternative text, not escaped."""
        return words.summary(self.federation, exchange)

    @cached_property
    def _targets(self) -> list[list[Any]]:
        f, layout = self.federation, self._layout
        roles = dict.fromkeys(f.malicious, "malicious") | dict.fromkeys(f.excluded, "excluded")
        found = [(i, layout.at[i], layout.radius[i], roles.get(i, "included"), about)
                 for i, about in zip(f.ids, words.descriptions(f), strict=True)]
        if f.form != "peers":
            found.append((-1, layout.server, SERVER, "server", translate("Server")))
        return [[i, round(at.real, 1), round(at.imag, 1), round(radius, 1), *rest] for i, at, radius, *rest in found]

    @cached_property
    def _sizes(self) -> str:
        f = self.federation
        sizes = dict(zip(f.ids, (f"{size:,}" for size in f.sizes) if any(f.sizes) else "–" * len(f.ids), strict=True))
        return "".join(text(slot.at, numerals(sizes[i]), f"soft {slot.align}", client=i, room=slot.room)
                       for i, slot in self._layout.slots.items())

    def _results(self, results: Mapping[int, tuple[str, bool]]) -> str:
        return "".join(text(slot.at, results[i][0], f"{'soft few' if results[i][1] else 'ink bold'} {slot.align}")
                       for i, slot in self._layout.slots.items() if i in results)

    def _client(self, client: int, active: bool) -> str:
        f, layout = self.federation, self._layout
        look = colour(f, client)
        if not active:
            look = "attacker" if client in f.malicious else "faint"
            look += " line dashed" if client in f.excluded else " hollow"
        number = str(client) if client in layout.numbered else ""
        return path(self._outlines[client], look) + text(layout.at[client], number, "card bold" if active else "bold")

    def _together(self, clients: frozenset[int], look: str) -> str:
        return path("".join(self._outlines[i] for i in sorted(clients)), look)

    @cached_property
    def _absent_crowd(self) -> str:
        f, at, radius = self.federation, self._layout.at, self._layout.radius
        return (self._together(self._included - f.malicious, "faint hollow thin")
                + self._together(self._included & f.malicious, "attacker hollow thin")
                + path("".join(f"M{xy(at[i] - radius[i], at[i] + radius[i])}" for i in sorted(f.excluded)), "ink line"))

    def _crowd(self, e: Exchange, active: frozenset[int]) -> list[str]:
        """The participants cover a static layer, so that a round costs bytes only for them."""
        layout, malicious = self._layout, self.federation.malicious
        crosses = "".join(cross(layout.at[i], max(0.45 * layout.radius[i], 2)) for i in sorted(e.rejected or ()))
        return [self._absent_crowd, self._together(active - malicious, "honest"),
                self._together(active & malicious, "attacker"),
                path(crosses, "card line", 3.4) + path(crosses, "ink line")]

    def _server(self, e: Exchange) -> str:
        f, note = self.federation, ""
        if e.rejected is not None and e.participants and len(f.ids) == f.count:
            kept = e.participants - len(e.rejected)
            note = translate("kept {n:,} of {count:,}", n=kept, count=e.participants)
            if text_width(note) > 2 * SERVER - 7:
                note = translate("kept {n:,}", n=kept)
        symbols = [symbol for symbol, shown in ((SHIELD, "server" in f.noise), (LOCK, f.masked)) if shown]
        title = (5j if symbols else 0) - (11j if note else 0)
        return placed(self._layout.server, "".join([
            path(disc(0, SERVER), "ink hollow thick"), text(title + 1j, translate("Server"), "ink bold large"),
            text(title + 17j, note),
            *(placed(title - 21j + 20 * i - 10 * (len(symbols) - 1), each) for i, each in enumerate(symbols))]))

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
        entries = (
            (any(f.sizes) and f.form != "vertical", path(disc(0, 6), "honest"), translate("area: samples")),
            (self._included - active, path(disc(0, 5.5), "faint hollow"), translate("absent")),
            (f.excluded - active, excluded, translate("excluded")),
            (f.malicious, path(triangle(0, 6), "attacker"), translate("malicious")),
            (e.rejected, REJECTED, translate("rejected")), (e.reduced, REDUCED, translate("down-weighted")),
            (f.noise, SHIELD, translate("noise")), (f.masked, LOCK, translate("secure aggregation")),
            *((state in f.connections, symbol, words.connection(state)) for state, symbol in CONNECTIONS.items()),
            (e.round and e.cohort is None, "", translate("participants not recorded")),
            (len(f.ids) < f.count, "", translate("{n:,} of {count:,} shown", n=len(f.ids), count=f.count)))
        return [(symbol, meaning) for shown, symbol, meaning in entries if shown]
