"""An audit on two printed pages: what is found, how it was measured, what it does not say; no number below ten people.

What a reader could work out by subtraction is withheld too. Totals of groups are printed, totals of clients are not,
so that a hidden cell has to be safe within its column. It is, where the hidden cells of a column are two or more and
hold ten people or more together (`hidden`): none of them is then known more closely than to a range of ten. Nobody is
told which of them are below ten, or two that sum to eighteen would be known to be nine each; a bound in their place is
the one that subtraction gives (`_bound`).
"""

from __future__ import annotations

import asyncio
import base64
import html
import itertools
import math
from dataclasses import replace
from datetime import date
from pathlib import Path

import numpy as np

from ..core.errors import BadInput
from ..core.spec.bibliography import expand
from ..core.user_files import write_files
from ..core.version import __version__
from ..drawing.figure import PATIENCE, _font, in_chrome
from ..drawing.html_table import Cell, Row, html_table, tag
from ..drawing.short_names import shortened
from ..readers.report import as_sentence
from ..readers.tables.person_columns import are_personal, is_about_persons
from .reading import MEANS, Reading, bits, in_data, larger, percent, read, signed
from .roc_hull_figure import headline, sentence

LEAST = 10        # persons behind a printed number
MOST_ROWS = 12    # clients in the table; the others are one row
HIDDEN = "not shown"
ROLES = {"prediction": "predictions", "outcome": "true labels", "group": "groups", "client": "clients", "id": "persons"}
CRITERIA = (   # name, what is compared, when it applies
    ("Demographic parity", ("rate",), "the selection rates of the groups",
     "Use it if groups should be selected equally regardless of the recorded outcomes, or if those outcomes are in "
     "doubt."),
    ("Equal opportunity", ("tpr",), "the true positive rates",
     "Use it if the recorded outcomes are reliable and false negatives cause the harm."),
    ("Equalised odds", ("tpr", "fpr"),
     "the true and false positive rates",
     "Use it if the outcomes are reliable and both kinds of error cause harm."),
    ("Predictive parity", ("ppv",), "the precision, that is, the share of those selected whose outcome was favourable",
     "Use it if a prediction is acted on and should mean the same for each group."))
TOGETHER = ("If base rates differ between groups, equalised odds and predictive parity cannot both hold unless "
            "predictions are perfect. Choose a criterion by what is at stake, not by which one is met.")
STYLE = """@page{size:A4;margin:13mm 15mm}
*{box-sizing:border-box}body{font:10pt/1.4 'Open Sans',Arial,sans-serif;color:#1f1f1f;background:#fff;max-width:180mm;
margin:0 auto;padding:4mm}section+section{break-before:page}h1{font-size:17pt;line-height:1.2;margin:0 0 1mm}
h2{font-size:11.5pt;margin:4.5mm 0 1.5mm;border-bottom:1px solid #bdbdbd}p,ul{margin:0 0 2mm}ul{padding-left:5mm}
li{margin-bottom:.8mm}.who{color:#575757;overflow-wrap:anywhere}.note,small{color:#575757;font-size:8pt}
small{display:block;line-height:1.15}.few small{display:inline;margin-left:1.5mm}
table{border-collapse:collapse;width:100%;font-variant-numeric:tabular-nums;
margin-bottom:2mm;font-size:9pt}caption{text-align:left;font-weight:600;padding-bottom:1mm}
th,td{padding:.7mm 1.5mm;text-align:right;border-bottom:1px solid #dcdcdc;vertical-align:top}
tbody th{white-space:nowrap}th:first-child,td.text{text-align:left}thead th{vertical-align:bottom}.many{font-size:7.5pt}
.many :is(th,td){padding:.5mm .7mm}.many small{font-size:6.5pt}.total :is(th,td){border-top:1.5px solid #1f1f1f}
.pair{display:flex;gap:6mm;margin-bottom:3mm;align-items:flex-start}.pair>*{flex:1 1 0;min-width:0}
.pair>figure{flex:0 0 72mm}
figure{margin:0}figure p{margin:1mm 0 0;font-size:8pt}
.grid{display:grid;grid-template-columns:repeat(5,1fr);gap:2mm 3mm;margin-bottom:3mm}
.grid.three{grid-template-columns:repeat(3,1fr)}svg{display:block;width:100%;height:auto}
svg text{font:7px 'Open Sans',Arial,sans-serif;fill:#1f1f1f}.grid:not(.three) svg text{font-size:10px}
section+section{font-size:9pt;line-height:1.32}
section+section table{font-size:8pt}@media print{body{padding:0;max-width:none}}"""
LIMITS = (
    "The report describes the people in this table, as recorded. It says nothing about people who are not in the data, "
    "or about why groups differ. Recorded outcomes may reflect earlier unfairness.",
    "Predictions are treated as hard labels. Another threshold gives other labels and another report.",
    "Disparities are estimated from this sample; a component within its null range is not significant. Tests of "
    "gaps allow for all pairs of groups and all clients, but the size of a selected gap tends to be overestimated.",
    "Small counts are suppressed, and the vertices of the plot are rounded. No noise is "
    "added: this is not differential privacy, and two reports on nearly the same table can reveal an individual.",
    expand("Decomposition: Hamman and Dutta (2024). The hull and the null ranges are specific to this software."),
)


