"""Puts a `Difference` into one short sentence. The verdicts are the comparison's; this chooses what to say of them."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import NamedTuple

from ...core.language import language, numerals, translate
from ...core.spec.guarantee import Guarantee
from ...disparity.criteria import CRITERIA
from ...drawing.numbers import number
from ...runs.comparison.beyond_final_values import ROUNDS_TO_TARGET
from ...runs.comparison.difference import Difference
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Effect
from ...runs.report.run_metrics import BALANCED, DISPARITIES, GAPS, ON_TEST_SET, TOTALS, Metric, column_of, describe

DIRECTIONS = ("upload_mb", "download_mb")
BYTES = (*DIRECTIONS, "megabytes")


class Clause(NamedTuple):
    """A statement about a metric, or about a model if `metric` is empty.

    A finding is shown in bold. It is coloured unless `good` is None.
    """

    metric: str
    text: str
    is_finding: bool = False
    good: bool | None = None


class Sentence(NamedTuple):
    """The clauses, and further sentences on why something is not compared."""

    clauses: list[Clause]
    reasons: list[str]


def sentence(difference: Difference, run: Record, criterion: str = "parity", also: Collection[str] = ()) -> Sentence:
    """State the leading metrics, and those of the worst client, the gap, privacy and bytes that clearly differ.

    Args:
        difference: Of two single runs, or over seeds.
        run: The run that is judged.
        criterion: The fairness criterion whose gap is meant.
        also: Metrics to state whatever their verdict.

    Returns:
        The sentence, in the language that is spoken.
    """
    if difference.obstacle:
        return Sentence([Clause("", translate("no verdict"))], [difference.obstacle])
    difference = _with_total_bytes(difference)
    names = _stated_metrics(difference, criterion, also)
    one_sided = [name for name in names if math.isnan(difference.effects[name].difference)]
    shared = [name for name in names if name not in one_sided]
    clauses = [
        *(_one_sided_clause(difference.effects[name], run) for name in one_sided),
        *_constant_clauses(difference),
        *(Clause("", finding, is_finding=True) for finding in difference.findings),
        *(_clause(difference, name, run) for name in shared),
    ]
    if difference.constant[1] or _attack_persists(difference, run):
        clauses = list(map(_unpraised, clauses))
    elif "worse" in map(difference.verdicts.get, BALANCED):  # other scores then rise because a class is ignored
        clauses = [_unpraised(clause) if clause.metric not in TOTALS else clause for clause in clauses]
    reasons = [difference.withheld[name] for name in (*shared, "worst_client") if name in difference.withheld]
    return Sentence(clauses, list(dict.fromkeys(reasons)))


def _unpraised(clause: Clause) -> Clause:
    return clause._replace(good=None) if clause.good else clause


def _stated_metrics(difference: Difference, criterion: str, also: Collection[str]) -> list[str]:
    effects, verdicts = difference.effects, difference.verdicts
    gap = f"{criterion}_gap" if f"{criterion}_gap" in effects else "group_gap"
    candidates = ("epsilon",) if difference.constant[1] else ("worst_client", gap, "epsilon", *BYTES)
    further = [name for name in candidates if verdicts.get(name) in ("better", "worse")]
    if "epsilon" in difference.withheld:  # another protected unit is a change, although neither is better
        further.append("epsilon")
    names = [
        name for name in dict.fromkeys([ROUNDS_TO_TARGET, *difference.leading, *also, *further]) if name in effects
    ]
    # A personalised model is not meant for the global test set.
    return [name for name in names if effects[name].metric.about != ON_TEST_SET]


def _with_total_bytes(difference: Difference) -> Difference:
    """Replace upload and download by their sum if they moved alike, or if peers' messages all count as uploads."""
    upload, download = map(difference.effects.get, DIRECTIONS)
    if upload is None or download is None or upload.metric.name in difference.withheld:
        return difference
    is_aim = any(name in difference.leading for name in DIRECTIONS)
    has_downloads = download.before and download.after
    if has_downloads and (is_aim or upload.direction != download.direction):
        return difference
    total = Effect(
        describe("megabytes"),
        upload.before + download.before,
        upload.after + download.after,
        upload.margin + download.margin,
    )
    effects = {name: effect for name, effect in difference.effects.items() if name not in DIRECTIONS}
    leading = tuple("megabytes" if name in DIRECTIONS else name for name in difference.leading)
    return replace(difference, effects=effects | {"megabytes": total}, leading=leading)


def _attack_persists(difference: Difference, run: Record) -> bool:
    """Whether the run is under an attack that measures its success, and that success has not clearly fallen."""
    attack = run.experiment.attack if run.experiment else None
    headline = attack.headline() if attack else None
    success = difference.effects.get(column_of(headline)) if headline else None
    return success is not None and not success.metric.higher_is_better and success.verdict != "better"


def _constant_clauses(difference: Difference) -> Iterator[Clause]:
    before, after = difference.constant
    if after and before == after:
        yield Clause("", translate("each model {finding}", finding=after), is_finding=True)
        return
    if after:
        yield Clause("", translate("the model {finding}", finding=after), is_finding=True)
    if before:
        yield Clause("", translate("the reference {finding}", finding=before))


