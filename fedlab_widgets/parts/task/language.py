"""The objective of a causal language model: cross-entropy of the next token, at every position."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, cast

import numpy as np
import torch
from torch import Tensor, nn

from ...core.activity import track
from ...core.data.client_data import Data
from ...core.data.device_copies import upload
from ...core.data.headline import Headline
from ...core.data.metrics import Metric, named
from ...core.data.model_io import call, main_output
from ...core.data.targets import IGNORE, widened
from ...core.errors import BadInput
from ...core.spec.part import parts_in
from ...core.spec.problem import Problem
from ...core.user_code.user_objects import runs_user_code
from ...readers.text.token_source import by_length, token_source, tokens_at_once
from .base import WINDOW, Classification
from .needs_classes import incompatibilities


def token_losses(logits: Tensor, y: Tensor) -> Tensor:
    """The cross-entropy [..., T] of logits [..., T, V] for targets [..., T]; 0 where the target is IGNORE."""
    return nn.functional.cross_entropy(logits.flatten(0, -2), y.flatten(), reduction="none").view(y.shape)


@torch.no_grad()
def mean_loss(model: nn.Module, samples: Any) -> float:
    """A model's loss per target token on samples of a language task, such as `data.test_x`; NaN if there are none."""
    total = count = torch.zeros((), dtype=torch.float64)
    for rows in track(batches := samples.batches(), "evaluating", len(batches)):
        x, y = samples[rows].load()
        total = total + token_losses(main_output(call(model, x)), y).cpu().double().sum()
        count = count + (y != IGNORE).sum().cpu()
    return float(total / count)


def _most_windows(data: Data) -> int:
    """The most training samples that come from one text. A window follows a full one, and repeats its last token."""
    source = token_source(data)
    if source is None or source.responses is not None:
        return 1
    first, last = source.tokens[source.starts], source.tokens[source.starts + source.lengths - 1]
    follows = (source.lengths[:-1] == source.lengths.max()) & (last[:-1] == first[1:])
    return int(np.bincount(np.append(0, np.cumsum(~follows))[cast(Any, data.x).indices]).max())


def is_tokenised(task: Any) -> bool:
    """Whether a task's samples are a `TokenSource`: all text tasks but Austen's characters and reduced objective."""
    return isinstance(task, TextTask) and (task.models_language or task.name != "austen")


class TextTask(Classification):
    """Base class of tasks on tokenised text: language modelling if the data's kind says so, else classification."""

    @property
    def trial_size(self) -> int | None:
        """The samples of a trial batch: a long one takes gigabytes."""
        return 1 if is_tokenised(self) else None

    @property
    def models_language(self) -> bool:
        """Whether the targets are next tokens [B, T] instead of one class per sample."""
        raise NotImplementedError

    @property
    def _is_corpus(self) -> bool:
        return self.models_language

    @property
    def by_cross_entropy(self) -> bool:
        if self._for_labels is not Classification:
            return super().by_cross_entropy
        return not self.models_language and type(self).loss is TextTask.loss

    @property
    def _for_labels(self) -> Any:
        """The class whose loss applies to labelled texts."""
        return Classification

    @property
    def needs_whole_batch(self) -> bool:
        return self.models_language or super().needs_whole_batch   # tokens count equally, so long samples weigh more

    def _input_description(self, shape: list[int]) -> dict[str, Any]:
        if self.models_language or not is_tokenised(self):
            return super()._input_description(shape)
        columns, pairs = cast(Any, self).input_columns
        return {"input": "tokenised texts", "columns": columns, "pairs": pairs, "context": dict(self)["context"]}

    def loss(self, outputs: Tensor, y: Tensor) -> Tensor:
        if not self.models_language:
            return self._for_labels.loss(self, outputs, y)
        return token_losses(outputs, y).sum(-1) / (y != IGNORE).sum(-1).clamp(min=1)

    def batch_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        if not self.models_language:
            return self._for_labels.batch_loss(self, outputs, y, data)
        return token_losses(main_output(outputs), y).sum() / (y != IGNORE).sum().clamp(min=1)

    def micro_batches(self, x: Any, y: Tensor) -> Iterable[tuple[Any, Tensor, float]]:
        """Samples of similar length, without their padding, so that memory does not grow with the batch size."""
        are_features = isinstance(x, Tensor)   # of a backbone, if the texts have labels
        if not is_tokenised(self) or not self.models_language and (are_features or self.needs_whole_batch):
            yield x, y, 1.0
            return
        counted = (y != IGNORE if self.models_language else x.value["attention_mask"].bool()).cpu()
        lengths = (counted * torch.arange(1, counted.shape[1] + 1)).amax(1).clamp(min=1)
        counts = counted.sum(1) if self.models_language else torch.ones_like(lengths)
        for rows in map(torch.from_numpy, by_length(lengths.numpy(), tokens_at_once(y.device))):
            piece = upload(rows, y.device), slice(int(lengths[rows[0]]))
            yield x[piece], y[piece[:y.dim()]], int(counts[rows].sum()) / max(int(counts.sum()), 1)

    def summed_loss(self, outputs: Any, y: Tensor, data: Data) -> Tensor:
        if not self.models_language:
            return self._for_labels.summed_loss(self, outputs, y, data)
        return widened(token_losses(main_output(outputs), y)).sum()

    def check_outputs(self, outputs: Any, y: Tensor, data: Data) -> None:
        if not self.models_language:
            self._for_labels.check_outputs(self, outputs, y, data)
        elif (logits := main_output(outputs)).shape[:-1] != y.shape:
            raise BadInput(f"net returns outputs of shape {list(logits.shape)} for tokens of shape {list(y.shape)}, "
                           "but language modelling needs logits [batch, length, vocabulary]; choose net=hugging_face")

    def scoring(self, data: Data) -> tuple[Metric, ...]:
        return (named("perplexity"), named("accuracy")) if self.models_language else super().scoring(data)

    def privacy_unit(self, load: Callable[[], Data]) -> tuple[str, str]:
        if not self.models_language:
            return "sample", ""
        try:
            most = _most_windows(load())
        except BadInput:
            return "sample", "a text that is longer than the context is several samples, and is less protected"
        if most == 1:
            return "sample", ""
        return WINDOW, (f"one text gives up to {most:,} windows, and is less protected than one; increase context to "
                        "protect whole texts")

    def headline(self) -> Headline | None:
        if not self.models_language:
            return None
        return Headline("perplexity", "Perplexity", "Per token, over the whole vocabulary, on the test set.",
                        higher_is_better=False, view="writing")

    def misfits(self, e: Any) -> Iterable[str]:
        if not is_tokenised(self):
            return
        kind = "language" if self.models_language else dict(self).get("kind", "classification")
        yield from incompatibilities(e, kind)
        if e.net.cached_backbone and not self.models_language:
            return
        if not runs_user_code(e.net) and all(net.name != "hugging_face" for net in (e.net, *parts_in(e.net))):
            name = getattr(self, "tokenizer", "") or "..."
            yield Problem(f"net = {e.net._title} cannot read the tokens of task = {self._title}",
                          f"choose net=fl.HuggingFace(path={name!r}), or an adapter around it such as fl.LoRA(of=...)"
                          + f"; fl.Pretrained({name!r}) is far quicker" * (not self.models_language), "net")

    def remarks(self, plan: Any) -> Iterable[str]:
        source = token_source(plan.world.data)
        return () if source is None else source.notes
