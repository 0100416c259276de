"""The picture of a `fairness.Reading`: one self-contained piece of HTML, without script, for light and dark.

The parts have the warm colours of the charts, each with a pattern of its own for colour-blind readers, and none of
them is a verdict; a part within its band has no colour at all.
"""

from __future__ import annotations

import html as markup
import itertools
import math
from collections.abc import Sequence

from ..drawing.html_table import Cell, Html, Row, html_table, tag
from .criteria import CRITERIA, RATES
from .names import capital, many, people
from .reading import TABLES, WHOSE, Atom, Gap, Rate, Reading, bits, percent, signed, span, worst_first

MOST_ROWS = 40   # clients shown in a table
HANDFUL = 50     # rows of a group below which no single number stands in large type
UNPROTECTED = "True counts, not protected."   # beside figures that are not read from noisy tables
IDS = itertools.count()   # patterns of several readings on a page need names of their own
STYLE = """<style>
.fl-fair{--ink:var(--jp-content-font-color1,var(--vscode-editor-foreground,#1a1a1a));--ground:var(--jp-layout-color0,
var(--vscode-editor-background,#fff));--line:var(--jp-border-color2,#bdbdbd);--redundant:#e9a825;--unique:#a0521a;
--masked:#e8875c;color:var(--ink);background:var(--ground);font:13px/1.45 var(--jp-content-font-family,system-ui,
sans-serif);padding:8px clamp(0px,2%,10px);box-sizing:border-box}
@media (prefers-color-scheme:dark){.fl-fair{--ink:var(--jp-content-font-color1,var(--vscode-editor-foreground,#ececec));
--ground:var(--jp-layout-color0,var(--vscode-editor-background,#151515));--line:var(--jp-border-color2,#555)}}
.fl-fair *{box-sizing:border-box}.fl-fair p{margin:0 0 8px}.fl-fair .lead{font-size:1.15em;font-weight:600}
.fl-fair .big{font-weight:600;line-height:1.1;font-size:clamp(1.1em,12cqi,2em)}
.fl-fair :is(p,ul,h4,.wide){max-width:46rem}.fl-fair h4{font-size:1em;font-weight:600;margin:8px 0 4px}
.fl-fair .figures{display:flex;flex-wrap:wrap;gap:4px 24px}
.fl-fair .wide{overflow-x:auto;margin-bottom:14px}.fl-fair table{border-collapse:collapse;table-layout:auto;
width:100%;font-size:.93em;font-variant-numeric:tabular-nums;color:inherit}
.fl-fair caption{text-align:left;font-weight:600;padding:4px 0;
color:inherit;font-size:1.07em}.fl-fair th,.fl-fair td{padding:3px 5px;text-align:right;border:0;border-bottom:1px solid
var(--line);background:none;color:inherit;vertical-align:middle;white-space:nowrap}.fl-fair th{font-weight:600}
.fl-fair th:first-child{text-align:left}.fl-fair small{display:block;font-size:max(.87em,11px);font-weight:400}
.fl-fair svg{display:block}.fl-fair .atoms{width:100%;min-width:380px;max-width:560px;height:auto;margin:2px 0 10px}
.fl-fair svg text{fill:var(--ink);font-size:12px;font-family:inherit}.fl-fair ul{margin:0;padding-left:18px}
.fl-fair li{margin-bottom:4px}.fl-fair .wide:focus-visible{outline:2px solid var(--jp-brand-color1,#1976d2)}
.fl-fair .out>th{box-shadow:inset 3px 0 var(--ink);padding-left:9px}
@media (min-width:1800px){.fl-fair{font-size:16px}}</style>"""


def page(reading: Reading) -> str:
    """What `fairness.html` returns."""
    return STYLE + framed(lead(reading), headline(reading), by_client(reading), overall(reading), parts(reading),
                          _spent(reading), said(reading, reading.details))


def lead(r: Reading) -> str:
    """What is found, in a sentence."""
    return f"<p class=lead>{_safe(r.verdict)}</p>"


def finding(r: Reading) -> str:
    """What an auditor reads first: the sentence, and the places that it names."""
    return STYLE + framed(lead(r), by_client(r, named=True) if r.standing_out else "")


