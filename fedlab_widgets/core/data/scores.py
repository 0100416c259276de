"""Metric values accumulated batch by batch. Common metrics keep per-class or per-target totals, not outputs."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ..errors import BadInput
from .activation import positives, without_logarithm
from .client_data import Data
from .metrics import FROM_COUNTS, FROM_SUMS, Metric, positive_class, sklearn_function
from .sklearn_metrics import name_of, parameters, value_or_nan
from .targets import class_scores, classes_second, elementwise
from .thresholds import with_thresholds

TARGET_FIRST = {"y_true", "y", "y1", "labels_true", "labels", "label", "target", "targets", "true", "truth"}


class Scores:
    """The metrics of one set of samples: a client's, a group's or the test set.

    With `class_weights`, the loss is the weighted mean over the whole set, and is added as `weighted_loss` gives it.
    """

    def __init__(self, metrics: Sequence[Metric], data: Data, class_weights: Tensor | None = None):
        self.metrics, self.data = metrics, data
        self._class_weights, self._weight = class_weights, 0.0
        self._per_image = data.kind == "segmentation" and any(metric.per_image for metric in metrics)
        self._overlaps: dict[str, list[float]] = {"f1": [], "jaccard": []}   # of each image
        self._probabilities = data.probabilities or bool(data.activation)
        self.samples, self.loss = 0, 0.0
        self._totals: Any = 0   # [3, classes] hits, predicted, actual; or [4, targets] sums for regression
        self._items = self._correct = 0
        self._multilabel = False
        self._origin: Tensor | None = None
        self._kept: list[tuple[Tensor, Tensor, Tensor]] = []

    @classmethod
    def of_confusion(cls, metric: Metric, data: Data, table: np.ndarray) -> float:
        """A metric of `FROM_COUNTS`, without its sign, for a confusion matrix [label, prediction]."""
        scores = cls([metric], data)
        scores._totals = np.stack([table.diagonal(), table.sum(0), table.sum(1)])
        scores._items, scores._correct = table.sum(), table.trace()
        return scores._value(metric)

    @property
    def summed_loss(self) -> float:
        """The loss of the whole set, times its number of samples."""
        return self.loss * self.samples / self._weight if self._weight else self.loss

    def add(self, outputs: Tensor, y: Tensor, loss: float = 0.0, offsets: Tensor | None = None) -> None:
        """Add a batch with its summed loss. `offsets` [B, classes] shift the decision thresholds."""
        self.samples, self.loss = self.samples + int(self._count(y)), self.loss + loss
        self._weight += _total_weight(self._class_weights, y)
        if self.data.target_std:
            outputs, y = (unscaled(t.cpu(), self.data.target_mean, self.data.target_std) for t in (outputs, y))
        if not all(metric.streams for metric in self.metrics):
            self._kept.append((outputs.cpu(), y.cpu(), torch.zeros(len(y), 1) if offsets is None else offsets.cpu()))
        if any(metric.key in FROM_SUMS for metric in self.metrics):
            self._add_errors(*self._aligned(outputs.cpu().double(), y.cpu().double()))
        elif any(metric.key in FROM_COUNTS for metric in self.metrics):
            self._add_counts(*self._batch_counts(outputs, y, offsets))

    def summary(self, outputs: Tensor, y: Tensor) -> dict[str, Any]:
        """The totals of a batch, computed on its device without waiting for it. All metrics must stream."""
        found: dict[str, Any] = {"samples": self._count(y)}
        if any(metric.key in FROM_SUMS for metric in self.metrics):
            predicted, y = self._aligned(outputs, y.to(outputs))
            error, (variance, mean) = predicted - y, torch.var_mean(y, 0, correction=0)
            found["errors"] = torch.stack([error.abs().sum(0), (error ** 2).sum(0), mean, variance]), len(y)
        elif any(metric.key in FROM_COUNTS for metric in self.metrics):
            found["counts"] = self._batch_counts(outputs, y, None)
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

    def per_sample(self, outputs: Tensor, y: Tensor, offsets: Tensor | None) -> tuple[Tensor, Tensor, Tensor | None]:
        """The targets, predictions and probabilities of a batch on the CPU, as the metrics see them."""
        data = self.data
        if data.kind == "language":
            return y, outputs.argmax(-1).view(y.shape), None
        if data.target_std:
            outputs, y = (unscaled(t, data.target_mean, data.target_std) for t in (outputs, y))
        if data.kind in ("regression", "other"):
            return y, (outputs.reshape(y.shape) if data.kind == "regression" else outputs).double(), None
        scores, targets = self._aligned(outputs.double(), y)
        has_channels = targets.dim() == 2 or y.shape[1:2] == (1,)
        shape = (len(y), *y.shape[2:]) if has_channels else y.shape

        def unflattened(values: Tensor) -> Tensor:
            return values.reshape(shape) if values.dim() == 1 else values.reshape(*shape, -1).movedim(-1, 1)

        return (unflattened(targets), unflattened(self._decided(scores, targets, offsets)),
                unflattened(self._as_probabilities(scores, targets)))

    def _as_probabilities(self, scores: Tensor, y: Tensor) -> Tensor:
        if self._probabilities:
            return scores
        return scores.sigmoid() if y.dim() == 2 else scores.softmax(1)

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
            scores = with_thresholds(scores, offsets)
        return scores.argmax(1)

    def _add_errors(self, predicted: Tensor, y: Tensor) -> None:
        if self._origin is None:   # sums of squares around zero lose the variance of large targets
            self._origin = y[0].clone()
        error, shifted = predicted - y, y - self._origin
        self._totals += torch.stack([t.sum(0) for t in (error.abs(), error ** 2, shifted, shifted ** 2)]).numpy()
        self._items += len(y)

    def _batch_counts(self, outputs: Tensor, y: Tensor,
                      offsets: Tensor | None) -> tuple[Tensor, tuple[Tensor, int] | None]:
        """`_counts` [images or 1, 3, K], and for multilabel targets also the exact matches, of how many."""
        images = len(y) if self._per_image else 1
        scores, y = self._aligned(outputs, y)
        predicted = self._decided(scores, y, offsets)
        counts = self._counts(predicted.unflatten(0, (images, -1)), y.unflatten(0, (images, -1)), scores.shape[1])
        return counts, ((predicted == y).all(1).sum(), len(y)) if y.dim() == 2 else None

    def _counts(self, predicted: Tensor, y: Tensor, width: int) -> Tensor:
        """Hits, predictions and targets by class [B, 3, K], from class indices [B, n] or indicators [B, n, K]."""
        if y.dim() == 3:
            return torch.stack([t.sum(1) for t in (predicted * y, predicted, y)], 1)
        counted, width = y != self.data.ignore_index, max(width, len(self.data.labels))
        selections = (y, counted & (predicted == y)), (predicted, counted), (y, counted)
        if y.is_cpu:
            first = width * torch.arange(len(y))[:, None]
            return torch.stack([(first + t)[among].bincount(minlength=len(y) * width).view(len(y), -1)
                                for t, among in selections], 1)
        classes = torch.arange(width, device=y.device)   # masks and bincount would wait for the device
        return torch.stack([(t.where(among, -1)[..., None] == classes).sum(1, dtype=torch.int32)
                            for t, among in selections], 1)

    def _add_counts(self, counts: Tensor, matches: tuple[Tensor, int] | None) -> None:
        each, self._multilabel = counts.cpu().long().numpy(), matches is not None
        if self._per_image:
            has_background = not self._multilabel or self.data.activation.endswith("softmax")
            for image in each[:, :, int(has_background):]:
                for name, values in self._overlaps.items():   # like MONAI, of the classes that the image contains
                    values.append(_mean(self._by_class(name, image[:, image[2] > 0])))
        totals = each.sum(0)
        correct, items = matches or (totals[0].sum(), totals[2].sum())
        self._totals += totals
        self._items, self._correct = self._items + int(items), self._correct + int(correct)

    def _value(self, metric: Metric) -> float:
        if metric.key == "loss":
            return self.summed_loss / self.samples
        if metric.key == "perplexity":
            return math.exp(min(self.loss / self.samples, 700))
        if metric.per_image and self._per_image:
            return _mean(np.array(self._overlaps[metric.key]))
        if metric.streams:
            compute = self._from_sums if metric.key in FROM_SUMS else self._from_counts
            return float(compute(metric.key)) if self._items else math.nan
        if metric.function is None:
            return self._from_sklearn(metric)
        if metric.from_scorer or next(iter(parameters(metric.function)), "") in TARGET_FIRST:
            options: dict[str, Any] = {} if metric.positive(self.data) is None else {"pos_label": 1}
            value = value_or_nan(metric.function, *self._arrays(metric.function, metric), **options)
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
            each = 1 - self._ratio(squared, variance)
            return _mean(each) if self._items > 1 else math.nan
        return {"mean_absolute_error": absolute, "mean_squared_error": squared}.get(key, np.sqrt(squared)).mean()

    def _from_counts(self, key: str) -> float:
        totals = self._totals
        if key == "accuracy":
            return self._correct / self._items
        if key == "balanced_accuracy":
            return self._ratio(totals[0], totals[2])[totals[2] > 0].mean()
        name, _, average = key.partition("_")
        if average == "micro":
            totals = totals.sum(1, keepdims=True)
        elif not average and (positive := positive_class(self.data)) is not None:
            totals = totals[:, [positive]]
        elif not self._multilabel:
            totals = totals[:, 1:2] if not average and len(self.data.labels) <= 2 else totals[:, totals.any(0)]
        values = self._by_class(name, totals)
        if len(values) > 1:   # or never predicting a class that occurs would raise the mean precision
            values[np.isnan(values) & (totals[2] > 0)] = 0
        return _mean(values, totals[2] if average == "weighted" else None)

    def _by_class(self, name: str, counts: np.ndarray) -> np.ndarray:
        hits, predicted, actual = counts
        return self._ratio(hits, {"precision": predicted, "recall": actual, "f1": (predicted + actual) / 2,
                                  "jaccard": predicted + actual - hits}[name])

    def _ratio(self, a: np.ndarray, b: np.ndarray) -> np.ndarray:
        return np.divide(a, b, out=np.full(len(a), math.nan), where=b > 0)

    def _from_sklearn(self, metric: Metric) -> float:
        found = sklearn_function(metric.key)
        assert found is not None
        function = found[0]
        options: dict[str, Any] = found[1]
        y, predicted = self._arrays(function, metric)
        if not np.isfinite(predicted).all():
            return math.nan
        ranks = metric.key.startswith(("roc_auc", "average_precision"))
        by_label = options.get("average") not in ("micro", "samples")
        if ranks and y.ndim == 2 and by_label:   # labels without a value are left out of the average
            defined = y.any(0) & ~(y.all(0) & metric.key.startswith("roc_auc"))
            if not defined.any():
                return math.nan
            y, predicted = y[:, defined], predicted[:, defined]
        elif ranks and y.ndim < predicted.ndim:
            # A client may lack some classes, so an average by label is over those that it has.
            present = np.unique(y) if by_label else np.arange(predicted.shape[1])
            if options.get("multi_class") == "ovo":
                options["labels"] = np.arange(predicted.shape[1])
            else:
                y, predicted = y[:, None] == present, predicted[:, present]
        elif not ranks and y.ndim == 1 and "labels" in parameters(function):
            options["labels"] = np.arange(max(len(self.data.labels), *predicted.shape[1:], 2))
        try:
            return float(value_or_nan(function, y, predicted, **options))
        except (ValueError, TypeError) as error:
            if metric.for_regression:   # logarithms and deviances are undefined while a prediction is negative
                return math.nan
            raise BadInput(f"metrics: {metric.name} cannot be computed for this task ({error}). Choose another "
                           "metric, or pass a function.") from None

    def _arrays(self, function: Callable, metric: Metric) -> tuple[np.ndarray, np.ndarray]:
        """(y_true, y_pred) as scikit-learn takes them, or (y_true, probabilities) if the function asks for scores.

        For a binary metric, 1 stands for its positive class.
        """
        aligned = [(*self._aligned(outputs.double(), y), offsets) for outputs, y, offsets in self._kept]
        scores, y, offsets = (torch.cat(column) for column in zip(*aligned, strict=True))
        if self.data.kind in ("regression", "other"):
            return _column(y.double()), _column(scores)
        wanted, positive = "".join([*parameters(function)][1:2]), metric.positive(self.data)
        if "decision" in wanted:
            predicted = scores[:, 1] - scores[:, 0] if scores.shape[1] == 2 else scores
        elif metric.takes_scores or "score" in wanted or "prob" in wanted or name_of(function) == "log_loss":
            predicted = self._as_probabilities(scores, y)
            if positive is not None or y.dim() == 1 and len(self.data.labels) <= 2:
                predicted = predicted[:, 1 if positive is None else positive]
        else:
            predicted = self._decided(scores, y, offsets)
            predicted = predicted if positive is None else (predicted == positive).long()
        counted = y != self.data.ignore_index if y.dim() == 1 else slice(None)
        y = y if positive is None else (y == positive).long()
        return y[counted].numpy(), predicted[counted].numpy()


def weighted_loss(summed: float, y: Tensor, class_weights: Tensor | None) -> float:
    """Undo the division by a batch's own weights in its summed loss, so that batches add up to their union."""
    if class_weights is None or y.is_floating_point():   # PyTorch takes a plain mean over class probabilities
        return summed
    weight = _total_weight(class_weights, y)
    return summed * weight / len(y) if weight else 0.0


