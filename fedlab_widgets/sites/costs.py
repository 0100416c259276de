"""What each reply in a run costs a site's samples. It needs no model, so it is known before the operator is asked."""

from __future__ import annotations

from functools import cached_property

from ..engine.site_counts.count_plan import CountPlan
from ..experiments.experiment import Experiment
from .ledger import Spending
from .messages import Step, task_of
from .questions import STEPS

Reply = tuple[Step, int]   # with the number of its round


class Costs:
    """The costs of an experiment for the site `name`."""

    def __init__(self, e: Experiment, name: str) -> None:
        self.experiment = e
        self._counting, self._site = CountPlan.of(e), task_of(e).clients.index(name)

    @property
    def has_ledgers_unit(self) -> bool:
        """Whether DP-SGD protects what the site's ledger counts: persons if the schema has an ID, or else samples."""
        e = self.experiment
        return bool(e.local.protected_unit) and e.local.protects_persons == bool(task_of(e).persons)

    @cached_property
    def replies(self) -> list[Reply]:
        """All that the run may ask for, in order."""
        e, found = self.experiment, list[Reply]([("initial", 1)])
        for number in range(1, e.rounds + 1):
            found += [("answer", number), ("train", number)]
            if number == e.rounds:
                found += [("final", number), ("evaluate", number)]
            elif number in self._counting.rounds:
                found.append(("evaluate", number))
        return found

    def of(self, *replies: Reply) -> list[Spending]:
        return [spending for reply in replies for spending in self._of_one(*reply)]

    def _of_one(self, step: Step, number: int) -> list[Spending]:
        if step == "evaluate":
            noisy = task_of(self.experiment).noisy_counts
            return [Spending(1.0, self.count_noise(number), 1, "held out")] if noisy else []
        if not self.has_ledgers_unit:
            return [Spending(1.0, 0.0, 1)]
        account, size = self._counting.account(self._site), int(self._counting.training[self._site])
        if step == "train":
            work = account.workloads[size]
            return [Spending(work.rate, account.multipliers[size], work.steps)]
        return [Spending(1.0, multiplier, 1) for demand, multiplier in account.statistics.multipliers
                if STEPS[demand.timing] == step]

    def count_noise(self, number: int) -> float:
        """The noise multiplier of a round's evaluation."""
        return self._counting.multiplier(self._site, number)
