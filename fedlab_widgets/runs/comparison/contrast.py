"""Applies the rule to two results: which rounds and metrics are compared, and which get no verdict."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace

from ...core.data.metrics import direction_of
from ...core.language import translate
from ...disparity.gap_metrics import stem
from ...parts.evaluate.accuracy import ACROSS_CLIENTS
from ...parts.fairness.base import PARTIAL
from ..notices import Notices
from ..report.predictions import gap_population, group_sizes
from ..report.run_metrics import (
    BALANCED,
    BYTE_COLUMNS,
    DISPARITIES,
    GAPS,
    OF_CLIENTS,
    OF_PRIMARY,
    TOTALS,
    Metric,
    column_of,
    describe,
)
from .beyond_final_values import ROUNDS_TO_TARGET, convergence, findings
from .changes import aimed_metrics
from .changes_as_code import changed_settings
from .constant import likeness_to_constant
from .difference import Difference, printed_metrics
from .pair import Pair, share_a_duration
from .record import Record
from .rule import Effect, over_seeds
from .sampling_error import OF_GROUPS, is_fraction

FURTHER = (
    "loss",
    "mean_client",
    "worst_client",
    *GAPS,
    "group_gap",
    "epsilon",
    "upload_mb",
    "download_mb",
    "simulated",
)


class Contrast:
    """Two results, each with one record for each seed, in the same order.

    Args:
        before: The reference.
        after: The result that is judged.
        lead: A metric to lead with, in place of the one that the change aims at.
    """

    def __init__(self, before: Sequence[Record], after: Sequence[Record], lead: str | None = None) -> None:
        if before[0].needs_balanced_accuracy or after[0].needs_balanced_accuracy:
            before, after = ([record.with_balanced_accuracy() for record in side] for side in (before, after))
        self._seeds = list(zip(before, after, strict=True))
        self._before, self._after = before[0], after[0]
        self._changes = changed_settings(self._before, self._after)
        self._aims = [lead] if lead else aimed_metrics(self._before.experiment, self._after.experiment)

    def at(self, round: int | None = None) -> Difference:
        """The difference at the runs' ends, or in the last round up to `round` that both have evaluated."""
        pairs = [Pair(before, after, round) for before, after in self._seeds]
        quality = self._quality(pairs)
        leading = self._leading(pairs, quality)
        constant = _constant_sides(pairs)
        obstacle = self._obstacle(pairs)
        effects = {name: self._effect(pairs, name) for name in dict.fromkeys([*leading, *self._further(pairs)])}
        withheld = {name: reason for name in effects if (reason := obstacle or _withheld(pairs, name, constant))}
        effects |= {name: replace(effects[name], low=math.nan, high=math.nan, by_seed=()) for name in withheld}
        is_judged = quality in effects.keys() - withheld.keys() and not any(constant)
        if is_judged and (rounds := convergence(pairs, effects[quality])):
            effects[ROUNDS_TO_TARGET] = rounds
        notes = () if obstacle else self._notes(pairs, effects, printed_metrics(effects, leading), withheld)
        return Difference(
            changes=self._changes,
            effects=effects,
            withheld=withheld,
            leading=leading,
            quality=quality,
            seeds=len(pairs),
            rounds=tuple(pair.rounds for pair in pairs),
            obstacle=obstacle,
            constant=constant,
            guarantees=(self._before.guarantee, self._after.guarantee),
            notes=tuple(dict.fromkeys([*_warning_notes(pairs), *notes])),
            findings=() if obstacle else tuple(findings(pairs, any(constant))),
        )

    def _leading(self, pairs: Sequence[Pair], quality: str) -> tuple[str, ...]:
        """What the change aims at, the methods' own metrics, and the models' quality."""
        aims = [name for name in self._aims if name not in TOTALS or not self._effect(pairs, name).is_negligible]
        primary = {self._after.metric.name}
        own, theirs = ({column_of(record.headlines[0])} - primary for record in (self._after, self._before))
        balanced = _measured(pairs, BALANCED, all)[:1]
        return tuple(dict.fromkeys([*_measured(pairs, [*aims, *own, quality, *theirs], any), *balanced]))

    def _further(self, pairs: Sequence[Pair]) -> list[str]:
        """The task's metrics, and the others that both runs have."""
        others = (*FURTHER, *self._after.main_pair)
        return [*_measured(pairs, self._after.directions, any), *_measured(pairs, others, all)]

    def _obstacle(self, pairs: Sequence[Pair]) -> str:
        """Why nothing gets a verdict, or an empty string."""
        if failed := [record for pair in pairs for record in pair.failures]:
            # Leaving out the rounds or seeds that failed would flatter the method.
            return translate("A run failed after round {round}.", round=failed[0].last_round)
        if not all(min(pair.rounds) for pair in pairs):
            return translate("The runs have no evaluated round in common.")
        if mismatch := next(filter(None, (pair.test_mismatch for pair in pairs)), ""):
            return mismatch
        if (pair := pairs[0]).awaited_branch:
            return translate("The change applies only after round {round}.", round=pair.awaited_branch)
        if pair.awaits_post_processing:
            return translate("The changed step applies only after the last round.")
        if pair.is_same_so_far and self._changes:
            return translate("The runs do not differ yet in the last round that they share.")
        return ""

    def _quality(self, pairs: Sequence[Pair]) -> str:
        """The metric that says how good the models are: a method's own if it can be compared, else the task's."""
        primary = self._after.metric.name
        for record in (self._after, self._before):
            name = column_of(record.headlines[-1])
            if name != primary and not _withheld(pairs, name, ("", "")):
                return name
        return primary

    def _effect(self, pairs: Sequence[Pair], name: str) -> Effect:
        metric = describe(name, self._after.metric, [*self._after.headlines, *self._before.headlines], signed=False)
        metric = replace(metric, higher_is_better=self._after.directions.get(name, metric.higher_is_better))
        effect = pairs[0].effect(metric) if len(pairs) == 1 else _over_seeds(pairs, metric)
        values = effect.before, effect.after
        scored = self._after.metric.name if name in (*OF_PRIMARY, *OF_GROUPS) else name
        if all(0 <= value <= 1 and (metric.unit or is_fraction(self._after, scored, value)) for value in values):
            return effect.within(0, 1)
        is_error = metric.higher_is_better is False and all(0 <= value < math.inf for value in values)
        return effect.within(0, math.inf) if is_error else effect

    def _notes(
        self, pairs: Sequence[Pair], effects: dict[str, Effect], printed: list[str], withheld: dict[str, str]
    ) -> Iterator[str]:
        """What qualifies the verdicts on the `printed` metrics."""
        yield from self._round_notes(pairs)
        yield from _metric_notes(pairs, {*printed} - withheld.keys() - {ROUNDS_TO_TARGET})
        if pairs[0].after.left_out and {*printed} & {*ACROSS_CLIENTS}:
            yield translate("Client metrics leave out the clients that are malicious in either run.")
        yield from _count_notes(self._before, self._after)
        yield from withheld.values()
        yield from filter(None, (effects[name].metric.about for name in printed if name not in TOTALS))
        if None in (self._before.experiment, self._after.experiment):
            yield translate("A run needs a class that is not defined here, so its aim and any ε are unknown.")
        yield from _direction_notes(self._after, effects)

    def _round_notes(self, pairs: Sequence[Pair]) -> Iterator[str]:
        """Which rounds and seeds are compared."""
        if any(pair.is_cut_short for pair in pairs):
            yield translate("A run has not finished, so both are compared in the last round that they share.")
        if share_a_duration(self._before, self._after):
            yield translate("Both runs took the same simulated time, in rounds of different lengths.")
        if any(pair.has_selected_model for pair in pairs):
            yield translate("With early stopping, the model that was best on the validation samples is compared.")
            yield translate("Costs cover all rounds that were trained.")
        if len(pairs) == 1 and "seed" in self._changes:
            yield translate("The seeds differ, which alone can change the partition and the result.")


