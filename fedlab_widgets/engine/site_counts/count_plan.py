"""What the sites of a run count, when, and with how much noise. It follows from public values alone."""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import TYPE_CHECKING, Any

from torch import Tensor

from ...core.accounting.budget import single_release
from ...core.accounting.sample_account import SampleAccount
from ...core.data.metrics import named
from ...core.notes import Note
from ...parts.fairness.releases import demands_of, releases_of
from ...parts.task.noisy_evaluation import evaluates_once
from ...readers.tables.declared_schema import AUC

if TYPE_CHECKING:
    from ...experiments.experiment import Experiment

BINS, NOISY_BINS = 1000, 16  # of a histogram of scores; every bin gets noise of its own
ROOM = 0.99  # of a run's epsilon that noisy counts use, because the ledger rounds up
AUC_NOISE = 0.05  # the largest standard deviation with which an AUC is worth its share of the budget


@dataclass(frozen=True)
class CountPlan:
    """The plan for an experiment on real or simulated sites.

    Attributes:
        training: The samples or persons that DP-SGD protects at each site, [sites].
        validation: The totals of each site's counts, like `test`. Noisy counts are of persons, if DP-SGD is.
        ranked: The number of classes whose scores the task's metrics need.
    """

    experiment: Experiment
    training: Tensor
    validation: Tensor
    test: Tensor
    groups: int
    ranked: int
    leads_with_auc: bool

    @staticmethod
    @lru_cache(maxsize=2)
    def of(e: Experiment) -> CountPlan:
        sites: Any = e.task
        task = sites.stand_in() if sites.at_sites else sites
        training = sites.site_sizes(e.local.protects_persons)[0]
        _, validation, test = sites.site_sizes(e.local.protects_persons and sites.has_noisy_counts)
        metrics = [named(name).key for name in task.metrics]
        ranked = 1 if len(task.labels) == 2 or task.positive is not None else len(task.labels)
        ranked *= AUC in metrics
        return CountPlan(e, training, validation, test, len(task.groups), ranked, metrics[0] == AUC)

    @cached_property
    def rounds(self) -> frozenset[int]:
        """The rounds after which a site may be asked for its counts."""
        e = self.experiment
        if evaluates_once(e):
            return frozenset([e.rounds])
        first = e.evaluate.start if e.task.has_noisy_counts else 1
        return frozenset(number for number in range(first, e.rounds) if number % e.evaluate.every == 0) | {e.rounds}

    @cached_property
    def has_scores(self) -> bool:
        """Whether sites report histograms of scores, which raise the noise on all other counts."""
        if not self.ranked or not self.experiment.task.has_noisy_counts or self.leads_with_auc:
            return bool(self.ranked)
        multipliers = (self.multiplier(site, self.experiment.rounds) for site in range(len(self.test)))
        in_bin = math.hypot(*multipliers) * math.sqrt(self.groups * (1 + self.ranked))
        # Roughly the AUC's standard deviation for two equally large classes.
        return in_bin * math.sqrt(NOISY_BINS) <= AUC_NOISE * int(self.test.sum())

    @property
    def notes(self) -> tuple[str, ...]:
        if self.ranked and not self.has_scores:
            return (Note("the AUC is left out, because noise would drown it with so few test samples"),)
        return ()

    def multiplier(self, site: int, number: int) -> float:
        """The noise multiplier of a round's evaluation. The last matters most, and gets at least half of the budget."""
        e, earlier = self.experiment, len(self.rounds) - 1
        # Validation and test samples are never trained on, so their counts may cost as much as the training does.
        account = self.account(site)
        epsilon = account.epsilon([(int(self.training[site]), e.rounds)], finished=True)
        once = single_release(ROOM * epsilon, account.delta)
        return once * math.sqrt(2 if number == e.rounds else 2 * earlier) if earlier else once

    def account(self, site: int) -> SampleAccount:
        e = self.experiment
        local: Any = e.local
        return local.account(self.training, e.rounds, demands_of(releases_of(e)), client=site)
