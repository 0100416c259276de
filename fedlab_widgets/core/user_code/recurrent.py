"""Gradients of recurrent layers in eval mode, which cuDNN refuses.

Train mode without dropout computes the same, so hooks switch to it for the call. Switching cuDNN off instead would
affect every thread of the process.
"""

from __future__ import annotations

from typing import Any

import torch
from torch import nn

from .token_check import check_tokens

SAVED = "_dropout_in_eval_mode"
FORWARDS = (nn.RNN.forward, nn.LSTM.forward, nn.GRU.forward)   # that of a subclass may read the mode for other ends


def set_cudnn_hooks(module: nn.Module, wanted: bool) -> None:
    """Add the hooks to a module's recurrent layers, or remove them. Its copies inherit them."""
    for layer in module.modules():
        if not (isinstance(layer, nn.RNNBase) and type(layer).forward in FORWARDS):
            continue
        for hooks in (layer._forward_pre_hooks, layer._forward_hooks):
            for key in [key for key, hook in hooks.items() if hook in (_enter, _leave)]:
                del hooks[key]
        if wanted:
            layer.register_forward_pre_hook(_enter)
            layer.register_forward_hook(_leave, prepend=True, always_call=True)


def is_gpu_hook(hook: Any) -> bool:
    """Whether a hook is one of these or the check of tokens, which change no result."""
    return hook is _enter or hook is _leave or hook is check_tokens


def _enter(layer: Any, inputs: Any) -> None:
    if not layer.training and torch.is_grad_enabled():
        vars(layer)[SAVED] = layer.dropout
        layer.training, layer.dropout = True, 0.0


def _leave(layer: Any, inputs: Any, outputs: Any) -> None:
    if SAVED in vars(layer):
        layer.training, layer.dropout = False, vars(layer).pop(SAVED)
