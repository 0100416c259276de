"""Predictions of a trained model for new samples."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from itertools import chain
from numbers import Number
from typing import Any, cast

import numpy as np
import torch
from torch import Tensor, nn
from torch.utils._pytree import tree_leaves

from ...core.data.activation import Activation, activation_of, positives, without_logarithm
from ...core.data.class_values import target_values
from ...core.data.model_io import Inputs, call, map_tensors
from ...core.data.scores import unscaled
from ...core.data.targets import IGNORE, class_scores
from ...core.data.thresholds import with_thresholds
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...parts.task.base import Task
from ...parts.task.datasets import Datasets
from ...readers.text.token_source import CPU_TOKENS
from ...readers.text.tokenizer import tokenizer_of
from ...readers.torch_data.batch_format import BatchFormat
from ...readers.torch_data.dataset_reader import Reader, is_dataset, is_hugging_face
from ...readers.torch_data.dataset_source import DatasetSource
from ...readers.torch_data.new_originals import originals_in
from ...readers.user_arrays import as_array
from .final_model import FinalModel
from .model_inputs import NewSamples, Tools, check_groups, group_indices, model_inputs


class Predictor(nn.Module):
    """A model followed by the task's decision: class scores, values in the target's units, 0/1 labels or a mask."""

    offsets: Tensor | None

    def __init__(self, model: FinalModel, x: Any):
        """`x` is a batch, which shows whether the model returns probabilities."""
        super().__init__()
        self.net, self.kind, self.select, task = model.net, model.kind, model.select, model.task
        self.register_buffer("offsets", model.offsets)
        self.mean, self.std = getattr(task, "target_mean", ()), getattr(task, "target_std", ())
        self.probabilities, self.class_axis = getattr(task, "probabilities", False), getattr(task, "class_axis", None)
        self.target_dims, self.width = getattr(task, "target_dims", None), getattr(task, "outputs", None)
        self.channel_masks = getattr(task, "channel_masks", False)
        self.activation: Activation = ""
        if model.custom and self.kind in ("classification", "multilabel", "segmentation"):
            self.activation = activation_of(self.net, _as_inputs(x), self.select)
        self.probabilities = self.probabilities or bool(self.activation)

    @property
    def returns_probabilities(self) -> bool:
        """Whether the class scores are probabilities. Several log-probabilities count as logits."""
        return self.probabilities and self.activation != "log_softmax"

    def forward(self, x: Any, group: Tensor | None = None) -> Tensor:
        """`group` [B] holds each sample's group index; it is required if there are thresholds."""
        outputs = self.select(call(self.net, _as_inputs(x)))
        if self.kind != "classification" or outputs.shape[1:].numel() == 1:   # several log-probabilities are logits
            outputs = without_logarithm(outputs, self.activation)
        if self.kind == "classification":
            scores = class_scores(outputs, 2, self.probabilities)
            return scores if self.offsets is None or group is None else with_thresholds(scores, self.offsets[group])
        if self.kind == "regression":
            outputs = unscaled(outputs, self.mean, self.std) if self.std else outputs
            return outputs[:, 0] if outputs.shape[1:] == (1,) and not self.target_dims else outputs
        if self.kind in ("other", "language"):
            return outputs
        positive = positives(outputs, self.probabilities, self.activation)
        if self.kind == "multilabel" or self.channel_masks or outputs.dim() <= min(self.target_dims or 1, 2) + 1:
            return positive
        axis = self.class_axis or self._class_axis(outputs)
        return positive.squeeze(axis) if outputs.shape[axis] == 1 else outputs.argmax(axis)

    def _class_axis(self, outputs: Tensor) -> int:
        second, last = outputs.shape[1] == self.width, outputs.shape[-1] == self.width
        if outputs.dim() == 3:
            return 1 if outputs.stride(1) == 1 and outputs.shape[-1] > 1 or second and not last else -1
        return -1 if last and not second and outputs.shape[1] > 1 else 1


def _as_inputs(x: Any) -> Tensor | Inputs:
    return x if isinstance(x, (Tensor, Inputs)) else Inputs(x)


def predict(model: FinalModel, x: Any, group: Any) -> np.ndarray:
    """See `Run.predict`."""
    if model.kind == "language":
        return _next_tokens(model, x)
    found = decisions(model, new_samples(model, x), group)
    return target_values(model.classes, found) if model.kind == "classification" else found


def decisions(model: FinalModel, samples: NewSamples, group: Any) -> np.ndarray:
    """The predictions, with classes as indices."""
    outputs, _ = _predicted(model, samples)
    if (offsets := sample_offsets(model, samples, group, len(outputs))) is not None:
        outputs = with_thresholds(outputs, offsets)
    return (outputs.argmax(1) if model.kind == "classification" else outputs).cpu().numpy()


def predict_proba(model: FinalModel, x: Any) -> np.ndarray:
    """See `Run.predict_proba`."""
    if model.kind != "classification":
        raise BadInput(f"predict_proba needs a classifier, but the task's kind is {model.kind!r}; use run.predict(x)")
    scores, predictor = _predicted(model, new_samples(model, x))
    scores = scores.cpu().double()
    return (scores if predictor.returns_probabilities else scores.softmax(1)).numpy()


