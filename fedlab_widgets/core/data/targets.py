"""How a model's outputs line up with the targets, for each kind of task."""

from __future__ import annotations

from typing import NamedTuple

import torch
from torch import Tensor

from ..errors import BadInput

SUPERVISED_KINDS = ("classification", "regression", "multilabel", "segmentation", "other")
KINDS = (*SUPERVISED_KINDS, "language")
IGNORE = -100   # PyTorch's default ignore_index


class AllTokens(NamedTuple):
    """Logits [B, V] of a language model: those of the task's labels first, then those of all other tokens."""

    logits: Tensor


def is_binary(y: Tensor) -> bool:
    return bool(((y == 0) | (y == 1)).all())


def infer_kind(y: Tensor, labels: int) -> str:
    """The kind of a task that has targets y [n, ...] and names so many labels."""
    if y.dim() <= 1:
        return "classification" if not y.is_floating_point() or labels == 2 and is_binary(y) else "regression"
    if y.dim() == 2 and y.shape[1] in (1, labels) and is_binary(y):
        return "multilabel"
    return "segmentation" if not y.is_floating_point() or is_binary(y) else "regression"


def elementwise(outputs: Tensor, y: Tensor) -> bool:
    """Whether there is one output per target value: the shapes are equal apart from axes of size 1."""
    return [n for n in outputs.shape if n != 1] == [n for n in y.shape if n != 1]


def classes_second(outputs: Tensor, y: Tensor, class_axis: int | None = None) -> tuple[Tensor, Tensor]:
    """Arrange class scores and class indices as cross-entropy takes them: [B, K, ...] and [B, ...]."""
    if y.dim() == outputs.dim() > 1 and y.shape[1] == 1:
        y = y[:, 0]
    second = outputs.dim() > 1 and (len(outputs), *outputs.shape[2:]) == y.shape and class_axis != -1
    last = outputs.shape[:-1] == y.shape and class_axis != 1
    if second and last:
        # A padded batch can be as long as there are classes. Sequence models put classes last, or transpose that.
        second = outputs.dim() != 3 or outputs.stride(1) == 1
    if not (second or last):
        raise shape_error(outputs, y, "one score per class for each target, on axis 1 or the last axis")
    return outputs if second else outputs.movedim(-1, 1), y


def shape_error(outputs: Tensor, y: Tensor, expected: str) -> BadInput:
    return BadInput(f"net gives outputs of shape {list(outputs.shape)} for targets of shape {list(y.shape)}; the task "
                    f"needs {expected}. Change the last layer, or set the task's kind (\"other\" accepts any shape).")


def class_scores(outputs: Tensor, classes: int, probabilities: bool = False) -> Tensor:
    """Scores [B, K] whose argmax is the predicted class. A single output on two classes scores the second."""
    outputs = outputs[:, None] if outputs.dim() == 1 else outputs
    if outputs.shape[1] == 1 and classes == 2:
        return torch.cat([1 - outputs if probabilities else torch.zeros_like(outputs), outputs], 1)
    return outputs


def evaluation_batch(inputs: int, outputs: int, heavy: bool = True) -> int:
    """The evaluation batch size for samples with so many input and output values. `heavy`: images or sequences."""
    return max(1, min(64 if heavy else 1024, 2**22 // max(inputs, outputs, 1)))


def widened(values: Tensor) -> Tensor:
    """The values as float64 on the CPU. On a GPU they keep their type: float64 is slow there, or missing."""
    return values.double() if values.is_cpu else values
