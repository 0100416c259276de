"""What a clustering model is judged by, on the samples of any task."""

from __future__ import annotations

from typing import Any, ClassVar

from torch import Tensor

from ...core.data.client_data import Data
from ...core.data.metrics import Metric
from .base import Task


class Clustering(Task):
    """The outputs are squared distances [B, clusters], and the loss is the smallest. Labels serve only to evaluate."""

    name = "clustering"
    apart = True
    needs_whole_batch: ClassVar[bool] = True   # the loss cannot be computed from the prediction

    def load(self) -> Data:
        raise NotImplementedError("the samples are those of the experiment's task")

    def prediction(self, outputs: Any, data: Data | None = None) -> Tensor:
        return outputs.argmin(-1)

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        return outputs.amin(-1)

    def batch_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        return self.loss(outputs, y).mean()

    def check_outputs(self, outputs: Any, y: Tensor, data: Data) -> None:
        """Any targets fit."""

    def scoring(self, data: Data) -> tuple[Metric, ...]:
        inertia = Metric("inertia", False, key="loss")
        return (inertia, Metric("adjusted_rand", True, function=_adjusted_rand)) if data.labels else (inertia,)


def _adjusted_rand(clusters: Tensor, classes: Tensor) -> float:
    from sklearn.metrics import adjusted_rand_score  # slow to import

    return adjusted_rand_score(classes, clusters)
