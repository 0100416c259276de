"""A module with Dropout or BatchNorm, run for several clients at once by `torch.vmap`.

Batches are not padded, because BatchNorm would see the padding: the clients of one call have batches of one size.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from .. import mixed_precision, plain_path
from ..data.device_copies import upload
from ..layout import converted, named_tensors
from ..user_code.module_copy import copy_module

if TYPE_CHECKING:
    from ..world import World

# How many leading axes of an input with n axes get masks; the others share them.
MASKED_AXES: dict[Any, Callable[[int], int]] = {
    F.dropout: lambda n: n, F.dropout1d: lambda n: n - 1, F.dropout2d: lambda n: 2, F.dropout3d: lambda n: n - 3}


class StackedModule:
    """A world's model for one thread."""

    def __init__(self, world: World):
        self.world, self.model = world, copy_module(world.net, named_tensors(world.net))
        self.zero = torch.zeros((), dtype=world.dtype, device=world.device)
        # BatchNorm would read the batch counter as a Python number, so `_Stacked` takes the cumulative average.
        self.cumulative = [layer for layer in self.model.modules()
                           if isinstance(layer, nn.modules.batchnorm._BatchNorm) and layer.momentum is None]
        for layer in self.cumulative:
            layer.momentum = 1.0

    def buffers(self, w: Tensor) -> dict[str, Tensor]:
        """Copies [C, *shape] of all buffers for the flat models w [C, P], including those that w has no place for."""
        like = named_tensors(self.model)
        values = {name: buffer.expand(len(w), *buffer.shape) for name, buffer in self.model.named_buffers()}
        values |= {name: w[:, at:at + shape.numel()].view(len(w), *shape)
                   for name, shape, at in self.world.layout.buffers}
        return {name: converted(value, like[name]).contiguous() for name, value in values.items()}

    @torch.enable_grad()
    def gradient(self, w: Tensor, buffers: dict[str, Tensor], x: Tensor, y: Tensor,
                 generators: Sequence[torch.Generator]) -> tuple[Tensor, Tensor]:
        """The gradients [C, P] and losses [C] of the models w [C, P], each on its own batch x [C, B, ...].

        `buffers` are updated in place. Each generator draws the dropout masks of an equal number of consecutive models.
        """
        world, layout = self.world, self.world.layout

        def loss(tensors: dict[str, Tensor], inputs: Tensor, targets: Tensor) -> Tensor:
            after = dict(tensors)
            model: Any = partial(torch.func.functional_call, self.model, after)
            with _Stacked(generators, inputs, self.cumulative):
                value = plain_path.objective(world, model, inputs, targets)[0]
            for name in buffers:
                if after[name] is not tensors[name]:   # the module assigned a new tensor
                    tensors[name].copy_(after[name].detach())
            return value

        weights = {name: view.detach().requires_grad_() for name, view in layout.views(w).items()}
        losses = torch.vmap(loss)(weights | buffers, x, y)   # raises if anything but dropout draws random numbers
        found = mixed_precision.gradients(world, losses.sum(), [*weights.values()])
        # One kernel, where `Layout.rows` launches one for each tensor.
        zero, ends = self.zero, (*layout.offsets[1:], layout.total)
        pieces = [piece for g, at, end in zip(found, layout.offsets, ends, strict=True)
                  for piece in (g.detach().reshape(len(w), -1), zero.expand(len(w), end - at - g.shape[1:].numel()))]
        return torch.cat([piece for piece in pieces if piece.numel()], dim=1), losses.detach().to(w.dtype)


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
            with self:   # a mode does not see the calls inside a function that it handles
                return torch.overrides.redispatch_function(func, types, args, kwargs)
        return func(*args, **kwargs)

    def dropout(self, axes: int, x: Tensor, p: float, training: bool = True, inplace: bool = False) -> Tensor:
        if not (training and p):
            return x
        keep = self.mask((*x.shape[:axes], *[1] * (x.dim() - axes)), 1 - p, x.device)
        return (x.mul_(keep) if inplace else x * keep).mul_(1 / (1 - p) if p < 1 else 0)

    def attention(self, query: Tensor, key: Tensor, value: Tensor, attn_mask: Tensor | None = None,
                  dropout_p: float = 0.0, is_causal: bool = False, scale: float | None = None,
                  enable_gqa: bool = False) -> Tensor:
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
            unseeing = scores.isneginf().all(-1, keepdim=True)   # PyTorch gives such queries zeros, not NaN
            weights = scores.masked_fill(unseeing, 0).softmax(-1).masked_fill(unseeing, 0)
        return self.dropout(weights.dim(), weights, dropout_p) @ value

    def mask(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        masks = torch.empty(shape, dtype=torch.bool, device=self.generators[0].device)
        for block, generator in zip(masks.tensor_split(len(self.generators)), self.generators, strict=True):
            block.bernoulli_(p, generator=generator)
        return upload(masks, device)


class _Stacked(SeededDropout):
    """The same under vmap, with one generator for each client. `batched` is any tensor that vmap maps over."""

    def __init__(self, generators: Sequence[torch.Generator], batched: Tensor, cumulative: Sequence[nn.Module]):
        super().__init__(generators)
        self.batched, self.cumulative = batched, cumulative

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        return super().__torch_function__(self.batch_norm if func is F.batch_norm else func, types, args, kwargs)

    def mask(self, shape: tuple[int, ...], p: float, device: torch.device) -> Tensor:
        draw = super().mask
        return _OnAllClients.apply(lambda stacked: draw((len(stacked), *shape), p, device), self.batched)

    def batch_norm(self, x: Tensor, mean: Any, var: Any, weight: Any, bias: Any, **options: Any) -> Tensor:
        """Clients become channels. vmap's own rule adds kernels, and gives the weight the input's 16-bit type."""
        def normalise(x: Tensor, *per_channel: Tensor | None) -> Tensor:
            flat: list[Any] = [None if t is None else t.flatten() for t in per_channel]
            out = F.batch_norm(x.transpose(0, 1).flatten(1, 2), *flat, **options)
            return out.unflatten(1, (len(x), -1)).transpose(0, 1)

        counter = next((layer.num_batches_tracked for layer in self.cumulative if layer.running_mean is mean), None)
        if counter is None or not options["training"]:
            return _OnAllClients.apply(normalise, x, mean, var, weight, bias)
        latest = mean.clone(), var.clone()
        out = _OnAllClients.apply(normalise, x, *latest, weight, bias)
        for running, value in zip((mean, var), latest, strict=True):
            running.add_((value - running) / counter)
        return out


class _OnAllClients(torch.autograd.Function):
    """Under vmap, `apply(function, *tensors)` calls the function once, on the tensors [C, ...] of all clients."""

    @staticmethod
    def setup_context(*_: Any) -> None:
        """torch.func requires this method, but only `vmap` is called."""

    @staticmethod
    def vmap(info: Any, axes: Any, function: Callable[..., Tensor], *tensors: Tensor | None) -> tuple[Tensor, int]:
        def stacked(tensor: Tensor, axis: int | None) -> Tensor:
            return tensor.expand(info.batch_size, *tensor.shape) if axis is None else tensor.movedim(axis, 0)

        return function(*(t if t is None else stacked(t, axis) for t, axis in zip(tensors, axes[1:], strict=True))), 0