def save(audit, path: str | Path) -> Path:
    """What `Audit.save` does."""
    path = Path(path)
    kind = path.suffix.lower()
    if kind not in (".html", ".pdf"):
        raise BadInput(f"path = {str(path)!r} must end in .html or .pdf")
    if not path.parent.is_dir():
        raise BadInput(f"path = {str(path)!r}: the folder {str(path.parent)!r} does not exist; create it first")
    text = page(audit)
    write_files({path: _printed(text) if kind == ".pdf" else text.encode()})
    return path


def page(audit) -> str:
    """The summary as one HTML page with nothing from a network, two pages of A4 when printed.

    Raises BadInput where a group under ten people cannot be left out, and where everybody is given the same answer.
    """
    if is_about_persons(audit.columns.get("client", "")) or are_personal(audit.clients):
        notes = tuple(note for note in audit.notes if not any(repr(name) in note for name in audit.clients))
        audit = replace(audit, clients=[f"no. {number}" for number in range(1, len(audit.clients) + 1)], notes=notes)
    least = LEAST if audit.persons is None else audit.persons.samples_of_at_least(LEAST)
    audit = _without_small_groups(audit, least)
    counts, good = audit.counts, audit.favourable
    some = [g for g, n in enumerate(counts.sum((0, 2, 3))) if n]
    counts, groups = counts[:, some], [audit.groups[g] for g in some]
    if counts.sum((0, 1, 2)).min() == 0:
        only = audit.labels[int(counts.sum((0, 1, 2)).argmax())]
        raise BadInput(f"every prediction is {only!r}, so no group is treated differently and there is nothing to "
                       "report; check the prediction column")
    yes, n = counts[:, :, :, good].sum(2), counts.sum((2, 3))
    r = audit.reading
    table = _clients_table(r, groups, yes, n, least)
    whole, labelled = counts.sum(0), audit.labelled
    open_ = bool((np.minimum(yes.sum(0), (n - yes).sum(0)) >= least).all())
    title = f"Who is predicted “{safe(r.answer)}”?"
    first = (f"<h1>{title}</h1><p class=who>{safe(_origin(audit))} {counts.sum():,} rows, "
             f"{safe(r.places(len(audit.clients)))}; groups: "
             f"{safe(', '.join(groups))}.</p><h2>Summary</h2>{_words(audit, least)}<h2>Results "
             f"by {safe(r.place)}</h2>{table}<h2>Limitations</h2>{listed(LIMITS)}")
    criteria = _criteria(whole, labelled.counts[:, some].sum(0), groups, good, least) if labelled.truth_known else ""
    middle = hull_svg(audit, least) + parts(audit.reading) if open_ else (
        f"<p>The disparity decomposition is withheld: it would reveal a count of fewer than {least} rows.</p>")
    second = f"<h2>Disparity decomposition</h2>{middle}{criteria}"
    face = f"@font-face{{font-family:'Open Sans';src:url(data:font/woff2;base64,{_font()})}}"
    return (f"<!doctype html><html lang=en><meta charset=utf-8><title>{title}</title>"
            f"<style>{face}{STYLE}</style><section>{first}</section><section>{second}</section></html>")


def _without_small_groups(audit, least):
    """Their counts could not be printed, nor any total from which they follow."""
    sizes = audit.counts.sum((0, 2, 3))
    small = [group for group, size in zip(audit.groups, sizes, strict=True) if 0 < size < least]
    if not small:
        return audit
    if (sizes >= least).sum() < 2:
        raise BadInput(f"group {small[0]!r} has fewer than {least} rows, and such small counts are not printed; "
                       "merge it with another group, or leave it out")
    notes = (*audit.notes, f"groups of fewer than {least} rows are left out: {'; '.join(small)}")
    labelled = audit.counterpart and audit.counterpart._of_groups(sizes >= least)
    if labelled and (labelled.counts.sum((0, 2, 3)) > 0).sum() < 2:
        labelled = None
    return replace(audit._of_groups(sizes >= least), notes=notes, counterpart=labelled)


