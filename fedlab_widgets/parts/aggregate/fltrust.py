from typing import ClassVar

from pydantic import Field

from ...core.float64 import double
from ...core.spec.part import part
from ...core.spec.problem import Problem
from ..shared_scenarios import defence
from . import row_math
from .base import Aggregate


@part
class FLTrust(Aggregate):
    """Weight updates by their cosine similarity to a trusted client's update, and rescale them to its norm (FLTrust).

    Maps updates [C, D] to [D]. With g the update of the client `trusted`, every other update x is rescaled to the norm
    of g and gets the weight `max(0, cos(x, g))`. If all weights are zero, the result is g. Any number of the other
    clients may be malicious. Aggregation weights are ignored. Memory: C × D values.

    Raises BadInput if the trusted client does not exist, is malicious, or may miss a round.

    Source: Cao et al. (2021). Differs: the paper computes g on a small root dataset at the server; here a client plays
    that role.
    """

    label = "FLTrust"
    tag = "by trust"
    heeds_lengths: ClassVar = True
    heeds_weights: ClassVar = False
    by_client: ClassVar = True
    needs_one_model = "compares every update with that of one trusted client"
    scenario = defence(
        "Most clients are malicious, and the mean learns nothing. FLTrust follows one trusted client, so its accuracy "
        "rises.", shared={"partition": "fl.iid", "attack.scale": 1.0, "attack.malicious": (4, 5, 6, 7, 8, 9)})

    trusted: int = Field(0, ge=0, description="ID of the trusted client whose update is the reference")

    def combine(self, world, total, weights, expected, cohort, mine):
        x = row_math.gathered(total)
        is_it = (cohort.ids == self.trusted).to(x.device)
        g = x[is_it].sum(0)
        own, lengths = row_math.norms(g[None]), row_math.norms(x).clamp(min=1e-300)
        agree = (double(x @ g) / lengths / own.clamp(min=1e-300)).clamp(min=0).masked_fill(is_it.to(own.device), 0)
        total = agree.sum()
        return ((agree * own / lengths / total).to(x) @ x if total > 0 else g), mine

    def problems_with_data(self, plan):
        eligible = plan.world.eligible
        if self.trusted not in eligible:
            yield Problem(f"aggregate: fltrust needs client trusted = {self.trusted} in every round, but eligible "
                          f"clients have IDs from {eligible[0]} to {eligible[-1]}", "set trusted to one of them")
        elif plan.participation.rate < 1:
            yield Problem(f"aggregate: fltrust needs client trusted = {self.trusted} in every round, but its "
                          f"participation rate is {plan.participation.rate:.2g}",
                          "set schedule.sampler to 'AllClients' and schedule.dropout to 0", "schedule.sampler")
        if self.trusted in plan.liars.tolist():
            yield Problem(f"aggregate: fltrust trusts client {self.trusted}, which is malicious",
                          "set trusted to an honest client, or list the malicious clients by ID in attack.malicious")

    def phrase(self):
        return (
            "the server weighted them by their cosine similarity to a trusted client's update and rescaled them to its "
            "norm (after FLTrust, Cao et al., 2021)"
        )
