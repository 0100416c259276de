"""Converting a regression model between standardised targets, on which it trains, and the target's units."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from ..data.model_io import call, map_tensors, tensors_in
from .model_head import head_names
from .module_copy import TARGET_SCALE, copy_module

Select = Callable[[Any], Tensor]  # finds the prediction among a model's outputs


def in_target_units(model: nn.Module, scale: Tensor, select: Select, trials: Iterable[Tensor]) -> nn.Module:
    """Change a model so that it predicts `mean + std * prediction`, where `scale` [2, targets] is (mean, std).

    Where the prediction is the output of a linear layer, as one of the batches `trials` must show, the scale is folded
    into that layer, so every copy of the weights predicts the same. Any other model gets a hook and a buffer, which
    `load_state_dict` does not let a module without the hook ignore.
    """
    if isinstance(model, torch.jit.ScriptModule):  # it takes no hooks
        model = nn.Sequential(model).eval()
    elif (name := _linear_head(model, select, trials, scale.shape[1])) is not None:
        layer = model.get_submodule(name)
        _rescale(layer, scale)
        setattr(layer, TARGET_SCALE, scale)
        return model
    model.register_buffer(TARGET_SCALE, scale.to(next(model.parameters(), scale).dtype))
    model.register_forward_hook(partial(_unscaled_outputs, select))
    return model


def standardise(layer: nn.Module) -> None:
    """Undo `in_target_units` in the layer that holds the scale."""
    if TARGET_SCALE not in layer._buffers:
        _rescale(layer, _inverse(getattr(layer, TARGET_SCALE)))
    delattr(layer, TARGET_SCALE)
    for key, hook in [*layer._forward_hooks.items()]:
        if getattr(hook, "func", None) is _unscaled_outputs:
            del layer._forward_hooks[key]


def standardise_head(model: nn.Module, scale: Tensor, select: Select, x: Tensor) -> bool:
    """Change a model that predicts in the target's units. Returns False if it has no trainable linear head for that."""
    name = _linear_head(copy_module(model).eval(), select, [x], scale.shape[1])
    if name is None or not all(weight.requires_grad for weight in model.get_submodule(name).parameters()):
        return False
    _rescale(model.get_submodule(name), _inverse(scale))
    return True


def _inverse(scale: Tensor) -> Tensor:
    mean, std = scale
    return torch.stack([-mean / std, 1 / std])


def _linear_head(model: nn.Module, select: Select, trials: Iterable[Tensor], targets: int) -> str | None:
    """The name of the layer whose rescaling rescales the prediction, if there is one."""
    probe = torch.linspace(-50, -100, targets).expand(2, -1)  # no activation or clamp lets such a scale through
    for x in trials:
        with suppress(Exception), torch.no_grad():  # a user's model may reject the batch, or have no such layer
            (bias,) = (name for name in head_names(model, x, select) if name.rpartition(".")[2] == "bias")
            name = bias.rpartition(".")[0]
            trial = copy_module(model)
            _rescale(trial.get_submodule(name), probe)
            expected = _unscaled(select(call(model, x.clone())), probe)
            has_other_outputs = len(model.get_parameter(bias)) > targets  # such as a variance
            if not has_other_outputs and torch.allclose(select(call(trial, x)), expected, atol=1e-3):
                return name
    return None


@torch.no_grad()
def _rescale(layer: Any, scale: Tensor) -> None:
    mean, std = scale.to(layer.bias.device)
    layer.weight.copy_(layer.weight * std.view(-1, *[1] * (layer.weight.dim() - 1)))
    layer.bias.copy_(layer.bias * std + mean)


def _unscaled(prediction: Tensor, scale: Tensor) -> Tensor:
    mean, std = scale.to(prediction)
    return (prediction.reshape(-1, len(std)) * std + mean).view(prediction.shape)


def _unscaled_outputs(select: Select, model: nn.Module, inputs: Any, outputs: Any) -> Any:
    """The outputs with the prediction unscaled; only the prediction, if a function computes it from them."""
    outputs = map_tensors(torch.clone, outputs)
    prediction = select(outputs)
    prediction.copy_(_unscaled(prediction.clone(), getattr(model, TARGET_SCALE)))
    is_output = any(tensor is prediction or tensor is prediction._base for tensor in tensors_in(outputs))
    return outputs if is_output else prediction