def standing(reading: Reading) -> str:
    """What no split can move: the gap, and how often the model is right."""
    where = "on validation samples" if reading.held_out else "in these rows"
    figures = [(f"accuracy {where}", _safe(percent(reading.accuracy)))] if reading.truth_known else []
    if not reading.private:   # noise on another split is other noise, and moves it
        figures.append(("global disparity", f"{reading.global_disparity:.4f} bits"))
    each = "".join(f"<span>{name} <b>{value}</b></span>" for name, value in figures)
    return STYLE + framed(f"{headline(reading)}<p class=figures>{each}</p>{_spent(reading)}")


def _spent(r: Reading) -> str:
    """The privacy cost of noisy tables, and what it covers."""
    if not r.private:
        return ""
    return (f"<p class=figures><span>epsilon spent on tables <b>{r.private.spent:.3g}</b></span></p>"
            f"<p><small>{' '.join(map(_safe, r.spent))}</small></p>")


def details(reading: Reading) -> str:
    """The report behind a drawing of the rates: its numbers and sentences. Needs the style of `standing`."""
    return framed(overall(reading), by_client(reading), parts(reading),
                  said(reading, (reading.verdict, *reading.details)))


def framed(*pieces: str) -> str:
    return f"<div class=fl-fair>{''.join(pieces)}</div>"


def said(r: Reading, words: Sequence[str]) -> str:
    """The sentences: first those that need no bits, and are not said above."""
    groups = (("Summary", words), ("Decomposition", r.in_bits))
    lists = "".join(f"<h4>{name}</h4><ul>{''.join(f'<li>{_safe(line)}' for line in lines)}</ul>"
                    for name, lines in groups)
    return f"{lists}<p><small>{TABLES}</small>"


def headline(r: Reading) -> str:
    """The gap in large type; of a handful of people its interval alone, in type like any other."""
    whose = f"<small>{WHOSE}</small>" if r.held_out else ""
    whose += f"<small>{UNPROTECTED}</small>" if r.private else ""
    more, less = r.gap.first, r.gap.second
    among = f"among {r.among}, " if r.among else ""
    what = _safe(f"percentage points: {among}{percent(more.rate)} of {people(more.group)} get “{r.answer}”, against "
                 f"{percent(less.rate)} of {people(less.group)}")
    rows = f"n = {sum(rate.n for rate in r.rates):,}{' validation samples' if r.held_out else ''}"
    if min(r.gap.first.n, r.gap.second.n) < HANDFUL:
        return (f"<p><b>{signed(r.gap.low)} to {signed(r.gap.high)}</b> {what}<small>95% CI ({r.gap.method}); {rows}: "
                f"too few for a point estimate</small>{whose}</p>")
    return (f"<p><span class=big>{signed(r.gap.points)}</span> {what}<small>{CRITERIA[r.criterion].name} "
            f"difference, {span(r.gap)} ({r.gap.method}); {rows}</small>{whose}</p>")


def _safe(text) -> str:
    return markup.escape(str(text)).replace(" %", "\u00a0%")   # no line ends between the two


def overall(r: Reading) -> str:
    """All groups: predicted, and in the data, by the name of the truth where it is another."""
    truth = "in the data" if r.truth == r.answer else r.truth
    known = r.truth_known and not r.among
    rows: list[list[object]] = [[people(p.group), f"{p.n:,}", _share(p), *[_share(d)] * known]
                                for p, d in zip(r.rates, r.data_rates, strict=True)]
    rows.append([_minus(r.gap), "", _ends(r.gap), *[_ends(r.data_gap)] * known])
    table = html_table(["group", "n", "predicted", *[truth] * known], rows,
                       caption=f"Overall {RATES[r.among]} of “{r.answer}”")
    return f"<div class=wide tabindex=0 role=group aria-label='Overall'>{table}</div>"


def _ends(gap: Gap) -> Cell:
    return Cell(signed(gap.points), tag("small", f"{signed(gap.low)} to {signed(gap.high)}"))


