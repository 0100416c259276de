"""A privacy trade-off in charts and sentences."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from ..core.language import numerals, translate, translate_label
from ..disparity.criteria import CRITERIA
from ..disparity.group_gaps import FEW
from ..drawing.chart import COLOURS, Axis, Chart, Line, Mark, Segments, style
from ..drawing.html_table import Html, tag
from ..drawing.svg import svg
from ..experiments.labels import part_label
from ..runs.comparison.rule import NEGLIGIBLE_FRACTION
from ..runs.report.run_metrics import Metric
from .group_costs import Change, Key, payers
from .sweep_automatic import setting_label
from .sweep_scatter import scatter
from .sweep_table import Cell, SweepTable
from .tradeoff_design import CLIENTS, CLIPPING, NO_PRIVACY, WITH, WITHOUT

if TYPE_CHECKING:
    from .privacy_tradeoff import PrivacyTradeoff

GROUP_COLOURS = COLOURS[2:]   # the first two stand for the runs without and with the mitigation
MOST_GROUPS = len(GROUP_COLOURS)


def html(found: PrivacyTradeoff) -> str:
    """The charts and the summary, for a notebook and the lab."""
    panels = {_title(found): gap_chart(found), **group_charts(found, found.group_metrics[0])}
    drawn = []
    for i, (title, chart) in enumerate(panels.items()):
        width = 270 if i else 400
        picture = svg(replace(chart, height=190), f"{title}: {chart.y.title}", width)
        drawn.append(tag("div", tag("b", title), Html(picture), style=f"flex:{width} 1 {0.85 * width}px;min-width:0"))
    texts = [tag("p", line, style="max-width:56rem;margin:6px 0") for line in found.summary().splitlines()]
    return tag("div", tag("div", *drawn, style="display:flex;flex-wrap:wrap;gap:8px 16px"), *texts,
               class_="fl-tradeoff tex2jax_ignore mathjax_ignore", style="line-height:1.4")


def gap_chart(found: PrivacyTradeoff) -> Chart:
    """A path from no privacy to the smallest epsilon, without and with the mitigation. Symbols tell the levels."""
    if found.design.criterion == CLIENTS:
        gap = translate("Mean minus worst client accuracy")
    else:
        gap = translate(CRITERIA[found.design.criterion].gap)
    metric, table, seeds = found.metric, found.table(), len(found.sweep.seeds)
    mitigations, levels = [*map(translate, table.mitigation)], [_level(found, level) for level in table.privacy]
    axes = {"mitigation": tuple(dict.fromkeys(mitigations)), "privacy": tuple(dict.fromkeys(levels))}

    def summary(of: Metric) -> SweepTable:
        cells = map(Cell, table[of.name], table[f"{of.name}_std"], table.n * table[of.name].notna())
        return SweepTable(axes, dict(zip(zip(mitigations, levels, strict=True), cells, strict=True)), of, seeds)

    chart = scatter(summary(Metric("gap", gap, "points")), summary(metric), along=1)
    x = replace(chart.x, title=translate("{name} (points)", name=gap))
    y = replace(chart.y, title=translate("Test accuracy (%)")) if metric.name == "accuracy" else chart.y
    marks = [*chart.marks]
    if y.limits[0] < (baseline := metric.factor * found.baseline) < y.limits[1]:
        marks.insert(0, Line(x.limits, [baseline] * 2, 1, (2, 3), name=translate("constant prediction"),
                             colour="soft", rank=2))
    note = translate("Mean ± standard deviation of {n} seeds.", n=seeds) if seeds > 1 else ""
    return Chart(x, y, marks, note=note)


def group_charts(found: PrivacyTradeoff, metric: str) -> dict[str, Chart]:
    """Each group's change at each level, without and with the mitigation, on a common axis."""
    table, levels, groups = found.groups(), [*found.design.epsilons], _largest_groups(found)
    table = table[(table.metric == metric) & table.group.isin(groups)].dropna(subset=["change"])
    small, table = table.group[table.samples < FEW].unique(), table[table.samples >= FEW]
    groups = [group for group in groups if group in table.group.values]
    ticks = [(i, translate(level).replace(" ", "\n") if level == CLIPPING else numerals(f"{epsilon:g}"))
             for i, (level, epsilon) in enumerate(found.design.epsilons.items())]
    across = Axis((-0.5, len(levels) - 0.5), "ε", ticks)
    up = Axis.around(100 * table[["change", "low", "high"]].to_numpy(float).ravel(),
                     translate("Change in {metric} (points)", metric=translate(metric)), zero=True)
    note = translate("Change from no privacy, with 95% intervals.") if table.low.notna().any() else ""
    if len(small):   # without an interval, they would look the most certain
        note += "\n" + translate("Groups too small to show: {n}.", n=len(small))
    charts = {}
    for mitigation, title in ((WITHOUT, translate("Without mitigation")), (WITH, translate("With mitigation"))):
        marks: list[Mark] = [Segments([((across.limits[0], 0), (across.limits[1], 0))], colour="soft")]
        for i, group in enumerate(groups):
            rows = table[(table.mitigation == mitigation) & (table.group == group)]
            at = [levels.index(level) + 0.5 * ((i + 0.5) / len(groups) - 0.5) for level in rows.privacy]
            bars = [((x, 100 * low), (x, 100 * high)) for x, low, high in zip(at, rows.low, rows.high, strict=True)
                    if not math.isnan(low)]
            marks += [Segments(bars, 1.2, colour=GROUP_COLOURS[i]),
                      Line(at, [*100 * rows.change], 1.5, style(i)["dash"], "circle", size=5,
                           name=_group(found, group), colour=GROUP_COLOURS[i], rank=3)]
        charts[title] = Chart(across, up, marks, note=note)
    return charts


