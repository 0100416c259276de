"""Metric values accumulated batch by batch. Common metrics keep per-class or per-target totals, not outputs."""

from __future__ import annotations

import inspect
import math
import warnings
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ..errors import BadInput
from .activation import positives, without_logarithm
from .client_data import Data
from .metrics import FROM_COUNTS, FROM_SUMS, Metric, sklearn_function
from .targets import class_scores, classes_second, elementwise

TARGET_FIRST = {"y_true", "y", "y1", "labels_true", "labels", "label", "target", "targets", "true", "truth"}


class Scores:
    """The metrics of one set of samples: a client's, a group's or the test set."""

    def __init__(self, metrics: Sequence[Metric], data: Data):
        self.metrics, self.data = metrics, data
        self._probabilities = data.probabilities or bool(data.activation)
        self.samples, self.loss = 0, 0.0
        self._totals: Any = 0   # [3, classes] hits, predicted, actual; or [4, targets] sums for regression
        self._items = self._correct = 0
        self._multilabel = False
        self._origin: Tensor | None = None
        self._kept: list[tuple[Tensor, Tensor, Tensor]] = []

    def add(self, outputs: Tensor, y: Tensor, loss: float = 0.0, offsets: Tensor | None = None) -> None:
        """Add a batch with its summed loss. `offsets` [B, classes] shift the decision thresholds."""
        self.samples, self.loss = self.samples + int(self._count(y)), self.loss + loss
        if self.data.target_std:
            outputs, y = (unscaled(t.cpu(), self.data.target_mean, self.data.target_std) for t in (outputs, y))
        if not all(metric.streams for metric in self.metrics):
            self._kept.append((outputs.cpu(), y.cpu(), torch.zeros(len(y), 1) if offsets is None else offsets.cpu()))
        if any(metric.key in FROM_SUMS for metric in self.metrics):
            self._add_errors(*self._aligned(outputs.cpu().double(), y.cpu().double()))
        elif any(metric.key in FROM_COUNTS for metric in self.metrics):
            scores, y = self._aligned(outputs, y)
            self._add_counts(*self._counts(self._decided(scores, y, offsets), y, scores.shape[1]))

    def summary(self, outputs: Tensor, y: Tensor) -> dict[str, Any]:
        """The totals of a batch, computed on its device without waiting for it. All metrics must stream."""
        found: dict[str, Any] = {"samples": self._count(y)}
        if any(metric.key in FROM_SUMS for metric in self.metrics):
            predicted, y = self._aligned(outputs, y.to(outputs))
            error, (variance, mean) = predicted - y, torch.var_mean(y, 0, correction=0)
            found["errors"] = torch.stack([error.abs().sum(0), (error ** 2).sum(0), mean, variance]), len(y)
        elif any(metric.key in FROM_COUNTS for metric in self.metrics):
            scores, y = self._aligned(outputs, y)
            found["counts"] = self._counts(self._decided(scores, y, None), y, scores.shape[1])
        return found

    def add_summary(self, summary: dict[str, Any], loss: float) -> None:
        """Add a batch by its `summary`, which is on the host by now."""
        self.samples, self.loss = self.samples + int(summary["samples"]), self.loss + loss
        if "counts" in summary:
            self._add_counts(*summary["counts"])
        if "errors" in summary:
            (absolute, squared, mean, variance), n = summary["errors"][0].double(), summary["errors"][1]
            self._origin = mean if self._origin is None else self._origin
            shifted = mean - self._origin
            self._totals += torch.stack([absolute, squared, n * shifted, n * (variance + shifted ** 2)]).numpy()
            self._items += n

    def values(self) -> dict[str, float]:
        """Every metric by name; NaN where it is undefined."""
        return {metric.name: metric.sign * self._value(metric) if self.samples else math.nan for metric in self.metrics}

    def _count(self, y: Tensor) -> Tensor | int:
        return (y != self.data.ignore_index).sum() if self.data.kind == "language" else len(y)

    def _aligned(self, outputs: Tensor, y: Tensor) -> tuple[Tensor, Tensor]:
        """Scores [n, K] with class indices [n] or targets [n, K]; n counts pixels or tokens where there are any."""
        data = self.data
        if data.kind == "other":
            return outputs, y
        if data.kind == "language":
            return outputs.flatten(0, -2), y.flatten()
        if data.kind == "regression":
            y = y if y.dim() == 2 and y.shape[1] == data.outputs else y.reshape(-1, 1)
            return outputs.reshape(y.shape), y
        outputs = without_logarithm(outputs, data.activation)
        if not elementwise(outputs, y):
            outputs, y = classes_second(outputs, y, data.class_axis)
            outputs = outputs.movedim(1, -1).flatten(0, -2)
        elif y.dim() > 1 and y.shape[1] > 1 and (data.kind == "multilabel" or y.dim() > 3 and y.shape[1] == data.width):
            outputs, y = (t.movedim(1, -1).flatten(0, -2) for t in (outputs.reshape(y.shape), y))
            return outputs, (y > 0.5).long()
        else:
            classes = len(data.labels) if data.kind == "classification" else 2
            outputs = class_scores(outputs.reshape(-1, 1), classes, self._probabilities)
        return outputs, (y.round() if y.is_floating_point() else y).flatten().long()

    def _decided(self, scores: Tensor, y: Tensor, offsets: Tensor | None) -> Tensor:
        if y.dim() == 2:
            return positives(scores, self._probabilities, self.data.activation)
        if offsets is not None and self.data.kind == "classification":
            scores = scores + offsets.to(scores)
        return scores.argmax(1)

    def _add_errors(self, predicted: Tensor, y: Tensor) -> None:
        if self._origin is None:   # sums of squares around zero lose the variance of large targets
            self._origin = y[0].clone()
        error, shifted = predicted - y, y - self._origin
        self._totals += torch.stack([t.sum(0) for t in (error.abs(), error ** 2, shifted, shifted ** 2)]).numpy()
        self._items += len(y)

    def _counts(self, predicted: Tensor, y: Tensor, width: int) -> tuple[Tensor, tuple[Tensor, int] | None]:
        """Hits, predictions and targets by class [3, K]; for multilabel targets also the exact matches, of how many."""
        if y.dim() == 2:
            return torch.stack([t.sum(0) for t in (predicted * y, predicted, y)]), (
                (predicted == y).all(1).sum(), len(y))
        counted, width = y != self.data.ignore_index, max(width, len(self.data.labels))
        selections = (y, counted & (predicted == y)), (predicted, counted), (y, counted)
        if y.is_cpu:
            return torch.stack([t[among].bincount(minlength=width) for t, among in selections]), None
        classes = torch.arange(width, device=y.device)   # masks and bincount would wait for the device
        return torch.stack([(t.where(among, -1)[:, None] == classes).sum(0, dtype=torch.int32)
                            for t, among in selections]), None

    def _add_counts(self, counts: Tensor, matches: tuple[Tensor, int] | None) -> None:
        totals, self._multilabel = counts.cpu().long().numpy(), matches is not None
        correct, items = matches or (totals[0].sum(), totals[2].sum())
        self._totals += totals
        self._items, self._correct = self._items + int(items), self._correct + int(correct)

    def _value(self, metric: Metric) -> float:
        if metric.key == "loss":
            return self.loss / self.samples
        if metric.key == "perplexity":
            return math.exp(min(self.loss / self.samples, 700))
        if metric.streams:
            compute = self._from_sums if metric.key in FROM_SUMS else self._from_counts
            return float(compute(metric.key)) if self._items else math.nan
        if metric.function is None:
            return self._from_sklearn(metric)
        if next(iter(_parameters(metric.function)), "") in TARGET_FIRST:
            value = _quietly(metric.function, *self._arrays(metric.function))
        else:
            outputs, y, _ = zip(*self._kept, strict=True)
            value = metric.function(joined(outputs, 0), joined(y, self.data.ignore_index))
        try:
            return float(value)
        except (TypeError, ValueError, RuntimeError):
            raise BadInput(f"metrics: {metric.name} returned {value!r:.60}. It must return one number.") from None

    def _from_sums(self, key: str) -> float:
        absolute, squared, mean, mean_square = self._totals / self._items
        if key == "r2":
            variance = mean_square - mean ** 2
            each = np.where(variance > 0, 1 - _ratio(squared, variance), squared == 0)
            return each.mean() if self._items > 1 else math.nan
        return {"mean_absolute_error": absolute, "mean_squared_error": squared}.get(key, np.sqrt(squared)).mean()

    def _from_counts(self, key: str) -> float:
        totals = self._totals
        if key == "accuracy":
            return self._correct / self._items
        if key == "balanced_accuracy":
            return _ratio(totals[0], totals[2])[totals[2] > 0].mean()
        name, _, average = key.partition("_")
        if average == "micro":
            totals = totals.sum(1, keepdims=True)
        elif not self._multilabel:
            totals = totals[:, 1:2] if not average and len(self.data.labels) <= 2 else totals[:, totals.any(0)]
        hits, predicted, actual = totals
        each = _ratio(hits, {"precision": predicted, "recall": actual, "f1": (predicted + actual) / 2,
                             "jaccard": predicted + actual - hits}[name])
        return np.average(each, weights=actual if average == "weighted" and actual.any() else None)

    def _from_sklearn(self, metric: Metric) -> float:
        found = sklearn_function(metric.key)
        assert found is not None
        function = found[0]
        options: dict[str, Any] = found[1]
        y, predicted = self._arrays(function)
        if not np.isfinite(predicted).all():
            return math.nan
        ranks = metric.key.startswith(("roc_auc", "average_precision"))
        if ranks and y.ndim < predicted.ndim:
            # A client may lack some classes, so the average is over those that it has.
            present = np.unique(y)
            if options.get("multi_class") == "ovo":
                options["labels"] = np.arange(predicted.shape[1])
            else:
                y, predicted = y[:, None] == present, predicted[:, present]
        elif not ranks and y.ndim == 1 and "labels" in _parameters(function):
            options["labels"] = np.arange(max(len(self.data.labels), *predicted.shape[1:], 2))
        try:
            return float(_quietly(function, y, predicted, **options))
        except (ValueError, TypeError) as error:
            if metric.for_regression:   # logarithms and deviances are undefined while a prediction is negative
                return math.nan
            raise BadInput(f"metrics: {metric.name} cannot be computed for this task ({error}). Choose another "
                           "metric, or pass a function.") from None

    def _arrays(self, function: Callable) -> tuple[np.ndarray, np.ndarray]:
        """(y_true, y_pred) as scikit-learn takes them, or (y_true, probabilities) if the function asks for scores."""
        aligned = [(*self._aligned(outputs.double(), y), offsets) for outputs, y, offsets in self._kept]
        scores, y, offsets = (torch.cat(column) for column in zip(*aligned, strict=True))
        if self.data.kind in ("regression", "other"):
            return _column(y.double()), _column(scores)
        wanted = " ".join([*_parameters(function)[1:2], *{getattr(function, "__name__", "")} & {"log_loss"}])
        if not any(word in wanted for word in ("score", "prob", "decision", "log_loss")):
            predicted = self._decided(scores, y, offsets)
        elif "decision" in wanted:
            predicted = scores[:, 1] - scores[:, 0] if scores.shape[1] == 2 else scores
        else:
            predicted = scores if self._probabilities else scores.sigmoid() if y.dim() == 2 else scores.softmax(1)
            predicted = predicted[:, 1] if y.dim() == 1 and len(self.data.labels) <= 2 else predicted
        counted = y != self.data.ignore_index if y.dim() == 1 else slice(None)
        return y[counted].numpy(), predicted[counted].numpy()


