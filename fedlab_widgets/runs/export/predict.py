"""Predictions of a trained model for new samples."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterator, Mapping
from functools import partial
from itertools import chain
from typing import Any, cast

import numpy as np
import torch
from torch import Tensor, nn
from torch.utils._pytree import tree_leaves

from ...core.data.activation import Activation, activation_of, positives, without_logarithm
from ...core.data.model_io import Inputs, call, map_tensors, tensors_in
from ...core.data.scores import unscaled
from ...core.data.targets import IGNORE, class_scores, evaluation_batch
from ...core.data.thresholds import with_thresholds
from ...core.errors import BadInput
from ...core.random.rng import seeded
from ...parts.net.special_modules import TextReader
from ...parts.task.base import Task
from ...parts.task.datasets import Datasets
from ...parts.task.language import is_tokenised
from ...readers.text.byte_texts import as_rows
from ...readers.text.text_corpus import Columns, corpus_of
from ...readers.text.text_records import Reading, records_of
from ...readers.text.text_samples import check_texts, is_empty, joined, truncated
from ...readers.text.token_source import CPU_TOKENS, TokenSource
from ...readers.text.tokenizer import pad_id, tokenizer_of
from ...readers.torch_data.batch_format import BatchFormat
from ...readers.torch_data.dataset_reader import Reader, is_dataset, is_hugging_face
from ...readers.torch_data.dataset_source import DatasetSource
from ...readers.user_arrays import as_array, without_tensors
from .backbone import new_features
from .final_model import FinalModel
from .new_rows import group_indices, prepared, with_pixels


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
    batches, group = input_batches(model, x, group)
    outputs, _ = _predicted(model, batches)
    if (offsets := sample_offsets(model, group, len(outputs))) is not None:
        outputs = with_thresholds(outputs, offsets)
    return (outputs.argmax(1) if model.kind == "classification" else outputs).cpu().numpy()


def predict_proba(model: FinalModel, x: Any) -> np.ndarray:
    """See `Run.predict_proba`."""
    if model.kind != "classification":
        raise BadInput(f"predict_proba needs a classifier, but the task's kind is {model.kind!r}; use run.predict(x)")
    scores, predictor = _predicted(model, input_batches(model, x, None)[0])
    scores = scores.cpu().double()
    return (scores if predictor.returns_probabilities else scores.softmax(1)).numpy()


def input_batches(model: FinalModel, x: Any, group: Any) -> tuple[Iterator[tuple[Any, bool]], Any]:
    """The model's inputs for new samples, and the groups that were given or that x contains.

    Each batch says whether it holds one sample twice, because a bare `squeeze()` would drop the axis of a single one.
    """
    net, task, shape = model.net, model.task, model.row_shape
    group = without_tensors(group)
    if not model.backbone:
        x = without_tensors(x)
    elif isinstance(x, Tensor):   # a backbone tells images by their type
        x = x.detach().cpu()
    if isinstance(net, TextReader) or task.has_byte_texts and not model.backbone:
        shape = [] if isinstance(net, TextReader) else shape   # a language model reads texts of any length
        x = _encoded(x, shape)
    try:
        if model.backbone:
            x = new_features(model.backbone, task, model.kind, x, partial(_from_texts, x, task))
        elif not is_tokenised(task):
            x = with_pixels(x, task.image_file_schema)
            x, group = prepared(x, model.schema, group, None if model.offsets is None else model.groups)
    except ValueError as error:
        raise BadInput(str(error)) from None
    samples = is_dataset(x) and not hasattr(x, "toarray")
    if samples and isinstance(x, list):   # tuples of numbers are rows of features
        samples = bool(x) and (isinstance(x[0], Mapping) or not all(map(np.isscalar, x[0])))

    def batches() -> Iterator[tuple[Any, bool]]:
        for batch in (_from_texts(x, task) if is_tokenised(task) and not model.backbone else
                      _from_dataset(x, task) if samples else _from_arrays(x, shape, task)):
            twice = len(batch) == 1 and _is_indexable(batch)
            yield as_model_input(net, batch[[0, 0]] if twice else batch), twice

    return batches(), group


def sample_offsets(model: FinalModel, group: Any, samples: int) -> Tensor | None:
    """The decision thresholds of each sample's group; None if the model has none."""
    if model.offsets is None and group is None:
        return None
    try:
        indices = torch.from_numpy(group_indices(group, model.groups, samples))
    except ValueError as error:
        raise BadInput(f"{error}{' (thresholds=False predicts without thresholds)' * (group is None)}") from None
    return None if model.offsets is None else model.offsets[indices]


