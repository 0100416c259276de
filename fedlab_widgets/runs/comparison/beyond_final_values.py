"""What the final values of the metrics do not show: slower convergence, another kind of disparity, a backdoor."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence

from ...core.language import numerals, translate
from ...disparity.explanation import MARGIN
from ...disparity.pid_solver import UNSURE
from ...parts.evaluate.decomposition import ATOMS
from ..report.predictions import group_counts
from ..report.run_metrics import Metric, column_of
from .pair import Pair
from .record import Curve, Record
from .rule import Effect, over_seeds

ROUNDS_TO_TARGET = "rounds_to_target"
MIN_EVALUATIONS = 5  # fewer do not show when a score was reached
LEAST_SLOWDOWN = 1.5  # the ratio of rounds from which convergence is worth a mention
WORKING_ATTACK = 0.5  # by which its success rate exceeds the model's own errors


def convergence(pairs: Sequence[Pair], quality: Effect) -> Effect | None:
    """The rounds until the worst final score is first reached, if they clearly differ although that score does not."""
    metric = quality.metric
    curves = [pair.curves(metric.name) for pair in pairs]
    is_comparable = all(max(first, default=0) == max(second, default=0) for first, second in curves)
    curves = [(_within(first, second), _within(second, first)) for first, second in curves]
    is_comparable &= all(len(first) >= MIN_EVALUATIONS for first, _ in curves)
    if quality.direction or metric.higher_is_better is None or not is_comparable:
        return None
    sign = 1 if metric.higher_is_better else -1
    target = sign * min(sign * value for pair in pairs for value in pair.values(metric.name))
    value = translate("{share:.1f}%", share=100 * target) if metric.unit == "%" else numerals(metric.format(target))
    rounds = Metric(ROUNDS_TO_TARGET, translate("Rounds to reach {value}", value=value), higher_is_better=False)

    before, after = ([_first_round(curve, target, sign) for curve in side] for side in zip(*curves, strict=True))
    if len(pairs) > 1:
        effect = over_seeds(rounds, before, after).within(1, max(round for first, _ in curves for round in first))
    else:
        # The slower run must not have come within the score's margin of the target by then.
        nearly = target - sign * max(quality.margin, quality.tolerance)
        if max(_first_round(curve, nearly, sign) for curve in curves[0]) <= min(*before, *after):
            return None
        effect = Effect.with_margin(rounds, before[0], after[0], 0.0)
    fewer, more = sorted((effect.before, effect.after))
    return effect if effect.direction and more >= LEAST_SLOWDOWN * fewer else None


def _within(curve: Curve, other: Curve) -> Curve:
    """A run that is evaluated more often would seem to reach a score earlier."""
    return {round: value for round, value in curve.items() if round in other}


def _first_round(curve: Curve, target: float, sign: int) -> float:
    return next((round for round, value in curve.items() if sign * value >= sign * target), math.nan)


def findings(pairs: Sequence[Pair], has_constant_model: bool) -> Iterator[str]:
    """Clauses on a changed kind of disparity, and on an attack that succeeds."""
    before = _usual_kind([_kind_of_disparity(pair.before, pair.rounds[0]) for pair in pairs])
    after = _usual_kind([_kind_of_disparity(pair.after, pair.rounds[1]) for pair in pairs])
    if before and after and before != after and not has_constant_model:
        yield translate(
            "the disparity turned from mostly {before} to mostly {after}",
            before=translate(before),
            after=translate(after),
        )
    attack = pairs[0].after.experiment and pairs[0].after.experiment.attack
    if attack and (headline := attack.headline()) and headline.scale == "percent" and not headline.higher_is_better:
        name = column_of(headline)
        if all(_attack_works(pair.after, name, pair.rounds[1]) for pair in pairs):
            yield translate("the attack works")


def _attack_works(record: Record, name: str, round: int) -> bool:
    """A model that gives most samples of a rare class the common label does so with a trigger too, attacked or not."""
    event = record.evaluations.get(round)
    counts = group_counts(event) if event else None
    if counts is None or not any(client["liar"] for client in record.start.clients):
        return False
    confusions = counts.sum(0)
    of_other_classes = confusions.sum() - confusions.sum(1)
    wrongly_predicted = (confusions.sum(0) - confusions.diagonal()) / of_other_classes.clip(min=1)
    return bool(record.value(name, round) - wrongly_predicted.max() > WORKING_ATTACK)


def _kind_of_disparity(record: Record, round: int) -> str:
    """The part of the decomposition that most clearly exceeds its null range; "" if none does."""
    excesses = {}
    for atom in ATOMS:
        value, low, high = (record.value(atom + suffix, round) for suffix in ("", "_lo", "_hi"))
        if value - high > max(MARGIN * (high - low), UNSURE):
            excesses[atom] = value - high
    return max(excesses, key=excesses.__getitem__, default="")


def _usual_kind(by_seed: Sequence[str]) -> str:
    kind, seeds = Counter(by_seed).most_common(1)[0]
    return kind if 2 * seeds > len(by_seed) else ""
