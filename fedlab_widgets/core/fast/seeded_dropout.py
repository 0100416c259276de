"""Dropout with masks from generators of the caller's choice."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from ..data.device_copies import upload

# How many leading axes of an input with n axes get masks; the others share them.
MASKED_AXES: dict[Any, Callable[[int], int]] = {
    F.dropout: lambda n: n,
    F.dropout1d: lambda n: n - 1,
    F.dropout2d: lambda n: 2,
    F.dropout3d: lambda n: n - 3,
}


class SeededDropout(TorchFunctionMode):
    """Within this context, dropout draws its masks from the given generator, also inside attention."""

    def __init__(self, generators: Sequence[torch.Generator]):
        super().__init__()
        self.generators = generators

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if func in MASKED_AXES:
            return self.dropout(MASKED_AXES[func](args[0].dim()), *args, **kwargs)
        if func is F.scaled_dot_product_attention:
            return self.attention(*args, **kwargs)
        if func is F.multi_head_attention_forward and hasattr(torch.overrides, "redispatch_function"):
            with self:  # a mode does not see the calls inside a function that it handles
                return torch.overrides.redispatch_function(func, types, args, kwargs)
        return func(*args, **kwargs)

    def dropout(self, axes: int, x: Tensor, p: float, training: bool = True, inplace: bool = False) -> Tensor:
        if not (training and p):
            return x
        keep = self.mask((*x.shape[:axes], *[1] * (x.dim() - axes)), 1 - p, x.device)
        return (x.mul_(keep) if inplace else x * keep).mul_(1 / (1 - p) if p < 1 else 0)

    def attention(
        self,
        query: Tensor,
        key: Tensor,
        value: Tensor,
        attn_mask: Tensor | None = None,
        dropout_p: float = 0.0,
        is_causal: bool = False,
        scale: float | None = None,
        enable_gqa: bool = False,
    ) -> Tensor:
        """The fused kernels draw masks of their own, so this is the formula in PyTorch's documentation."""
        if enable_gqa:
            key, value = (t.repeat_interleave(query.shape[-3] // t.shape[-3], -3) for t in (key, value))
        scores = query * (query.shape[-1] ** -0.5 if scale is None else scale) @ key.transpose(-2, -1)
        if is_causal:
            attn_mask = torch.ones(scores.shape[-2:], dtype=torch.bool, device=scores.device).tril()
        if attn_mask is None:
            weights = scores.softmax(-1)
        else:
            scores = scores.where(attn_mask, -math.inf) if attn_mask.dtype == torch.bool else scores + attn_mask
            unseeing = scores.isneginf().all(-1, keepdim=True)  # PyTorch gives such queries zeros, not NaN
            weights = scores.masked_fill(unseeing, 0).softmax(-1).masked_fill(unseeing, 0)
        return self.dropout(weights.dim(), weights, dropout_p) @ value

    def mask(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        masks = torch.empty(shape, dtype=torch.bool, device=self.generators[0].device)
        for block, generator in zip(masks.tensor_split(len(self.generators)), self.generators, strict=True):
            block.bernoulli_(p, generator=generator)
        return upload(masks, device)
