"""Puts a `Difference` into one short sentence. The verdicts are the comparison's; this chooses what to say of them."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import NamedTuple

from ...core.language import language, numerals, translate
from ...core.spec.guarantee import Guarantee
from ...core.text import size
from ...disparity.criteria import CRITERIA
from ...drawing.numbers import number
from ...runs.comparison.beyond_final_values import ROUNDS_TO_TARGET
from ...runs.comparison.difference import Difference
from ...runs.comparison.record import Record
from ...runs.comparison.rule import Effect
from ...runs.report.run_metrics import BALANCED, DISPARITIES, GAPS, ON_TEST_SET, TOTALS, Metric, column_of, describe

DIRECTIONS = ("upload_mb", "download_mb")
BYTES = (*DIRECTIONS, "megabytes")
MAX_AMOUNTS = 3  # changes whose size is stated; the plots have the values themselves
MATERIAL = 5  # tolerances, which makes 2.5 points of a fraction and 5% of any other value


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
    """State the leading metrics, and material changes of the worst client, the gap, privacy and bytes.

    What no single metric shows comes first. Then come the gains, what did not clearly change, and the costs.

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
    gap = f"{criterion}_gap" if f"{criterion}_gap" in difference.effects else "group_gap"
    names = _stated_metrics(difference, gap, also)
    # ε is stated with its unit even if it is not compared.
    unjudged = [name for name in names if name in difference.withheld and name != "epsilon"]
    clauses = [
        *(_unjudged_clause(difference.effects[name], run) for name in unjudged),
        *_constant_clauses(difference),
        *(Clause("", finding, is_finding=True) for finding in difference.findings),
        *_gains_then_costs(_verdicts(difference, [name for name in names if name not in unjudged], run), difference),
    ]
    shared = [name for name in names if not math.isnan(difference.effects[name].difference)]
    reasons = dict.fromkeys(filter(None, map(difference.withheld.get, (*shared, "worst_client", gap, *BYTES))))
    return Sentence(clauses or [Clause("", translate("no verdict"))], list(reasons))


def _verdicts(difference: Difference, names: list[str], run: Record) -> list[Clause]:
    """A clause for each metric. A gain is not praised if the model is of no use."""
    moved = [name for name in names if name != ROUNDS_TO_TARGET and difference.effects[name].direction]
    clauses = [_clause(difference, name, run, name not in moved[MAX_AMOUNTS:]) for name in names]
    if difference.constant[1] or _attack_persists(difference, run):
        return list(map(_unpraised, clauses))
    if "worse" in map(difference.verdicts.get, BALANCED):  # other scores then rise because a class is ignored
        return [clause if clause.metric in TOTALS else _unpraised(clause) for clause in clauses]
    return clauses


def _gains_then_costs(clauses: list[Clause], difference: Difference) -> list[Clause]:
    """A change that is neither praised nor blamed comes last, since it only accompanies the others."""
    gains, costs, others = ([each for each in clauses if each.good is good] for good in (True, False, None))
    unclear = [each for each in others if not difference.effects[each.metric].direction]
    if gains and costs:
        costs[0] = costs[0]._replace(text=translate("but {cost}", cost=costs[0].text))
    return [*gains, *unclear, *costs, *(each for each in others if each not in unclear)]


def _unpraised(clause: Clause) -> Clause:
    return clause._replace(good=None) if clause.good else clause


def _stated_metrics(difference: Difference, gap: str, also: Collection[str]) -> list[str]:
    effects = difference.effects
    tile = gap if gap in effects else "worst_client"
    further = [name for name in ("worst_client", gap, "epsilon", *BYTES) if _is_material(difference, name, tile)]
    names = dict.fromkeys([ROUNDS_TO_TARGET, *difference.leading, *also, *further])
    # A personalised model is not meant for the global test set.
    return [name for name in names if name in effects and effects[name].metric.about != ON_TEST_SET]


