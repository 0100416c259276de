"""Recipes for federated k-means."""

from typing import Any

from ...core.spec.scenario import Scenario
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.partition.dirichlet import Dirichlet
from ...parts.task.benchmarks.shipped import Digits
from .centres import Centres
from .k_means import KMeans

enter = group("k-means and trees")

K_MEANS: dict[str, Any] = {"task": Digits(), "partition": Dirichlet(clients=10, alpha=0.1, min_rows=10),
                           "net": Centres(), "local": KMeans(), "aggregate": Mean(weights="uniform")}

enter(
    "k-means", "Clusters the clients' samples from summed statistics, as if the data were pooled.",
    "Lloyd (1982)", label="k-means",
    differences="The initial centres are random points, and an empty cluster is reseeded next to the largest.",
    scenario=Scenario("One client sees only a few digits, so its centres fit the others poorly: compare the inertia.",
                      "One client alone", K_MEANS | {"rounds": 20}, baseline={"schedule.clients": (0,)},
                      expect={"inertia": "lower", "adjusted_rand": "higher"}, featured=False),
    **K_MEANS,
)
