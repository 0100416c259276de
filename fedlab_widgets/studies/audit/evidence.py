"""What the scores of present and absent canaries say about epsilon."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from scipy.stats import beta, chi2, kurtosis

from ...core.accounting.budget import epsilon_of_cost

CONFIDENCE = 0.95
GAUSSIAN_KURTOSIS = 0.25  # the largest excess of scores that count as Gaussian
NOISE_ERROR_RATE = 1e-4  # that bound is tight, so at 5% it would contradict one true claim in twenty
NO_OVERLAP = 50.0  # standard deviations between the two kinds of canary


class Attack(NamedTuple):
    """The guess that a canary is present if its score exceeds a threshold, and the epsilon that this refutes."""

    epsilon: float
    true_positives: int
    false_positives: int


@dataclass(frozen=True)
class Evidence:
    """Independent scores, which are higher if a canary seems to be present."""

    present: np.ndarray
    absent: np.ndarray
    delta: float
    attacks: int = 1  # that were tried, and share the error rate

    def best_attack(self) -> Attack:
        """Under DP, the true positive rate is at most e^epsilon times the false positive rate, plus delta.

        Both rates get Clopper-Pearson bounds, and all thresholds share one error rate.
        """
        ranks = 2 ** np.arange(int(math.log2(len(self.absent))))
        thresholds = np.sort(self.absent)[-ranks]
        hits, mistakes = ((scores[:, None] > thresholds).sum(0) for scores in (self.present, self.absent))
        error_rate = (1 - CONFIDENCE) / (2 * len(ranks) * self.attacks)
        least_hits = np.nan_to_num(beta.ppf(error_rate, hits, len(self.present) - hits + 1))
        most_mistakes = beta.isf(error_rate, ranks, len(self.absent) - ranks + 1)
        ratios = (least_hits - self.delta) / most_mistakes
        best = ratios.argmax()
        return Attack(math.log(max(ratios[best], 1.0)), int(hits[best]), int(mistakes[best]))

    def estimate(self, standard_errors: float = 0.0) -> float:
        """The epsilon of the Gaussian mechanism that fits the scores, or for other noise that of the best attack.

        It is lowered by so many standard errors.
        """
        spread = float(self.absent.std())
        if self._shift > NO_OVERLAP * spread:
            return math.inf
        if spread and self.delta and abs(kurtosis(self.absent)) < GAUSSIAN_KURTOSIS:
            error = math.sqrt(self.present.var() / len(self.present) + spread**2 / len(self.absent))
            separation = max(self._shift - standard_errors * error, 0.0) / spread
            return epsilon_of_cost(separation**2, self.delta)
        _, hits, mistakes = self.best_attack()
        hits, mistakes = hits + 1, mistakes + 1
        ratio = (hits / len(self.present)) / (mistakes / len(self.absent)) if hits > 1 else 1.0
        return max(math.log(ratio) - standard_errors * math.sqrt(1 / hits + 1 / mistakes), 0.0)

    def bound_from_noise(self, signal: float) -> float:
        """A lower bound on epsilon if the noise is Gaussian and a present canary adds exactly `signal` to its score.

        The absent canaries measure the noise to about 1%, which no threshold on the scores does.
        """
        squares = float(np.square(self.absent).sum())
        largest_variance = squares / chi2.ppf(NOISE_ERROR_RATE, len(self.absent))
        return epsilon_of_cost(signal**2 / largest_variance, self.delta) if squares else math.inf

    def with_noise_divided(self, factor: float) -> Evidence:
        """The scores that less noise would give."""
        return Evidence(self.present + (factor - 1) * self._shift, self.absent, self.delta, self.attacks)

    @property
    def _shift(self) -> float:
        return float(self.present.mean() - self.absent.mean())
