"""Two single runs in the rounds in which they are compared."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from functools import cached_property

import numpy as np

from ...core.data.metrics import NOISE_MARGIN
from ...core.events import Evaluated
from ...disparity.gap_metrics import OVERALL, stem
from ...disparity.gap_sources import GapSource
from ...parts.evaluate.accuracy import ACROSS_CLIENTS
from ..report.run_metrics import HELD_OUT_BALANCED, TOTALS, Metric, describe
from ..store.lineage import branchings
from .honest_clients import on_honest_clients
from .influence import Influence, client_influences, influence, paired_error
from .record import Curve, Record
from .rule import Effect, over_samples
from .same_samples import mismatch_of_test_sets, same_clients
from .sampling_error import OF_GROUPS, client_scores, sampling_error

ON_GAP_SAMPLES = (*(name for name, gap in OVERALL.items() if not gap.on_test_set), *OF_GROUPS, HELD_OUT_BALANCED)
ROUNDING = 1e-4  # the relative difference up to which two runs' losses are those of the same model


def share_a_duration(before: Record, after: Record) -> bool:
    """Whether two runs took the same simulated time for different numbers of rounds, which are then not comparable."""
    if not all(record.finished and record.times for record in (before, after)):
        return False
    rounds = max(before.times), max(after.times)
    times = before.times[rounds[0]], after.times[rounds[1]]
    return math.isclose(*times, rel_tol=0.05) and not math.isclose(*rounds, rel_tol=0.1)


class Pair:
    """Two runs with their reported models if both have finished, and otherwise at equal rounds or times.

    Args:
        before: The reference.
        after: The run that is judged.
        round: Compare them in the last round up to this one that both have evaluated. If they `share_a_duration`,
            compare `after` in this round with `before` at the same simulated time.
    """

    def __init__(self, before: Record, after: Record, round: int | None = None) -> None:
        self.failures = [record for record in (before, after) if record.failed and round is None]
        self._at_ends = round is None and before.finished and after.finished
        self.is_cut_short = round is None and not self._at_ends
        self.has_selected_model = self._at_ends and bool(before.selected_round or after.selected_round)
        if self._at_ends:
            self.rounds = before.reported_round, after.reported_round
        elif round is not None and share_a_duration(before, after):
            own = max((number for number in after.evaluations if number <= round), default=0)
            now = after.times.get(own, 0.0) * (1 + ROUNDING)
            self.rounds = max((n for n in before.evaluations if before.times.get(n, 0.0) <= now), default=0), own
        else:
            common = before.evaluations.keys() & after.evaluations.keys()
            last = max((number for number in common if round is None or number <= round), default=0)
            self.rounds = last, last
        self.before, self.after = on_honest_clients(before, after, self.rounds)

    @cached_property
    def test_mismatch(self) -> str:
        return mismatch_of_test_sets(self.before, self.after, self.rounds)

    @cached_property
    def has_same_clients(self) -> bool:
        return not self.test_mismatch and same_clients(self.before, self.after, self.rounds)

    @cached_property
    def evaluations(self) -> list[Evaluated]:
        """The events with the counts of the compared rounds."""
        events = self.before.evaluations.get(self.rounds[0]), self.after.evaluations.get(self.rounds[1])
        return [event for event in events if event]

    @cached_property
    def has_same_gap_samples(self) -> bool:
        sources = {event.gap_source for event in self.evaluations}
        return sources == {GapSource.TEST} or (len(sources) == 1 and self.has_same_clients)

    def values(self, name: str) -> tuple[float, float]:
        """A metric of both runs; NaN where it was not measured."""
        first, second = self._rounds_of(name)
        return self.before.value(name, first), self.after.value(name, second)

    def measured(self, name: str, by: Callable[[Iterable[bool]], bool]) -> bool:
        """Whether `any` or `all` of the two runs have a metric. Epsilon counts only if one of them is private."""
        values = self.values(name)
        return any(map(math.isfinite, values)) and by(not math.isnan(value) for value in values)

    def effect(self, metric: Metric) -> Effect:
        """A metric's difference, with the interval that the choice of held-out samples gives it. Costs are exact."""
        name = metric.name
        first, second = self.values(name)
        if not self.measured(name, all):
            return Effect(metric, first, second)
        is_same = self._scores_same_model(name) and math.isclose(first, second, rel_tol=ROUNDING)
        return over_samples(metric, first, second, 0.0 if is_same or name in TOTALS else self.error(metric))

    def error(self, metric: Metric) -> float:
        """The sampling error of a difference. Without each sample's result, the runs' errors count as independent."""
        if influences := self.influences(metric.name):
            return self.widening * paired_error(*influences)
        sides = zip((self.before, self.after), self.rounds, strict=True)
        return math.hypot(*(sampling_error(record, metric, round) for record, round in sides))

    def influences(self, name: str) -> tuple[Influence, Influence] | None:
        """What each sample adds to a metric in the two runs, if both have recorded that."""
        first = influence(self.before, name, self.rounds[0])
        second = first and influence(self.after, name, self.rounds[1])
        if second and stem(name) in (*ON_GAP_SAMPLES, *ACROSS_CLIENTS):
            has_same_samples = self.has_same_clients if name in ACROSS_CLIENTS else self.has_same_gap_samples
            second = second if has_same_samples else second.on_other_samples()
        return (first, second) if first and second else None

    @property
    def widening(self) -> float:
        """The factor on an error from single samples, if an ID has several and a run has not recorded which."""
        return math.sqrt(max(1 if run.knows_persons else run.start.samples_per_id for run in (self.before, self.after)))

    def client_effects(self) -> dict[int, Effect]:
        """By ID, each client's change in the primary metric; none unless they are the same clients.

        The clients share one error rate, since among many of them some always move.
        """
        has_noisy_counts = any(each.curve(each.metric.name + NOISE_MARGIN) for each in (self.before, self.after))
        if not self.has_same_clients or has_noisy_counts or self.before.metric.label != self.after.metric.label:
            return {}
        metric = describe(self.after.metric.name, self.after.metric)
        first, second = client_scores(self.before, self.rounds[0]), client_scores(self.after, self.rounds[1])
        clients = [client for client in first if client in second]
        has_samples = self.rounds == (self.before.round_of_samples, self.after.round_of_samples)
        before, after = (client_influences(record) if has_samples else {} for record in (self.before, self.after))
        effects = {}
        for client in clients:
            error = math.hypot(first[client][1], second[client][1])
            if client in before and client in after:
                error = self.widening * paired_error(before[client], after[client])
            effects[client] = over_samples(metric, first[client][0], second[client][0], error, len(clients))
        return effects

    def _scores_same_model(self, name: str) -> bool:
        """Whether a metric saw the same model in both runs, so that no other sample would tell them apart."""
        changes_predictions = self._differs_in_post_processing and not self.awaits_post_processing
        return math.isclose(*self.values("loss"), rel_tol=ROUNDING) and (name == "loss" or not changes_predictions)

    @property
    def awaits_post_processing(self) -> bool:
        """Whether the runs differ in a step that follows their last round, and are compared before it."""
        sides = zip((self.before, self.after), self.rounds, strict=True)
        is_done = [
            record.finished and round >= record.reported_round for record, round in sides if record.post_processors
        ]
        return self._differs_in_post_processing and not any(is_done)

    @property
    def awaited_branch(self) -> int:
        """A round after which only one run changed its settings, if it is compared before they acted; else 0."""
        first, second = (
            [(at.round, at.changes) for at in branchings(each.events)] for each in (self.before, self.after)
        )
        sides = (first, second, self.rounds[0]), (second, first, self.rounds[1])
        awaited = (at[0] for own, other, compared in sides for at in own if at not in other and at[0] >= compared)
        return max(awaited, default=0)

    @property
    def is_same_so_far(self) -> bool:
        """Whether the runs are compared before their ends, and no score or cost tells them apart yet."""
        names = {*self.before.scores, *self.after.scores, "upload_mb", "download_mb", "simulated", "epsilon"}
        return self.is_cut_short and all(np.array_equal(*self.values(name), equal_nan=True) for name in names)

    @property
    def _differs_in_post_processing(self) -> bool:
        return self.before.post_processors != self.after.post_processors

    def curves(self, name: str) -> tuple[Curve, Curve]:
        """A metric of both runs, up to the compared rounds."""
        first, second = (
            {round: value for round, value in record.curve(name).items() if round <= last}
            for record, last in zip((self.before, self.after), self.rounds, strict=True)
        )
        return first, second

    def _rounds_of(self, name: str) -> tuple[int, int]:
        """Costs cover all rounds, because selecting a model needed them all."""
        return (self.before.last_round, self.after.last_round) if name in TOTALS and self._at_ends else self.rounds
