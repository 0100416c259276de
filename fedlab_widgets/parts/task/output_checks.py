"""Checks of a model's outputs against the targets and the loss, made once before training."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import torch
from torch import Tensor
from torch.overrides import TorchFunctionMode

from ...core.data.client_data import Data
from ...core.data.targets import classes_second, elementwise, shape_error
from ...core.errors import BadInput


def check_shape(outputs: Tensor, y: Tensor, data: Data, fewer: bool = False, more: bool = False) -> None:
    """Raise BadInput unless outputs fit the targets. `fewer` and `more` allow other widths than the class count."""
    classes = len(data.labels)
    if data.kind == "classification":
        width = outputs.shape[1] if outputs.dim() == 2 else 1
        fits = width == classes or (width, classes) == (1, 2) or (fewer if width < classes else more)
        if outputs.dim() not in (1, 2) or len(outputs) != len(y) or not fits:
            other = ' To predict a number, give the reader kind="regression".' if width == 1 and classes > 2 else ""
            raise BadInput(f"net returns outputs of shape {list(outputs.shape)} for {len(y)} samples, but the task has "
                           f"{classes} classes. The last layer must return [batch, {classes}].{other}")
    elif data.kind == "segmentation":
        if classes <= 2 and elementwise(outputs, y):
            return
        if classes_second(outputs, y, data.class_axis)[0].shape[1] < classes:
            raise shape_error(outputs, y, f"scores for {classes} classes (to skip a target value such as 255, use "
                                          "loss=nn.CrossEntropyLoss(ignore_index=255))")
        if outputs.dim() == 3 and outputs.shape[1] == outputs.shape[2] and data.class_axis is None:
            raise BadInput(f"net returns outputs of shape {list(outputs.shape)}, so either axis could hold the "
                           "classes. Set class_axis=-1 for [batch, length, classes] or class_axis=1 for [batch, "
                           "classes, length].")
    elif data.kind != "other" and not elementwise(outputs, y):
        raise shape_error(outputs, y, f"one output per target value ({data.kind})")


def check_broadcasting(loss: Callable[[Tensor], Any], outputs: Any) -> None:
    """Raise BadInput if `loss(outputs)` pairs every prediction with every target, as [B, 1] - [B] does."""
    if isinstance(outputs, Tensor) and outputs.is_floating_point():
        with torch.enable_grad(), _BroadcastGuard():
            loss(outputs.detach().requires_grad_().clone())


class _BroadcastGuard(TorchFunctionMode):
    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        name = getattr(func, "__name__", "").strip("_")
        pair = [value for value in args[:2] if isinstance(value, Tensor)]
        if len(pair) == 2 and (name in ("sub", "rsub", "mul", "kl_div") or name.endswith("_loss")):
            a, b = pair
            # Ranking and survival losses broadcast on purpose, but never predictions against targets.
            if (a.requires_grad != b.requires_grad and a.dim() != b.dim() and a.numel() > 1 and len(a) > 1
                    and elementwise(a, b) and len(a) == len(b)):
                raise BadInput(f"loss combines shapes {list(a.shape)} and {list(b.shape)}, which broadcasts every "
                               "prediction against every target. Use outputs.view_as(targets) in the loss.")
        return func(*args, **(kwargs or {}))
