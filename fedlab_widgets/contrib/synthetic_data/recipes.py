"""Recipes for private synthetic data."""

from ...core.spec.scenario import Scenario
from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...parts.aggregate.mean import Mean
from ...parts.partition.iid import IID
from .genetic_search import GeneticSearch
from .made_up_rows import MadeUpRows
from .marginal_counts import MarginalCounts
from .row_noise import RowNoise
from .synthetic_table import SyntheticTable

enter = group("counting and choosing in private")

GSD = "Liu et al. (2023)"
SILOS = {"partition": IID(clients=10), "net": SyntheticTable(), "distribute": MadeUpRows(), "server": GeneticSearch(),
         "aggregate": Mean(weights="uniform", denominator="expected"), "rounds": 15, "evaluate": Evaluation(every=3)}
enter(
    "private-gsd", "Generates differentially private synthetic data, available from run.synthetic().", GSD,
    label="Private-GSD",
    differences=("Silos send counts to a trusted server, where the paper has one curator. Numbers are binned, and "
                 "crossover copies from rows of the best table, not from an archive of tables."),
    local=MarginalCounts(), privatise=RowNoise(), **SILOS,
)
enter(
    "private-gsd-adaptive", "Private-GSD that selects the marginals to measure adaptively.",
    GSD,
    label="Private-GSD (adaptive)",
    differences=("Silos send counts to a trusted server, where the paper has one curator. Numbers are binned, and "
                 "crossover copies from rows of the best table, not from an archive of tables. Silos send their "
                 "errors in every round."),
    scenario=Scenario("With many marginals and a small epsilon, measuring only the worst lowers the largest error.",
                      "All marginals", SILOS | {"local": MarginalCounts(), "privatise": RowNoise(epsilon=0.1),
                                                "net.together": 3},
                      {"local.adaptive": True, "privatise.select": 2}, expect={"worst_count_error": "lower"},
                      featured=False),
    local=MarginalCounts(adaptive=True), privatise=RowNoise(select=2), **SILOS,
)