def _predicted(model: FinalModel, batches: Iterator[tuple[Any, bool]]) -> tuple[Tensor, Predictor]:
    """The outputs for all samples, without thresholds, and the predictor that gave them."""
    predictor, found = None, []
    with torch.no_grad(), seeded(0):
        for inputs, twice in batches:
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


def _from_texts(x: Any, task: Any) -> Iterator[Any]:
    """Batches of texts in any form that `from_texts` takes, in order. A string is one text, unless it is a path."""
    records = records_of([x] if isinstance(x, str) and not os.path.exists(x) else x, "x", Reading(splits=False))
    named, pairs = task.input_columns
    texts = corpus_of(records, Columns(named if all(map(records.find, named)) else None), "x", True, pairs).texts
    for i in (i for i, text in enumerate(texts) if is_empty(text) or isinstance(text, list)):
        raise BadInput(f"x[{i}] = {texts[i]!r:.40} is empty or not a string; pass a text for every sample")
    tokenizer = tokenizer_of("task.tokenizer", task.tokenizer)
    check_texts(tokenizer, texts, list(range(len(texts))), True, task.context)
    rows = joined(list(truncated(tokenizer, texts, task.context, [])), "segments")
    lengths = rows["lengths"]
    if len(lengths) < len(texts):
        raise BadInput("x contains a text without tokens; pass a text for every sample")
    source = TokenSource(rows["tokens"], lengths.cumsum() - lengths, lengths, task.tokenizer,
                         labels=np.zeros(len(texts), np.int64), pad=pad_id(tokenizer), segments=rows.get("segments"))
    return (source.read(np.arange(start, min(start + 16, len(texts))))[0] for start in range(0, len(texts), 16))


def _is_indexable(batch: Any) -> bool:
    """Whether the inputs consist of tensors alone, each with one sample."""
    leaves = tree_leaves(batch.value if isinstance(batch, Inputs) else batch)
    return all(isinstance(leaf, Tensor) and leaf.shape[:1] == (1,) for leaf in leaves)


def _encoded(x: Any, shape: list[int]) -> Any:
    """Texts as `from_texts` encodes them, padded to `shape` if there is one. Anything else is returned as it is."""
    texts = [x] if isinstance(x, str) else x
    if not isinstance(texts, Collection) or hasattr(x, "columns") or isinstance(x, Mapping):
        return x
    if not len(texts) or not all(isinstance(text, str) for text in texts):
        return x
    rows = as_rows([" ".join(text.split()) for text in texts])
    if shape and rows.shape[1] > shape[0]:
        raise BadInput(f"x has a text of {rows.shape[1]:,} bytes, and this model reads at most {shape[0]}; shorten it")
    return nn.functional.pad(rows, (0, shape[0] - rows.shape[1])) if shape else rows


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


def _from_arrays(x: Any, shape: list[int], task: Task) -> Iterator[Any]:
    form = f"[samples, {', '.join(map(str, shape)) or '...'}]"
    advice = f"pass an array {form}"
    if task.table_schema():
        advice = "pass a data frame, such as frame.iloc[[0]] for one row; an array would not be preprocessed"
    try:
        if isinstance(x, Mapping):
            x = {key: torch.tensor(as_array(values)) for key, values in x.items()}
            x = Inputs(x) if len(x) != 1 else x.popitem()[1]
        elif isinstance(x, tuple) and not shape:
            x = Inputs(tuple(torch.tensor(as_array(values)) for values in x))
        else:
            x = torch.from_numpy(as_array(x).astype(np.float64))
    except (TypeError, ValueError) as error:
        raise BadInput(f"x contains non-numeric values ({error}); {advice}") from None
    if isinstance(x, Tensor) and (not x.dim() or shape and list(x.shape[1:]) != shape):
        raise BadInput(f"x has shape {list(x.shape)}, but the model expects {form}; pass samples in the form of the "
                       "task's features")
    size = evaluation_batch(sum(t.shape[1:].numel() for t in tensors_in(x)), 0, heavy=isinstance(task, Datasets))
    return (x[start:start + size] for start in range(0, max(len(x), 1), size))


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
