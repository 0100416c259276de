import torch
from pydantic import Field

from ...core.random import seeds
from ...core.spec.part import part, slot
from ...core.spec.problem import Problem
from . import byzantine_tolerance
from .base import Aggregate
from .median import Median
from .pre_aggregator import Before, knows_clients


@part
class Bucketing(Before):
    """Average updates in small random buckets, which reduces their heterogeneity, then aggregate the buckets.

    In every round the updates [C, D] are shuffled and split into buckets of `size`; the last may be smaller. Each
    bucket's weighted mean goes to the aggregator `then` with the sum of its members' weights. `then.f` needs no change,
    because f Byzantine clients corrupt at most f buckets. Memory: C × D values, plus D per bucket.

    Raises BadInput if there are too few buckets, or if `then` must know which client sent each update.

    Source: Karimireddy et al. (2022).
    """

    then: slot(Aggregate) = Field(Median(), description="aggregator applied to the bucket means")
    size: int = Field(2, ge=1, le=10_000, description="number of updates per bucket")

    @property
    def heeds_weights(self):
        return self.size > 1 or self.then.heeds_weights   # a bucket is a weighted mean

    def left(self, count):
        return -(-count // self.size)

    def mix(self, world, x, weights, cohort):
        tickets = seeds.uniforms(world.keys("buckets", cohort.round, cohort.ids), 1, torch.float64)[:, 0]
        bucket = tickets.argsort().argsort() // self.size   # of each client: its place in the order, in whole buckets
        sums = torch.zeros(self.left(len(x)), dtype=torch.float64).index_add_(0, bucket, weights)
        share = weights / sums.clamp(min=1e-300)[bucket]
        means = x.new_zeros(len(sums), x.shape[1])
        return means.index_add_(0, bucket.to(x.device), x.mul_(share[:, None].to(x))), sums

    def misfits(self, e):
        if name := knows_clients(self.then):
            yield Problem(f"aggregate: Bucketing mixes the updates of several clients, but {name} must know which "
                          "client sent each update", "choose another aggregator for then")

    def problems_with_data(self, plan):
        buckets = self.left(int(byzantine_tolerance.coming(plan)[0] + 1e-9))
        if hasattr(self.then, "room") and buckets < byzantine_tolerance.needs(self.then):
            yield Problem(f"aggregate: bucketing gives {buckets} buckets per round, but then = {self.then._title} with "
                          f"f = {self.then.f} requires at least {byzantine_tolerance.needs(self.then)}",
                          f"reduce size (currently {self.size}) or then.f, or sample more clients")

    def phrase(self):
        return (f"the server averaged them in random buckets of {self.size:,} (Karimireddy et al., 2022), and "
                f"{self.then.phrase()}")