def unscaled(values: Tensor, mean: Sequence[float], std: Sequence[float]) -> Tensor:
    """Standardised targets or predictions in their original units, as float64."""
    values = values.double()
    return (values.reshape(-1, len(std)) * values.new_tensor(std) + values.new_tensor(mean)).view(values.shape)


def _column(values: Tensor) -> np.ndarray:
    return (values[:, 0] if values.shape[1:] == (1,) else values).numpy()


def _quietly(function: Callable, y: np.ndarray, predicted: np.ndarray, **options: Any) -> Any:
    """Call a scikit-learn metric. Clients that lack classes are normal here, so they give NaN and no warning."""
    try:
        with warnings.catch_warnings(action="ignore"):
            return function(y, predicted, **options)
    except ValueError:
        if (y == y[:1]).all(0).any() or y.ndim < predicted.ndim and len(np.unique(y)) < predicted.shape[1]:
            return math.nan
        raise


def _parameters(function: Callable) -> list[str]:
    try:
        return list(inspect.signature(getattr(function, "forward", function)).parameters)
    except (TypeError, ValueError):   # built-in functions have no signature
        return []


def _ratio(a: np.ndarray, b: np.ndarray) -> np.ndarray:
    return np.divide(a, b, out=np.zeros(len(a)), where=b > 0)


def joined(batches: Sequence[Tensor], fill: int) -> Tensor:
    """Concatenate batches, padding them to a common length."""
    if len({batch.shape[1:] for batch in batches}) == 1:
        return torch.cat(list(batches))
    shape = np.max([batch.shape[1:] for batch in batches], axis=0)
    return torch.cat([torch.nn.functional.pad(
        batch, [n for lack in (shape - batch.shape[1:])[::-1] for n in (0, int(lack))], value=fill)
        for batch in batches])