def _measured(pairs: Sequence[Pair], names: Iterable[str], by: Callable[[Iterable[bool]], bool]) -> list[str]:
    return [name for name in names if any(pair.measured(name, by) for pair in pairs)]


def _metric_notes(pairs: Sequence[Pair], judged: set[str]) -> Iterator[str]:
    for name in sorted(judged):
        if (defined := sum(pair.measured(name, all) for pair in pairs)) < len(pairs):
            yield translate("{metric} is defined for only {n} of the seeds.", metric=name, n=defined)
    if judged & {*GAPS, *OF_GROUPS}:
        yield from _gap_notes(pairs[0])


def _warning_notes(pairs: Sequence[Pair]) -> Iterator[str]:
    first = Notices(event for pair in pairs for event in pair.before.events)
    second = Notices(event for pair in pairs for event in pair.after.events)
    yield from (f"The first run {mark}." for mark in first.marks)
    yield from (f"The second run {mark}." for mark in second.marks)
    before, after = ([*each.findings(), *each.findings(PARTIAL)] for each in (first, second))
    for finding in dict.fromkeys([*before, *after]):
        who = "The second run" if finding not in before else "Both runs" if finding in after else "The first run"
        yield f"{who} warned that {finding}."


def _over_seeds(pairs: Sequence[Pair], metric: Metric) -> Effect:
    before, after = zip(*(pair.values(metric.name) for pair in pairs), strict=True)
    if not any(pair.measured(metric.name, all) for pair in pairs):
        return Effect(metric, sum(before) / len(pairs), sum(after) / len(pairs))
    return over_seeds(metric, before, after)


