"""Recipes for boosted trees and oblique forests."""

from typing import Any

from ...core.spec.scenario import Scenario
from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.partition.iid import IID
from .boosted_trees import BoostedTrees
from .oblique_forest import ObliqueForest
from .online_forest import OnlineForest
from .tree_ensemble import TreeEnsemble

enter = group("k-means and trees")

TREES: dict[str, Any] = {"net": TreeEnsemble(), "local": BoostedTrees(), "aggregate": Mean(weights="uniform"),
                         "evaluate": Evaluation(every=4)}

enter(
    "boosted-trees", "Grows gradient-boosted trees from summed histograms, as if the data were pooled.",
    "Chen and Guestrin (2016)", label="Gradient-boosted trees",
    differences="The bins are quantiles of summed counts. No subsampling, pruning or direction for missing values.",
    scenario=Scenario("Summed histograms give the trees twenty times the samples of one client: compare the accuracy.",
                      "One client alone", TREES | {"partition": IID(clients=20), "rounds": 32},
                      changes={"local.lr": 1.0}, baseline={"schedule.clients": (0,), "local.lr": 0.3}, featured=False),
    rounds=80, **TREES,
)

enter = group("remedies against disparity")

enter(
    "aranyani", "Online learning with an oblique forest that has a parity penalty at every node.",
    "Basu Roy Chowdhury et al. (2024)", label="Aranyani",
    differences=("The paper has one data stream; the sums over clients and the smaller initial hyperplanes are ours. "
                 "Only two groups are supported."),
    net=ObliqueForest(), local=OnlineForest(), rounds=50,
)
