"""What each reply in a run costs a site's samples. It needs no model, so it is known before the operator is asked."""

from __future__ import annotations

import math
from functools import cached_property
from typing import Any

from ..compat.revisions import Change
from ..core.accounting.budget import single_release
from ..core.accounting.sample_account import SampleAccount
from ..experiments.experiment import Experiment
from ..parts.fairness.releases import demands_of, releases_of
from .ledger import Spending
from .messages import Step, task_of
from .questions import STEPS

Reply = tuple[Step, int]   # with the number of its round
ROOM = 0.99                # of a run's epsilon that noisy counts use, because the ledger rounds up


class Costs:
    """The costs of an experiment for the site `name`, in a run of this `revision`."""

    def __init__(self, e: Experiment, name: str, revision: int) -> None:
        self.experiment, self.revision = e, revision
        self._sizes = task_of(e).shards(e.seed).train
        self._size = int(self._sizes[task_of(e).clients.index(name)])

    @cached_property
    def replies(self) -> list[Reply]:
        """All that the run may ask for, in order."""
        e, found = self.experiment, list[Reply]([("initial", 1)])
        for number in range(1, e.rounds + 1):
            found += [("answer", number), ("train", number)]
            if number == e.rounds:
                found += [("final", number), ("evaluate", number)]
            elif number % e.evaluate.every == 0:
                found.append(("evaluate", number))
        return found

    def of(self, *replies: Reply) -> list[Spending]:
        return [spending for reply in replies for spending in self._of_one(*reply)]

    def _of_one(self, step: Step, number: int) -> list[Spending]:
        if step == "evaluate":
            noisy = task_of(self.experiment).noisy_counts
            return [Spending(1.0, self.count_noise(number), 1, "held out")] if noisy else []
        if not self.experiment.local.protected_unit:
            return [Spending(1.0, 0.0, 1)]
        if step == "train":
            work = self._account.workloads[self._size]
            return [Spending(work.rate, self._account.multipliers[self._size], work.steps)]
        return [Spending(1.0, multiplier, 1) for demand, multiplier in self._account.statistics.multipliers
                if STEPS[demand.timing] == step]

    def count_noise(self, number: int) -> float:
        """The noise multiplier of a round's evaluation. The last matters most, and gets half of the budget."""
        e = self.experiment
        if not (earlier := (e.rounds - 1) // e.evaluate.every):
            return self._single_release
        return self._single_release * math.sqrt(2 if number == e.rounds else 2 * earlier)

    @cached_property
    def _single_release(self) -> float:
        """Validation and test samples are never trained on, so their counts may cost as much as the training does."""
        epsilon = self._account.epsilon([(self._size, self.experiment.rounds)], finished=True)
        return single_release(ROOM * epsilon, self._account.delta)

    @cached_property
    def _account(self) -> SampleAccount:
        e = self.experiment
        local: Any = e.local
        per_client = Change.PER_CLIENT_NOISE.applies_to(self.revision)
        return local.account(self._sizes, e.rounds, demands_of(releases_of(e)), per_client, revision=self.revision)
