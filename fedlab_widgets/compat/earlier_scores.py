"""Metrics as they were before `Change.REDEFINED_METRICS`, so that a resumed run's history has one definition."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
from torch import nn

from ..core.data.client_data import Data
from ..core.data.metrics import Metric
from ..core.data.scores import Scores
from .revisions import Change


class EarlierScores(Scores):
    """An undefined value is 0, unless the metric raises, and Dice pools the pixels of all images."""

    _undefined = 0.0
    _omits_undefined_labels = False

    def __init__(self, metrics: Sequence[Metric], data: Data):
        super().__init__(metrics, data)
        self._per_image = False

    def _call(self, function: Callable, y: np.ndarray, predicted: np.ndarray, **options: Any) -> Any:
        with warnings.catch_warnings(action="ignore"):
            try:
                return function(y, predicted, **options)
            except ValueError:
                return super()._call(function, y, predicted, **options)

    def _r2(self, squared: np.ndarray, variance: np.ndarray) -> np.ndarray:
        return np.where(variance > 0, super()._r2(squared, variance), squared == 0)

    def _positive(self, metric: Metric) -> int | None:
        return None

    def _ranked_classes(self, y: np.ndarray, classes: int, by_label: bool) -> np.ndarray:
        return np.unique(y)


def had_large_batches(net: nn.Module, revision: int) -> bool:
    """Whether a run before `Change.INDEPENDENT_EVALUATION` evaluated as many images at once as rows of a table."""
    first_layer = next(net.children(), None) if type(net) is nn.Sequential else None
    return type(first_layer) is nn.Flatten and Change.FLAT_IMAGE_BATCHES.applies_to(revision)
