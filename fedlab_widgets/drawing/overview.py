"""The lab's view as one SVG document: the stage, and beside it plots that share a round axis."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import replace
from html import escape
from textwrap import wrap
from typing import NamedTuple

from .chart import Axis, Band, Chart, Label, Line, Mark, Segments, last_of
from .stage import style
from .stage.shapes import fitted, printable
from .svg import drawing
from .text_width import text_width
from .theme import INK, SOFT

ZOOM = 1.13   # of the stage, so that three plots fit beside it
WIDTH, HEIGHT = round(ZOOM * style.WIDTH), round(ZOOM * style.HEIGHT)
PLOT, LEFT, NAMES = 380, 48, 200   # the widths of a plot, of its left margin, and of the names beside it
PLOT_HEIGHT = 270                  # without the stage
ROW = 14


class Panel(NamedTuple):
    """A plot under its headline. Named lines and bands are labelled at their ends."""

    title: str
    label: str
    value: str
    note: str
    y: Axis
    marks: Sequence[Mark]


def overview(stage: Sequence[str], rounds: Axis, panels: Sequence[Panel]) -> str:
    """The document, from the stage's fragments, if any. It is white, because an image cannot follow a theme."""
    left, height = (WIDTH, HEIGHT) if stage else (0, PLOT_HEIGHT * len(panels))
    width, step, plots = left + PLOT + NAMES + 32, (height - 16) // len(panels), ""
    for i, panel in enumerate(panels):
        x = replace(rounds, title="", ticks=None if panel is panels[-1] else ())
        plots += f'<g transform="translate({left + 26} {8 + i * step})">{_panel(panel, x, step)}</g>'
    plots += f'<text x="{left + PLOT + 56}" y="{12 + step * len(panels)}" fill="{SOFT}">{escape(rounds.title)}</text>'
    staged = (f'<style>{style.STYLE}</style><g class="fl-federation" transform="translate(8 8) scale({ZOOM})">'
              f'<rect class="panel" width="{style.WIDTH}" height="{style.HEIGHT}" rx="12"/>{"".join(stage)}</g>')
    return (f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" viewBox="0 0 {width} {height + 16}" '
            f'color="{INK}" fill="currentColor" font-family="Helvetica,Arial,sans-serif" font-size="13">'
            f'<rect width="100%" height="100%" rx="16" fill="#fff"/>{staged if stage else ""}{printable(plots)}</svg>')


def _panel(panel: Panel, x: Axis, height: int) -> str:
    label, = fitted([panel.label], PLOT + NAMES - 24 - text_width(panel.title, 16) - text_width(panel.value, 19))
    notes = wrap(panel.note, 92, max_lines=2, placeholder="…")
    drawn = (f'<text y="15" font-size="15" font-weight="700">{escape(panel.title)}</text>'
             f'<text x="{PLOT + NAMES - 8}" y="15" text-anchor="end">{escape(label)} '
             f'<tspan font-size="18" font-weight="700">{escape(panel.value)}</tspan></text>')
    drawn += "".join(f'<text x="{PLOT + NAMES - 8}" y="{31 + ROW * i}" text-anchor="end" fill="{SOFT}">{escape(note)}'
                     "</text>" for i, note in enumerate(notes))
    if not panel.marks:
        return drawn
    top = 18 + ROW * len(notes)
    tall = height - top - 18
    drawn += f'<g transform="translate(0 {top})">{drawing(Chart(x, panel.y, panel.marks, tall), PLOT, LEFT)}'
    return f"{drawn}{drawing(_names(panel, tall), PLOT + NAMES, PLOT)}</g>"


def _names(panel: Panel, height: int) -> Chart:
    """A legend whose entries are as near to the ends of their marks as they can be without overlapping."""
    low, high = panel.y.limits
    named = [mark for mark in panel.marks if mark.name and isinstance(mark, (Line, Band))]
    ends = [(last_of(mark.y) if isinstance(mark, Line) else (last_of(mark.low) + last_of(mark.high)) / 2, mark)
            for mark in named[-(height // ROW + 1):]]
    ends = sorted((end for end in ends if math.isfinite(end[0])), key=lambda end: end[0])
    marks: list[Mark] = []
    y = -float(ROW)
    for i, name in enumerate(fitted([mark.name for _, mark in ends], NAMES - 32)):
        end, mark = ends[i]
        y = min(max((end - low) / (high - low) * height, y + ROW), height - 3 - ROW * (len(ends) - 1 - i))
        width, dash = (mark.width, mark.dash) if isinstance(mark, Line) else (10, ())
        marks += [Segments([((8, y), (26, y))], width, dash, colour=mark.colour, opacity=mark.opacity),
                  Label((30, y), name, "start")]
    return Chart(Axis((0, NAMES), ticks=()), Axis((0, height), ticks=()), marks, height)
