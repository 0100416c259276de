"""What a comparison reads of one run. It needs only events, so it serves stored runs and those that still train."""

from __future__ import annotations

import json
import math
from collections import defaultdict
from collections.abc import Sequence
from copy import copy
from functools import cached_property
from statistics import fmean
from typing import Any

import numpy as np

from ...core.data.headline import Headline
from ...core.data.metrics import direction_of
from ...core.errors import BadInput
from ...core.events import Evaluated, Event, Failed, RoundEnded, Started, Stopped, evaluation_at_stop
from ...core.sample_results import Columns, unpack_columns
from ...core.spec.guarantee import Guarantee
from ...core.spec.part import Part, parts_in
from ...disparity.gap_metrics import gap_named
from ...disparity.group_gaps import Rate, group_rates
from ...engine.metrics.early_stopping import Monitor, selects_model
from ...experiments.experiment import Experiment
from ...stored.migration import migrated
from ..privacy.privacy_guarantees import privacy_guarantees
from ..report.gap_curves import gap_curves, parity_gaps
from ..report.headline_metric import headlines_of
from ..report.predictions import favourable_of, group_counts
from ..report.primary_metric import PrimaryMetric, client_history
from ..report.run_metrics import BALANCED, GAPS, TEST_BALANCED, column_of, cumulative_costs
from ..store.run_folder import SPEC
from ..store.stored_run import StoredRun

DOMINANT_CLASS = 0.9  # its share of the test set

Curve = dict[int, float]  # by round, ascending


