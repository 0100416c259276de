"""What each leaderboard measures, and how its entries are tuned."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from ...core.errors import BadInput
from ...experiments.experiment import Evaluation, Experiment
from ...experiments.standard_settings import SETTINGS
from ...parts.attack.alie import ALIE
from ...parts.attack.inner_product import InnerProduct
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.gaps import Gaps
from ...runs.report.run_metrics import Metric

RESULTS_REVISION = 12   # the last revision of training that changed these problems' results beyond rounding
STORED_SEEDS, FIRST_SEEDS = 10, 3   # of a baseline, and of an entry by default. They count from 1; tuning uses another
ACCURACY = Metric("accuracy", "Test accuracy", "%", True)
RATES = (0.01, 0.03, 0.1, 0.3, 1.0)


@dataclass(frozen=True)
class Challenge:
    """A problem's standard setting, with the rules of its leaderboard.

    Attributes:
        name: The problem's key in `SETTINGS`.
        description: The setting in words.
        metric: What is ranked. Higher is better.
        cost: What is traded against the metric, if anything. Lower is better.
        tune: The candidates that every entry tries, by path.
        evaluations: The number of last rounds whose mean is a run's score.
        attacks: By name, the attacks whose worst result counts.
        settings: By name, several settings whose mean counts, as changes to these rules. Each is tuned separately.
        personalised: Whether clients may be scored with their own models.
    """

    name: str
    description: str
    metric: Metric = ACCURACY
    cost: Metric | None = None
    tune: Mapping[str, tuple[float, ...]] = field(default_factory=lambda: {"local.lr": RATES[1:]})
    evaluations: int = 5
    attacks: Mapping[str, Any] = field(default_factory=dict)
    settings: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    personalised: bool = False

    @property
    def metrics(self) -> list[Metric]:
        return [self.metric, self.cost] if self.cost else [self.metric]

    @property
    def variants(self) -> dict[str, Challenge]:
        """The same rules on each of its settings, by name; under "" if there is only one."""
        return {name: replace(self, settings={}, **changes) for name, changes in self.settings.items()} or {"": self}

    @property
    def experiment(self) -> Experiment:
        """The standard setting with the first reported seed, evaluated only in the rounds that are scored."""
        setting = SETTINGS[self.name]
        clients = max(setting.stated_clients or 0, setting.evaluate.clients)   # tuning needs all validation samples
        evaluate = Evaluation(every=1, start=max(setting.rounds - self.evaluations + 1, 1), clients=clients,
                              readings=(Accuracy(), Gaps()), record_updates=False,
                              test_personalised="never" if self.personalised else "end")
        return setting.changed(seed=1, evaluate=evaluate)

    @property
    def edition(self) -> str:
        """A digest of the setting. It names the folder of the runs, since those of another edition cannot be reused."""
        specs = [self.experiment, *self.attacks.values()]
        return digest([RESULTS_REVISION, *(spec.model_dump(mode="json") for spec in specs)])


def digest(terms: Any) -> str:
    return hashlib.sha256(json.dumps(terms, sort_keys=True).encode()).hexdigest()[:12]


CHALLENGES = {each.name: each for each in (
    Challenge("skew", "MNIST with two label shards per client, 10 of 100 clients per round, 50 rounds of one epoch",
              tune={"local.lr": RATES[1:-1]}),
    Challenge("personalisation",
              "Label skew: MNIST with a Dirichlet partition (α = 0.3), 10 of 100 clients per round, 50 rounds of one "
              "epoch. Concept shift: Digits with four groups of clients that label the classes differently, 5 of 20 "
              "clients per round, 40 rounds of one epoch",
              Metric("mean_client", "Mean client accuracy", "%", True), tune={"local.lr": RATES[1:-1]},
              evaluations=3,   # each scores a model for every client
              personalised=True,
              settings={"Label skew": {}, "Concept shift": {"name": "concept-shift", "tune": {"local.lr": RATES[2:]}}}),
    Challenge("attacks", "MNIST with Dirichlet label skew (α = 0.5), 2 of 10 clients malicious, 30 rounds of 5 steps",
              Metric("accuracy", "Test accuracy under the worst attack", "%", True),
              attacks={"Sign flip": SETTINGS["attacks"].attack, "ALIE": ALIE(z=1.5),
                       "Inner product": InnerProduct(epsilon=1.5)}),
    Challenge("bytes", "MNIST with Dirichlet label skew (α = 0.5), 10 clients, 30 rounds of 5 steps",
              cost=Metric("upload_mb", "Upload (MB)", "", False)),
    Challenge("privacy", "MNIST with a linear model, 1,000 IID clients sampled with probability 0.1, 20 rounds of one "
                         "epoch, and client-level privacy with δ = 1e-5",
              cost=Metric("epsilon", "ε", "", False), tune={"local.lr": RATES[:-1], "privatise.clip": (0.1, 0.3, 1.0)}),
    Challenge("fairness", "Adult with 10 clients that differ by sex, 30 rounds of 10 steps",
              cost=Metric("parity_gap", "Demographic parity difference", "points", False),
              tune={"local.lr": (*RATES[1:], 3.0)}),
)}


def challenge_of(problem: Any) -> Challenge:
    """The rules for a problem's name. Raises BadInput for any other value."""
    name = problem.strip().lower().replace("personalization", "personalisation") if isinstance(problem, str) else None
    if name not in CHALLENGES:
        raise BadInput(f"problem = {problem!r:.60} has no leaderboard; choose one of {', '.join(CHALLENGES)}")
    return CHALLENGES[name]
