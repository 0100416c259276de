"""Metrics by name or as functions: what each needs, and whether higher is better."""

from __future__ import annotations

import difflib
import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING

from ..errors import BadInput
from .sklearn_metrics import default_of, is_scorer, unpacked

if TYPE_CHECKING:
    from .client_data import Data

NOISE_MARGIN = "_noise_margin"   # after a metric's name: half of its 95% interval for the noise on counts
ALIASES = {"auc": "roc_auc", "auroc": "roc_auc", "dice": "f1", "iou": "jaccard", "rmse": "root_mean_squared_error",
           "mse": "mean_squared_error", "mae": "mean_absolute_error", "mcc": "matthews_corrcoef"}
FROM_COUNTS = ("accuracy", "balanced_accuracy", *(
    name + average for name in ("f1", "precision", "recall", "jaccard")
    for average in ("", "_macro", "_micro", "_weighted")))
BINARY = ("f1", "precision", "recall", "jaccard", "average_precision", "positive_likelihood_ratio",
          "negative_likelihood_ratio")
FROM_LOSS = ("loss", "perplexity")
FROM_SUMS = ("root_mean_squared_error", "mean_squared_error", "mean_absolute_error", "r2")
_REGRESSION = re.compile("error|deviance|variance|^r2|pinball|tweedie")
_LOWER = re.compile("loss|error|deviance|brier|perplexity|distance|(^|_)(r?mse|mae|mape|nll|err)($|_)", re.I)
_HIGHER = re.compile("score|acc|auc|f1|dice|iou|precision|recall|r2|corr|index|psnr|ssim|top", re.I)


@dataclass(frozen=True)
class Metric:
    """A column of the history: the user's `function`, or `sign` times the metric that scikit-learn calls `key`."""

    name: str
    higher_is_better: bool
    key: str = ""
    sign: int = 1
    function: Callable | None = None
    per_image: bool = False      # in segmentation: averaged over each image's foreground classes, then over images
    takes_scores: bool = False   # whether `function` is a scorer's that needs probabilities
    from_scorer: bool = False

    def __post_init__(self) -> None:
        if is_scorer(self.function):
            function, sign, takes_scores = unpacked(self.function)
            vars(self).update(function=function, sign=sign, takes_scores=takes_scores, from_scorer=True)

    def positive(self, data: Data) -> int | None:
        """The class that it scores against the rest; None if it treats all alike, or if its function does not tell."""
        if self.function is None:   # of two classes, both have the same AUC
            binary = self.key in BINARY or self.key == "roc_auc" and len(data.labels) > 2
            return positive_class(data) if binary else None
        given, label = getattr(self.function, "keywords", {}), default_of(self.function, "pos_label")
        if data.kind != "classification" or given.get("average", "binary") != "binary":
            return None
        if "pos_label" in given:
            return label if label in range(len(data.labels)) else None
        of_sklearn = getattr(getattr(self.function, "func", self.function), "__module__", "").startswith("sklearn.")
        return positive_class(data) if of_sklearn and label == 1 else None

    @property
    def streams(self) -> bool:
        """Whether running totals suffice, so that no outputs are kept."""
        return self.key in (*FROM_LOSS, *FROM_COUNTS, *FROM_SUMS)

    @property
    def for_regression(self) -> bool:
        return bool(_REGRESSION.search(self.key)) and self.key != "coverage_error"


def positive_class(data: Data) -> int | None:
    """The class that binary metrics score: the one that the user named, or else the second of two."""
    if data.kind != "classification":
        return None
    return 1 if data.positive is None and len(data.labels) == 2 else data.positive


@lru_cache(maxsize=256)
def named(name: str) -> Metric:
    """Look up a scikit-learn scorer or function name, or one of ALIASES. Raises BadInput for other names.

    >>> named("rmse").higher_is_better, named("neg_mean_absolute_error").higher_is_better
    (False, True)
    """
    key = name.lower().removeprefix("neg_").removesuffix("_score")
    per_image = key in ("dice", "iou")
    key, negated = ALIASES.get(key, key), name.lower().startswith("neg_")
    lower = key == "negative_likelihood_ratio" or bool(_LOWER.search(key)) and not key.startswith("d2_")
    metric = Metric(name, lower == negated, key, -1 if negated else 1, per_image=per_image)
    if not metric.streams and sklearn_function(key) is None:
        from sklearn.metrics import get_scorer_names

        near = difflib.get_close_matches(name, [*ALIASES, *get_scorer_names()], 1)
        raise BadInput(f"metrics contains an unknown name: {name!r}. " + (f"Did you mean {near[0]!r}? " if near else "")
                       + f"Use a scikit-learn name, one of {', '.join(ALIASES)}, or a function.")
    return metric


def sklearn_function(key: str) -> tuple[Callable, dict[str, str]] | None:
    """The function of `sklearn.metrics` for a name, with the options that suffixes such as _ovr_weighted stand for."""
    from sklearn import metrics

    if key.endswith("tive_likelihood_ratio"):
        return lambda y_true, y_pred: metrics.class_likelihood_ratios(y_true, y_pred)[key.startswith("neg")], {}
    options = {}
    for option, values in (("average", ("macro", "micro", "weighted", "samples")), ("multi_class", ("ovr", "ovo"))):
        if key.rpartition("_")[2] in values:
            key, _, options[option] = key.rpartition("_")
    for name in (f"{key}_score", f"{key}_score_loss", key):
        if name.endswith(("_score", "_loss", "_error", "_deviance", "_corrcoef")) and hasattr(metrics, name):
            return getattr(metrics, name), options
    return None


def direction_of(name: str) -> bool | None:
    """Whether higher is better for a function of this name; None if the name does not tell."""
    if name.startswith(("neg_", "d2_")):
        return True
    return False if _LOWER.search(name) else True if _HIGHER.search(name) else None


def default_metrics(kind: str, target_dims: int) -> tuple[str, ...]:
    """The metrics of a task that names none, the primary one first."""
    if kind == "segmentation":
        return ("accuracy",) if target_dims == 1 else ("dice", "iou", "accuracy")
    return {"classification": ("accuracy",), "regression": ("rmse", "mae", "r2"),
            "multilabel": ("f1_micro", "f1_macro", "accuracy")}.get(kind, ("loss",))
