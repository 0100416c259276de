"""Whether a model returns logits, probabilities or their logarithms."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Literal

import torch
from torch import Tensor, nn

from ..user_code.module_copy import copy_module
from .model_io import call, map_tensors

# The function that the outputs behave like, however they are computed. Empty for logits.
Activation = Literal["", "sigmoid", "softmax", "log_sigmoid", "log_softmax"]

ROUNDING = 0.01
OVERSHOOT = 0.5   # of bicubic interpolation, beyond [0, 1]
SCALES = (5, -5, 500, -500)


def activation_of(model: nn.Module, x: Any, select: Callable[[Any], Tensor], train: bool = False) -> Activation:
    """Find out what a model's outputs are.

    Small logits lie between 0 and 1 too. So the head gets large random weights of either sign, under which logits
    leave that range and probabilities do not.

    Args:
        model: The module; it is not modified.
        x: A batch of inputs.
        select: Finds the prediction among the model's outputs.
        train: Whether to leave the model in its mode instead of eval mode.

    Returns:
        A kind of softmax if the probabilities along axis 1 sum to one, a kind of sigmoid for other probabilities, and
        "" for logits.

    Example:
        >>> activation_of(nn.Sequential(nn.Linear(4, 3), nn.LogSoftmax(1)), torch.zeros(2, 4), lambda outputs: outputs)
        'log_softmax'
    """
    def copy(weights: dict[str, Tensor]) -> nn.Module:
        made = copy_module(model, weights, share_frozen=True)   # `forward` may write to the trained weights
        return made if train else made.eval()

    @torch.no_grad()
    def outputs(weights: dict[str, Tensor]) -> Tensor:
        return select(call(copy(weights), map_tensors(torch.clone, x))).float()

    named = dict(model.named_parameters())
    first = outputs({})
    logarithms = bool((first <= ROUNDING).all() and (first < 0).any())
    slack = OVERSHOOT if first.dim() > 3 and not logarithms else ROUNDING
    found = [first.exp() if logarithms else first]
    if not _in_range(found[0], slack):
        return ""
    from ..user_code.model_head import head_names  # most models never get here

    generator = torch.Generator().manual_seed(0)
    noise = {name: torch.randn(named[name].shape, generator=generator).to(named[name])
             for name in sorted(head_names(copy({}), x, select) & named.keys())}
    for scale in SCALES:
        values = outputs({name: scale * each for name, each in noise.items()})
        found.append(values.exp() if logarithms else values)
        if not _in_range(found[-1], slack):
            return ""
    values = torch.cat([torch.atleast_1d(each) for each in found])
    sums = values.sum(1) if values.shape[1:2] > (1,) else values.new_zeros(1)
    if _in_range(sums, ROUNDING) and not (sums < 1 - ROUNDING).any():
        return "log_softmax" if logarithms else "softmax"
    both_sides = (values >= 0.5).any() and (values < 0.5).any()
    if logarithms:
        return "log_sigmoid" if both_sides else ""
    # One column of a softmax may stay small under all of these weights, but it is never negative.
    return "sigmoid" if noise and (both_sides or (values > 0).any() and not (values < 0).any()) else ""


def _in_range(values: Tensor, slack: float) -> bool:
    """NaN passes: a softmax that is written out overflows under large weights."""
    return not ((values < -slack) | (values > 1 + slack)).any()


def without_logarithm(outputs: Tensor, activation: Activation) -> Tensor:
    """Log-probabilities as probabilities, and any other outputs as they are."""
    return outputs.exp() if activation.startswith("log") else outputs


def positives(scores: Tensor, probabilities: bool, activation: Activation) -> Tensor:
    """The 0/1 decision for each of the scores [B, K, ...]. Under a softmax exactly one of the K is positive."""
    if activation.endswith("softmax"):
        return torch.zeros_like(scores, dtype=torch.int64).scatter(1, scores.argmax(1, keepdim=True), 1)
    return (scores > (0.5 if probabilities else 0)).long()