class Record:
    """A run's results so far.

    Args:
        experiment: Its settings; None if they need a class that is not defined in this process.
        events: Its events, from `Started` on.
    """

    def __init__(self, experiment: Experiment | None, events: Sequence[Event]) -> None:
        self.experiment = experiment
        self.stored_spec: dict[str, Any] = {}  # of a stored run; it can be read without the user's classes
        self.events = list(events)
        self.left_out: frozenset[int] = frozenset()  # the clients that a comparison's summaries do not cover
        self.start = next(event for event in events if isinstance(event, Started))
        self.metric = PrimaryMetric.of([self.start])
        self._gaps: dict[str, Curve] = {}
        end = next(event for event in reversed(events) if isinstance(event, (Started, Stopped, Failed)))
        self.finished = isinstance(end, Stopped) and end.reason == "finished"
        self.failed = isinstance(end, Failed)
        self._packed_samples = end.samples if isinstance(end, Stopped) and isinstance(end.samples, dict) else {}

    @classmethod
    def of(cls, run: StoredRun) -> Record:
        """The record of a stored run. Raises BadInput if it never started."""
        if not any(isinstance(event, Started) for event in run.events):
            raise BadInput(f"{run.path} has no results, because it never started; resume it, or train it again")
        try:
            record = cls(run.experiment, run.events)
        except BadInput:
            record = cls(None, run.events)
        record.selected_round = run.selected_round
        record.stored_spec = migrated(json.loads((run.path / SPEC).read_bytes()))
        return record

    @cached_property
    def selected_round(self) -> int | None:
        """As `Run.selected_round`."""
        e = self.experiment
        if e is None or not selects_model(e.evaluate):
            return None
        return Monitor(e.evaluate, self.events, e).selected_round

    @cached_property
    def evaluations(self) -> dict[int, Evaluated]:
        """Each evaluated round's first event, which has its counts."""
        found: dict[int, Evaluated] = {}
        for event in self.events:
            if isinstance(event, Evaluated):
                found.setdefault(event.round, event)
        return found

    @cached_property
    def times(self) -> Curve:
        """The simulated time at the end of each round."""
        return {event.round: event.time for event in self.events if isinstance(event, RoundEnded)}

    @property
    def round_of_samples(self) -> int:
        """The round whose model has a result for each held-out sample; -1 if there is none."""
        round = self._packed_samples.get("round")
        return round if isinstance(round, int) and round in self.evaluations else -1

    @cached_property
    def samples(self) -> dict[str, Columns]:
        """These results, of the "test" and the "validation" samples."""
        return {on: unpack_columns(self._packed_samples.get(on)) for on in ("test", "validation")}

    @property
    def knows_persons(self) -> bool:
        """Whether these results tell which samples belong to one person."""
        return all("person" in columns for columns in self.samples.values() if columns)

    @cached_property
    def headlines(self) -> list[Headline]:
        """The metric that leads the run's report, and then that of its method alone."""
        if self.experiment is None:
            return [Headline(self.metric.name, self.metric.title)] * 2
        return headlines_of(self.experiment, self.events)

    @cached_property
    def scores(self) -> dict[str, Curve]:
        """The defined values of each evaluated metric."""
        found: dict[str, Curve] = defaultdict(dict)
        for event in (*self.events, evaluation_at_stop(self.events)):
            if not isinstance(event, Evaluated):
                continue
            derived = {column_of(headline): headline.value(event.metrics) for headline in self.headlines}
            for name, value in (derived | event.metrics).items():
                if value is not None and math.isfinite(value):
                    found[name][event.round] = value
        for name in BALANCED if self.needs_balanced_accuracy else ():
            recalls = {round: self.recalls(name, round) for round in self.evaluations}
            balanced = {round: fmean(each.rate for each in own) for round, own in recalls.items() if len(own) > 1}
            found |= {name: balanced} if balanced else {}
        if len(self.start.groups) > 1 and found.keys().isdisjoint(("group_gap", *GAPS)):
            accuracies = {round: [rate.rate for rate in self.group_accuracies(round)] for round in self.evaluations}
            gaps = {round: max(own) - min(own) for round, own in accuracies.items() if len(own) > 1}
            found |= {"group_gap": gaps} if gaps else {}
        return dict(found)

    def group_accuracies(self, round: int) -> list[Rate]:
        """Those of the groups that have samples. Without a favourable class, these are what a gap compares."""
        event = self.evaluations.get(round)
        counts = group_counts(event) if event else None
        if counts is None or not (self.metric.is_class_accuracy and self.headlines[-1].predicts):
            return []
        if self.experiment and self.experiment.task.has_noisy_counts:  # their margin would leave out the noise
            return []
        return [rate for rate in group_rates(counts, self.start.groups, None) if rate.n]

    @property
    def has_rare_outcome(self) -> bool:
        """Whether the primary metric is an accuracy that one class decides almost alone."""
        return self.metric.is_class_accuracy and self.start.majority > DOMINANT_CLASS

    @cached_property
    def needs_balanced_accuracy(self) -> bool:
        """Whether the primary metric scores only one class, as recall does, or slights a rare or weighted one."""
        has_weights = self.metric.is_class_accuracy and self.start.settings.get("weighs_classes", False)
        return self.has_rare_outcome or has_weights or self.metric.name in self.start.positives

    def with_balanced_accuracy(self) -> Record:
        """This record with that metric, for a comparison with a run that needs it."""
        if self.needs_balanced_accuracy:
            return self
        other = copy(self)
        other.needs_balanced_accuracy = True
        vars(other).pop("scores", None)
        return other

    def recalls(self, name: str, round: int) -> list[Rate]:
        """The recall of each class among the samples of a `BALANCED` metric; none without their counts."""
        event = self.evaluations.get(round)
        if event is None or not self.headlines[-1].predicts:
            return []
        if name == TEST_BALANCED:
            sizes, correct = event.test_by_class or ([], [])
            # Clients' own models or thresholds each predict the whole test set, for which they are not meant.
            if sum(sizes) != self.start.test_rows:
                return []
        elif (counts := group_counts(event)) is not None:
            sizes, correct = counts.sum((0, 2)).tolist(), counts.sum(0).diagonal().tolist()
        else:
            return []
        return [rate for rate in map(Rate, self.start.labels, sizes, correct) if rate.n]

    @cached_property
    def client_curves(self) -> dict[int, Curve]:
        """By ID, the defined values of each evaluation client's primary metric."""
        found: dict[int, Curve] = defaultdict(dict)
        for round, values in client_history(self.events).items():
            for client, value in values.items():
                if math.isfinite(value):
                    found[client][round] = value
        return dict(found)

    def attackers(self, round: int) -> frozenset[int]:
        """The IDs of the evaluation clients that are malicious in a round. A branch may have changed them."""
        start = next((each for each in reversed(self._starts) if each.round < round), self.start)
        return frozenset(client["client"] for client in start.clients if client.get("liar"))

    @cached_property
    def _starts(self) -> list[Started]:
        return [event for event in self.events if isinstance(event, Started)]

    @cached_property
    def costs(self) -> dict[str, Curve]:
        """The cumulative communication and times."""
        rows = {event.round: event.columns() for event in self.events if isinstance(event, RoundEnded)}
        costs = cumulative_costs(list(rows.values()))
        return {name: dict(zip(rows, values, strict=True)) for name, values in costs.items()}

    @cached_property
    def last_round(self) -> int:
        return max(self.costs["upload_mb"], default=0)

    @cached_property
    def reported_round(self) -> int:
        """The round of `Run.reported`; 0 before the first evaluation."""
        return self.selected_round or max((max(curve) for curve in self.scores.values()), default=0)

    @cached_property
    def guarantee(self) -> Guarantee | None:
        """The differential privacy of the model, if it has any."""
        if self.experiment is None or not self.experiment.is_private:
            return None
        guarantees = privacy_guarantees(self.experiment, self.events)
        return next((each for each in guarantees if each.spent and each.slot not in ("evaluate", "fairness")), None)

    @property
    def client_targets(self) -> tuple[float, ...]:
        """Each client's target epsilon, if these differ."""
        target = self.experiment and getattr(self.experiment.local.optimiser_in_force, "epsilon", None)
        return target if isinstance(target, tuple) and len(set(target)) > 1 else ()

    @property
    def pools(self) -> bool:
        """Whether the clients' samples are pooled for training."""
        return self.experiment.distribute.pools if self.experiment else self.start.pooled > 0

    @cached_property
    def post_processors(self) -> list[Part]:
        """The parts that change the model after the last round."""
        return [part for part in parts_in(self.experiment) if part.post_processes] if self.experiment else []

    @cached_property
    def favourable(self) -> int:
        """The label whose rates the gaps compare."""
        label = favourable_of(self.experiment.task, self.start.groups) if self.experiment else None
        return 1 if label is None else label

    @cached_property
    def directions(self) -> dict[str, bool | None]:
        """For each of the task's metrics, whether higher is better; None for a function whose name does not tell."""
        stated = self.start.settings.get("directions", {})
        names = [self.metric.name, *self.start.settings.get("metrics", stated)]
        return {name: direction_of(name) for name in names} | stated | {self.metric.name: self.metric.higher_is_better}

    @cached_property
    def loss_definition(self) -> tuple[Any, ...]:
        """What gives the test loss its unit: the user's own criterion, and the scale of the targets."""
        task = dict(self.experiment.task) if self.experiment else self.stored_spec.get("task", {})
        objective = dict(task.get("objective") or {})
        return objective.get("sha256"), np.ravel(self.start.settings.get("targets", ())).tolist()

    @cached_property
    def main_pair(self) -> list[str]:
        """Of several groups, the parity gap of the largest beside the reference. Small ones cannot blur its change."""
        gaps = parity_gaps(self.events)
        sizes = np.sum([client.get("groups", 0) for client in self.start.clients], 0)
        if len(gaps) < 2 or not sizes.ndim:
            return []
        return [max(gaps, key=lambda gap: sizes[self.start.groups.index(gap.pair[0])]).name]

    def curve(self, name: str) -> Curve:
        return self.costs.get(name) or self.scores.get(name) or self._gap(name)

    def _gap(self, name: str) -> Curve:
        """A gap that the history lacks. It has no sign, because only its size can be better or worse."""
        gap = gap_named(name, self.start.groups)
        if gap and name not in (*GAPS, *self._gaps) and self.experiment:
            favourable = favourable_of(self.experiment.task, self.start.groups)
            self._gaps |= gap_curves(self.events, favourable, [gap], signed=False)
        return self._gaps.get(name, {})

    def value(self, name: str, round: int) -> float:
        """A metric after a round; NaN if it was not measured. Without privacy, epsilon is infinite."""
        if name != "epsilon":
            return self.curve(name).get(round, math.nan)
        if self.guarantee is None:
            return math.inf if self.experiment else math.nan
        return self.guarantee.epsilon_after(min(round, self.guarantee.rounds)) or 0.0
