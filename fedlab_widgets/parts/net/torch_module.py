"""A user's own PyTorch model."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Self
from weakref import WeakKeyDictionary

import torch
from torch import nn

from ...core.errors import BadInput
from ...core.spec.part import part
from ...core.user_code.module_copy import own_copy
from ...core.user_code.signatures import accepts
from ...core.user_code.user_objects import UserObject, original_of
from .base import Net

TRAINED_ON: WeakKeyDictionary[nn.Module, str] = WeakKeyDictionary()   # the fingerprint of the data of a run's model


@part
class TorchModule(UserObject, Net):
    """Your own model: pass an `nn.Module`, or a function that returns one, as `net`.

    A submodule that is frozen and in eval mode stays so. Half-precision weights are converted to the experiment's
    `precision`, and `torch.compile` is unwrapped. Buffers that change on a trial batch are averaged, and rounded if
    they are integers; `num_batches_tracked` is sent only with `momentum=None`. They stay local where each client has
    its own model, as in gossip. A last batch of one sample is skipped if the model cannot train on it.

    A fast path must match plain PyTorch on trial batches, within a relative error of 1e-4 in float32. Since rounding
    can flip a ReLU, gradients may differ by 1e-2 with channels-last weights. A GPU's trials have TF32 off.

    - Tracing covers chains of `Linear`, `Conv2d`, 2-D max and average pooling, `Dropout`, `Dropout2d`, activations
      without weights, `log_softmax` and reshaping. It excludes branches, hooks, skip connections, arithmetic on
      activations, frozen, shared or unused weights, and differences between train and eval mode other than dropout.
    - Stacking pads batches. It excludes models whose result for a sample depends on the rest of the batch,
      and trained embeddings with `padding_idx`, `max_norm` or `scale_grad_by_freq`.
    - Other models with 2-D convolutions get channels-last weights, unless they have hooks, branch on values, or apply
      `view` or element-wise dropout to a feature map.
    - On a CUDA GPU, built-in optimisers without DP-SGD replay the module's passes as CUDA graphs, for up to 16 clients
      side by side and 32 million trainable parameters. This excludes lazy Datasets, hooks, unused weights, fp16-mixed,
      the `dropout` of recurrent layers, fairness methods that change the loss, corrections that are your own or need
      another pass, and a model or loss that needs the host: one that branches on values, indexes by a mask, calls
      `torch.tensor`, draws random numbers on the CPU or changes a Python variable. Chains of linear layers stay traced,
      and small models stay traced or stacked if a round has more clients than steps.

    A module is copied, and its weights are the initial model for every seed. A function or class is called with torch
    seeded by the run. The module must map batches [B, ...] to predictions [B, ...]. Raises BadInput for a module that
    cannot be copied. Source: the user.
    """

    label = "Your model"
    takes_adapters = True

    @classmethod
    def of(cls, model: nn.Module | Callable[..., nn.Module]) -> Self:
        """Wrap a model.

        Args:
            model: A module, or a function that returns one. The function takes no arguments, or the shape of a
                sample and the number of outputs.

        Returns:
            A part for the slot `net`.

        Example:
            >>> TorchModule.of(nn.Linear(4, 2)).title
            'Linear'
        """
        if not (isinstance(model, nn.Module) or accepts(model, 0) or accepts(model, 2) and not isinstance(model, type)):
            raise BadInput("it needs arguments; pass a module, or a function such as lambda: Model(10)")
        return cls.holding(model)

    @property
    def _other_values(self) -> str:
        if not isinstance(self.value, nn.Module):
            return super()._other_values
        return f"other initial weights of net = {self.title}. Call torch.manual_seed before you create the module"

    @classmethod
    def snapshot(cls, value: Any) -> Any:
        return own_copy(value) if isinstance(value, nn.Module) else value

    def _was_trained_on(self, task: Any) -> bool:
        module, fingerprint = original_of(self), dict(task).get("sha256")
        return bool(fingerprint) and isinstance(module, nn.Module) and TRAINED_ON.get(module) == fingerprint

    def build(self, inputs: torch.Size, outputs: int) -> nn.Module:
        model = self.value
        if not isinstance(model, nn.Module):
            model = model() if accepts(model, 0) else model(inputs, outputs)
        if not isinstance(model, nn.Module):
            raise BadInput(f"net = {self.title} returned a {type(model).__name__}; return a torch.nn.Module")
        return own_copy(model)

    def phrase(self) -> str:
        return f"the custom PyTorch model {self.title}"