def _share(rate: Rate) -> Cell:
    return Cell(percent(rate.rate), tag("small", f"{rate.positives:,} of {rate.n:,}"))


def by_client(r: Reading, named: bool = False) -> str:
    """Each client's signed gap, with a dot and its interval on a common axis, then its rates; the largest gap first.
    Those that stand out are marked; `named`: only these."""
    marked = r.standing_out
    shown = worst_first(marked if named else r.clients, MOST_ROWS)
    ends = [abs(e) for c in shown if c.gap for e in (c.gap.low, c.gap.high)]
    wide = 25 * math.ceil(max(ends, default=25) / 25 - 1e-9)      # coarse, so that it holds still while dragging
    pair = [r.groups.index(rate.group) for rate in (r.gap.first, r.gap.second)]
    order = [*pair, *(g for g in range(len(r.groups)) if g not in pair)]
    rows = [Row([r.called(c), *_gap_cells(c.gap, wide), *(_share(c.rates[g]) for g in order)],
                class_="out" if c in marked else None) for c in shown]
    more = f": the {len(shown)} most significant of {r.places(len(r.clients))}" if len(r.clients) > len(shown) else ""
    more = f": {len(shown)} of {r.places(len(r.clients))}" if named else more
    axis = f"<svg width=92 height=14 role=img aria-label='axis from −{wide} to +{wide} points'>"
    axis += "".join(f"<text x={x} y=11 text-anchor={a}>{t}</text>" for x, a, t in
                    ((0, "start", f"−{wide}"), (46, "middle", 0), (92, "end", f"+{wide}"))) + "</svg>"
    head = [r.place, Cell(_minus(r.gap), tag("small", "points, simultaneous 95% CI")), Html(axis),
            *(people(r.groups[g]) for g in order)]
    caption = _safe(f"{capital(RATES[r.among])} of “{r.answer}” by {r.place}{more}")
    table = html_table(head, rows, caption=Html(caption + (tag("small", UNPROTECTED) if r.private else "")))
    return f"<div class=wide tabindex=0 role=group aria-label='{_safe(capital(many(r.place)))}'>{table}</div>"


def _minus(gap: Gap) -> str:
    return f"{people(gap.first.group)} − {people(gap.second.group)}"


def _gap_cells(gap: Gap | None, wide: float) -> tuple[Cell, str]:
    if gap is None:
        return Cell("–", tag("small", "one group only")), ""
    at = [46 + 45 * p / wide for p in (gap.low, gap.points, gap.high)]
    fill = "var(--ink)" if gap.clear else "var(--ground)"
    return _ends(gap), Html(
        "<svg width=92 height=16 aria-hidden=true><path d='M46 0V16' stroke='var(--line)'/>"
        f"<path d='M{at[0]:.1f} 8H{at[2]:.1f}' stroke='var(--ink)'/>"
        f"<circle cx={at[1]:.1f} cy=8 r=3.5 fill='{fill}' stroke='var(--ink)'/></svg>")


