"""Class weights in the loss of a single sample."""

from __future__ import annotations

from typing import Any

from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from ...core.fast.weighted import ClassWeights


class KeepClassWeights(TorchFunctionMode):
    """Within this context, a class-weighted mean is divided by the number of targets, not by the sum of their weights.

    For a single sample that sum is its own weight, which would cancel. Intercepting the functions also reaches the
    criteria inside a user's loss or model. Given the task's `classes`, a sample's loss gets its `per_sample` weight,
    which keeps it in proportion to any penalty beside it.

    >>> import torch
    >>> with KeepClassWeights():
    ...     F.nll_loss(torch.tensor([[0.0, -2.0]]), torch.tensor([1]), weight=torch.tensor([1.0, 5.0]))
    tensor(10.)
    """

    def __init__(self, classes: ClassWeights | None = None):
        self.scale = 1.0 if classes is None else classes.per_sample[0] / classes.values[0]

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        weighted = func in (F.cross_entropy, F.nll_loss) and kwargs["weight"] is not None
        if not weighted:
            return func(*args, **kwargs)
        if kwargs["reduction"] != "mean" or args[1].is_floating_point():   # soft targets keep them
            return func(*args, **kwargs) * self.scale
        targets = (args[1] != kwargs["ignore_index"]).sum().clamp(min=1)
        return func(*args, **kwargs | {"reduction": "sum"}) / targets * self.scale