def new_samples(model: FinalModel, x: Any) -> NewSamples:
    """`model_inputs`, with what only a run has: the user's functions, and the readers of Datasets."""
    about, task = model.input, model.task
    if about["input"] in ("arrays", "dataset", "images") and "shape" in about and _is_dataset(x):
        return NewSamples(_from_dataset(x, task))
    backbone = model.backbone and partial(model.backbone.loaded, about["input"] == "images")
    tools = Tools(dict(task).get("tokenizer", ""), backbone, model.transform,
                  lambda given: originals_in(given) if _is_dataset(given) else None)
    try:
        return model_inputs(x, about, tools)
    except ValueError as error:
        raise BadInput(str(error)) from None


def _is_dataset(x: Any) -> bool:
    if isinstance(x, list) and is_dataset(x):   # tuples of numbers are rows of features
        return bool(x) and not (isinstance(x[0], tuple) and all(isinstance(value, Number) for value in x[0]))
    return is_dataset(x) and not hasattr(x, "toarray")


def input_batches(model: FinalModel, samples: NewSamples) -> Iterator[tuple[Any, bool]]:
    """Each batch, and whether it holds one sample twice, because a bare `squeeze()` would drop a single one's axis."""
    for batch in map(_as_inputs, samples.batches):
        twice = len(batch) == 1 and _is_indexable(batch)
        yield as_model_input(model.net, batch[[0, 0]] if twice else batch), twice


def sample_offsets(model: FinalModel, samples: NewSamples, group: Any, count: int) -> Tensor | None:
    """The decision thresholds of each sample's group; None if the model has none."""
    if model.offsets is None and group is None:
        return None
    try:
        indices = torch.from_numpy(group_indices(group, samples.rows, model.input, model.groups))
    except ValueError as error:
        raise BadInput(f"{error}{' (thresholds=False predicts without thresholds)' * (group is None)}") from None
    check_groups(len(indices), count)
    return None if model.offsets is None else model.offsets[indices]


def _predicted(model: FinalModel, samples: NewSamples) -> tuple[Tensor, Predictor]:
    """The outputs for all samples, without thresholds, and the predictor that gave them."""
    predictor, found = None, []
    with torch.no_grad(), seeded(0):
        for inputs, twice in input_batches(model, samples):
            predictor = predictor or Predictor(model, inputs)
            outputs = predictor(inputs)
            found.append(outputs[:1] if twice else outputs)
    if len({batch.shape[1:] for batch in found}) > 1:
        found = [nn.utils.rnn.pad_sequence([one for batch in found for one in batch], True, IGNORE)]
    return torch.cat(found), cast(Predictor, predictor)


@torch.no_grad()
def _next_tokens(model: FinalModel, x: Any) -> np.ndarray:
    """The most likely token [n, T] after each of the token IDs [n, T]."""
    try:
        ids = torch.from_numpy(as_array(x).astype(np.int64))
    except (TypeError, ValueError):
        ids = torch.empty(0)
    tokens = len(tokenizer_of("task.tokenizer", getattr(model.task, "tokenizer", "")))
    if ids.dim() != 2 or not ids.numel() or ids.min() < 0 or ids.max() >= tokens:
        raise BadInput(f"x = {x!r:.40} is not an array [samples, length] of token IDs from 0 to {tokens - 1:,}; to "
                       "continue a text, use fl.write(run, prompt)")
    batches = ids.split(max(1, CPU_TOKENS // ids.shape[1]))
    return torch.cat([model.select(call(model.net, batch)).argmax(-1) for batch in batches]).numpy()


def _is_indexable(batch: Any) -> bool:
    """Whether the inputs consist of tensors alone, each with one sample."""
    leaves = tree_leaves(batch.value if isinstance(batch, Inputs) else batch)
    return all(isinstance(leaf, Tensor) and leaf.shape[:1] == (1,) for leaf in leaves)


def as_model_input(net: nn.Module, x: Any) -> Any:
    """Inputs in the model's precision; whole numbers become token IDs if the model refuses them as floats."""
    like = next(chain(net.parameters(), net.buffers()), torch.empty(0))
    if not isinstance(x, Tensor):
        return map_tensors(lambda t: t.to(like) if t.is_floating_point() else t.to(like.device), x)
    if not x.is_floating_point() or bool((x == x.round()).all()):
        try:
            with torch.no_grad():
                net(x[:2].to(like))
        except (RuntimeError, IndexError, TypeError):
            return x.to(like.device, torch.int64)
    return x.to(like)


def _from_dataset(data: Any, task: Task) -> Iterator[Any]:
    """Batches of inputs, in the order of the dataset."""
    trained = task.value.source if isinstance(task, Datasets) and task.available else None
    reader = Reader(data, "x", trained.readers[-1].collate if trained else None,
                    trained.readers[-1].converts if trained else None)
    source = DatasetSource([reader])
    source.batch_size = trained.batch_size if trained else 16
    format = trained.format if trained else BatchFormat.of(
        source.batch(np.array([0])), None, None, (), is_hugging_face(reader.dataset))
    for indices in source.batches(np.arange(len(source))):
        yield format.inputs_of(source.batch(indices))