def _one_sided_clause(effect: Effect, run: Record) -> Clause:
    metric, what = effect.metric, _label(effect.metric, run)
    if math.isnan(effect.after):
        text = translate("{what} was {value} in the reference", what=what, value=_value(metric, effect.before))
        return Clause(metric.name, text)
    text = translate("{what} is {value}", what=what, value=_value(metric, effect.after))
    return Clause(metric.name, text, is_finding=True)


def _clause(difference: Difference, name: str, run: Record) -> Clause:
    effect = difference.effects[name]
    good = {"better": True, "worse": False}.get(effect.verdict)
    if name == "epsilon":
        return _privacy_clause(difference, good)
    what = _label(effect.metric, run)
    before, after = _values(effect)
    if difference.seeds > 1 and name not in TOTALS and math.isfinite(effect.margin):
        after = f"{after} [{_interval(effect)}]"
    text = _change_text(effect, what=what, before=before, after=after)
    if name in DISPARITIES and good is not None and DISPARITIES.isdisjoint(difference.leading):
        # A model that learns less also tells the groups apart less.
        quality = difference.effects.get(difference.quality)
        if quality and (quality.direction or quality.exceeds_tolerance):
            has_improved = quality.gain > 0
            if good and not has_improved:
                return Clause(name, translate("{change} as the model scored worse", change=text))
            if has_improved and not good:
                return Clause(name, translate("{change} as the model scored better", change=text))
    return Clause(name, text, bool(effect.direction), good)


def _change_text(effect: Effect, **words: str) -> str:
    if math.isnan(effect.margin):
        return translate("{what} went from {before} to {after}", **words)
    if effect.direction > 0:
        return translate("{what} rose from {before} to {after}", **words)
    if effect.direction < 0:
        return translate("{what} fell from {before} to {after}", **words)
    if effect.verdict == "equal":
        return translate("{what} hardly changed ({before} to {after})", **words)
    if effect.exceeds_tolerance:
        return translate("{what} went from {before} to {after} (too noisy for a verdict)", **words)
    return translate("no clear change in {what} ({before} to {after})", **words)


def _privacy_clause(difference: Difference, good: bool | None) -> Clause:
    effect = difference.effects["epsilon"]
    before, after = map(_guarantee_text, difference.guarantees, (effect.before, effect.after))
    if before == after:
        return Clause("epsilon", translate("both have {guarantee}", guarantee=after))
    first, second = difference.guarantees
    if first and second and first.caveat_kinds == second.caveat_kinds:  # they are stated once
        before = _guarantee_text(first, effect.before, has_caveats=False)
    return Clause("epsilon", translate("privacy went from {before} to {after}", before=before, after=after), True, good)


def _guarantee_text(guarantee: Guarantee | None, epsilon: float, has_caveats: bool = True) -> str:
    if guarantee is None or math.isinf(epsilon):
        return translate("no guarantee")
    unit = translate("per {unit}", unit=translate(guarantee.unit))
    text = f"ε\u00a0=\u00a0{numerals(number(epsilon))} {unit}"
    kinds = ", ".join(map(translate, guarantee.caveat_kinds))
    return f"{text} ({translate('caveat: {kinds}', kinds=kinds)})" if kinds and has_caveats else text


def _label(metric: Metric, run: Record) -> str:
    """A metric's name within a sentence, which is shorter than in a table."""
    primary = translate(run.metric.label)
    labels = {
        run.metric.name: primary,
        "mean_client": translate("mean client {metric}", metric=primary),
        "worst_client": translate("worst client {metric}", metric=primary),
        "worst_group": translate("worst group {metric}", metric=primary),
        "group_gap": translate("{metric} gap between groups", metric=primary),
        "local_disparity": translate("local disparity (bits)"),
        "simulated": translate("simulated time (s)"),
        "upload_mb": translate("upload"),
        "download_mb": translate("download"),
        "megabytes": translate("communication"),
    }
    if metric.name in labels:
        return labels[metric.name]
    label = translate(CRITERIA[metric.name.removesuffix("_gap")].gap if metric.name in GAPS else metric.label)
    # Acronyms keep their capitals, and so do the nouns of other languages.
    return label[0].lower() + label[1:] if language() == "en" and label[1:2].islower() else label


def _values(effect: Effect) -> tuple[str, str]:
    metric = effect.metric
    before = numerals(metric.format(effect.before)) if metric.unit == "points" else _value(metric, effect.before)
    return before, _value(metric, effect.after)


def _value(metric: Metric, value: float) -> str:
    if metric.name in BYTES:
        return _amount(value)
    if metric.unit == "%":
        return translate("{share:.1f}%", share=100 * value)
    text = numerals(metric.format(value))
    return translate("{points} points", points=text) if metric.unit else text


def _amount(megabytes: float) -> str:
    """To three digits, as beside the plot of the bytes."""
    unit, factor = ("kB", 1e3) if megabytes < 0.9995 else ("MB", 1.0) if megabytes < 999.5 else ("GB", 1e-3)
    return f"{numerals(number(megabytes * factor))}\u00a0{unit}"


def _interval(effect: Effect) -> str:
    metric = effect.metric
    if effect.direction and effect.margin >= abs(effect.difference):  # the verdict rests on a limit
        low, high = (numerals(metric.format(end, change=True)) for end in (effect.low, effect.high))
        return translate("{low} to {high}", low=low, high=high)
    return numerals(f"{metric.format(effect.difference, change=True)} ± {metric.format(effect.margin)}")