def _origin(audit) -> str:
    """Which file was read when, by what, and which column was taken for what."""
    columns = audit.labelled.columns
    named = ", ".join(f"{columns[role]} ({what})" for role, what in ROLES.items() if role in columns)
    return (f"{audit.source or 'A table'}, read on {date.today()} by FedLab Widgets {__version__}."
            + f" Columns: {named}." * bool(named))


def hidden(*counts: np.ndarray, already=False, least=LEAST) -> np.ndarray:
    """Which cells of a column to hide, [C]: those with fewer than `least` rows in any of counts [C], those `already`
    hidden, and others, smallest first, until what is hidden cannot be worked out from the total.

    >>> hidden(np.array([4, 12, 50, 60])).tolist()   # 12 too, as 126 - 50 - 60 - 12 = 4
    [True, True, False, False]
    """
    hide = np.any([c < least for c in counts], axis=0) | already
    for i in np.argsort(np.min(counts, axis=0), kind="stable"):
        if not hide.any() or hide.sum() > 1 and min(c[hide].sum() for c in counts) >= least:
            break
        hide[i] = True
    return hide


def _bound(given: int, refused: int, n: int, least: int = LEAST) -> str:
    """What a reader can work out of a hidden rate of n people: in all hidden cells of its column `given` people were
    given the answer and `refused` were not, as the totals less the shown cells say.

    >>> _bound(11, 184, 90), _bound(184, 11, 90), _bound(60, 60, 90), _bound(9, 100, 90)
    ('under 13%', 'over 87%', 'not shown', 'not shown')
    """
    if min(given, refused) < least:   # then the total is hidden as well
        return HIDDEN
    under, over = 100 * given // n + 1, 100 - 100 * refused // n - 1
    return f"under {under}%" if under <= 50 else f"over {over}%" if over >= 50 else HIDDEN


def _clients_table(r: Reading, groups, yes, n, least) -> str:
    """Rates by client and group."""
    names = [c.client for c in r.clients]
    if len(names) > MOST_ROWS:
        order = np.argsort(-n.sum(1), kind="stable")
        shown, rest = np.sort(order[:MOST_ROWS - 1]), order[MOST_ROWS - 1:]
        names = [*(names[i] for i in shown), f"{len(rest):,} others together"]
        yes, n = (np.concatenate([a[shown], a[rest].sum(0, keepdims=True)]) for a in (yes, n))
    rows, fewer = [[Cell(name)] for name in shortened(names, 30)], False
    for g in range(len(groups)):
        no_n = hidden(n[:, g], least=least)
        no_rate = hidden(yes[:, g], n[:, g] - yes[:, g], already=no_n, least=least)
        fewer = fewer or bool(no_rate.any())
        given, refused = int(yes[no_rate, g].sum()), int((n - yes)[no_rate, g].sum())
        for c in range(len(names)):
            rate = (percent(yes[c, g] / n[c, g]) if not no_rate[c] else
                    HIDDEN if no_n[c] else _bound(given, refused, int(n[c, g]), least))
            rows[c].append(Cell(rate, "" if no_n[c] else tag("small", f"of {n[c, g]:,}")))
    total = [Cell(_rate(k, m, least), tag("small", f"of {m:,}")) for k, m in zip(yes.sum(0), n.sum(0), strict=True)]
    note = (f"<p class=note>Under, over, {HIDDEN}: the cell has fewer than {least} rows, or fewer than {least} with "
            "one of the predictions, or it would allow such a count to be derived. The reason is not disclosed.</p>")
    table = html_table([r.place, *shortened(groups, 24)], [*rows, Row(["overall", *total], class_="total")],
                       caption=f"Selection rate of “{r.answer}” by group", class_="many" if len(groups) > 4 else "few")
    return table + (note if fewer else "")


def _rate(part, n, least) -> str:
    return percent(part / n) if min(part, n - part) >= least else HIDDEN