def _count_notes(before: Record, after: Record) -> Iterator[str]:
    experiments = [record.experiment for record in (before, after) if record.experiment]
    if any(e.task.has_noisy_counts for e in experiments):
        yield translate("Noisy counts weigh each ID equally, and a change without an interval may be all noise.")
    if any(record.guarantee and not record.guarantee.seeded for record in (before, after)):
        yield translate("Secret noise differs in every run, even with the same seed.")
    if after.has_rare_outcome:
        yield translate("With so rare an outcome, accuracy says little; choose balanced accuracy or AUC as the metric.")


def _direction_notes(record: Record, effects: dict[str, Effect]) -> Iterator[str]:
    """For the user's own metric functions, whose names may not tell which direction is better."""
    for name, effect in effects.items():
        if effect.metric.higher_is_better is None:
            yield translate(
                "The name {metric} does not say which direction is better, so it stays undecided.", metric=name
            )
    name = record.metric.name
    is_function = name in record.start.settings.get("metrics", ()) and name not in record.start.settings["directions"]
    if is_function and direction_of(name) is None and record.metric.higher_is_better:
        yield translate(
            "A higher {metric} counts as better. If that is wrong, set the task's higher_is_better.", metric=name
        )


def _gap_notes(pair: Pair) -> Iterator[str]:
    """Which samples the gaps use."""
    events = [event for event in pair.evaluations if group_sizes(event)]
    if len(events) < 2:
        return
    first, second = map(gap_population, (pair.before.experiment, pair.after.experiment), events)
    if pair.has_same_gap_samples:
        yield translate("Gaps are measured on {samples}.", samples=second)
    elif first == second:
        yield translate("Gaps are measured on different samples.")
    else:
        yield translate("Gaps are measured on different samples: {first}, then {second}.", first=first, second=second)


def _withheld(pairs: Sequence[Pair], name: str, constant: tuple[str, str]) -> str:
    """Why one metric gets no verdict, or an empty string."""
    before, after = pairs[0].before, pairs[0].after
    if not _measured(pairs, [name], all):
        return translate("Only one of the runs has a value for {metric}.", metric=name)
    if name in OF_CLIENTS and not all(pair.has_same_clients for pair in pairs):
        return translate("Clients are not compared, because their validation samples differ.")
    if _definition(before, name) != _definition(after, name):
        return translate("The runs define {metric} differently.", metric=name)
    is_gap = stem(name) in DISPARITIES
    if is_gap and (before.start.groups, before.favourable) != (after.start.groups, after.favourable):
        return translate("Gaps are not compared, because the groups or the favourable label differ.")
    if is_gap and any(constant):
        return translate("Gaps are not compared, because a constant prediction closes them without being fair.")
    if name in BYTE_COLUMNS and before.pools != after.pools:
        return translate("Bytes are not compared, because pooling the samples is not counted.")
    return _withheld_epsilon(before, after) if name == "epsilon" else ""


def _withheld_epsilon(before: Record, after: Record) -> str:
    guarantees = [each for each in (before.guarantee, after.guarantee) if each]
    terms = {(each.mechanism, each.unit, each.delta) for each in guarantees}
    if len(terms) > 1:
        return translate("ε is not compared, because the mechanism, the protected unit or δ differs.")
    if len({each.not_covered for each in guarantees if each.epsilon != math.inf}) > 1:
        return translate("ε is not compared, because it covers other parts of the two models.")
    if before.client_targets != after.client_targets and len(guarantees) == 2:
        return translate("ε is not compared, because it differs between clients; the largest is shown.")
    return ""


def _definition(record: Record, name: str) -> tuple[object, ...]:
    """What must agree for a metric to mean the same in two runs."""
    scored = record.metric.name if name in OF_CLIENTS or name in OF_GROUPS else name
    return scored, record.start.positives.get(scored), record.loss_definition if scored == "loss" else None


def _constant_sides(pairs: Sequence[Pair]) -> tuple[str, str]:
    return (
        likeness_to_constant([(pair.before, pair.rounds[0]) for pair in pairs]),
        likeness_to_constant([(pair.after, pair.rounds[1]) for pair in pairs]),
    )
