"""Finds out whether a model treats an image as a row of a table, so that it can evaluate many at once."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from ..data.model_io import call, tensors_in
from ..user_code.module_copy import copy_module


class _Widths(TorchFunctionMode):
    """Notes the most values per sample in any result. Unlike hooks, it also sees functions without a module."""

    def __init__(self, x: Tensor) -> None:
        super().__init__()
        self.samples = len(x)
        self.inputs = x.numel()
        self.widest = self.inputs // self.samples

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **kwargs or {})
        for tensor in tensors_in(result):
            # Convolutions and attention need more memory than their results show.
            if tensor.dim() > 2 and tensor.numel() != self.inputs:
                raise ValueError("the model computes feature maps or sequences")
            self.widest = max(self.widest, tensor.numel() // self.samples)
        return result


def row_width(model: nn.Module, x: Tensor) -> int | None:
    """The most values per sample that a model computes from a batch, or None unless they are known to be flat rows.

    >>> images = torch.zeros(2, 1, 4, 4)
    >>> row_width(nn.Sequential(nn.Flatten(), nn.Linear(16, 50)), images), row_width(nn.Conv2d(1, 8, 3), images)
    (50, None)
    """
    opaque = torch.jit.ScriptModule, nn.MultiheadAttention, nn.RNNBase, nn.Conv2d
    if any(isinstance(layer, opaque) for layer in model.modules()):
        return None
    try:
        copy = copy_module(model, share_frozen=True)  # a personalised module may adapt to what it sees
        with torch.no_grad(), _Widths(x) as widths:
            call(copy, x)
    except Exception:  # evaluation itself reports the model's errors
        return None
    return widths.widest
