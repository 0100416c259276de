"""What each leaderboard measures, and how its entries are tuned."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ...core.errors import BadInput
from ...experiments.experiment import Evaluation, Experiment
from ...experiments.standard_settings import SETTINGS
from ...parts.attack.alie import ALIE
from ...parts.evaluate.accuracy import Accuracy
from ...parts.evaluate.gaps import Gaps
from ...runs.report.run_metrics import Metric

SEEDS = (1, 2, 3)   # the reported ones; tuning uses others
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
        tune_seeds: The number of runs of each candidate.
        attacks: By name, the attacks whose worst result counts.
        personalised: Whether clients may be scored with their own models.
    """

    name: str
    description: str
    metric: Metric = ACCURACY
    cost: Metric | None = None
    tune: Mapping[str, tuple[float, ...]] = field(default_factory=lambda: {"local.lr": RATES})
    tune_seeds: int = 1
    attacks: Mapping[str, Any] = field(default_factory=dict)
    personalised: bool = False

    @property
    def metrics(self) -> list[Metric]:
        return [self.metric, self.cost] if self.cost else [self.metric]

    @property
    def experiment(self) -> Experiment:
        """The standard setting with the first reported seed, evaluated only after the last round."""
        setting = SETTINGS[self.name]
        clients = max(setting.stated_clients or 0, setting.evaluate.clients)   # tuning needs all validation samples
        evaluate = Evaluation(every=setting.rounds, clients=clients, readings=(Accuracy(), Gaps()),
                              record_updates=False)
        return setting.changed(seed=SEEDS[0], evaluate=evaluate)


CHALLENGES = {each.name: each for each in (
    Challenge("skew", "MNIST with two label shards per client, 10 of 100 clients per round, 50 rounds of one epoch",
              tune={"local.lr": RATES[1:-1]}, tune_seeds=2),   # the last round's accuracy varies by several points
    Challenge("personalisation",
              "MNIST with Dirichlet label skew (α = 0.3), 10 of 100 clients per round, 50 rounds of one epoch",
              Metric("mean_client", "Mean client accuracy", "%", True), tune={"local.lr": RATES[1:-1]},
              personalised=True),
    Challenge("attacks", "MNIST with Dirichlet label skew (α = 0.5), 2 of 10 clients malicious, 30 rounds of 5 steps",
              Metric("accuracy", "Test accuracy under the worse attack", "%", True),
              attacks={"Sign flip": SETTINGS["attacks"].attack, "ALIE": ALIE(z=1.5)}),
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