def _is_material(difference: Difference, name: str, tile: str) -> bool:
    """A change of the disparity `tile` counts if it is clear or large. Bytes are exact, so only their size counts."""
    if name in difference.withheld:
        return name == "epsilon"  # another protected unit is a change, although neither is better
    if (effect := difference.effects.get(name)) is None or (name == "worst_client" and difference.constant[1]):
        return False
    is_large = abs(effect.difference) > MATERIAL * effect.tolerance
    return is_large if name in BYTES else bool(effect.direction) or (is_large and name == tile)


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
        upload.low + download.low,
        upload.high + download.high,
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
    elif after:
        yield Clause("", translate("the model {finding}", finding=after), is_finding=True)
    if before and before != after:
        yield Clause("", translate("the reference {finding}", finding=before))


def _unjudged_clause(effect: Effect, run: Record) -> Clause:
    """The value of a metric that is not compared. It is a finding if only this run has it."""
    metric, what = effect.metric, _label(effect.metric, run)
    if math.isnan(effect.after):
        text = translate("{what} was {value} in the reference", what=what, value=_value(metric, effect.before))
        return Clause(metric.name, text)
    text = translate("{what} is {value}", what=what, value=_value(metric, effect.after))
    return Clause(metric.name, text, is_finding=math.isnan(effect.before))


def _clause(difference: Difference, name: str, run: Record, has_amount: bool) -> Clause:
    effect = difference.effects[name]
    good = {"better": True, "worse": False}.get(effect.verdict)
    if name == "epsilon":
        return Clause(name, _privacy_text(difference.guarantees[1], effect.after), effect.before != effect.after, good)
    if name == ROUNDS_TO_TARGET:
        text = translate("convergence was faster") if good else translate("convergence was slower")
        return Clause(name, text, True, good)
    text = _change_text(effect, _label(effect.metric, run), has_amount)
    if difference.seeds > 1 and name not in TOTALS and math.isfinite(effect.margin):
        low, high = (numerals(effect.metric.format(end, change=True)) for end in (effect.low, effect.high))
        text = f"{text} [{effect.interval_text(low, high)}]"
    if name in DISPARITIES and good is not None and DISPARITIES.isdisjoint(difference.leading):
        # A model that learns less also tells the groups apart less.
        quality = difference.effects.get(difference.quality)
        if quality and (quality.direction or quality.exceeds_tolerance) and good != (quality.gain > 0):
            if good:
                return Clause(name, translate("{change} as the model scored worse", change=text))
            return Clause(name, translate("{change} as the model scored better", change=text))
    return Clause(name, text, bool(effect.direction), good)


def _change_text(effect: Effect, what: str, has_amount: bool) -> str:
    if effect.verdict == "equal":
        return translate("{what} hardly changed", what=what)
    if not (effect.direction or effect.exceeds_tolerance):
        return translate("no clear change in {what}", what=what)
    has_risen = effect.difference > 0
    if not has_amount:
        return translate("{what} rose", what=what) if has_risen else translate("{what} fell", what=what)
    words = {"what": what, "amount": _amount(effect)}
    text = translate("{what} rose by {amount}", **words) if has_risen else translate("{what} fell by {amount}", **words)
    return text if effect.direction else translate("{change} (could be chance)", change=text)


def _privacy_text(guarantee: Guarantee | None, epsilon: float) -> str:
    if guarantee is None or math.isinf(epsilon):
        return translate("there is no privacy guarantee")
    unit = translate("per {unit}", unit=translate(guarantee.unit))
    text = translate("the guarantee is {guarantee}", guarantee=f"ε\u00a0=\u00a0{numerals(number(epsilon))} {unit}")
    kinds = ", ".join(map(translate, guarantee.caveat_kinds))
    return f"{text} ({translate('caveat: {kinds}', kinds=kinds)})" if kinds else text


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


def _amount(effect: Effect) -> str:
    """The size of a change: for bytes relative to the reference, and for fractions in points."""
    metric, change = effect.metric, abs(effect.difference)
    if metric.name not in BYTES:
        text = numerals(metric.format(change).lstrip("+"))
        return translate("{points} points", points=text) if metric.unit else text
    if not effect.before:
        return _value(metric, change)
    percent = 100 * change / effect.before
    return translate("{share:g}%", share=round(percent, 1 if 99 < percent < 100 else None))


def _value(metric: Metric, value: float) -> str:
    if metric.name in BYTES:
        return numerals(size(value * 1e6))
    if metric.unit == "%":
        return translate("{share:.1f}%", share=100 * value)
    text = numerals(metric.format(value))
    return translate("{points} points", points=text) if metric.unit else text
