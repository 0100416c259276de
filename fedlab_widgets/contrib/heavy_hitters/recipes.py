"""Recipes for heavy hitters under local differential privacy."""

from ...experiments.experiment import Evaluation
from ...experiments.recipes.book import group
from ...experiments.recipes.compositions import compose
from ...parts.evaluate.accuracy import Accuracy
from ...parts.partition.natural import Natural
from ...parts.schedule.lockstep import Synchronous
from .items import Items
from .prefix_extension import PrefixExtension
from .prefix_tree import PrefixTree
from .sum_by_item import SumByItem
from .survivors import Survivors
from .words import Words

enter = group("counting and choosing in private")

PAPER = "Zhang et al. (2025)"
LINE = {"task": Items(), "partition": Natural(), "distribute": Survivors(), "aggregate": SumByItem(), "rounds": 8,
        "evaluate": Evaluation(readings=(Accuracy(),))}

enter(
    "heavy-hitters", "Finds the most frequent items under local differential privacy, with a partly shared prefix "
                     "tree.", PAPER,
    label="Heavy hitters",
    differences=("The pruning threshold and the catch-up rule for absent parties are ours. Consensus pruning is off; "
                 "the recipe taps has it."),
    net=PrefixTree(width=40), local=PrefixExtension(), **LINE)
enter(
    "taps", "Finds the most frequent words of six novels. Each party prunes prefixes that the previous one found rare.",
    PAPER, label="TAPS",
    differences=("Written from summaries of the paper, with our own thresholds. Prefixes that are frequent at the "
                 "previous party are not checked, and simulated time ignores that parties take turns."),
    net=PrefixTree(width=40), local=PrefixExtension(epsilon=4.0, shared=2, validation=0.1),
    **LINE | {"task": Words(), "rounds": 10, "evaluate": Evaluation(every=5, readings=(Accuracy(),))})
enter(
    "fedpem", "Heavy-hitter baseline: each party grows its own prefix tree, and the server adds their results.", PAPER,
    label="FedPEM",
    differences="The paper's baseline, with the oracle and levels of heavy-hitters. It keeps 10 prefixes, not 40.",
    net=PrefixTree(width=10), local=PrefixExtension(shared=0),
    **LINE)

compose("heavy-hitters-dropped", "Heavy hitters when parties drop out 30% of the time.",
        "heavy-hitters", label="Heavy hitters + dropout", schedule=Synchronous(dropout=0.3))
