from typing import Any, Literal

import torch
from pydantic import Field

from ...core import large_tensors
from ...core.spec.part import part
from ...core.spec.problem import PrivacyProblem
from ...core.types import Kind
from ...core.user_code.user_objects import user_defines
from .base import Aggregate

BOUNDED_MEAN: dict[str, Any] = {"weights": "uniform", "denominator": "expected"}   # for which central DP is calibrated


@part
class Mean(Aggregate):
    """Take the weighted average of the client updates, as in FedAvg.

    Maps updates x [C, D] to `sum_k w_k x_k / denominator` [D]. For a client with n_k training samples, w_k is n_k
    ("samples"), 1 ("uniform") or `min(n_k, cap) / cap` ("capped"). The denominator is the sum of the participants'
    weights ("cohort") or its expectation ("expected"), which is fixed before the round, as central differential privacy
    requires. The expectation is computed from the data and, like the cap, treated as public. Updates are accumulated in
    cohort order, so only a running sum is stored.

    Raises BadInput if `cap` is below 1.

    Source: McMahan et al. (2017) (samples); McMahan et al. (2018) (capped, expected).
    """

    in_menu = "first"
    tag = "averages"
    takes = frozenset({Kind.VALUES, Kind.RANKS, Kind.BITS, Kind.COUNTS})
    folds = True
    only_with = {"cap": ("weights", "capped")}

    weights: Literal["samples", "uniform", "capped"] = Field(
        "samples",
        description="aggregation weights: proportional to training samples, equal, or proportional up to a cap")
    cap: int = Field(
        100, ge=1, description="maximum number of samples counted per client with weights = capped; treated as public")
    denominator: Literal["cohort", "expected"] = Field(
        "cohort",
        description="divide by the participants' total weight, or by its expectation (required for differential "
                    "privacy)")

    def weigh(self, sizes):
        sizes = sizes.to(torch.float64)
        if self.weights == "uniform":
            return torch.ones_like(sizes)
        return sizes if self.weights == "samples" else sizes.clamp(max=self.cap) / self.cap

    @property
    def sensitivity(self):
        # A weight above 1, or a denominator that depends on who came, would let one client change more than its bound.
        return 1.0 if self.weights != "samples" and self.denominator == "expected" else None

    def problems_with_data(self, plan):
        mechanism = plan.experiment.privatise
        changes_sum = user_defines(self, "weigh", "fold", "finish") and not user_defines(self, "sensitivity")
        if mechanism and mechanism.central and changes_sum:
            yield PrivacyProblem(f"aggregate = {self._title} changes the mean to which the noise is calibrated, so "
                                 "epsilon would not hold", "use fl.Mean, or declare its `sensitivity`",
                                 "aggregate privatise")

    @property
    def equal_weights(self):
        return self.weights == "uniform"

    def stands_for(self, count, expected):
        return expected if self.denominator == "expected" else count

    def fold(self, total, rows, weights):
        if len(rows) == 1:   # as large models arrive
            part = torch.mul(rows[0], weights.to(rows), out=large_tensors.output_for(rows[0]))
        else:
            part = weights.to(rows) @ rows
        return part if total is None else part.add_(total)

    def finish(self, total, weights, expected):
        by = expected if self.denominator == "expected" else float(weights.sum())
        return torch.div(total, by, out=large_tensors.output_for(total)) if by > 0 else torch.zeros_like(total)

    def phrase(self):
        by = {"samples": "by number of training samples", "uniform": "equally",
              "capped": f"by number of training samples capped at {self.cap:,}"}[self.weights]
        over = ", and normalised by the expected sum of weights per round" if self.denominator == "expected" else ""
        return f"the server averaged them, weighted {by}{over}"
