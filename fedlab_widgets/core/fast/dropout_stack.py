"""The gradients of many small batches at once, for linear layers with dropout."""

from __future__ import annotations

from collections.abc import Callable

import torch
from torch import Tensor
from torch.nn.functional import dropout

from .batched_mlp import Stack, add, add_penalty, forward, slope, top, weights


class DropoutStack(Stack):
    """Every sample gets masks of its own. They are not the ones that the module would draw from the same seed."""

    def gradient(
        self, w: Tensor, x: Tensor, y: Tensor, share: Tensor, penalty: Callable[[Tensor], Tensor] | None = None
    ) -> tuple[Tensor, Tensor]:
        layers, rates = list(self.layers), iter(self.dropout)
        activations, masks, inputs = [x.flatten(2)], [], []
        for layer in layers:
            masks.append(dropout(torch.ones_like(activations[-1]), next(rates) if layer.mask >= 0 else 0.0))
            inputs.append(activations[-1] * masks[-1])
            activations.append(forward([layer], w, inputs[-1])[-1])
        error, losses = top(activations[-1], y, share)
        add_penalty(error, activations[-1], None if penalty is None else lambda logits: penalty(self._final(logits)))
        errors = [error]
        for i in range(len(layers) - 1, 0, -1):
            error = torch.bmm(errors[0], weights(layers[i], w)) * masks[i]
            errors.insert(0, slope(layers[i - 1].after, activations[i], error))
        g = w.new_zeros(w.shape)
        add(layers, g, inputs, errors, 1.0)
        return g, losses
