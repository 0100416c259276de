"""The stage's symbols. A point is a complex number x + yj, and a `look` is a list of classes from `style.py`."""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from html import escape

from ..short_names import shortened
from ..text_width import text_width
from .style import MARGIN, WIDTH

ROW = 17
Entry = tuple[str, str]   # of a key: a symbol around the origin, and its meaning


def xy(*points: complex) -> str:
    return " ".join(f"{p.real:.1f} {p.imag:.1f}" for p in points).replace(".0", "")


def path(outline: str, look: str, width: float = 0) -> str:
    stroke = f' stroke-width="{width:.2g}"' if width else ""
    return f'<path class="{look}" d="{outline}"{stroke}/>' if outline else ""


def text(at: complex, words: str, look: str = "soft") -> str:
    return f'<text class="{look}" x="{at.real:.0f}" y="{at.imag + 4.5:.1f}">{escape(words)}</text>' if words else ""


def placed(at: complex, symbol: str) -> str:
    return f'<g transform="translate({xy(at)})">{symbol}</g>'


def disc(at: complex, radius: float) -> str:
    r = round(radius, 1)
    return f"M{xy(at - r)}a{r:g} {r:g} 0 1 0 0-.1z"


def triangle(at: complex, radius: float) -> str:
    """A rounded triangle with about the area of the disc."""
    a, b, c = (at + radius * corner for corner in (-1.45j, 1.4 + 0.95j, -1.4 + 0.95j))
    return "M" + "L".join(f"{xy(p + (before - p) / 4)}Q{xy(p, p + (after - p) / 4)}"
                          for before, p, after in ((c, a, b), (a, b, c), (b, c, a))) + "z"


def box(corner: complex, width: float, height: float) -> str:
    return f"M{xy(corner)}h{width:.3g}v{height:.3g}h-{width:.3g}z"


def cross(at: complex, arm: float) -> str:
    return "".join(f"M{xy(at - arm * way, at + arm * way)}" for way in (1 + 1j, 1 - 1j))


def between(a: complex, clear_a: float, b: complex, clear_b: float) -> tuple[complex, complex]:
    """The ends of a line that keeps clear of two points."""
    way = (b - a) / max(abs(b - a), clear_a + clear_b + 4)   # so that the ends never cross
    return a + clear_a * way, b - clear_b * way


def arrow(start: complex, tip: complex, width: float, look: str, hollow: bool = False) -> str:
    way, head = (tip - start) / abs(tip - start), width + (8 if hollow else 5)
    neck, side, wing = tip - head * way, 0.5j * width * way, (0.5j * width + (4j if hollow else 2.6j)) * way
    if hollow:
        return (path(f"M{xy(start + side, neck + side, neck - side, start - side)}", look)
                + path(f"M{xy(neck + wing, tip, neck - wing)}z", f"{look} hollow"))
    return path(f"M{xy(start + side, neck + side, neck + wing, tip, neck - wing, neck - side, start - side)}", look)


@lru_cache(maxsize=1024)
def link(start: complex, end: complex, up: float, down: float, colour: str, verdict: str = "",
         noisy: bool = False) -> str:
    """Two arrows side by side, `up` and `down` wide. A rejected upload stops short of the end."""
    way = (end - start) / abs(end - start)
    side = 1j * way * ((up + down) / 4 + 1.3) if up and down else 0
    drawn = arrow(end - side - 5 * way, start - side, down, f"{colour} pale") if down else ""
    start, end = start + side, end + side
    if verdict == "rejected":
        stop = start + 0.62 * (end - start)
        drawn += arrow(start, stop + 5 * way, up, colour) + placed(stop, REJECTED)
    elif up:
        drawn += arrow(start, end, up, colour, hollow=verdict == "reduced")
    return drawn + placed(start + min(16, abs(end - start) / 5) * way, SHIELD) if noisy and up else drawn


def printable(words: str) -> str:
    """Without control characters, one of which would make a whole SVG image invalid."""
    return re.sub(r"[\x00-\x1f]", " ", words)


def fitted(names: Sequence[str], room: float) -> list[str]:
    """The names, shortened until they are no wider than `room`."""
    names = [printable(name) for name in names]
    for most in range(max(int(room / 6), 3), 2, -1):
        short = shortened(names, most)
        if all(text_width(name) <= room for name in short):
            break
    return short


@lru_cache(maxsize=64)
def key(entries: tuple[Entry, ...], symbol_width: int, right: int = WIDTH - MARGIN) -> tuple[str, int]:
    """A key whose first row is at y = 0, and its height."""
    x, y, drawn = float(MARGIN), 0, ""
    for symbol, words in entries:
        indent = symbol_width + 4 if symbol else 0
        if x + indent + text_width(words) > right:
            x, y = MARGIN, y + ROW
        drawn += placed(complex(x + symbol_width / 2, y), symbol) + text(complex(x + indent, y), words, "start")
        x += indent + text_width(words) + 11
    return drawn, y + ROW if entries else 0


REJECTED = path(disc(0, 7.5), "ink hollow") + path(cross(0, 3), "ink line thick")
REDUCED = arrow(-8, 7, 2, "ink", hollow=True)
# A wave rather than ε, because noise alone is no guarantee.
SHIELD = (path("M0-8 7-6V0Q7 6 0 9Q-7 6-7 0V-6z", "ink hollow")
          + path("M-4 1-2.3-3-.5 3.5 1.5-3 3 1.5 4 0", "ink line", 1.1))
CONNECTIONS = {"connected": path(disc(0, 7.5), "ink hollow") + path("M-3.5 0-1 3 3.5-3", "ink line thick"),
               "unapproved": path(disc(0, 7.5), "ink hollow") + path("M0-4.5V0L3 2", "ink line"),
               "offline": path(disc(0, 8), "ink") + path("M-4 0H4", "card line thick")}
LOCK = path("M-3.5-1V-4a3.5 3.5 0 0 1 7 0V-1", "ink line thick") + path(box(-6 - 1.5j, 12, 9), "ink")