def paragraphs(found: PrivacyTradeoff, level: str) -> Iterator[str]:
    """Who pays at one level of privacy, and then whatever would make the charts misleading."""
    for mitigation in (WITHOUT, WITH):
        if changes := found._changes(mitigation, level):
            sentences = [translate("With {privacy}, {mitigation}:", privacy=_level(found, level),
                                   mitigation=translate(mitigation)), *_verdict(found, changes)]
            sentences += [translate("Change in {metric}: {changes}.", metric=translate(metric),
                                    changes=_listed(found, changes, metric)) for metric in found.group_metrics]
            yield " ".join(sentences)
    if level != CLIPPING and CLIPPING in found.design.epsilons and (changes := found._changes(WITHOUT, CLIPPING)):
        metric = found.group_metrics[0]
        yield translate("Change in {metric} from clipping alone, without noise or mitigation: {changes}.",
                        metric=translate(metric), changes=_listed(found, changes, metric))
    if adjusted := "; ".join(_automatic_changes(found, level)):
        yield translate("Adjusted automatically: {changes}.", changes=adjusted)
    yield from _caveats(found)


def _automatic_changes(found: PrivacyTradeoff, level: str) -> Iterator[str]:
    """The optimiser's automatic numbers that differ from those without privacy, and so are part of its cost."""
    for path, values in found.sweep._automatic.items():
        before = values.get((WITHOUT, NO_PRIVACY))
        after = values.get((WITHOUT, level))
        if before != after and None not in (before, after):
            yield f"{translate_label(setting_label(path))} {numerals(f'{before:g} → {after:g}')}"


def _verdict(found: PrivacyTradeoff, changes: Mapping[Key, Change]) -> list[str]:
    if all(math.isnan(change.margin) for change in changes.values()):
        return [translate("There are too few seeds or samples to tell who pays.")]
    said = [translate("“{group}” loses {points:.1f} ± {margin:.1f} points more {metric} than “{other}”.",
                      group=_group(found, payer.group), other=_group(found, payer.other),
                      metric=translate(payer.metric), points=100 * payer.difference, margin=100 * payer.margin)
            for payer in payers(changes)]
    return said or [translate("Who pays more is within the noise; more seeds may tell.")]


def _caveats(found: PrivacyTradeoff) -> Iterator[str]:
    table, groups, runs = found.table(), found.groups(), found.sweep.data
    verdicts = found.sweep._verdicts
    useless = dict.fromkeys(level for mitigation, level in found._scores if verdicts.is_constant((mitigation, level)))
    if useless:
        yield translate("Some models are close to or below a constant prediction, so their gaps mean little: {levels}.",
                        levels=", ".join(_level(found, level) for level in useless))
    if found.design.experiment.own_models:
        yield translate("Clients are evaluated with their own models, and ε covers only what they send.")
    plain, *private = table.gap[table.mitigation == WITH]
    if any(gap < plain - NEGLIGIBLE_FRACTION for gap in private):
        yield translate("A smaller gap with privacy need not be due to it: a mitigation may use another algorithm "
                        "there, which also changes who pays.")
    if len(small := groups.group[groups.samples < FEW].unique()):
        yield translate("Rates measured on fewer than {n} samples are left out: {groups}.", n=FEW,
                        groups=", ".join(_group(found, group) for group in small))
    if groups.group.nunique() > MOST_GROUPS:
        yield translate("All groups are compared, and the {n} largest are shown.", n=MOST_GROUPS)
    if found.data.gap.isna().any():
        yield translate("Some runs have no gap, because a group has no validation samples.")
    if len(failed := runs[runs.status != "finished"]):
        yield translate("Failed runs are left out ({n}): {reason}", n=len(failed), reason=failed.reason.iloc[0])
    yield from found.sweep.notes


def _listed(found: PrivacyTradeoff, changes: Mapping[Key, Change], metric: str) -> str:
    texts = []
    for group in _largest_groups(found):
        if (change := changes[metric, group]).by_seed and change.samples >= FEW:
            text = f"{100 * change.mean:+z.1f}".replace("-", "−")
            if not math.isnan(change.margin):
                text += f" ± {100 * change.margin:.1f}"
            texts.append(f"{_group(found, group)} {numerals(text)}")
    return translate("{values} points", values=", ".join(texts)) if texts else translate("too few samples")


def _largest_groups(found: PrivacyTradeoff) -> list[str]:
    """Those that fit in a chart or a sentence, in the order of the data."""
    sizes = found.groups().groupby("group", sort=False).samples.max().astype(int)
    return [group for group in sizes.index if group in sizes.nlargest(MOST_GROUPS)]


def _title(found: PrivacyTradeoff) -> str:
    return " + ".join(translate_label(part_label(part)) for part in (found.design.mechanism, *found.design.mitigations))


def _level(found: PrivacyTradeoff, level: str) -> str:
    return translate(level) if level in (NO_PRIVACY, CLIPPING) else numerals(f"ε = {found.design.epsilons[level]:g}")


def _group(found: PrivacyTradeoff, group: str) -> str:
    return translate(group) if found.design.criterion == CLIENTS else group
