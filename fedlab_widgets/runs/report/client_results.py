"""How well each evaluation client is served in each round, and how certain that is."""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

import numpy as np

from ...core.events import Evaluated, Event, Started
from ...core.federation import MAX_CLIENTS
from ...disparity.group_gaps import Rate, gap, group_rates, wilson
from ...experiments.experiment import Experiment
from .predictions import client_counts, favourable_of
from .primary_metric import PrimaryMetric, client_values
from .summaries import FEW_SAMPLES

MOST = 20_000   # results of one run; a longer one keeps every second round, every fourth, and so on
WIDE = 0.05     # a margin from which a result is shown as uncertain
ENOUGH = 400    # samples for a metric without a margin; with fewer, that of an accuracy can be wide


class ClientResult(NamedTuple):
    """One client's result on its validation samples. A margin is the longer side of the 95% confidence interval.

    Attributes:
        client: Its ID.
        samples: The number of those samples.
        value: The primary metric.
        margin: None unless that is the accuracy.
        few: Whether `value` is too uncertain to be read as it stands.
        gap: The second group's selection rate minus the first's; None unless it has samples of exactly two groups.
        gap_margin: The margin of `gap`.
    """

    client: int
    samples: int
    value: float
    margin: float | None
    few: bool
    gap: float | None = None
    gap_margin: float | None = None


class ClientResults:
    """Collects a run's evaluations. Results are computed when they are first asked for."""

    def __init__(self, e: Experiment, start: Started) -> None:
        self._start, self._metric = start, PrimaryMetric.of([start])
        self.applies = not e.partition.splits_columns and len(start.clients) <= MAX_CLIENTS
        self._task = e.task
        self._stride = 1 << (max(start.rounds, e.rounds) * len(start.clients) // MOST).bit_length()
        self._events: dict[int, Evaluated] = {}
        self._known: dict[int, list[ClientResult]] = {}

    def hear(self, event: Event) -> None:
        """Take in the run's next event."""
        if not (self.applies and isinstance(event, Evaluated) and (event.counts or event.by_client)):
            return
        if (last := next(reversed(self._events), 0)) % self._stride:
            del self._events[last]
            self._known.pop(last, None)
        self._events[event.round] = event
        self._known.pop(event.round, None)

    def of_rounds(self, rounds: Collection[int] | None = None) -> list[tuple[int, list[ClientResult]]]:
        """The results of those of some rounds that are kept; by default of all. The latest round always is."""
        wanted = [round for round in self._events if rounds is None or round in rounds]
        for round in wanted:
            if round not in self._known:
                self._known[round] = self._results(self._events[round])
        return [(round, self._known[round]) for round in wanted]

    def _results(self, event: Evaluated) -> list[ClientResult]:
        held_out = {client["client"]: client.get("held_out") or 0 for client in self._start.clients}
        counts = client_counts(event) if event.counts else None
        found = []
        for i, (client, value) in enumerate(zip(event.clients or held_out, client_values(event) or (), strict=False)):
            if not math.isfinite(value):
                continue
            samples, margin = int(counts[i].sum()) if counts is not None else held_out.get(client, 0), None
            if self._metric.is_class_accuracy and samples:
                low, high = wilson(Rate("", samples, round(value * samples), 1 / self._start.samples_per_id))
                margin = round(max(value - low, high - value), 3)
            few = samples < ENOUGH if margin is None else samples < FEW_SAMPLES or margin >= WIDE
            found.append(ClientResult(client, samples, float(f"{value:.5g}"), margin, few, *self._gap(counts, i)))
        return found

    @cached_property
    def _favourable(self) -> int | None:
        return favourable_of(self._task, self._start.groups)

    def _gap(self, counts: np.ndarray | None, index: int) -> tuple[float | None, float | None]:
        if counts is None or len(self._start.groups) != 2 or self._favourable is None:
            return None, None
        first, second = group_rates(counts[index], self._start.groups, self._favourable)
        first, second = (replace(rate, effective_share=1 / self._start.samples_per_id) for rate in (first, second))
        if (found := gap(second, first)) is None:
            return None, None
        margin = max(found.points - found.low, found.high - found.points) / 100
        return round(found.points / 100, 3), round(margin, 3)
