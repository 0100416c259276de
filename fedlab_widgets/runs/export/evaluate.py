"""The metrics of a trained model on new samples, computed as the run computes those of its test set."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain, islice
from typing import Any

import numpy as np
import torch
from torch import Tensor

from ...core.data.activation import activation_of
from ...core.data.client_data import Data
from ...core.data.metrics import named
from ...core.data.model_io import call
from ...core.data.scores import Scores, weighted_loss
from ...core.errors import BadInput
from ...core.identifiers import matcher
from ...core.random.rng import seeded
from ...core.user_code.module_copy import copy_module, set_training
from ...engine.build_world import cpu_world
from ...experiments.experiment import Experiment
from ...parts.task.supervised import Supervised
from ...readers.tables import table_schema
from ...readers.user_arrays import without_tensors
from .final_model import FinalModel
from .predict import input_batches, new_samples, sample_offsets


@torch.no_grad()
def evaluate(model: FinalModel, e: Experiment, x: Any, y: Any, group: Any) -> dict[str, float]:
    """See `Run.evaluate`. The model's task has the loss and the metrics."""
    if model.kind not in ("classification", "regression"):
        raise BadInput(
            f"evaluate scores classification and regression, but the task's kind is {model.kind!r}; use run.predict(x) "
            "with a metric of your own"
        )
    y = without_tensors(y)
    task = model.task
    data = _without_samples(task, model, np.shape(y)) if isinstance(task, Supervised) else cpu_world(e).data
    if data.kind == "regression" and "schema" in model.input and np.ndim(y) == 1:
        y = _as_numbers(y, model.input["schema"])
    targets = _targets(y, data, model.classes)
    given = new_samples(model, x)
    offsets = sample_offsets(model, given, group, len(targets))
    samples = 0
    with seeded(0):
        batches = input_batches(model, given)
        first = [*islice(batches, 1)]
        if first and model.custom and data.kind == "classification":
            data = _with_activation(data, model, first[0][0])
        task, weights = task.adapted_to(data), task._averaging_weights
        metrics = {metric.name: metric for metric in task.scoring(data)}
        metrics.setdefault(name := "accuracy" if data.kind == "classification" else "loss", named(name))
        scores = Scores([*metrics.values()], data, weights)
        for inputs, twice in chain(first, batches):
            outputs = call(model.net, inputs)
            prediction = task.prediction(outputs, data)
            size = 1 if twice else len(prediction)
            rows = torch.arange(samples, samples + size)
            samples += size
            if samples > len(targets):  # only counted, for the error below
                continue
            loss = task.summed_loss(outputs, targets[rows.repeat(2) if twice else rows], data) / (1 + twice)
            weighted = weighted_loss(float(loss), targets[rows], weights)
            scores.add(prediction[:size], targets[rows], weighted, None if offsets is None else offsets[rows])
    if samples != len(targets):
        raise BadInput(f"y has {len(targets):,} values for {samples:,} samples; pass one for each sample")
    with seeded(0):  # a metric may draw, as a bootstrap does
        return scores.values() | {"loss": scores.summed_loss / scores.samples}


def _without_samples(task: Supervised, model: FinalModel, shape: tuple[int, ...]) -> Data:
    """What scoring reads of the training data, from the task's fields. `shape` is that of the new targets."""
    y = torch.zeros(0, dtype=torch.int64)
    if model.kind == "regression":
        each = shape[1:] if task.target_dims > 1 else (task.outputs,) * task.target_dims
        y = torch.zeros(0, *each, dtype=torch.promote_types(next(model.net.parameters()).dtype, torch.float32))
    nobody = torch.zeros(0, dtype=torch.int64)
    return Data(y, y, nobody, y, y, nobody, **task._fields_without_rows())


def _with_activation(data: Data, model: FinalModel, x: Any) -> Data:
    """The data that say whether a classifier returns probabilities, as `engine.model.model_outputs` does for a run."""
    activation = activation_of(model.net, x, model.select)
    is_single = bool(activation) and model.select(call(model.net, x))[0].numel() == 1
    if not is_single:
        return replace(data, activation="" if activation.startswith("log") else activation)
    training = set_training(copy_module(model.net, share_frozen=True))
    in_training = not activation.startswith("log") and activation_of(training, x, model.select, True) == activation
    return replace(data, activation=activation, probabilities=data.probabilities or in_training)


def _as_numbers(y: Any, schema: table_schema.Schema) -> Any:
    """A table's outcome, which may be written as in training: with a unit or a decimal comma."""
    import pandas as pd

    return table_schema.converted(pd.Series(y), schema["roles"].get("outcome") or "y", "number", schema)


def _targets(y: Any, data: Data, classes: list[Any]) -> Tensor:
    """The targets as the run's own are stored: class indices, or scaled values."""
    if y is None or isinstance(y, str) or not np.size(y):
        raise BadInput(f"y = {y!r:.40} must hold the target of each sample, as in frame['outcome']")
    if data.kind == "classification":
        return _class_indices(np.asarray(y).reshape(-1).tolist(), data.labels, classes)
    try:
        values = torch.tensor(np.asarray(y, dtype=np.float64)).reshape(len(y), *data.y.shape[1:])
    except (TypeError, ValueError, RuntimeError):
        raise BadInput(f"y must hold {data.y.shape[1:].numel()} number(s) for each sample, as in training") from None
    if not values.isfinite().all():
        raise BadInput("y has missing or infinite values; leave out these samples")
    if data.target_std:
        mean, std = values.new_tensor(data.target_mean), values.new_tensor(data.target_std)
        values = ((values.reshape(-1, len(std)) - mean) / std).view(values.shape)
    return values.to(data.y.dtype)


def _class_indices(y: list[Any], labels: tuple[str, ...], classes: list[Any]) -> Tensor:
    """Classes are given by the target's values or their labels or, where no label is a number, by their indices."""
    find = matcher(labels)
    indices = {} if any(label.isdecimal() for label in labels) else {index: index for index in range(len(labels))}
    indices |= {value: index for index, value in enumerate(classes)}
    for value in dict.fromkeys(y):
        if value not in classes and (label := find(value)) is not None:
            indices[value] = labels.index(label)
        elif value not in indices:
            raise BadInput(f"y contains {value!r:.40}, which is not one of the task's labels: {', '.join(labels):.200}")
    return torch.tensor([indices[value] for value in y], dtype=torch.int64)