def _words(audit, least) -> str:
    """The findings and the notes, without the sentences that would give away a small number."""
    notes = [*map(as_sentence, audit.notes)]
    is_open = audit.counts.sum((0, 2)).min(1) >= least
    if is_open.sum() < 2:
        return listed([f"Selection rates are not compared: in one group fewer than {least} rows received one of the "
                       "predictions.", *notes])
    r, labelled = audit.reading, dict(zip(audit.groups, audit.labelled.counts.sum(0), strict=True))
    closed = [group for group, shown in zip(audit.groups, is_open, strict=True) if not shown]
    if withheld := [rate.group for rate in r.rates if rate.n and rate.group in closed]:
        notes.append(f"Not compared, because fewer than {least} rows received one of the predictions: "
                     f"{', '.join(withheld)}.")
    clear = {group for group, table in labelled.items() if table.min() >= least}
    errors = tuple(each for each in r.errors if {each.gap.first.group, each.gap.second.group} <= clear)
    if r.gap.first.group in closed or r.gap.second.group in closed:
        r = read(audit._of_groups(is_open), draws=0)
    r = replace(r, errors=errors, pairs=() if withheld else r.pairs)   # the other pairs may include these groups
    said = [r.verdict, *r.details]
    if audit.truth_known and min(labelled[side.group].sum(1).min() for side in (r.gap.first, r.gap.second)) < least:
        said.remove(in_data(r))
    return listed([*said, *notes])


def _criteria(everybody, whole, groups, good, least) -> str:
    """Each group's rates and each criterion's largest difference, from the counts [group, label, prediction] of
    everybody and (`whole`) of those with a true label."""
    selected, refused = everybody[:, :, good].sum(1), everybody[:, :, 1 - good].sum(1)
    n, k, true = whole.sum((1, 2)), whole[:, :, good].sum(1), whole[:, good].sum(1)
    hit = whole[:, good, good]
    wrong = k - hit
    clear = np.min([hit, wrong, true - hit, n - true - wrong], axis=0) >= least   # all four, as rates give all away
    with np.errstate(invalid="ignore", divide="ignore"):
        rates = {"rate": np.where(np.minimum(selected, refused) >= least, selected / (selected + refused), np.nan)}
        rates |= {name: np.where(clear, over / under, np.nan) for name, over, under in (
            ("tpr", hit, true), ("fpr", wrong, n - true), ("ppv", hit, k))}
    names = {"rate": "selection rate", "tpr": "true positive rate",
             "fpr": "false positive rate", "ppv": "precision"}
    rows = [[group, *(HIDDEN if math.isnan(rates[r][i]) else percent(rates[r][i]) for r in names)]
            for i, group in enumerate(shortened(groups, 24))]
    lines = []
    for name, which, what, when in CRITERIA:
        found = [d for d in (_largest(rates[r], groups) for r in which) if d]
        value = found and max(found, key=lambda d: d[0])
        said = (f"{signed(100 * value[0])} points at most ({safe(value[1])} − {safe(value[2])})" if len(found) == len(
            which) else "withheld, because a count is below " + str(least))
        if len(found) == len(which) and any(np.isnan(rates[r]).any() for r in which):
            said += ", among the groups shown"
        lines.append(f"<b>{name}</b> compares {what}: {said}. {when}")
    return ("<h2>Fairness criteria</h2>" + html_table(["group", *names.values()], rows, class_="few")
            + f"<ul>{''.join(f'<li>{line}' for line in [*lines, TOGETHER])}</ul>")


def _largest(rates, groups) -> tuple[float, str, str] | None:
    """The largest difference of two groups' rates, larger first; None unless two rates may be shown."""
    if len(shown := np.flatnonzero(~np.isnan(rates))) < 2:
        return None
    a, b = max(itertools.permutations(shown, 2), key=lambda p: rates[p[0]] - rates[p[1]])
    return float(rates[a] - rates[b]), groups[a], groups[b]


def safe(text) -> str:
    return html.escape(str(text))


def listed(lines) -> str:
    return f"<ul>{''.join(f'<li>{safe(line)}' for line in lines)}</ul>"


def hull_svg(audit, grain: int) -> str:
    """The picture of `figure_hull` for print, its corners moved to the nearest `grain` people of each group; for more
    than two groups one for each against the rest."""
    table, groups = audit.table, audit.groups
    found = audit.hulls
    some = np.flatnonzero(table.sum((1, 2)) > 0)
    drawn = []
    for z, told in found.items():
        pair = np.stack([np.delete(table, z, 0).sum(0), table[z]])
        names = (groups[some[0]], groups[z]) if len(found) == 1 else ("all others", groups[z])
        said = sentence(told, len(found))
        head = headline(told, pair) if len(found) == 1 else f"{shortened(groups, 24)[z]}: {bits(told.unique)} bits"
        drawn.append(f"<figure>{_square(told, pair.sum((1, 2)), names, grain)}<p><b>{safe(head)}.</b> "
                     f"{safe(said) if len(found) < 4 else ''}</p></figure>")
    if len(found) == 1:
        return f"<div class=pair>{drawn[0]}<div>{HOW.format(safe(groups[max(found)]))}</div></div>"
    sure = audit.disparity.gap
    exact = (f"<p>All {len(found)} groups at once: unique disparity {bits(audit.disparity.unique)} bits, certified to "
             f"within {max(sure, 1e-12):.0e}. Below, the unique disparity of each group against all others, as a "
             "separate analysis (blue, solid: the prediction; red, dashed: the client; grey: the hull):</p>")
    return f"{exact}<div class='grid{' three' * (len(found) < 4)}'>{''.join(drawn)}</div>"