def _total_weight(class_weights: Tensor | None, y: Tensor) -> float:
    if class_weights is None or y.is_floating_point():
        return 0.0
    classes = y[(y >= 0) & (y < len(class_weights))]   # the others are ignored
    return float(class_weights[classes.cpu().long()].sum())


def unscaled(values: Tensor, mean: Sequence[float], std: Sequence[float]) -> Tensor:
    """Standardised targets or predictions in their original units, as float64."""
    values = values.double()
    return (values.reshape(-1, len(std)) * values.new_tensor(std) + values.new_tensor(mean)).view(values.shape)


def _column(values: Tensor) -> np.ndarray:
    return (values[:, 0] if values.shape[1:] == (1,) else values).numpy()


def _mean(values: np.ndarray, weights: np.ndarray | None = None) -> float:
    """The mean of the values that are defined."""
    defined = ~np.isnan(values)
    if not defined.any():
        return math.nan
    if weights is None or not weights[defined].any():
        return float(values[defined].mean())
    return float(np.average(values[defined], weights=weights[defined]))


def joined(batches: Sequence[Tensor], fill: int) -> Tensor:
    """Concatenate batches, padding them to a common length."""
    if len({batch.shape[1:] for batch in batches}) == 1:
        return torch.cat(list(batches))
    shape = np.max([batch.shape[1:] for batch in batches], axis=0)
    return torch.cat([torch.nn.functional.pad(
        batch, [n for lack in (shape - batch.shape[1:])[::-1] for n in (0, int(lack))], value=fill)
        for batch in batches])
