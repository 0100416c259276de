from statistics import NormalDist

from pydantic import Field

from ...core.spec.part import part
from ...core.spec.problem import Problem
from ..aggregate.byzantine_tolerance import coming
from ..shared_scenarios import attack_on_median
from .colluding import Colluding, deviation

WEAK = 0.3   # deviations from the mean that no rule need fear


@part
class ALIE(Colluding):
    """Malicious clients shift every coordinate by a few standard deviations of the honest updates (ALIE).

    Access: all honest updates. Each malicious client sends `mean - z * std` [D] of the honest updates, per coordinate.
    If `z` is empty, it follows the paper: with m malicious clients among n, `s = floor(n / 2 + 1) - m` honest updates
    must lie further out than the poisoned one, so z is the normal quantile of `(n - m - s) / (n - m)`. s is clamped to
    [1/2, n - m - 1/2] to keep z finite. This gives z < 0 for few attackers, 0 for 2 in 10 and 1.43 for 24 in 50, which
    is why the default is a fixed z.

    Raises BadInput if all clients are malicious.

    Source: Baruch et al. (2019). Differs: there attackers estimate the mean and standard deviation from their own
    updates; here they get the round's true values, as in most comparisons.
    """

    label = "ALIE"
    scenario = attack_on_median(
        "The attackers all shift their updates a little in the same direction. This biases even the median, and the "
        "accuracy is lower.")

    z: float | None = Field(1.5, gt=0, le=1000,
                            description="shift in standard deviations; if empty, derived from the numbers of honest "
                                        "and malicious clients")

    def craft(self, honest, count):
        z = quantile(count, count - len(honest)) if self.z is None else self.z
        return honest.mean(0) - z * deviation(honest)

    def remarks(self, plan):
        yield from super().remarks(plan)
        rows, lying = coming(plan)
        if self.z is None and lying and (z := quantile(round(rows), max(1, round(lying)))) < WEAK:
            yield Problem(f"with {lying:g} malicious clients among {rows:g}, the paper's formula gives attack.z = "
                          f"{z:.2f}; the poisoned update is then close to the honest mean and every aggregator "
                          "appears robust", "set attack.z to 1.5")

    def phrase(self):
        return ("sent the mean of the honest updates minus "
                + ("a number of standard deviations derived from the number of attackers" if self.z is None else
                   f"{self.z:g} standard deviations") + " (ALIE, Baruch et al., 2019)")


def quantile(n: int, m: int) -> float:
    """The z that m liars of n rows may take.

    >>> round(quantile(50, 24), 4), quantile(10, 2)   # of 24 / 26, and of 4 / 8
    (1.4261, 0.0)
    """
    honest = n - m
    s = min(max(n // 2 + 1 - m, 0.5), honest - 0.5)
    return NormalDist().inv_cdf((honest - s) / honest)