HOW = ("<p>The ROC curves show how well a person's group can be inferred from the prediction (blue, solid) or from the "
       "client (red, dashed). Predictions and clients are sorted by decreasing share of {}. A higher curve is more "
       "informative; the thin diagonal is chance.</p><p>Where the prediction's curve rises above the clients', it "
       "reveals something that the client does not: the shaded region under the hull (grey) is the unique disparity. "
       "Where it stays below, the client already reveals what the predictions do.</p>")


def _square(told, totals, names, grain) -> str:
    """One pair of curves, 200 units wide. totals: people of the others and of the group."""
    def at(v):
        x, y = (1.0 if share == 1 else min(1.0, round(share * n / grain) * grain / n)
                for share, n in zip((v.x, v.y), totals, strict=True))
        return f"{18 + 176 * x:.1f},{4 + 176 * (1 - y):.1f}"

    def line(curve, colour, width, dash="none"):
        return (f"<polyline points='{' '.join(map(at, curve))}' fill='none' stroke='{colour}' stroke-width='{width}' "
                f"stroke-dasharray='{dash}'/>")

    ring = " ".join(map(at, [*told.hull, *reversed(told.clients)]))
    shade = f"<polygon points='{ring}' fill='#b5d3e8'/>" if told.added else ""
    dots = "".join(f"<circle cx='{p[0]}' cy='{p[1]}' r='1.8' fill='#d55e00'/>" for p in
                   (at(v).split(",") for v in told.clients[1:] if len(told.clients) < 40))
    across, up = map(safe, shortened(names, 24))
    return ("<svg viewBox='0 0 200 206' role=img aria-label='ROC curves of prediction and client, and their "
            "hull'><path d='M18 180L194 4' stroke='#575757' "
            f"stroke-width='.6'/>{shade}{line(told.hull, '#a5a5a5', 4)}"
            f"{line(told.predictions, '#0072b2', 2)}{line(told.clients, '#d55e00', 1.4, '4,3')}{dots}<path "
            "d='M18 4V180H194' stroke='#1f1f1f' stroke-width='.8' fill='none'/><text x=18 y=189>0%</text><text x=194 "
            "y=189 text-anchor=end>100%</text><text x=106 y=200 text-anchor=middle>cumulative share of "
            f"{across}</text><text transform='translate(10 92) rotate(-90)' text-anchor=middle>cumulative share of "
            f"{up}</text></svg>")


def parts(reading: Reading) -> str:
    """The parts in bits against what chance reaches, and which of global and local is larger."""
    rows = [[a.name, bits(a.bits), bits(a.high), "yes" if a.above else "no", Cell(MEANS[a.name], class_="text")]
            for a in reading.atoms]
    gap = reading.disparity.gap
    sure = f" Each component is exact to within {gap:.0e} bits." if gap > 1e-12 else ""
    head = ["component", "bits", "null range up to", "above it", Cell("meaning", style="text-align:left")]
    return html_table(head, rows, caption="Components of the disparity", class_="few") + tag("p", larger(reading), sure)


def _printed(text: str) -> bytes:
    """The page as PDF. Raises BadInput where Chrome does not print."""
    return in_chrome(_print(text), "pdf", "or save it as .html, which prints on two pages from any browser")


async def _print(text: str) -> bytes:
    """By a browser that is closed whatever happens."""
    from choreographer import Browser

    chrome = Browser(headless=True)
    try:
        async with asyncio.timeout(PATIENCE):
            await chrome.open()
            tab = await chrome.create_tab("about:blank")
            frame = (await tab.send_command("Page.getFrameTree"))["result"]["frameTree"]["frame"]["id"]
            await tab.send_command("Page.setDocumentContent", {"frameId": frame, "html": text})
            await tab.send_command("Runtime.evaluate", {"expression": "document.fonts.ready.then(() => 1)",
                                                        "awaitPromise": True})
            answer = await tab.send_command("Page.printToPDF", {"preferCSSPageSize": True, "printBackground": True})
            return base64.b64decode(answer["result"]["data"])
    finally:
        await asyncio.wait_for(chrome.close(), 10)
