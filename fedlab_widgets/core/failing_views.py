"""Lets a model call `view` on channels-last feature maps, which cannot be flattened without a copy."""

from __future__ import annotations

from typing import Any

from torch import Tensor, nn
from torch.overrides import TorchFunctionMode


class _ViewOrReshape(TorchFunctionMode):
    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        try:
            return func(*args, **kwargs or {})
        except RuntimeError:
            if func is not Tensor.view:
                raise
            return Tensor.reshape(*args, **kwargs or {})


def reshape_failing_views(model: nn.Module) -> None:
    """Within this module's forward pass, a `view` that the strides do not allow returns a copy."""
    mode = _ViewOrReshape()

    def enter(*_: Any) -> None:
        mode.__enter__()

    model.register_forward_pre_hook(enter)
    model.register_forward_hook(lambda *_: mode.__exit__(None, None, None), always_call=True)
