"""The named method of this family."""

from typing import Any

from ...experiments.methods.algorithm import Algorithm, argument
from ...parts.distribute.keep_layers import LocalLayers
from .branches import Branches
from .by_branch import ByBranch
from .least_loss import LeastLoss
from .one_branch import OneBranch


class IFCA(Algorithm):
    """Clustered federated learning: each client trains the cluster model with the lowest loss on its data.

    Source: Ghosh et al. (2020).
    """

    recipe = "ifca"
    k: int = argument(Branches, "k", 4)

    def defined(self) -> dict[str, Any]:
        return {"net": Branches(k=self.k), "local": LeastLoss(), "distribute": LocalLayers(layers=("choice",)),
                "encode": OneBranch(branches=self.k), "aggregate": ByBranch()}