def parts(r: Reading) -> str:
    """The stack redundant, unique, masked with its two brackets, and beside it each part against its band."""
    uid, total = f"fl{next(IDS)}", sum(a.bits for a in r.atoms)
    full = max(total, *(a.high for a in r.atoms if a.known), 1e-3)
    defs = "".join(f"<pattern id={uid}{name} width=7 height=7 patternUnits=userSpaceOnUse>"
                   f"<rect width=7 height=7 fill='{ground}'/><path d='{d}' stroke='{ink}' fill='none'/>"
                   "</pattern>" for name, ground, ink, d in (
                       ("redundant", "var(--redundant)", "#000", "M0 7L7 0M-1 1L1 -1M6 8L8 6"),
                       ("unique", "var(--unique)", "none", ""), ("masked", "var(--masked)", "#000", "M3.5 2.5V4.5"),
                       ("band", "none", "var(--ink)", "M0 0L7 7M-1 6L1 8M6 -1L8 1")))
    high, bottom, shapes, edge = 168 / full, 188.0, [], [188.0]
    for i, atom in enumerate(r.atoms):
        top = bottom - atom.bits * high
        fill = f"url(#{uid}{atom.name})" if atom.above else "none"
        shapes.append(f"<rect x=132 y={top:.1f} width=42 height={bottom - top:.1f} fill='{fill}' stroke='var(--ink)'"
                      + ("/>" if atom.above else " stroke-dasharray='2 2'/>"))
        shapes.append(_strip(atom, full, uid, (top + bottom) / 2, 158 - 60 * i))
        edge.append(top)
        bottom = top
    shapes += [f"<text x=206 y=196>0</text><text x=468 y=196 text-anchor=end>{full:.2g} bits</text>",
               _bracket("global", r.global_disparity, edge[0], edge[2], 58),
               _bracket("local", r.disparity.local_disparity, edge[1], edge[3], 121)]
    told = ", ".join(f"{a.name} {bits(a.bits)} bits"
                     + ("" if r.private else f" ({bits(a.corrected)} after bias correction)")
                     + ("" if math.isnan(a.interval[1]) else ", 95% CI {:.4f} to {:.4f}".format(*a.interval))
                     + (f", {r.reaches} {bits(a.high)}" if a.known else "")
                     for a in r.atoms)
    explain = "null range with noise" if r.private else "null range"
    whole = sum(-a.n / r.n * math.log2(a.n / r.n) for a in r.rates if a.n)
    most = "" if r.among else f"; {whole:.2f} bits: they reveal it fully"
    bars = "" if math.isnan(r.atoms[0].interval[1]) else " Bars: 95% CI."
    return (f"<p><b>Global and local disparity</b><small>0 bits: predictions reveal nothing about the group{most}. "
            f"Hatched: the {explain}.{bars} Dashed outline: could be chance.</small></p>"
            f"<div class=wide tabindex=0 role=group aria-label='Disparity decomposition'>"
            f"<svg class=atoms viewBox='0 0 500 204' role=img aria-label='{told}'><defs>{defs}</defs>"
            f"{''.join(shapes)}</svg></div><p>{_safe(r.explanation)}</p>")


def _strip(atom: Atom, full: float, uid: str, middle: float, y: float) -> str:
    """A part's name and value, its band hatched, its value as a mark; a line leads to its place in the stack."""
    known = (atom.low, atom.high) if atom.known else (0, 0)
    at = [206 + 262 * b / full for b in (*known, atom.bits)]
    low, high = (206 + 262 * min(end / full, 1.1) for end in atom.interval)
    bar = "" if math.isnan(atom.interval[1]) else (
        f"<path d='M{low:.1f} {y + 8}H{high:.1f}' stroke='var(--ink)' stroke-width=2 />")
    mark = f"url(#{uid}{atom.name})" if atom.above else "var(--ground)"
    note = "" if atom.above else " · could be chance" if atom.known else " · null range pending"
    value = bits(atom.bits).replace("below ", "&lt; ")   # the longest line must fit: 294 of the picture's units
    return (f"<path d='M174 {middle:.1f}L198 {y}' stroke='var(--line)' fill='none'/><text x=206 y={y - 8}><tspan "
            f"font-weight=600>{atom.name}</tspan> {value} bits{note}</text><path d='M206 {y + 8}H468' "
            f"stroke='var(--line)'/><rect x={at[0]:.1f} y={y + 1} width={max(at[1] - at[0], 1.5):.1f} height=14 "
            f"fill='url(#{uid}band)' stroke='var(--ink)' stroke-opacity='.5'/>{bar}<circle cx={at[2]:.1f} "
            f"cy={y + 8} r=5 fill='{mark}' stroke='var(--ink)'/>")


def _bracket(name: str, value: float, low: float, high: float, x: float) -> str:
    middle = (low + high) / 2
    return (f"<path d='M{x + 5} {low:.1f}H{x}V{high:.1f}H{x + 5}' stroke='var(--ink)' stroke-width=1.5 fill='none'/>"
            f"<text x={x - 5} y={middle - 2:.1f} text-anchor=end font-weight=600>{name}</text>"
            f"<text x={x - 5} y={middle + 12:.1f} text-anchor=end>{f'{value:.4f}'}</text>")
